/**
 * The client's cache for strong reads (docs/internals/chain.md). When the head answers a read, it can grant a
 * delegation, which is a short lease on the key. No write of the key commits until the delegation expires or
 * the client returns it. So the cached value is the newest committed one, and a cached read is linearizable.
 *
 * The client counts the delegation's time from when it sent the read, and subtracts a tenth
 * (`CLOCK_DRIFT_FRACTION_MAX`), because its clock may be slow. The replica counts the whole time, from a
 * later moment.
 */
import type { ServerToClientMessage } from '../../protocol/client-messages.ts'
import { keysOfCommand } from '../../protocol/command-keys.ts'
import { type CacheDelegation, STRONG_READ_OPTIONS, type VersionedValue } from '../../protocol/commands.ts'
import { forgetOldest } from '../../protocol/forget-oldest.ts'
import { type ChainId, type Key, type Millis, NO_VERSION, type ServerId } from '../../protocol/ids.ts'
import { UNDETECTED_SUSPEND_MS_MAX } from '../../protocol/suspend-detector.ts'
import { CLOCK_DRIFT_FRACTION_MAX } from '../../protocol/timers.ts'
import type { ClientOutbox, OperationResult, ReadOperation, SubmittedOperation } from './events.ts'
import type { CacheableRead, CachedKey, DelegationExpiry, ReadCache, ValueResult } from './read-cache.ts'
import type { ChainRoute } from './routing.ts'
import { type CacheFill, type ClientState, getChainSession, type PendingRequest } from './state.ts'

/** The head counts as distant if its reads take this much longer than those of another replica. */
const DISTANT_MS = 5
/** The limit on unanswered reads that only fetch a delegation. Beyond it, the oldest is forgotten. */
const CACHE_FILLS_MAX = 1024
/**
 * A cache hit renews the key's delegation if the delegation has less than this share of its length left. A
 * delegation without cache hits is not renewed, and expires.
 */
const RENEW_BELOW_SHARE = 0.6
const RENEW_INTERVAL_MS_MIN = 200

/**
 * Returns until when we may use a delegation of `ms`, if the request was sent at `sentAtMs`. It leaves a
 * margin for a slow clock, and for a suspension of the machine that is too short to be detected.
 */
export const delegatedUntilMs = (sentAtMs: number, ms: number): number =>
  sentAtMs + ms * (1 - CLOCK_DRIFT_FRACTION_MAX) - UNDETECTED_SUSPEND_MS_MAX

/** Returns the command of a strong read that the cache may answer, otherwise null. */
function cacheableCommand(operation: SubmittedOperation): CacheableRead | null {
  if (operation.type !== 'read' || operation.mirror !== undefined) return null
  const { command, consistency } = operation
  if (command.type === 'call') return command.keys.length === 1 ? command : null
  return command.type === 'get' && consistency.type === 'strong' ? command : null
}

/**
 * Returns the name under which the cache keeps the answer to a program (a batch of Redis commands).
 * Returns null for a `get`.
 */
const programCacheKey = (command: CacheableRead): string | null =>
  command.type === 'get' ? null : command.payload.reduce((text, byte) => text + String.fromCharCode(byte), '')

const getCommand = (key: Key): CacheableRead => ({ type: 'get', keys: [key] })

/** Returns the key if this is a strong `get` of one key, otherwise null. */
export function keyOfStrongGet(operation: SubmittedOperation): Key | null {
  if (operation.type !== 'read' || operation.consistency.type !== 'strong') return null
  const { command } = operation
  return command.type === 'get' && command.keys.length === 1 ? (command.keys[0] ?? null) : null
}

/**
 * Returns whether a cache miss should ask for a delegation. If the cache lacks the credit for that (see
 * `ReadCache.addCredit`), this call adds a little, so that the client asks again after enough misses.
 */
export function decideToSeekDelegation({ cache, routing }: ClientState): boolean {
  if (cache === null || !routing.delegates) return false
  const { hasCredit } = cache
  if (!hasCredit) cache.addCredit('plainMiss')
  return hasCredit
}

/**
 * Asks for a delegation of a read's key, if it is worth it. Only the head grants one. If the read policy
 * prefers other replicas, or the head is distant, the caller must not wait for the head. A second read then
 * fills the cache. For a read of several keys, one extra read per key fills the cache.
 *
 * @param chosen - the replica that the read would go to without a cache.
 * @returns the head if the read itself must go there and ask for the delegation, otherwise null.
 */
