/**
 * Strong reads that this client answers by itself (ARCHITECTURE §3.3). A replica that answers a read can
 * delegate the key for a while. No write of the key commits until that time ends or the client returns the
 * delegation. So what the client keeps is the newest committed value, and the read is linearizable.
 *
 * The client counts the time from the moment when it sent the read, and subtracts a tenth (`DRIFT_BOUND`),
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

/** Returns the key of a read that may be answered by a delegation; null if it may not. */
function keyToDelegate(operation: Operation): Key | null {
  if (operation.type !== 'read' || operation.consistency.type !== 'strong') return null
  const { command } = operation
  return command.type === 'get' && command.keys.length === 1 ? (command.keys[0] ?? null) : null
}

/** Whether to ask for a delegation together with this read. */
export const wantsDelegation = ({ cache, routing }: ClientState, operation: Operation): boolean =>
  cache !== null && routing.delegates && keyToDelegate(operation) !== null

/** Answers a read by itself if it may. @returns false if the operation must be sent. */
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

/** Returns the answer to a strong read of one key; null if a replica must be asked. */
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

/** A delegation in use is prolonged once it lasts no longer than this. The others end by themselves. */
const REFRESH_BELOW_MS = 600
const REFRESH_AGAIN_MS = 200

/** Reads a key once more, because each delegation prolongs all others of its replica. */
function refresh(state: ClientState, key: Key, time: DelegationTime, nowMs: Millis, out: ClientOutbox): void {
  const { server, chain } = time
  if (time.refresh !== null && nowMs - time.refresh.sentAtMs < REFRESH_AGAIN_MS) return
  if (state.delegations.get(nameOf(server, chain)) !== time) return // it is no longer prolonged
  const call = state.nextCall++
  time.refresh = { call, sentAtMs: nowMs }
  const command = { type: 'get', keys: [key] } as const
  out.send(server, { type: 'read', call, chain, command, options: STRONG_READ, delegate: true })
}

const nameOf = (server: string, chain: ChainId) => `${server} ${chain}`

/** Takes the answer to `refresh`. */
export function onRefreshed(state: ClientState, from: string, call: number, result: OperationResult): void {
  const time = [...state.delegations.values()].find((one) => one.refresh?.call === call)
  if (time?.refresh == null || time.server !== from) return
  const { sentAtMs } = time.refresh
  time.refresh = null
  prolong(state, time, { sentAtMs, result })
}

/** Keeps the answer to a read if it came with a delegation. */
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
  // Only the latest try has left the time of its sending.
  const time = call === request.call ? prolong(state, { server: from, chain }, { sentAtMs, result }) : null
  if (time === null) return out.send(from, { type: 'returned', call, chain, key })
  const keyUntilMs = sentAtMs + (result.delegation.keyMs ?? Infinity) * (1 - DRIFT_BOUND)
  const read = { result, time, call, sentAtMs, keyUntilMs }
  for (const [other, gone] of state.cache.keep(key, read)) giveBack(state, other, gone, out)
}

/**
 * Moves the end of all that this replica has delegated. What has ended already cannot come back. If a
 * `recall` was lost, a write may have committed that this client does not know of, so nothing older is
 * prolonged. In both cases, the new delegation gets a `DelegationTime` of its own.
 *
 * @returns the end; null: the answer delegates nothing, or came too late.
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

/** Returns a delegation for which a write waits. It may have ended, or made room for another one. */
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

/** Returns everything, because this client ends and no write should wait for it. */
export function returnAll(state: ClientState, out: ClientOutbox): void {
  for (const [key, read] of state.cache?.takeAll() ?? []) giveBack(state, key, read, out)
}

/** Tells the replica that this answer is used no more. */
function giveBack(state: ClientState, key: Key, read: CachedRead | null, out: ClientOutbox): void {
  if (read === null || read.time.untilMs <= state.nowMs) return
  const { server, chain } = read.time
  out.send(server, { type: 'returned', call: read.call, chain, key })
}
