/** Helpers for writing the actions of a scenario. */
import type { ClientOperation, TimedAction, VisitorAction } from '../board/action.ts'

/**
 * The chain is formed at time 0. Scenarios begin a little later, so that the reader first sees the idle
 * chain.
 */
export const SCENARIO_START_MS = 2000

export const actionAt = (ms: number, action: VisitorAction): TimedAction => ({
  atMs: SCENARIO_START_MS + ms,
  action,
})

const ask = (ms: number, client: string, op: ClientOperation) => actionAt(ms, { type: 'client', client, op })

export const putAt = (ms: number, client: string, key: string, value: string) =>
  ask(ms, client, { type: 'put', key, value })

/** A read at the replica `where`. By default the client chooses the replica. */
export const getAt = (ms: number, client: string, key: string, where?: string) =>
  ask(ms, client, where === undefined ? { type: 'get', key } : { type: 'get', key, at: where })

export const crashAt = (ms: number, node: string) => actionAt(ms, { type: 'crash', node })

export const restartAt = (ms: number, node: string) => actionAt(ms, { type: 'restart', node })

/** Cuts a link in both directions. */
export const cutLinkAt = (ms: number, from: string, to: string) =>
  actionAt(ms, { type: 'cut', from, to, both: true })

export const slowLinkAt = (ms: number, from: string, to: string, factor: number) =>
  actionAt(ms, { type: 'slow-link', from, to, factor })

export const COORDINATOR_NAMES = ['coordinator-1', 'coordinator-2', 'coordinator-3'] as const
