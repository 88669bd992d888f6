/**
 * Apportioned queries (CRAQ §2.3): any replica answers a strong read. If the keys are clean, it answers at
 * once. If a key is dirty, it asks the tail what has committed, and answers with that version.
 *
 * Departs: a version query names no key. The tail replies with its commit point, which is valid for all keys,
 * so one query serves many reads (`query-pace.ts`). A read is also answered if the acks are faster than the
 * reply. The asking replica and the tail both need a lease. Reads without a lease are in `barrier.ts`.
 */

import { headOf, tailOf } from '../protocol/chain-config.ts'
import type { Failure, ReadCommand, VersionedValue } from '../protocol/commands.ts'
import { asSeq, type Key, type Millis, type Seq, type ServerId } from '../protocol/ids.ts'
import { invariant } from '../protocol/invariants.ts'
import { newFailure, validateReadFields } from './commands/validation.ts'
import { commitAtTail, learnCommitPoint } from './commit.ts'
import type {
  CacheDelegationHolder,
  CleanStoreRead,
  ClearedRead,
  ClientRead,
  ReplicaOutbox,
  WaitingRead,
} from './events.ts'
import { mayBeginQuery } from './query-pace.ts'
import { distrustedStoreFailure, failureForDamagedRow, isStoreDistrusted } from './recovery/damage.ts'
import { isLeaseValid, isTail, mayAnswerReads, type ReadQueryInFlight, type Replica } from './state.ts'

export function onRead(replica: Replica, read: ClientRead, out: ReplicaOutbox): void {
  const refusal = validateRead(replica, read.command)
  if (refusal !== null) return out.reply(read.request, refusal)
  if (!replica.hooks.admitRead(replica, read, out)) return
  if (replica.tailReadsOnly && !isTail(replica)) return out.reply(read.request, notTailFailure(replica))
  serveStrongRead(replica, read, out, read.holder)
}

/**
 * Answers a strong read at once if possible. Otherwise the read waits for the next version query or barrier.
 */
export function serveStrongRead(
  replica: Replica,
  read: ClientRead,
  out: ReplicaOutbox,
  holder?: CacheDelegationHolder,
): void {
  // Nearly every read takes this path, so it allocates nothing but the answer.
  if (mayAnswerLocally(replica, read.command)) return answerReadLocally(replica, read, out, holder)
  // The read must not join a query that is already in flight, because the tail may have replied before the
  // read began.
  // Mutant: share-query-in-flight
  replica.waitingReads.push(toWaitingRead(replica, read, newestDirtySeqOfRead(replica, read.command)))
}

/**
 * Whether this serving replica may answer a strong read without asking the tail. It needs a lease, and the
 * keys must be clean. The tail needs only the lease, because its clean versions are always the newest
 * committed ones.
 */
export function mayAnswerLocally(replica: Replica, command: ReadCommand): boolean {
  // Mutant: no-lease-check
  if (!isLeaseValid(replica)) return false
  // Mutant: backup-reads-as-tail
  const hasNewestCommit = isTail(replica) && !replica.hasPrimary
  return hasNewestCommit || !readsDirtyKey(replica, command)
}

function readsDirtyKey(replica: Replica, command: ReadCommand): boolean {
  if (replica.log.dirtyKeyCount === 0) return false
  if (command.type !== 'scan') {
    // Mutant: dirty-reads
    for (const key of command.keys) if (replica.log.isDirty(key)) return true
    return false
  }
  for (const key of replica.log.dirtyKeys()) if (key.startsWith(command.prefix)) return true
  return false
}

/**
 * Records a renewed lease. Reads that arrived without a lease wait for a barrier, but the lease may arrive
 * before the barrier's reply. The reads that may now be answered locally are answered. The others go on
 * waiting.
 */