export function seekDelegation(
  state: ClientState,
  operation: ReadOperation,
  chosen: { readonly route: ChainRoute; readonly server: ServerId },
  out: ClientOutbox,
): ServerId | null {
  const command = state.cache === null ? null : cacheableCommand(operation)
  const { route, server } = chosen
  const { head, allReaders, readers, config } = route
  const { health } = state
  if (command === null || head === null || !allReaders.includes(head) || health.isAvoided(head)) return null
  const { chain } = config
  if (command.keys.length > 1) {
    for (const key of new Set(command.keys.slice(0, CACHE_FILLS_MAX))) {
      if (state.cache?.find(key, state.nowMs)?.value || !decideToSeekDelegation(state)) continue
      state.cache?.addCredit('delegation')
      fillCache(state, { server: head, chain, command: getCommand(key) }, out)
    }
    return null
  }
  if (!decideToSeekDelegation(state)) return null
  state.cache?.addCredit('delegation')
  const isNear = health.latencyMs(head) <= health.latencyMs(server) + DISTANT_MS
  if (isNear && readers[operation.policy].includes(head)) return head
  fillCache(state, { server: head, chain, command }, out)
  return null
}

/** Sends a read that no caller waits for. `onCacheFilled` takes its answer. */
function fillCache(
  state: ClientState,
  { server, chain, command }: Pick<CacheFill, 'server' | 'chain' | 'command'>,
  out: ClientOutbox,
): void {
  const { cacheFills } = state
  const call = state.nextCall++
  cacheFills.set(call, { call, server, sentAtMs: state.nowMs, chain, command })
  forgetOldest(cacheFills, CACHE_FILLS_MAX)
  out.send(server, { type: 'read', call, chain, command, options: STRONG_READ_OPTIONS, delegate: true })
}

/** Handles an answer that no request waits for. It may belong to a read that fills the cache. */
export function onCacheFilled(
  state: ClientState,
  call: number,
  result: OperationResult,
  out: ClientOutbox,
): void {
  const fill = state.cacheFills.get(call)
  if (fill === undefined || result.type !== 'values') return
  state.cacheFills.delete(call)
  state.health.onReadReply(fill.server, state.nowMs - fill.sentAtMs, call)
  // A hit will show this state, so a later eventual read must not show an older one.
  getChainSession(state, fill.chain).sawCommitted(result.at)
  cacheOrReturnDelegation(state, fill, result, out)
}

/**
 * Answers a read from the cache if possible. A write instead removes its keys from the cache.
 *
 * @returns false if the operation must be sent to a server.
 */
export function tryAnswerFromCache(
  state: ClientState,
  operation: SubmittedOperation,
  out: ClientOutbox,
): boolean {
  const { cache } = state
  if (cache === null) return false
  if (operation.type === 'write') {
    // A write cannot commit while any client holds a delegation. So return our own delegations first.
    for (const key of keysOfCommand(operation.command)) returnDelegation(state, key, cache.take(key), out)
    return false
  }
  const command = cacheableCommand(operation)
  if (command === null) return false
  const program = programCacheKey(command)
  const found: { key: Key; cached: CachedKey; result: ValueResult }[] = []
  for (const key of command.keys) {
    const cached = cache.find(key, state.nowMs)
    const result = program === null ? cached?.value : cached?.programs?.get(program)
    if (!cached || !result) break
    found.push({ key, cached, result })
  }
  if (found.length < command.keys.length || found.length === 0) {
    cache.misses++
    return false
  }
  // All delegations hold at this moment, so the values are one snapshot.
  cache.hits++
  let at = NO_VERSION
  for (const { key, cached, result } of found) {
    if (noteHit(cache, cached, state.nowMs))
      renewDelegations(state, program === null ? getCommand(key) : command, cached.expiry, state.nowMs, out)
    if (result.at > at) at = result.at
  }
  const values = found.map(({ result }) => cache.copyOf(result.values[0]))
  out.complete(operation.id, { type: 'values', values, committed: true, at })
  return true
}

/**
 * Answers a strong `get` of one key from the cache, without creating an operation or a request.
 *
 * @returns null if the key is absent, and undefined if a replica must be asked.
 */
export function lookUpCachedValue(
  state: ClientState,
  key: Key,
  nowMs: Millis,
  out: ClientOutbox,
): VersionedValue | null | undefined {
  const { cache } = state
  const cached = cache?.find(key, nowMs)
  if (cache === null || !cached?.value) return undefined
  cache.hits++
  if (noteHit(cache, cached, nowMs)) renewDelegations(state, getCommand(key), cached.expiry, nowMs, out)
  return cache.copyOf(cached.value.values[0])
}

/** Marks a key as used, and adds the credit of a hit. @returns whether its delegation should be renewed. */
function noteHit(cache: ReadCache, cached: CachedKey, nowMs: number): boolean {
  cached.isUsed = true
  cache.addCredit('hit')
  return cached.expiry.untilMs - nowMs < cached.expiry.lengthMs * RENEW_BELOW_SHARE
}

/**
 * Renews all delegations from one replica. Reading one key again is enough, because each new delegation
 * extends all others from the same replica.
 */
