/**
 * A member as a reader and writer: ABD (Attiya, Bar-Noy and Dolev 1995, §4) in the form for several writers
 * (Lynch and Shvartsman 1997). Every operation has two phases:
 * 1. Query. Learn the highest tag of a majority.
 * 2. Store. A write stores its value with a higher tag at a majority. A read writes back what it has found.
 *
 * Any two majorities share a member, so a query sees the tag of every operation that has ended.
 *
 * Departs: a read omits the second phase if a majority has shown the highest tag, because that phase would
 * change nothing.
 */
import { newFailure } from '../../../../chain/commands/validation.ts'
import type { Failure } from '../../../../protocol/commands.ts'
import type { Key, RequestId } from '../../../../protocol/ids.ts'
import {
  registerToReadResult,
  type TaggedRegister,
  tagToWriteResult,
  UNWRITTEN_REGISTER,
} from '../../leaderless/register.ts'
import { compareTags, type LogicalTimestampTag } from '../../leaderless/tag.ts'
import { readSyncedRegister, storeIfNewer } from './replica.ts'
import {
  closeRound,
  openRound,
  probeIdlePeers,
  queryFastestPeers,
  sendRoundToPendingPeers,
} from './rounds.ts'
import {
  type AbdOperation,
  type AbdOutbox,
  type AbdQuorumRound,
  type AbdResult,
  type AbdState,
  bitmaskHasMember,
  isMajority,
  singleMemberBitmask,
} from './state.ts'

// The arrival of clients' requests.

export function onRead(abd: AbdState, request: RequestId, key: Key, out: AbdOutbox): void {
  if (!admit(abd, request, out)) return
  abd.waitingReads++
  const shared = abd.arrivals.reads.get(key)
  if (shared !== undefined) {
    shared.requests.push(request)
    return
  }
  // The read starts from this member's own register, so the others send a value only if theirs is newer.
  const register = readSyncedRegister(abd.registers, key)
  const bytes = key.length + (register.value?.length ?? 0)
  const holders = singleMemberBitmask(abd.self)
  const read = { requests: [request], key, isWrite: false, value: null, register, holders, bytes }
  abd.arrivals.reads.set(key, read)
  addToArrivals(abd, read, out)
}

export function onWrite(
  abd: AbdState,
  request: RequestId,
  key: Key,
  value: Uint8Array | null,
  out: AbdOutbox,
): void {
  if (!admit(abd, request, out)) return
  // This member's own tag is considered only when the query ends, in `nextTag`.
  const bytes = key.length + (value?.length ?? 0)
  addToArrivals(
    abd,
    { requests: [request], key, isWrite: true, value, register: UNWRITTEN_REGISTER, holders: 0, bytes },
    out,
  )
}

/** Counts a request as waiting and returns true, or refuses it if this member is overloaded. */
function admit(abd: AbdState, request: RequestId, out: AbdOutbox): boolean {
  const { limits } = abd
  const hasRoom =
    abd.waiting < limits.waitingMax &&
    abd.waitingBytes < limits.waitingBytesMax &&
    abd.registers.unsyncedBytes < limits.unsyncedBytesMax
  if (hasRoom) abd.waiting++
  else out.reply(request, newFailure('OVERLOADED', 'too many requests wait at this member; try again later'))
  return hasRoom
}

/** Adds an operation to the next round, and begins that round at once if it is full. */
function addToArrivals(abd: AbdState, operation: AbdOperation, out: AbdOutbox): void {
  const { arrivals, limits } = abd
  arrivals.operations.push(operation)
  arrivals.bytes += operation.bytes
  abd.waitingBytes += operation.bytes
  if (arrivals.operations.length >= limits.roundOperationsMax || arrivals.bytes >= limits.roundBytesMax)
    beginQueryForArrivals(abd, out)
}

// The query phase.

/** Begins one round for all operations that have arrived since the last call. */
export function beginQueryForArrivals(abd: AbdState, out: AbdOutbox): void {
  if (abd.arrivals.operations.length === 0) return
  beginQuery(abd, takeArrivals(abd), abd.nowMs + abd.limits.giveUpMs, out)
  probeIdlePeers(abd, out)
}

export function takeArrivals({ arrivals }: AbdState): AbdOperation[] {
  const { operations } = arrivals
  arrivals.operations = []
  arrivals.bytes = 0
  arrivals.reads.clear()
  return operations
}

function beginQuery(abd: AbdState, operations: AbdOperation[], givesUpAtMs: number, out: AbdOutbox): void {
  const round = openRound(abd, 'query', operations, givesUpAtMs)
  round.replied = singleMemberBitmask(abd.self)
  if (isMajority(abd, round.replied)) endQuery(abd, round, out)
  else queryFastestPeers(abd, round, out)
}

/** Keeps the highest register that each operation has found. The query ends once a majority has answered. */
export function onQueryAnswer(
  abd: AbdState,
  round: AbdQuorumRound,
  from: number,
  found: readonly TaggedRegister[],
  out: AbdOutbox,
): void {
  // The operations for which the answer had no room get a round of their own.
  if (found.length < round.operations.length)
    beginQuery(abd, round.operations.splice(found.length), round.givesUpAtMs, out)
  round.operations.forEach((operation, i) => {
    const register = found[i] ?? UNWRITTEN_REGISTER
    const order = compareTags(register.tag, operation.register.tag)
    if (order === 0) operation.holders |= singleMemberBitmask(from)
    if (order <= 0) return
    const addedBytes = (register.value?.length ?? 0) - (operation.register.value?.length ?? 0)
    operation.bytes += addedBytes
    abd.waitingBytes += addedBytes
    operation.register = register
    operation.holders = singleMemberBitmask(from)
  })
  round.replied |= singleMemberBitmask(from)
  if (isMajority(abd, round.replied)) endQuery(abd, round, out)
}

