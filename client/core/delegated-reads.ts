/**
 * The client's cache for strong reads (ARCHITECTURE §3.3). A replica that answers a read can grant a
 * delegation, which is a short lease on the key. No write of the key commits until the delegation expires or
 * the client returns it. So the cached value is the newest committed one, and a cached read is linearizable.
 *
 * The client counts the delegation's time from when it sent the read, and subtracts a tenth (`DRIFT_BOUND`),
 * because its clock may be slow. The replica counts the whole time, from a later moment.
 */
import type { ServerMessage } from '../../protocol/client-messages.ts'
import { keysOfCommand } from '../../protocol/command-keys.ts'
import { STRONG_READ } from '../../protocol/commands.ts'
import type { ChainId, Key, Millis } from '../../protocol/ids.ts'
import { DRIFT_BOUND } from '../../protocol/timers.ts'
import type { ClientOutbox, Operation, OperationResult } from './events.ts'
import type { CachedRead, DelegationTime } from './read-cache.ts'
import type { ClientState, Request } from './state.ts'

/**
 * Returns the key if this is a strong read of one key, which a delegation may answer. Otherwise returns null.
 */
function keyToDelegate(operation: Operation): Key | null {
  if (operation.type !== 'read' || operation.consistency.type !== 'strong') return null
  const { command } = operation
  return command.type === 'get' && command.keys.length === 1 ? (command.keys[0] ?? null) : null
}

/** Whether to ask for a delegation together with this read. */
export const wantsDelegation = ({ cache, routing }: ClientState, operation: Operation): boolean =>
  cache !== null && routing.delegates && keyToDelegate(operation) !== null

/** Answers a read from the cache if possible. Returns false if the operation must be sent to a server. */
export function answerAlone(state: ClientState, operation: Operation, out: ClientOutbox): boolean {
  const { cache } = state
  if (cache === null) return false
  if (operation.type === 'write') {
    // The write would wait for these delegations, so return them before it is sent.
    for (const key of keysOfCommand(operation.command)) giveBack(state, key, cache.take(key), out)
    return false
  }
  const key = keyToDelegate(operation)
  const result = key === null ? null : cachedAnswer(state, key, state.nowMs, out)
  if (result !== null) out.complete(operation.id, result)
  return result !== null
}

/** Returns the cached answer to a strong read of one key, or null if a replica must be asked. */
export function cachedAnswer(
  state: ClientState,
  key: Key,
  nowMs: Millis,
  out: ClientOutbox,
): OperationResult | null {
  const { cache } = state
  const read = cache?.find(key, nowMs) ?? null
  if (cache === null || read === null) return null
  if (read.time.untilMs - nowMs < REFRESH_BELOW_MS) refresh(state, key, read.time, nowMs, out)
  return cache.copyOf(read.result)
}

/** A delegation that is in use is renewed when less than this time is left. Unused delegations expire. */
const REFRESH_BELOW_MS = 600
const REFRESH_AGAIN_MS = 200

/**
 * Renews a replica's delegations by reading one key again. Each new delegation extends all others from the
 * same replica.
 */
function refresh(state: ClientState, key: Key, time: DelegationTime, nowMs: Millis, out: ClientOutbox): void {
  const { server, chain } = time
  if (time.refresh !== null && nowMs - time.refresh.sentAtMs < REFRESH_AGAIN_MS) return
  if (state.delegations.get(nameOf(server, chain)) !== time) return // it can no longer be extended
  const call = state.nextCall++
  time.refresh = { call, sentAtMs: nowMs }
  const command = { type: 'get', keys: [key] } as const
  out.send(server, { type: 'read', call, chain, command, options: STRONG_READ, delegate: true })
}

const nameOf = (server: string, chain: ChainId) => `${server} ${chain}`

/** Handles the reply to `refresh`. */
export function onRefreshed(state: ClientState, from: string, call: number, result: OperationResult): void {
  const time = [...state.delegations.values()].find((one) => one.refresh?.call === call)
  if (time?.refresh == null || time.server !== from) return
  const { sentAtMs } = time.refresh
  time.refresh = null
  prolong(state, time, { sentAtMs, result })
}

/** Caches the answer to a read if it came with a delegation. */
export function keepDelegated(
  state: ClientState,
  { request, call, from }: { readonly request: Request; readonly call: number; readonly from: string },
  result: OperationResult,
  out: ClientOutbox,
): void {
  const { chain, operation, sentAtMs } = request
  const key = keyToDelegate(operation)
  if (result.type !== 'values' || result.delegation === undefined) return
  if (state.cache === null || key === null || chain === null) return
  // We know the send time only for the latest attempt, so a delegation for an earlier attempt is returned.
  const time = call === request.call ? prolong(state, { server: from, chain }, { sentAtMs, result }) : null
  if (time === null) return out.send(from, { type: 'returned', call, chain, key })
  const keyUntilMs = sentAtMs + (result.delegation.keyMs ?? Infinity) * (1 - DRIFT_BOUND)
  const read = { result, time, call, sentAtMs, keyUntilMs }
  for (const [other, gone] of state.cache.keep(key, read)) giveBack(state, other, gone, out)
}

/**
 * Extends all delegations from this replica to the expiry of the new one. Older delegations are not extended
 * if they have already expired. Nor are they extended if a `recall` was lost, because a write may have
 * committed without our knowledge. In both cases the new delegation gets its own `DelegationTime`.
 *
 * @returns the expiry, or null if the answer has no delegation or came too late.
 */
function prolong(
  state: ClientState,
  { server, chain }: Pick<DelegationTime, 'server' | 'chain'>,
  { sentAtMs, result }: { readonly sentAtMs: number; readonly result: OperationResult },
): DelegationTime | null {
  const { delegations, nowMs, sleptAtMs } = state
  if (result.type !== 'values' || result.delegation === undefined) return null
  const { ms, recalls } = result.delegation
  const untilMs = sentAtMs + ms * (1 - DRIFT_BOUND)
  if (untilMs <= nowMs || sentAtMs <= sleptAtMs) return null
  const known = delegations.get(nameOf(server, chain))
  // Rule: lost-recall-forgotten
  const hasAllRecalls = known?.recalls === recalls
  if (known !== undefined && known.untilMs > nowMs && hasAllRecalls) {
    known.untilMs = Math.max(known.untilMs, untilMs)
    return known
  }
  const time = { server, chain, untilMs, recalls, refresh: null }
  delegations.set(nameOf(server, chain), time)
  return time
}

/**
 * Handles a recall: returns a delegation for which a write waits. We reply even if the delegation has expired
 * or its key was evicted.
 */
export function onRecall(
  state: ClientState,
  from: string,
  { call, chain, key }: ServerMessage & { type: 'recall' },
  out: ClientOutbox,
): void {
  const time = state.delegations.get(nameOf(from, chain))
  if (time !== undefined) time.recalls++
  // Rule: recall-ignored
  state.cache?.take(key)
  out.send(from, { type: 'returned', call, chain, key })
}

/** Returns all delegations, so that no write has to wait for this client. */
export function returnAll(state: ClientState, out: ClientOutbox): void {
  for (const [key, read] of state.cache?.takeAll() ?? []) giveBack(state, key, read, out)
}

/** Returns a delegation to its replica, unless it has expired. */
function giveBack(state: ClientState, key: Key, read: CachedRead | null, out: ClientOutbox): void {
  if (read === null || read.time.untilMs <= state.nowMs) return
  const { server, chain } = read.time
  out.send(server, { type: 'returned', call: read.call, chain, key })
}