export function onLeaseRenewed(replica: Replica, untilMs: Millis, out: ReplicaOutbox): void {
  const hadLease = isLeaseValid(replica)
  replica.leaseUntil = untilMs
  if (hadLease || !isLeaseValid(replica)) return
  const staysWaiting = (read: WaitingRead): boolean => {
    if (!mayAnswerLocally(replica, read.command)) return true
    replica.counters.localReads++
    scheduleReadAnswer(replica, read, out)
    return false
  }
  const { queries, waitingReads } = replica
  replica.waitingReads = []
  for (const query of queries) if (query.kind === 'barrier') query.reads = query.reads.filter(staysWaiting)
  forgetQueriesIfNoReadWaits(replica)
  replica.waitingReads = waitingReads.filter(staysWaiting).concat(replica.waitingReads)
}

// Clean reads.

export function answerReadLocally(
  replica: Replica,
  read: CleanStoreRead,
  out: ReplicaOutbox,
  holder?: CacheDelegationHolder,
): void {
  replica.counters.localReads++
  answerFromCleanStore(replica, read, out, holder)
}

/**
 * Answers a read from the clean store. The store is exactly at the commit point, so a read of several keys is
 * atomic.
 *
 * @param holder - the client, if it may cache the value.
 */
export function answerFromCleanStore(
  replica: Replica,
  read: CleanStoreRead,
  out: ReplicaOutbox,
  holder?: CacheDelegationHolder,
): void {
  if (isStoreDistrusted(replica)) return out.reply(read.request, distrustedStoreFailure(replica))
  try {
    readAndReply(replica, read, out, holder)
  } catch (error) {
    out.reply(read.request, failureForDamagedRow(replica, error))
  }
}

function readAndReply(
  replica: Replica,
  read: CleanStoreRead,
  out: ReplicaOutbox,
  holder?: CacheDelegationHolder,
): void {
  const { hooks, store } = replica
  const { request, command } = read
  const at = hooks.admitCleanRead(replica, read, out, holder)
  // A null means that an extension has taken the read over. That happens to every scan and program.
  if (at === null || command.type !== 'get') return
  // Mutant: expired-key-hidden
  const values = readValuesWithinLimit(replica, command.keys, (key) => store.get(key))
  if (values === null) return out.reply(request, replyTooLargeFailure(replica))
  const answer = hooks.admitAnswer(replica, read, { type: 'values', values, committed: true, at }, holder)
  if (answer === null) return
  // `cleanAt` tells the client where it can read this key without a wait. A seq of 0 means no dirty key.
  const hasMetDirtyKey = (read.newestDirtySeq ?? 0) > 0
  const cleanAt = hasMetDirtyKey && command.keys.length === 1 ? committerOf(replica) : undefined
  out.reply(request, cleanAt === undefined ? answer : { cleanAt, ...answer })
}

/** Returns the member that commits first, and so has no dirty keys. A client reads hot keys there. */
const committerOf = ({ config, hasPrimary }: Replica): ServerId | undefined =>
  (config && (hasPrimary ? headOf(config) : tailOf(config)))?.server

/** Looks up the values of `keys`. Stops and returns null if they exceed the size limit of a reply. */
export function readValuesWithinLimit(
  { limits }: Replica,
  keys: readonly Key[],
  read: (key: Key) => VersionedValue | null,
): (VersionedValue | null)[] | null {
  const values: (VersionedValue | null)[] = []
  let bytes = 0
  for (const key of keys) {
    const value = read(key)
    values.push(value)
    bytes += value?.value.length ?? 0
    if (bytes > limits.readBytesMax) return null
  }
  return values
}

// Dirty reads.

export const toWaitingRead = (
  { nowMs }: Replica,
  { request, command, options, verdictAtWallMs }: ClientRead,
  newestDirtySeq?: Seq,
): WaitingRead => ({ request, command, options, since: nowMs, verdictAtWallMs, newestDirtySeq })

/**
 * Returns the seq of the newest dirty version of a read's keys. Without a lease it returns undefined, because
 * the chain may have committed newer versions without this replica.
 */
