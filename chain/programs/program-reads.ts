import type { ProgramCall } from '../../protocol/commands.ts'
import type { Seq } from '../../protocol/ids.ts'
import type { AnswerableRead, Outbox } from '../events.ts'
import { holdReadIfExpired } from '../expiry/expiry-reads.ts'
import { mayAnswerLocally, toWaitingRead } from '../read-path.ts'
import { readVersionIfOwner, willOwnKeysSoon } from '../slots/slot-owner.ts'
import type { Replica } from '../state.ts'
import type { StoredItem } from '../store/clean-store.ts'
import { type ProgramRunner, runReadOnlyProgram } from './programs.ts'
import { UsedKeyCollector, type UsedKeysCommand, validateUsedKeys } from './undeclared-keys.ts'

declare module '../state.ts' {
  interface Extensions {
    readonly programRunner: ProgramRunner
  }
}

/** Runs a read-only program on the clean store, whose commit point is `at`. */
export function answerReadOnlyProgram(
  replica: Replica,
  read: AnswerableRead,
  call: ProgramCall,
  at: Seq,
  out: Outbox,
): void {
  const used = new UsedKeyCollector(call, replica.config)
  const expired: StoredItem[] = []
  const answer = runReadOnlyProgram(call, replica, at, used, (item) => expired.push(item))
  if (isDiscarded(replica, read, used.all, out) || holdReadIfExpired(replica, read, expired)) return
  out.reply(read.request, answer)
}

/**
 * Checks the keys that a read-only program, such as a Lua script, has read without declaring them. @returns
 * true if the program's result must be discarded. The read was then refused, or it waits and will run again,
 * for example because one of those keys is dirty.
 */
function isDiscarded(
  replica: Replica,
  read: AnswerableRead,
  all: UsedKeysCommand | null,
  out: Outbox,
): boolean {
  if (all === null) return false
  if (!read.isAsked && !mayAnswerLocally(replica, all)) {
    replica.waitingReads.push(toWaitingRead(replica, read))
    return true
  }
  const refusal = validateUsedKeys(all, replica, willOwnKeysSoon(replica, all.keys))
  if (refusal !== null) out.reply(read.request, refusal)
  return refusal !== null || readVersionIfOwner(replica, read, out, all) === null
}
