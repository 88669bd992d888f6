/** Takes a read in: it is refused, or goes to the strong path (`read-path.ts`) or the weak one. */
import type { Failure, ReadCommand } from '../protocol/commands.ts'
import { failure, refuseReadFields } from './commands/refusals.ts'
import type { ClearedRead, ClientRead, Outbox } from './events.ts'
import { answerClean, answerHere, isStillCleared, mayAnswerHere, strongRead } from './read-path.ts'
import { isTail, type Replica, selfMember, type WaitingRead } from './state.ts'
import { holdsToken, weakRead } from './weak-reads/weak-reads.ts'

export function onRead(replica: Replica, read: ClientRead, out: Outbox): void {
  const refusal = refuseRead(replica, read.command)
  if (refusal !== null) return out.reply(read.request, refusal)
  const { request, command, options, verdictAtWallMs } = read
  const strong = options.consistency.type === 'strong'
  if (strong && replica.tailReadsOnly && !isTail(replica)) return out.reply(request, notTheTail(replica))
  // Nearly every read takes this path, so it allocates nothing but the answer.
  if (strong && mayAnswerHere(replica, command)) return answerHere(replica, read, out, read.holder)
  const waiting: WaitingRead = { request, command, options, since: replica.nowMs, verdictAtWallMs }
  if (strong) return strongRead(replica, waiting, out)
  if (!holdsToken(replica, options.atLeast)) {
    replica.behindReads.push(waiting)
    return
  }
  weakRead(replica, waiting, out)
}

export function onClearedRead(replica: Replica, read: ClearedRead, out: Outbox): void {
  const { request, command, options } = read
  if (isStillCleared(replica, read)) answerClean(replica, read, out)
  else onRead(replica, { request, command, options }, out)
}

/** The client has an old map (Chain Replication §2). */
const notTheTail = ({ self, chain }: Replica): Failure =>
  failure('NOT_SERVING', `${self} is not the tail of ${chain}, which alone answers reads; ask the tail`)

export function refuseRead(replica: Replica, command: ReadCommand): Failure | null {
  const { limits } = replica
  const member = selfMember(replica)
  if (!replica.serving || member === null || member.leaving) {
    return failure(
      'NOT_SERVING',
      `${replica.self} does not serve reads of ${replica.chain}; ask another replica`,
    )
  }
  const { waitingReads, behindReads, question, parked, verdicts } = replica
  const asking = waitingReads.length + (question?.reads.length ?? 0) + verdicts.count
  const waiting = asking + behindReads.length + parked.length
  if (waiting >= limits.waitingReadsMax) {
    return failure(
      'OVERLOADED',
      `${replica.self}: ${waiting} reads of ${replica.chain} wait; try again later`,
    )
  }
  return refuseReadFields(command, limits)
}
