/**
 * The read path of primary/backup. The primary answers strong reads under its lease, or after all backups
 * have confirmed that it is still the primary. It answers the backups' version queries under the same
 * conditions. Every member answers eventual reads.
 */

import { newFailure } from '../../../chain/commands/validation.ts'
import type { ClearedRead, ReplicaEvent, ReplicaOutbox } from '../../../chain/events.ts'
import { onWeakRead } from '../../../chain/extensions/weak-reads/weak-reads.ts'
import { takeWhile } from '../../../chain/log.ts'
import { mayBeginQuery } from '../../../chain/query-pace.ts'
import {
  answerFromCleanStore,
  answerReadLocally,
  failReads,
  isReadStillAnswerable,
  isServingMemberWithLease,
  readsOfQueries,
  scheduleReadAnswer,
  serveStrongRead,
  toWaitingRead,
  validateRead,
} from '../../../chain/read-path.ts'
import type { Seq, ServerId } from '../../../protocol/ids.ts'
import { type BarrierRound, isPrimary, type PrimaryBackupState } from './state.ts'

type Read = Extract<ReplicaEvent, { type: 'read' }>
type WaitingRequests = Pick<BarrierRound, 'reads' | 'queries'>

export function onRead(state: PrimaryBackupState, read: Read, out: ReplicaOutbox): void {
  const { replica } = state
  const { request } = read
  const refusal = validateRead(replica, read.command)
  if (refusal !== null) return out.reply(request, refusal)
  switch (read.options.consistency.type) {
    case 'strong':
      return onStrongRead(state, read, out)
    case 'eventual':
      return onWeakRead(replica, read, out)
    default:
      return out.reply(
        request,
        newFailure('BAD_ARGUMENT', 'primary/backup answers strong and eventual reads, no bounded ones'),
      )
  }
}

function onStrongRead(state: PrimaryBackupState, read: Read, out: ReplicaOutbox): void {
  const { replica } = state
  if (isPrimary(state)) {
    if (mayAnswer(state)) answerReadLocally(replica, read, out)
    else replica.waitingReads.push(toWaitingRead(replica, read))
  } else if (state.localReads) serveStrongRead(replica, read, out)
  else {
    const message = `${replica.self} is a backup of ${replica.chain}; the primary answers strong reads`
    out.reply(read.request, newFailure('NOT_SERVING', message))
  }
}

/** Answers a strong read that has finished waiting. It starts again if the epoch has changed meanwhile. */
export function onClearedRead(state: PrimaryBackupState, read: ClearedRead, out: ReplicaOutbox): void {
  const { request, command, options } = read
  if (isReadStillAnswerable(state.replica, read)) answerFromCleanStore(state.replica, read, out)
  else onRead(state, { type: 'read', request, command, options }, out)
}

/**
 * Whether the primary may answer a strong read from its store now. It needs no version query, because it
 * decides the commits itself.
 */
const mayAnswer = (state: PrimaryBackupState): boolean => isReadable(state) && isSurelyPrimary(state)

// Mutant: primary-without-lease
function isSurelyPrimary({ replica }: PrimaryBackupState): boolean {
  return isServingMemberWithLease(replica)
}

/**
 * Whether the primary has committed every entry that the former primary may have committed and returned to
 * clients.
 */
// Mutant: new-primary-answers-early
function isReadable({ replica, readableFrom }: PrimaryBackupState): boolean {
  return replica.log.commit.seq >= readableFrom
}

/** Queues a backup's version query. It is answered like a strong read, when the iteration ends. */
export function onVersionQuery(state: PrimaryBackupState, from: ServerId, query: number): void {
  // A query must not join a round in flight, because backups may have replied before its reads began.
  // Mutant: query-joins-round
  const queries = state.waitingQueries
  if (isPrimary(state)) queries.set(from, query)
}

function answerRequests(
  { replica, config }: PrimaryBackupState,
  { reads, queries }: WaitingRequests,
  out: ReplicaOutbox,
): void {
  if (config === null) return
  for (const [backup, query] of queries)
    out.send(backup, { type: 'version-reply', epoch: config.epoch, query, commit: replica.log.commit.seq })
  for (const read of reads) {
    replica.counters.localReads++
    scheduleReadAnswer(replica, { hasQueryReply: true, ...read }, out)
  }
}

