/**
 * The read path of primary/backup. The primary answers strong reads under its lease, or after all backups
 * have confirmed that it is still the primary. Every member answers eventual reads.
 */

import { failure } from '../../chain/commands/refusals.ts'
import type { ClearedRead, Outbox, ReplicaEvent, WaitingRead } from '../../chain/events.ts'
import {
  answerClean,
  answerHere,
  answerLater,
  failReads,
  isStillCleared,
  refuseRead,
} from '../../chain/read-path.ts'
import { isLeaseValid } from '../../chain/state.ts'
import { holdsToken, weakRead } from '../../chain/weak-reads/weak-reads.ts'
import type { Seq, ServerId } from '../../protocol/ids.ts'
import { isPrimary, type PrimaryBackup } from './state.ts'

type Read = Extract<ReplicaEvent, { type: 'read' }>

export function onRead(
  state: PrimaryBackup,
  { request, command, options, verdictAtWallMs }: Read,
  out: Outbox,
): void {
  const { replica } = state
  const refusal = refuseRead(replica, command)
  if (refusal !== null) return out.reply(request, refusal)
  const read: WaitingRead = { request, command, options, since: replica.nowMs, verdictAtWallMs }
  switch (options.consistency.type) {
    case 'strong':
      return strongRead(state, read, out)
    case 'eventual':
      if (holdsToken(replica, options.atLeast)) weakRead(replica, read, out)
      else replica.behindReads.push(read)
      return
    default:
      return out.reply(
        request,
        failure('BAD_ARGUMENT', 'primary/backup answers strong and eventual reads, no bounded ones'),
      )
  }
}

function strongRead(state: PrimaryBackup, read: WaitingRead, out: Outbox): void {
  const { replica } = state
  if (!isPrimary(state)) {
    const message = `${replica.self} is a backup of ${replica.chain}; the primary answers strong reads`
    return out.reply(read.request, failure('NOT_SERVING', message))
  }
  if (state.waitingReads.length >= replica.limits.waitingReadsMax) {
    const message = `${replica.self}: ${state.waitingReads.length} reads of ${replica.chain} wait; try again later`
    return out.reply(read.request, failure('OVERLOADED', message))
  }
  if (mayAnswer(state)) answerHere(replica, read, out)
  else state.waitingReads.push(read)
}

export function onClearedRead(state: PrimaryBackup, read: ClearedRead, out: Outbox): void {
  const { request, command, options } = read
  if (isStillCleared(state.replica, read)) answerClean(state.replica, read, out)
  else onRead(state, { type: 'read', request, command, options }, out)
}

/**
 * Whether the primary may answer a strong read from its store now. It needs no version query, because it
 * decides the commits itself.
 */
const mayAnswer = (state: PrimaryBackup): boolean => isReadable(state) && isLeaseValid(state.replica)

/**
 * Whether the primary has committed every entry that the former primary may have committed and returned to
 * clients.
 */
const isReadable = ({ replica, readableFrom }: PrimaryBackup): boolean =>
  replica.log.commit.seq >= readableFrom

function answer({ replica }: PrimaryBackup, reads: readonly WaitingRead[], out: Outbox): void {
  for (const read of reads) {
    replica.counters.localReads++
    answerLater(replica, read, out)
  }
}

/**
 * Answers the waiting reads at the end of an event loop iteration. A primary without a lease first asks all
 * backups to confirm that it is still the primary (a barrier). Reads that arrive meanwhile share the next
 * barrier.
 */
export function askBackups(state: PrimaryBackup, out: Outbox): void {
  const { replica, config } = state
  if (state.waitingReads.length === 0 && state.round === null) return
  if (config === null || !isPrimary(state) || !isReadable(state)) return
  if (isLeaseValid(replica)) {
    const reads = [...(state.round?.reads ?? []), ...state.waitingReads.splice(0)]
    state.round = null // the lease has come before the backups' replies
    return answer(state, reads, out)
  }
  if (state.round !== null) return
  const backups = config.members.filter(({ server }) => server !== replica.self)
  const query = ++state.rounds
  state.round = {
    query,
    waitsFor: new Set(backups.map(({ server }) => server)),
    reads: state.waitingReads.splice(0),
    requestedAt: replica.nowMs,
  }
  replica.counters.barriers++
  replica.counters.barrierReads += state.round.reads.length
  for (const { server } of backups)
    out.send(server, { type: 'barrier', epoch: config.epoch, query, origin: replica.self })
  answerRound(state, out)
}

export function onBarrierReply(state: PrimaryBackup, from: ServerId, query: number, out: Outbox): void {
  if (state.round?.query !== query) return
  state.round.waitsFor.delete(from)
  answerRound(state, out)
}

/**
 * Answers the reads of a round once all backups have replied. They confirmed this primary after the reads had
 * begun, so no newer primary can have committed anything before the reads.
 */
function answerRound(state: PrimaryBackup, out: Outbox): void {
  const { round } = state
  if (round === null || round.waitsFor.size > 0) return
  state.round = null
  answer(state, round.reads, out)
}

/** Replies to the primary's barrier, which confirms that this backup is still in the same epoch. */
export function onBarrier(
  { replica, config }: PrimaryBackup,
  from: ServerId,
  query: number,
  out: Outbox,
): void {
  if (config === null) return
  const commit: Seq = replica.log.commit.seq
  out.send(from, { type: 'barrier-reply', epoch: config.epoch, query, commit })
}

export function takeBackRound(state: PrimaryBackup): void {
  if (state.round !== null) state.waitingReads.unshift(...state.round.reads)
  state.round = null
}

/** Sends the barrier again to the backups that have not replied. Replies to the earlier copy still count. */
export function repeatRound({ round, replica, config }: PrimaryBackup, out: Outbox): void {
  if (round === null || config === null || replica.nowMs - round.requestedAt < replica.limits.retryMs) return
  round.requestedAt = replica.nowMs
  for (const server of round.waitsFor)
    out.send(server, { type: 'barrier', epoch: config.epoch, query: round.query, origin: replica.self })
}

export function abandonReads(state: PrimaryBackup, reason: string, out: Outbox): void {
  takeBackRound(state)
  failReads(state.replica, state.waitingReads.splice(0), reason, out)
}
