import type { Call } from '../../protocol/commands.ts'
import type { Seq } from '../../protocol/ids.ts'
import type { Answerable, Outbox } from '../events.ts'
import { awaitsVerdict } from '../expiry/expiry-reads.ts'
import { mayAnswerHere, waitingReadOf } from '../read-path.ts'
import { areToCome, versionToRead } from '../slots/slot-owner.ts'
import type { Replica } from '../state.ts'
import type { StoredItem } from '../store/clean-store.ts'
import { answerCall, type ProgramRunner } from './programs.ts'
import { type AllKeys, refuseUsed, UsedKeys } from './undeclared-keys.ts'

declare module '../state.ts' {
  interface Extensions {
    readonly programRunner: ProgramRunner
  }
}

/** Runs a read-only program on the clean store, whose commit point is `at`. */
export function answerProgram(replica: Replica, read: Answerable, call: Call, at: Seq, out: Outbox): void {
  const used = new UsedKeys(call, replica.config)
  const expired: StoredItem[] = []
  const answer = answerCall(call, replica, at, used, (item) => expired.push(item))
  if (isDiscarded(replica, read, used.all, out) || awaitsVerdict(replica, read, expired)) return
  out.reply(read.request, answer)
}

/**
 * Checks the keys that a read-only program, such as a Lua script, has read without declaring them. @returns
 * true if the program's result must be discarded. The read was then refused, or it waits and will run again,
 * for example because one of those keys is dirty.
 */
function isDiscarded(replica: Replica, read: Answerable, all: AllKeys | null, out: Outbox): boolean {
  if (all === null) return false
  if (!read.isAsked && !mayAnswerHere(replica, all)) {
    replica.waitingReads.push(waitingReadOf(replica, read))
    return true
  }
  const refusal = refuseUsed(all, replica, areToCome(replica, all.keys))
  if (refusal !== null) out.reply(read.request, refusal)
  return refusal !== null || versionToRead(replica, read, out, all) === null
}
