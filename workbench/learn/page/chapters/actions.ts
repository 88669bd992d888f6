/**
 * Helpers for writing the actions of a scenario. Each `ms` argument counts from `SCENARIO_START_MS`. It is
 * negative for an action that comes earlier, such as a write that only prepares the scenario.
 */
import type { ClientOperation, TimedVisitorAction, VisitorAction } from '../board/action.ts'

/**
 * The chain is formed at time 0. Scenarios begin a little later, so that the reader first sees the idle
 * chain.
 */
export const SCENARIO_START_MS = 2000

export const timedAction = (ms: number, action: VisitorAction): TimedVisitorAction => ({
  atMs: SCENARIO_START_MS + ms,
  action,
})

const timedClientAction = (ms: number, client: string, op: ClientOperation) =>
  timedAction(ms, { type: 'client', client, op })

export const timedPutAction = (ms: number, client: string, key: string, value: string) =>
  timedClientAction(ms, client, { type: 'put', key, value })

/** Reads a key at `server`. By default the client chooses the server. */
export const timedGetAction = (ms: number, client: string, key: string, server?: string) =>
  timedClientAction(
    ms,
    client,
    server === undefined ? { type: 'get', key } : { type: 'get', key, at: server },
  )

export const timedCrashAction = (ms: number, processName: string) =>
  timedAction(ms, { type: 'crash', node: processName })

export const timedRestartAction = (ms: number, processName: string) =>
  timedAction(ms, { type: 'restart', node: processName })

/** Cuts a link in both directions. */
export const timedLinkCutAction = (ms: number, from: string, to: string) =>
  timedAction(ms, { type: 'cut', from, to, both: true })

/** Slows a link in one direction only. */
export const timedLinkSlowdownAction = (ms: number, from: string, to: string, factor: number) =>
  timedAction(ms, { type: 'slow-link', from, to, factor })

export const COORDINATOR_NAMES = ['coordinator-1', 'coordinator-2', 'coordinator-3'] as const
