/** Helpers for writing the actions of a scenario. */
import type { ClientOperation, TimedVisitorAction, VisitorAction } from '../board/action.ts'

/**
 * The chain is formed at time 0. Scenarios begin a little later, so that the reader first sees the idle
 * chain.
 */
export const SCENARIO_START_MS = 2000

export const scheduleAction = (ms: number, action: VisitorAction): TimedVisitorAction => ({
  atMs: SCENARIO_START_MS + ms,
  action,
})

const ask = (ms: number, client: string, op: ClientOperation) =>
  scheduleAction(ms, { type: 'client', client, op })

export const schedulePut = (ms: number, client: string, key: string, value: string) =>
  ask(ms, client, { type: 'put', key, value })

/** A read at the replica `where`. By default the client chooses the replica. */
export const scheduleGet = (ms: number, client: string, key: string, where?: string) =>
  ask(ms, client, where === undefined ? { type: 'get', key } : { type: 'get', key, at: where })

export const scheduleCrash = (ms: number, node: string) => scheduleAction(ms, { type: 'crash', node })

export const scheduleRestart = (ms: number, node: string) => scheduleAction(ms, { type: 'restart', node })

/** Cuts a link in both directions. */
export const scheduleLinkCut = (ms: number, from: string, to: string) =>
  scheduleAction(ms, { type: 'cut', from, to, both: true })

export const scheduleLinkSlowdown = (ms: number, from: string, to: string, factor: number) =>
  scheduleAction(ms, { type: 'slow-link', from, to, factor })

export const COORDINATOR_NAMES = ['coordinator-1', 'coordinator-2', 'coordinator-3'] as const
