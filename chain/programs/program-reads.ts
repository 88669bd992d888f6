import type { ProgramCall } from '../../protocol/commands.ts'
import type { Seq } from '../../protocol/ids.ts'
import type { CleanStoreRead, ReplicaOutbox } from '../events.ts'
import { holdReadIfKeyExpired } from '../expiry/expiry-reads.ts'
import { mayAnswerLocally, toWaitingRead } from '../read-path.ts'
import { admitReadIfSlotOwner, isAboutToOwnMovedKeys } from '../slots/slot-owner.ts'
import type { Replica } from '../state.ts'
import type { StoredItem } from '../store/clean-store.ts'
import { type ProgramRunner, runReadOnlyProgram } from './programs.ts'
import {
  UndeclaredKeyCollector,
  type UsedKeysReadCommand,
  validateKeysUsedByProgram,
} from './undeclared-keys.ts'

declare module '../state.ts' {
  interface ReplicaExtensionState {
    readonly programRunner: ProgramRunner
  }
}

/** Runs a read-only program on the clean store, whose commit point is `at`. */
export function answerReadOnlyProgram(
  replica: Replica,
  read: CleanStoreRead,
  call: ProgramCall,
  at: Seq,
  out: ReplicaOutbox,
): void {
  const used = new UndeclaredKeyCollector(call, replica.config)
  const expired: StoredItem[] = []
  const answer = runReadOnlyProgram(call, replica, at, used, (item) => expired.push(item))
  if (isDiscarded(replica, read, used.all, out) || holdReadIfKeyExpired(replica, read, expired)) return
  out.reply(read.request, answer)
}

/**
 * Checks the keys that a read-only program, such as a Lua script, has read without declaring them. @returns
 * true if the program's result must be discarded. The read was then refused, or it waits and will run again,
 * for example because one of those keys is dirty.
 */
function isDiscarded(
  replica: Replica,
  read: CleanStoreRead,
  all: UsedKeysReadCommand | null,
  out: ReplicaOutbox,
): boolean {
  if (all === null) return false
  if (!read.isAsked && !mayAnswerLocally(replica, all)) {
    replica.waitingReads.push(toWaitingRead(replica, read))
    return true
  }
  const refusal = validateKeysUsedByProgram(all, replica, isAboutToOwnMovedKeys(replica, all.keys))
  if (refusal !== null) out.reply(read.request, refusal)
  return refusal !== null || admitReadIfSlotOwner(replica, read, out, all) === null
}