function newestDirtySeqOfRead(replica: Replica, command: ReadCommand): Seq | undefined {
  const { log } = replica
  // Mutant: acks-answer-without-lease
  if (!isLeaseValid(replica)) return undefined
  let newest = 0
  for (const key of command.type === 'scan' ? log.dirtyKeys() : command.keys) {
    if (command.type === 'scan' && !key.startsWith(command.prefix)) continue
    // Mutant: acks-answer-too-early
    newest = Math.max(newest, log.newestDirtyVersion(key)?.seq ?? 0)
  }
  return asSeq(newest)
}

/**
 * Answers each waiting read once the versions that were dirty at its arrival have committed. So a dirty read
 * waits no longer than those writes, even if its query has not left yet.
 *
 * Such a read arrived under a lease, so this replica then had every entry that was committed anywhere. The
 * store now has all those that write the read's keys, and only committed ones. So the keys had the store's
 * values at some moment after the read began, and the lease is no longer needed.
 */
export function answerReadsOfCommittedVersions(replica: Replica, out: ReplicaOutbox): void {
  const { queries, waitingReads, log } = replica
  if (queries.length === 0 && waitingReads.length === 0) return
  const due: WaitingRead[] = []
  const staysWaiting = (read: WaitingRead) => {
    if (read.newestDirtySeq === undefined || read.newestDirtySeq > log.commit.seq) return true
    due.push(read)
    return false
  }
  for (const query of queries) query.reads = query.reads.filter(staysWaiting)
  replica.waitingReads = waitingReads.filter(staysWaiting)
  for (const read of due) scheduleReadAnswer(replica, read, out)
}

/** Sends one version query to the tail for all waiting reads, if one may leave. Called at each `flush`. */
export function sendVersionQuery(replica: Replica, out: ReplicaOutbox): void {
  const { config, counters, log } = replica
  const query = beginQueryForWaitingReads(replica, 'version', out)
  if (query === null || config === null) return
  counters.versionQueries++
  counters.versionQueryReads += query.reads.length
  if (isTail(replica)) onVersionReply(replica, query.id, log.commit.seq, out)
  else sendQueryInFlightToTail(replica, query, out)
}

export function sendQueryInFlightToTail(
  { config }: Replica,
  { id }: ReadQueryInFlight,
  out: ReplicaOutbox,
): void {
  const tail = config === null ? null : tailOf(config)
  if (config !== null && tail !== null)
    out.send(tail.server, { type: 'version-query', epoch: config.epoch, query: id })
}

/** Creates a query for all waiting reads. @returns null if no read waits, or if no query may leave yet. */
export function beginQueryForWaitingReads(
  replica: Replica,
  kind: ReadQueryInFlight['kind'],
  out: ReplicaOutbox,
): ReadQueryInFlight | null {
  const { nowMs, queries, waitingReads: reads } = replica
  if (reads.length === 0 || replica.config === null || !mayBeginQuery(queries, replica, out)) return null
  const query = { id: ++replica.lastQueryId, kind, askedAt: nowMs, requestedAt: nowMs, reads }
  replica.queries = [...queries, query]
  replica.waitingReads = []
  return query
}

/** Whether a query still waits for its reply. It does not if it was cancelled, or is answered already. */
export const isQueryInFlight = ({ queries }: Replica, id: number, kind: ReadQueryInFlight['kind']): boolean =>
  queries.some((query) => query.id === id && query.kind === kind)

/**
 * Ends the query `id` and all earlier ones, and returns their reads. All these reads began before that query
 * left, so its reply is new enough for them. It may be too old for the reads of a later query.
 */
export function takeReadsUpToQuery(replica: Replica, id: number): WaitingRead[] {
  const { queries } = replica
  // Mutant: reply-answers-later-queries
  const count = queries.findIndex((query) => query.id === id) + 1
  replica.queries = queries.slice(count)
  return readsOfQueries(queries.slice(0, count))
}

/** Returns the reads that wait for these queries, in their order. */
export function readsOfQueries(queries: readonly Pick<ReadQueryInFlight, 'reads'>[]): WaitingRead[] {
  const reads: WaitingRead[] = []
  for (const query of queries) for (const read of query.reads) reads.push(read)
  return reads
}

/**
 * At the tail, replies to a version query with the commit point. The reply is null if the tail has no lease
 * or is leaving (docs/internals/leases.md, trap 2).
 */