function takeWaiting(state: PrimaryBackupState): WaitingRequests {
  const waiting = { reads: state.replica.waitingReads.splice(0), queries: state.waitingQueries }
  state.waitingQueries = new Map()
  return waiting
}

/**
 * Answers the waiting reads and version queries at the end of an event loop iteration. A primary without a
 * lease first asks all backups to confirm that it is still the primary (a round of barriers). Reads that
 * arrive meanwhile share the next round, and `mayBeginQuery` decides when that round begins.
 */
export function answerReadsOrConfirmPrimary(state: PrimaryBackupState, out: ReplicaOutbox): void {
  const { replica, config, rounds } = state
  const hasWaiting = replica.waitingReads.length + state.waitingQueries.size > 0
  if (!hasWaiting && rounds.length === 0) return
  if (config === null || !replica.serving || !isReadable(state)) return
  if (isSurelyPrimary(state)) {
    // With a lease, the rounds in flight need not wait for their replies.
    for (const round of rounds.splice(0)) answerRequests(state, round, out)
    return answerRequests(state, takeWaiting(state), out)
  }
  if (!hasWaiting || !mayBeginQuery(rounds, replica, out)) return
  const backups = config.members.filter(({ server }) => server !== replica.self)
  const roundNumber = ++state.roundCount
  const round = {
    query: roundNumber,
    waitsFor: new Set(backups.map(({ server }) => server)),
    askedAt: replica.nowMs,
    requestedAt: replica.nowMs,
    ...takeWaiting(state),
  }
  rounds.push(round)
  replica.counters.barriers++
  replica.counters.barrierReads += round.reads.length
  for (const { server } of backups)
    out.send(server, { type: 'barrier', epoch: config.epoch, query: roundNumber, origin: replica.self })
  finishConfirmedRounds(state, out)
}

/** Handles a backup's reply. It also counts for earlier rounds, because their reads began even earlier. */
export function onBarrierReply(
  state: PrimaryBackupState,
  from: ServerId,
  roundNumber: number,
  out: ReplicaOutbox,
): void {
  // Mutant: reply-confirms-later-rounds
  const count = state.rounds.findIndex((round) => round.query === roundNumber) + 1
  for (const round of state.rounds.slice(0, count)) round.waitsFor.delete(from)
  finishConfirmedRounds(state, out)
}

/**
 * Answers the reads of a round once all backups have replied. They confirmed this primary after the reads had
 * begun, so no newer primary can have committed anything before the reads.
 */
function finishConfirmedRounds(state: PrimaryBackupState, out: ReplicaOutbox): void {
  for (const round of takeWhile(state.rounds, ({ waitsFor }) => waitsFor.size === 0))
    answerRequests(state, round, out)
}

/** Replies to the primary's barrier, which confirms that this backup is still in the same epoch. */
export function onBarrier(
  { replica, config }: PrimaryBackupState,
  from: ServerId,
  roundNumber: number,
  out: ReplicaOutbox,
): void {
  if (config === null) return
  const commit: Seq = replica.log.commit.seq
  out.send(from, { type: 'barrier-reply', epoch: config.epoch, query: roundNumber, commit })
}

/** Cancels the rounds of an epoch that ends. Their reads wait for a new round, and the backups ask again. */
export function cancelBarrierRounds(state: PrimaryBackupState): void {
  const { replica, rounds } = state
  replica.waitingReads = readsOfQueries(rounds.splice(0)).concat(replica.waitingReads)
  state.waitingQueries.clear()
}

/** Repeats the newest barrier to backups that have not replied. Replies to the earlier copy still count. */
export function resendBarrier({ rounds, replica, config }: PrimaryBackupState, out: ReplicaOutbox): void {
  const round = rounds.at(-1)
  if (round === undefined || config === null || replica.nowMs - round.requestedAt < replica.limits.retryMs)
    return
  round.requestedAt = replica.nowMs
  for (const server of round.waitsFor)
    out.send(server, { type: 'barrier', epoch: config.epoch, query: round.query, origin: replica.self })
}

export function failReadsAndQueries(state: PrimaryBackupState, reason: string, out: ReplicaOutbox): void {
  cancelBarrierRounds(state)
  failReads(state.replica, state.replica.waitingReads.splice(0), reason, out)
}
