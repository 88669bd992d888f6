import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { ProgramCall } from '../../../protocol/commands.ts'
import type { Version } from '../../../protocol/ids.ts'
import type { CacheDelegationHolder, CleanStoreRead, ReplicaOutbox } from '../../events.ts'
import { mayAnswerLocally, scheduleReadAnswer, toWaitingRead } from '../../read-path.ts'
import type { Replica } from '../../state.ts'
import type { StoredItem } from '../../store/clean-store.ts'
import { withCacheDelegation } from '../client-caches/delegations.ts'
import { holdReadIfKeyExpired } from '../expiry/expiry-reads.ts'
import { admitReadIfSlotOwner, isAboutToOwnMovedKeys, ownedKeyFilter } from '../slots/slot-owner.ts'
import { absentKeyLookup } from './absent-keys.ts'
import { LongRead, type LongReads, mayPauseRead } from './long-reads.ts'
import { type ProgramRunner, readOnlyProgramAnswer, runReadOnlyProgram } from './programs.ts'
import {
  UndeclaredKeyCollector,
  type UsedKeysReadCommand,
  validateKeysUsedByProgram,
} from './undeclared-keys.ts'

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly programRunner: ProgramRunner
    readonly longReads: LongReads
  }
}

/**
 * Runs a read-only program on the clean store, or continues it if it has paused. The read is then answered,
 * refused, paused or made to wait.
 *
 * @param at - the commit point, as a version.
 * @param holder - the client, if it wants to cache the answer.
 */
export function answerReadOnlyProgram(
  replica: Replica,
  read: CleanStoreRead,
  call: ProgramCall,
  at: Version,
  out: ReplicaOutbox,
  holder?: CacheDelegationHolder,
): void {
  const longRead = replica.longReads.size === 0 ? undefined : replica.longReads.get(read.request)
  if (longRead !== undefined) return resumeLongRead(replica, read, longRead, out)
  const undeclared = new UndeclaredKeyCollector(call, replica.config)
  const expired: StoredItem[] = []
  const outcome = runReadOnlyProgram(call, replica, {
    at,
    undeclared,
    absentKeys: () => absentKeyLookup(replica),
    mayPause: out.defer !== undefined && mayPauseRead(replica.longReads, replica.limits),
    onExpired: (item) => expired.push(item),
    ownedKeyFilter: () => ownedKeyFilter(replica),
  })
  if (
    refuseOrHoldReadForUndeclaredKeys(replica, read, undeclared.usedKeys, out) ||
    holdReadIfKeyExpired(replica, read, expired)
  )
    return
  if (outcome.paused !== undefined) return pauseLongRead(replica, read, new LongRead(outcome.paused, at), out)
  const answer = readOnlyProgramAnswer(outcome, at, replica.limits)
  const mayBeCached = holder !== undefined && answer.type === 'values' && undeclared.usedKeys === null
  out.reply(read.request, mayBeCached ? withCacheDelegation(replica, call, holder, answer) : answer)
}

/** Saves a paused program, and lets the scheduler bring its read back later, after other requests. */
function pauseLongRead(replica: Replica, read: CleanStoreRead, longRead: LongRead, out: ReplicaOutbox): void {
  replica.longReads.set(read.request, longRead)
  scheduleReadAnswer(replica, read, out)
}

function resumeLongRead(
  replica: Replica,
  read: CleanStoreRead,
  longRead: LongRead,
  out: ReplicaOutbox,
): void {
  const { store, limits, longReads } = replica
  longReads.delete(read.request)
  if (longRead.failure !== null) return out.reply(read.request, longRead.failure)
  const outcome = longRead.program.resume({
    newest: (key) => longRead.get(store, key),
    newestFrom: (options) => longRead.scan(store, options, limits.pageBytesMax),
    mayPause: mayPauseRead(longReads, limits),
  })
  if (outcome.paused === undefined)
    return out.reply(read.request, readOnlyProgramAnswer(outcome, longRead.at, limits))
  longRead.program = outcome.paused
  pauseLongRead(replica, read, longRead, out)
}

/** Drops the paused reads whose clients have left, or have been answered in another way. */
export function forgetUnwantedLongReads({ longReads }: Replica, out: ReplicaOutbox): void {
  for (const request of longReads.keys()) if (out.isWanted?.(request) === false) longReads.delete(request)
}

/**
 * Checks the keys that a read-only program, such as a Lua script, has read without declaring them.
 *
 * @returns true if the program's result must be discarded. The read was then refused, or it waits and will
 * run again, for example because one of those keys is dirty.
 */
function refuseOrHoldReadForUndeclaredKeys(
  replica: Replica,
  read: CleanStoreRead,
  usedKeys: UsedKeysReadCommand | null,
  out: ReplicaOutbox,
): boolean {
  if (usedKeys === null) return false
  if (!read.hasQueryReply && !mayAnswerLocally(replica, usedKeys)) {
    replica.waitingReads.push(toWaitingRead(replica, read))
    return true
  }
  const refusal = validateKeysUsedByProgram(
    usedKeys,
    replica,
    isAboutToOwnMovedKeys(replica, keysOfCommand(usedKeys)),
  )
  if (refusal !== null) out.reply(read.request, refusal)
  return refusal !== null || admitReadIfSlotOwner(replica, read, out, usedKeys) === null
}