export function onVersionQuery(replica: Replica, from: ServerId, query: number, out: ReplicaOutbox): void {
  if (replica.config === null || !isTail(replica)) return
  commitAtTail(replica, out)
  const commit = isServingMemberWithLease(replica) ? replica.log.commit.seq : null
  out.send(from, { type: 'version-reply', epoch: replica.config.epoch, query, commit })
}

/**
 * Whether this replica is certainly still a serving member, so that the chain cannot have committed anything
 * without it.
 */
export function isServingMemberWithLease(replica: Replica): boolean {
  // Mutant: tail-without-lease
  if (!isLeaseValid(replica)) return false
  return mayAnswerReads(replica)
}

/**
 * Handles the tail's reply to a version query. `commit` is null if the tail cannot be sure that it is still
 * the tail.
 */
export function onVersionReply(replica: Replica, id: number, commit: Seq | null, out: ReplicaOutbox): void {
  if (!isQueryInFlight(replica, id, 'version')) return
  // Mutant: asker-does-not-look-again
  const hasLease = isLeaseValid(replica)
  if (commit === null || !hasLease) {
    // Ask again with a barrier, which relies on epochs and needs no lease. The barriers in flight stay. They
    // are slower than version queries, so none would ever be answered if each refusal cancelled them.
    replica.barrierNext = true
    return cancelQueries(replica, ({ kind }) => kind === 'version')
  }
  answerReadsAwaitingQuery(replica, { id, kind: 'version' }, commit, out)
}

/**
 * Answers the reads that waited for a query, or for an earlier one. `commit` is the commit point that the
 * tail reported after those reads began. The replica treats the reply like an ack, so its clean store is then
 * at `commit` or beyond. Reading a later state is safe too, because the tail has also committed that state.
 */
export function answerReadsAwaitingQuery(
  replica: Replica,
  { id, kind }: Pick<ReadQueryInFlight, 'id' | 'kind'>,
  commit: Seq,
  out: ReplicaOutbox,
): void {
  const reads = takeReadsUpToQuery(replica, id)
  if (!isTail(replica)) learnCommitPoint(replica, commit, out)
  invariant(
    'ReadUnderLease',
    replica.serving && (kind === 'barrier' || isLeaseValid(replica)),
    () => `${replica.chain} at ${replica.self}: answers ${reads.length} reads without a lease`,
  )
  if (!mayAnswerReads(replica)) return failReads(replica, reads, 'is leaving the chain', out)
  for (const read of reads) scheduleReadAnswer(replica, { hasQueryReply: true, ...read }, out)
  answerReadsOfCommittedVersions(replica, out)
}

/**
 * Answers a read that has waited. One reply from the tail may release thousands of reads, so they go through
 * the scheduler and come back as `cleared-read` events. The delay is safe: the clean store only advances, and
 * each later commit point was the chain's newest at some moment after the read began.
 */
export function scheduleReadAnswer(replica: Replica, read: CleanStoreRead, out: ReplicaOutbox): void {
  const {
    request,
    command,
    options,
    hasQueryReply = false,
    isConfirmed = false,
    verdictAtWallMs,
    newestDirtySeq,
  } = read
  // Skip the read if its client has disconnected, or does not read its replies.
  if (out.isWanted?.(request) === false) return
  if (out.defer === undefined || replica.config === null) return answerFromCleanStore(replica, read, out)
  const { epoch } = replica.config
  out.defer({
    type: 'cleared-read',
    request,
    command,
    options,
    epoch,
    hasQueryReply,
    isConfirmed,
    verdictAtWallMs,
    newestDirtySeq,
  })
}

export function onClearedRead(replica: Replica, read: ClearedRead, out: ReplicaOutbox): void {
  const { request, command, options } = read
  if (isReadStillAnswerable(replica, read)) answerFromCleanStore(replica, read, out)
  else onRead(replica, { request, command, options }, out)
}

/**
 * Whether a read that has waited in the scheduler may still be answered from the store. If the epoch has
 * changed meanwhile, the read must start again, because the store may have been replaced.
 */
