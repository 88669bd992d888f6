/**
 * The client's cache for strong reads (docs/architecture/chain.md). A replica that answers a read can grant a
 * delegation, which is a short lease on the key. No write of the key commits until the delegation expires or
 * the client returns it. So the cached value is the newest committed one, and a cached read is linearizable.
 *
 * The client counts the delegation's time from when it sent the read, and subtracts a tenth (`CLOCK_DRIFT_FRACTION_MAX`),
 * because its clock may be slow. The replica counts the whole time, from a later moment.
 */
import type { ServerToClientMessage } from '../../protocol/client-messages.ts'
import { keysOfCommand } from '../../protocol/command-keys.ts'
import { STRONG_READ_OPTIONS } from '../../protocol/commands.ts'
import type { ChainId, Key, Millis } from '../../protocol/ids.ts'
import { UNDETECTED_SUSPEND_MS_MAX } from '../../protocol/suspend-detector.ts'
import { CLOCK_DRIFT_FRACTION_MAX } from '../../protocol/timers.ts'
import type { ClientOutbox, OperationResult, SubmittedOperation } from './events.ts'
import type { CachedRead, DelegationExpiry } from './read-cache.ts'
import type { ClientState, PendingRequest } from './state.ts'

/**
 * Returns the key if this is a strong read of one key, the only kind of read that the client may cache.
 * Otherwise returns null.
 */
function keyToDelegate(operation: SubmittedOperation): Key | null {
  if (operation.type !== 'read' || operation.consistency.type !== 'strong') return null
  const { command } = operation
  return command.type === 'get' && command.keys.length === 1 ? (command.keys[0] ?? null) : null
}

/**
 * Whether this read should ask the replica for a delegation: a short lease that lets the client cache the
 * value.
 */
export const shouldRequestDelegation = (
  { cache, routing }: ClientState,
  operation: SubmittedOperation,
): boolean => cache !== null && routing.delegates && keyToDelegate(operation) !== null

/** Answers a read from the cache if possible. Returns false if the operation must be sent to a server. */
export function tryAnswerFromCache(
  state: ClientState,
  operation: SubmittedOperation,
  out: ClientOutbox,
): boolean {
  const { cache } = state
  if (cache === null) return false
  if (operation.type === 'write') {
    // A write cannot commit while any client holds a delegation (a lease to cache the key). So give our own
    // delegations back before the write is sent.
    for (const key of keysOfCommand(operation.command)) giveBack(state, key, cache.take(key), out)
    return false
  }
  const key = keyToDelegate(operation)
  const result = key === null ? null : lookUpCachedRead(state, key, state.nowMs, out)
  if (result !== null) out.complete(operation.id, result)
  return result !== null
}

/** Returns the cached answer to a strong read of one key, or null if a replica must be asked. */
export function lookUpCachedRead(
  state: ClientState,
  key: Key,
  nowMs: Millis,
  out: ClientOutbox,
): OperationResult | null {
  const { cache } = state
  const read = cache?.find(key, nowMs) ?? null
  if (cache === null || read === null) return null
  if (read.time.untilMs - nowMs < read.time.lengthMs * REFRESH_BELOW)
    refresh(state, key, read.time, nowMs, out)
  return cache.copyOf(read.result)
}

/**
 * A cache hit renews the key's delegation (the lease to cache it) if the delegation has less than this share
 * of its length left. A delegation without cache hits is not renewed, and expires.
 */
const REFRESH_BELOW = 0.6
const REFRESH_AGAIN_MS = 200

/**
 * Renews all delegations (leases on cached keys) from one replica. Reading one key again is enough, because
 * each new delegation extends all others from the same replica.
 */
function refresh(
  state: ClientState,
  key: Key,
  time: DelegationExpiry,
  nowMs: Millis,
  out: ClientOutbox,
): void {
  const { server, chain } = time
  // The next read replaces the one in flight, so wait as long as this replica may need for its answer.
  const againMs = Math.max(REFRESH_AGAIN_MS, state.health.patienceMs(server))
  if (time.refresh !== null && nowMs - time.refresh.sentAtMs < againMs) return
  // Delegations cannot be renewed once newer ones from the same replica have replaced them.
  if (state.delegations.get(nameOf(server, chain)) !== time) return
  const call = state.nextCall++
  time.refresh = { call, sentAtMs: nowMs }
  const command = { type: 'get', keys: [key] } as const
  out.send(server, { type: 'read', call, chain, command, options: STRONG_READ_OPTIONS, delegate: true })
}

const nameOf = (server: string, chain: ChainId) => `${server} ${chain}`

/**
 * Handles the reply to the read that `refresh` has sent, and extends the leases on the keys cached from that
 * replica.
 */