/** Ends the reads on which a majority agrees, and begins the store phase of all other operations. */
function endQuery(abd: AbdState, query: AbdQuorumRound, out: AbdOutbox): void {
  closeRound(abd, query)
  const unfinished: AbdOperation[] = []
  let syncPoint = 0 // stays 0 if nothing must wait for this member's disk
  for (const operation of query.operations) {
    const { key, isWrite, value } = operation
    if (isWrite) {
      operation.register = { tag: nextTag(abd, key, operation.register.tag), value, isRmw: false }
      operation.holders = 0
    }
    if (isWrite || needsWriteBack(abd, operation)) {
      const ownSyncPoint = storeIfNewer(abd.registers, key, operation.register)
      if (ownSyncPoint === 0) operation.holders |= singleMemberBitmask(abd.self)
      syncPoint = Math.max(syncPoint, ownSyncPoint)
    }
    // Check again, because `holders` may have just gained this member, and may now be a majority.
    if (isWrite || needsWriteBack(abd, operation)) unfinished.push(operation)
    else {
      abd.counters.oneRoundReads += operation.requests.length
      succeed(abd, operation, out)
    }
  }
  if (unfinished.length === 0) return
  const round = openRound(abd, 'store', unfinished, query.givesUpAtMs)
  sendRoundToPendingPeers(abd, round, out)
  if (syncPoint === 0) onStoreAck(abd, round, abd.self, out)
  else abd.ownAcks.set(round, syncPoint)
}

/**
 * Whether a read must store what it has found before it returns it. R + W > N alone is not enough:
 * 1. A put of 1 has reached only A.
 * 2. A read of A and B returns 1.
 * 3. A later read of B and C returns the older value.
 */
function needsWriteBack(abd: AbdState, { holders }: AbdOperation): boolean {
  // Mutant: abd-skips-write-back
  return abd.writesBack && !isMajority(abd, holders)
}

/**
 * Returns the tag of a write. No other write of the key may have it, or members would keep different values
 * under one tag, and reads would take that for agreement.
 */
function nextTag(abd: AbdState, key: Key, highest: LogicalTimestampTag): LogicalTimestampTag {
  // Two writes at this member may have found the same highest tag. But each is stored here as soon as it has
  // its tag, so the second one finds the first among the unsynced writes.
  // Mutant: abd-gives-counter-twice
  const own = abd.registers.newest(key).tag
  // A tag is sent before it is synced here. So after a power cut, this member may reuse its counter.
  // Mutant: abd-tag-without-incarnation
  const incarnation = abd.incarnation
  return { counter: Math.max(highest.counter, own.counter) + 1, incarnation, member: abd.self }
}

// The store phase.

/** Counts a member's ack, and answers the operations whose registers a majority now holds. */
export function onStoreAck(abd: AbdState, round: AbdQuorumRound, from: number, out: AbdOutbox): void {
  if (bitmaskHasMember(round.replied, from)) return
  round.replied |= singleMemberBitmask(from)
  round.operations = round.operations.filter((operation) => {
    operation.holders |= singleMemberBitmask(from)
    if (!isMajority(abd, operation.holders)) return true
    abd.counters[operation.isWrite ? 'writes' : 'writeBackReads'] += operation.requests.length
    succeed(abd, operation, out)
    return false
  })
  if (round.operations.length === 0) closeRound(abd, round)
}

// Replies to the clients.

function succeed(abd: AbdState, operation: AbdOperation, out: AbdOutbox): void {
  const { isWrite, register } = operation
  out.onSuccess?.(operation)
  replyAndRelease(
    abd,
    operation,
    isWrite ? tagToWriteResult(register.tag) : registerToReadResult(register),
    out,
  )
}

/** Ends a round without a majority, and fails its operations. */
export function failRoundWithoutMajority(
  abd: AbdState,
  round: AbdQuorumRound,
  reason: string,
  out: AbdOutbox,
): void {
  closeRound(abd, round)
  for (const operation of round.operations) {
    // A client repeats a write that has failed definitely, and the write then gets a second tag. With two
    // tags it could take effect twice: before another write, and again after it.
    // Mutant: abd-repeats-put
    const mayHaveHappened = operation.isWrite && round.phase === 'store'
    const error: Failure = mayHaveHappened
      ? newFailure('TIMEOUT', `${reason}; the write may have happened`)
      : newFailure('NOT_SERVING', reason)
    replyAndRelease(abd, operation, error, out)
  }
}

function replyAndRelease(
  abd: AbdState,
  { requests, isWrite, bytes }: AbdOperation,
  result: AbdResult,
  out: AbdOutbox,
): void {
  abd.waiting -= requests.length
  if (!isWrite) abd.waitingReads -= requests.length
  abd.waitingBytes -= bytes
  for (const request of requests) out.reply(request, result)
}