export const isReadStillAnswerable = (replica: Replica, { epoch }: ClearedRead): boolean =>
  replica.serving && replica.config?.epoch === epoch

// Lost queries, and refusals.

/** Drops the waiting reads whose clients have given up, so that they do not count towards the limit. */
export function forgetUnwantedReads(replica: Replica, out: ReplicaOutbox): void {
  const isWanted = ({ request }: WaitingRead) => out.isWanted?.(request) !== false
  for (const query of replica.queries) query.reads = query.reads.filter(isWanted)
  replica.waitingReads = replica.waitingReads.filter(isWanted)
}

/** Forgets the queries in flight if all their reads have been answered in another way, or were given up. */
export function forgetQueriesIfNoReadWaits(replica: Replica): void {
  if (replica.queries.every(({ reads }) => reads.length === 0)) replica.queries = []
}

/** Cancels some of the queries in flight. Their reads wait for the next query. */
function cancelQueries(replica: Replica, isCancelled: (query: ReadQueryInFlight) => boolean): void {
  const { queries, waitingReads } = replica
  replica.waitingReads = readsOfQueries(queries.filter(isCancelled)).concat(waitingReads)
  replica.queries = queries.filter((query) => !isCancelled(query))
}

/**
 * Cancels the version queries and barriers of an older epoch. The chain may have another tail now, so their
 * replies are no longer valid (docs/internals/PROTOCOL.md, trap 4). The waiting reads also forget their
 * `newestDirtySeq`, so that an ack of the new epoch cannot answer them.
 */
export function cancelQueriesOfOldEpoch(replica: Replica): void {
  cancelQueries(replica, () => true)
  for (const read of replica.waitingReads) read.newestDirtySeq = undefined
  replica.barriers.clear()
}

export function failAllWaitingReads(replica: Replica, reason: string, out: ReplicaOutbox): void {
  cancelQueriesOfOldEpoch(replica)
  const reads = replica.waitingReads
  replica.waitingReads = []
  failReads(replica, reads, reason, out)
  replica.hooks.abandonReads(replica, reason, out)
}

export function failReads(
  replica: Replica,
  reads: readonly WaitingRead[],
  reason: string,
  out: ReplicaOutbox,
): void {
  const message = `${replica.self} ${reason}; ask another replica`
  for (const { request } of reads) out.reply(request, newFailure('NOT_SERVING', message))
}

export function validateRead(replica: Replica, command: ReadCommand): Failure | null {
  const { limits } = replica
  if (!mayAnswerReads(replica)) return notServingReadsFailure(replica)
  if (isStoreDistrusted(replica)) return distrustedStoreFailure(replica)
  const waiting = waitingReadCount(replica)
  if (waiting >= limits.waitingReadsMax) {
    return newFailure(
      'OVERLOADED',
      `${replica.self}: ${waiting} reads of ${replica.chain} wait; try again later`,
    )
  }
  return validateReadFields(command, limits)
}

/** Counts all reads that wait in this replica, for whatever reason. */
export function waitingReadCount(replica: Replica): number {
  let count = replica.waitingReads.length + replica.hooks.waitingReadCount(replica)
  for (const { reads } of replica.queries) count += reads.length
  return count
}

export const notServingReadsFailure = ({ self, chain }: Replica): Failure =>
  newFailure('NOT_SERVING', `${self} does not serve reads of ${chain}; ask another replica`)

/**
 * The error for a read at a replica that is not the tail. It is used in plain chain replication, where only
 * the tail answers reads (Chain Replication §2). Such a read comes from a client with an outdated map.
 */
const notTailFailure = ({ self, chain }: Replica): Failure =>
  newFailure('NOT_SERVING', `${self} is not the tail of ${chain}, which alone answers reads; ask the tail`)

export const replyTooLargeFailure = ({ limits }: Replica): Failure =>
  newFailure(
    'TOO_LARGE',
    `get: the values of these keys have more than ${limits.readBytesMax} bytes together; read fewer at a time`,
  )