export function onDelegationsRefreshed(
  state: ClientState,
  from: string,
  call: number,
  result: OperationResult,
): void {
  const time = [...state.delegations.values()].find((one) => one.refresh?.call === call)
  if (time?.refresh == null || time.server !== from) return
  const { sentAtMs } = time.refresh
  time.refresh = null
  prolong(state, time, { sentAtMs, result })
}

/**
 * Caches the answer to a read, if the replica has granted a delegation (a lease to cache the key) with it.
 */
export function cacheDelegatedRead(
  state: ClientState,
  { request, call, from }: { readonly request: PendingRequest; readonly call: number; readonly from: string },
  result: OperationResult,
  out: ClientOutbox,
): void {
  const { chain, operation, sentAtMs } = request
  const key = keyToDelegate(operation)
  if (result.type !== 'values' || result.delegation === undefined) return
  if (state.cache === null || key === null || chain === null) return
  // A delegation (the lease to cache the key) starts at the time when the read was sent. If the read was
  // retried, we know the send time only of its latest attempt. So a delegation in the reply to an earlier
  // attempt is given back.
  const time = call === request.call ? prolong(state, { server: from, chain }, { sentAtMs, result }) : null
  if (time === null) {
    // At the replica, this delegation has replaced any earlier one of the key. So a cached answer of an
    // earlier read would be left without a delegation, and no write would wait for it.
    giveBack(state, key, state.cache.take(key), out)
    return out.send(from, { type: 'returned', call, chain, key })
  }
  const keyUntilMs = sentAtMs + (result.delegation.keyMs ?? Infinity) * (1 - CLOCK_DRIFT_FRACTION_MAX)
  const read = { result, time, call, sentAtMs, keyUntilMs }
  for (const [other, gone] of state.cache.keep(key, read)) giveBack(state, other, gone, out)
}

/**
 * Handles a new delegation (a lease to cache a key). All older delegations from the same replica are
 * extended, so that they expire together with the new one. They are not extended if a write of a cached key
 * may have committed without our knowledge. That is possible in two cases:
 * - The older delegations have already expired.
 * - A `recall`, with which the replica takes a delegation back, was lost.
 *
 * @returns the expiry of the new delegation, or null if the answer has no delegation or came too late.
 */
function prolong(
  state: ClientState,
  { server, chain }: Pick<DelegationExpiry, 'server' | 'chain'>,
  { sentAtMs, result }: { readonly sentAtMs: number; readonly result: OperationResult },
): DelegationExpiry | null {
  const { delegations, nowMs, sleptAtMs } = state
  if (result.type !== 'values' || result.delegation === undefined) return null
  const { ms, recalls } = result.delegation
  const untilMs = sentAtMs + ms * (1 - CLOCK_DRIFT_FRACTION_MAX) - UNDETECTED_SUSPEND_MS_MAX
  if (untilMs <= nowMs || sentAtMs <= sleptAtMs) return null
  const known = delegations.get(nameOf(server, chain))
  // Mutant: lost-recall-forgotten
  const hasAllRecalls = known?.recalls === recalls
  if (known !== undefined && known.untilMs > nowMs && hasAllRecalls) {
    known.untilMs = Math.max(known.untilMs, untilMs)
    known.lengthMs = ms
    return known
  }
  const time = { server, chain, untilMs, lengthMs: ms, recalls, refresh: null }
  delegations.set(nameOf(server, chain), time)
  return time
}

/**
 * Handles a replica's request to stop caching a key, because a write of the key is waiting. Drops the key
 * from the cache, and confirms that. The confirmation is sent even if the key is no longer cached.
 */
export function onDelegationRecall(
  state: ClientState,
  from: string,
  { call, chain, key }: ServerToClientMessage & { type: 'recall' },
  out: ClientOutbox,
): void {
  const time = state.delegations.get(nameOf(from, chain))
  if (time !== undefined) time.recalls++
  // Mutant: recall-ignored
  state.cache?.take(key)
  out.send(from, { type: 'returned', call, chain, key })
}

/**
 * Empties the cache and gives all its delegations (leases on keys) back, so that no write has to wait for
 * this client.
 */
export function returnAllDelegations(state: ClientState, out: ClientOutbox): void {
  for (const [key, read] of state.cache?.takeAll() ?? []) giveBack(state, key, read, out)
}

/**
 * Tells the replica that we no longer cache this key, so that writes of it need not wait. Nothing is sent if
 * the delegation (the lease on the key) has expired.
 */
function giveBack(state: ClientState, key: Key, read: CachedRead | null, out: ClientOutbox): void {
  if (read === null || read.time.untilMs <= state.nowMs) return
  const { server, chain } = read.time
  out.send(server, { type: 'returned', call: read.call, chain, key })
}