function renewDelegations(
  state: ClientState,
  command: CacheableRead,
  expiry: DelegationExpiry,
  nowMs: Millis,
  out: ClientOutbox,
): void {
  const { server, chain } = expiry
  // A new renewal would replace the one in flight, so wait as long as this replica may need to answer.
  const intervalMs = Math.max(RENEW_INTERVAL_MS_MIN, state.health.latencyBoundMs(server))
  if (nowMs - expiry.renewedAtMs < intervalMs) return
  // Delegations cannot be renewed once newer ones from the same replica have replaced them.
  if (state.delegations.get(replicaName(server, chain)) !== expiry) return
  expiry.renewedAtMs = nowMs
  state.nowMs = nowMs // `lookUpCachedValue` runs outside `step`, so the state's time may be old
  fillCache(state, { server, chain, command }, out)
}

const replicaName = (server: string, chain: ChainId) => `${server} ${chain}`

/** Caches the answer to a read, if the replica has granted a delegation with it. */
export function cacheDelegatedRead(
  state: ClientState,
  { request, call, from }: { readonly request: PendingRequest; readonly call: number; readonly from: string },
  result: OperationResult,
  out: ClientOutbox,
): void {
  if (state.cache === null || result.type !== 'values') return
  const { chain, operation } = request
  const command = cacheableCommand(operation)
  // A delegation starts at the time when the read was sent. We know that time only for the latest attempt.
  // So a delegation in the reply to an earlier attempt counts as expired, and is given back.
  const sentAtMs = call === request.call ? request.sentAtMs : Number.NEGATIVE_INFINITY
  if (command !== null && chain !== null)
    cacheOrReturnDelegation(state, { call, server: from, sentAtMs, chain, command }, result, out)
}

/** Caches an answer that has a delegation. A delegation that cannot be used is given back at once. */
function cacheOrReturnDelegation(
  state: ClientState,
  fill: CacheFill,
  result: ValueResult,
  out: ClientOutbox,
): void {
  const { call, server, sentAtMs, chain, command } = fill
  const [key] = command.keys
  if (state.cache === null || key === undefined) return
  if (result.cacheRefusal !== undefined) state.cache.refusal = result.cacheRefusal
  if (result.delegation === undefined) return
  state.cache.refusal = null
  const expiry = state.closed ? null : extendDelegations(state, fill, result.delegation)
  if (expiry === null) {
    // At the replica, this delegation has replaced any earlier one of the key. So a cached answer of an
    // earlier read would be left without a delegation, and no write would wait for it.
    returnDelegation(state, key, state.cache.take(key), out)
    return out.send(server, { type: 'returned', call, chain, key })
  }
  const keyUntilMs = sentAtMs + (result.delegation.keyMs ?? Infinity) * (1 - CLOCK_DRIFT_FRACTION_MAX)
  const answer = { program: programCacheKey(command), result }
  const evicted = state.cache.keep(key, { expiry, call, sentAtMs, keyUntilMs }, answer, state.nowMs)
  for (const [other, cached] of evicted) returnDelegation(state, other, cached, out)
}

/**
 * Handles a new delegation. All older delegations from the same replica are extended, so that they expire
 * together with the new one. They are not extended if a write of a cached key may have committed without our
 * knowledge. That is possible in two cases:
 * - The older delegations have already expired.
 * - A `recall`, with which the replica takes a delegation back, was lost.
 *
 * @returns the expiry of the new delegation, or null if the answer came too late.
 */
function extendDelegations(
  state: ClientState,
  { server, chain, sentAtMs }: CacheFill,
  { ms, recalls }: CacheDelegation,
): DelegationExpiry | null {
  const { delegations, nowMs, distrustedAtMs } = state
  const untilMs = delegatedUntilMs(sentAtMs, ms)
  if (untilMs <= nowMs || sentAtMs <= distrustedAtMs) return null
  const known = delegations.get(replicaName(server, chain))
  // Mutant: lost-recall-forgotten
  const hasAllRecalls = known?.recalls === recalls
  if (known !== undefined && known.untilMs > nowMs && hasAllRecalls) {
    known.untilMs = Math.max(known.untilMs, untilMs)
    known.lengthMs = ms
    return known
  }
  const expiry = { server, chain, untilMs, lengthMs: ms, recalls, renewedAtMs: Number.NEGATIVE_INFINITY }
  delegations.set(replicaName(server, chain), expiry)
  return expiry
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
  const expiry = state.delegations.get(replicaName(from, chain))
  if (expiry !== undefined) expiry.recalls++
  state.cache?.addCredit('recall')
  // Mutant: recall-ignored
  state.cache?.take(key)
  out.send(from, { type: 'returned', call, chain, key })
}

/** Empties the cache and returns all its delegations, so that no write has to wait for this client. */
export function returnAllDelegations(state: ClientState, out: ClientOutbox): void {
  for (const [key, cached] of state.cache?.takeAll() ?? []) returnDelegation(state, key, cached, out)
}

/**
 * Tells the replica that we no longer cache this key, so that writes of it need not wait. Nothing is sent if
 * the delegation has expired.
 */
function returnDelegation(state: ClientState, key: Key, cached: CachedKey | null, out: ClientOutbox): void {
  if (cached === null || cached.expiry.untilMs <= state.nowMs) return
  const { server, chain } = cached.expiry
  out.send(server, { type: 'returned', call: cached.call, chain, key })
}
