/**
 * A write begins at the head (CRAQ §2.3, §4.1). The head evaluates it against the newest versions, and
 * appends the outcome to its log as a dirty entry. `link-downstream.ts` sends the entry on, and `commit.ts`
 * answers the client.
 *
 * Departs: a command that changes nothing (a failed condition, a read-only transaction) becomes an entry
 * without writes. Its reply depends on the versions that it read. So the reply may be sent only if those
 * versions have committed and this replica is still the head. The commit of the empty entry proves both.
 */

import type { Failure, ProgramCall, VersionedValue, WriteCommand } from '../protocol/commands.ts'
import { bytesOfWriteResult, entryVersion } from '../protocol/entry.ts'
import { asSeq, type Key, type Millis, type Version } from '../protocol/ids.ts'
import { invariant } from '../protocol/invariants.ts'
import { evaluateWriteCommand, overwritesKey } from './commands/evaluate.ts'
import { newFailure, validateWriteFields } from './commands/validation.ts'
import { persistNewEntries } from './commit.ts'
import type { ClientWrite, ReplicaOutbox } from './events.ts'
import type { ProposedEntry, WriteEvaluationContext } from './hooks.ts'
import type { ChainLimits } from './limits.ts'
import { dirtyVersionToValue } from './log.ts'
import { validateTwoCopies } from './lone-member.ts'
import {
  distrustedStoreFailure,
  failureForDamagedRow,
  isRightElsewhere,
  isStoreDistrusted,
  standInForDamagedRow,
} from './recovery/damage.ts'
import { isHead, type Replica, type WriteAwaitingCommit } from './state.ts'
import type { ItemReadMode } from './store/clean-store.ts'

export function onWrite(replica: Replica, write: ClientWrite, out: ReplicaOutbox): void {
  const refusal = validateWrite(replica, write.command)
  if (refusal !== null) return out.reply(write.request, refusal)
  try {
    evaluateAndAppend(replica, write, out)
  } catch (error) {
    // All rows are read before the entry is appended. So a damaged row is a definite failure of the write.
    out.reply(write.request, failureForDamagedRow(replica, error))
  }
}

function evaluateAndAppend(replica: Replica, write: ClientWrite, out: ReplicaOutbox): void {
  const { hooks } = replica
  if (!hooks.admitWrite(replica, write, out)) return

  const context = new HeadContext(replica, write)
  const outcome = evaluateWriteCommand(write.command, context)
  const proposedEntry = hooks.admitOutcome(replica, write, outcome, context, out)
  if (proposedEntry === null) return

  appendAtHead(replica, proposedEntry, out)
  // Mutant: refuses-before-commit
  deferReplyUntilCommit(replica, {
    seq: replica.log.last,
    request: write.request,
    result: proposedEntry.result,
  })
  replica.counters.writes++
}

/**
 * Returns why a write is refused, or null. Only a serving head accepts writes, unless it is a lone member. It
 * limits the dirty entries (backpressure).
 */
function validateWrite(replica: Replica, command: WriteCommand): Failure | null {
  const { limits, log } = replica
  if (replica.storageFailed)
    return newFailure('NOT_SERVING', `${replica.self} has left its chains: its disk failed`)
  if (!isHead(replica)) return newFailure('NOT_HEAD', `${replica.self} is not the head of ${replica.chain}`)
  if (!replica.serving)
    return newFailure('NOT_SERVING', `${replica.self} does not serve ${replica.chain} yet`)
  if (isStoreDistrusted(replica)) return distrustedStoreFailure(replica)
  if (
    log.dirtyCount >= limits.dirtyEntriesMax ||
    log.dirtyBytes + replica.awaitedResultBytes >= limits.dirtyBytesMax
  ) {
    return newFailure(
      'OVERLOADED',
      `${replica.chain}: ${log.dirtyCount} writes wait for their commit; try again later`,
    )
  }
  return validateWriteFields(command, limits) ?? validateTwoCopies(replica, command)
}

/** The state that the head evaluates a command against: the newest version of each key, dirty or not. */
class HeadContext implements WriteEvaluationContext {
  readonly version: Version
  readonly keepsResult: boolean
  /** The keys that `newest` has reported as absent, because `admitVersion` has refused their version. */
  hiddenKeys: Key[] | null = null
  usedKeys: WriteEvaluationContext['usedKeys'] = null
  readonly #replica: Replica
  readonly #overwrites: boolean

  constructor(replica: Replica, { command, identity }: ClientWrite) {
    this.#replica = replica
    this.version = entryVersion({
      seq: asSeq(replica.log.last + 1),
      shift: replica.hooks.versionShift(replica),
    })
    this.keepsResult = identity !== null
    this.#overwrites = overwritesKey(command)
  }

  get wallMs(): Millis {
    return this.#replica.wallMs
  }

  get limits(): ChainLimits {
    return this.#replica.limits
  }

  newest(key: Key, mode?: ItemReadMode): VersionedValue | null {
    const replica = this.#replica
    // A deletion tells its client whether the key existed. An outvoted head leaves that to the next head.
    // Mutant: outvoted-head-deletes
    const isKnownElsewhere = this.#overwrites && isRightElsewhere(replica, replica.store.refusalOf(key))
    const newest =
      this.#overwrites && !isKnownElsewhere
        ? versionToOverwrite(replica, key, mode)
        : newestVersionOfKey(replica, key, mode)
    if (newest === null || replica.hooks.admitVersion(replica, newest)) return newest
    this.hiddenKeys ??= []
    this.hiddenKeys.push(key)
    return null
  }

  call(call: ProgramCall) {
    return this.#replica.hooks.runProgram(this.#replica, call, this)
  }
}

/** Returns the newest version of a key, dirty or not, or null if the key is absent or deleted. */
export function newestVersionOfKey(replica: Replica, key: Key, mode?: ItemReadMode): VersionedValue | null {
  const dirty = replica.log.newestDirtyVersion(key)
  return dirty === null ? replica.store.get(key, mode) : dirtyVersionToValue(dirty)
}

/** Returns the newest version of a key that is about to be replaced. It may be damaged at every member. */
export function versionToOverwrite(replica: Replica, key: Key, mode?: ItemReadMode): VersionedValue | null {
  try {
    return newestVersionOfKey(replica, key, mode)
  } catch (error) {
    return standInForDamagedRow(replica, error)
  }
}

/**
 * Appends a change to the head's log, with the next seq. The change comes from a client or from the head
 * itself.
 */
export function appendAtHead(replica: Replica, proposedEntry: ProposedEntry, out: ReplicaOutbox): void {
  const epoch = replica.config?.epoch
  invariant(
    'EpochFence',
    epoch !== undefined && replica.serving,
    () => `${replica.self} appends without a configuration, or while it does not serve`,
  )
  const { log, hooks, nowMs } = replica
  const entry = hooks.entryOf(replica, epoch, asSeq(log.last + 1), proposedEntry)
  persistNewEntries(replica, log.push(entry, nowMs), out)
}

/** Delays a reply until the entry at its seq has committed. */
export function deferReplyUntilCommit(replica: Replica, write: WriteAwaitingCommit): void {
  const { writesAwaitingCommit } = replica
  // Only a retry waits for an entry before the newest one.
  if (write.seq === replica.log.last) writesAwaitingCommit.push(write)
  else
    writesAwaitingCommit.splice(
      writesAwaitingCommit.findLastIndex(({ seq }) => seq <= write.seq) + 1,
      0,
      write,
    )
  replica.awaitedResultBytes += bytesOfWriteResult(write.result)
}

/**
 * Fails the waiting writes when this replica may no longer acknowledge them. They may still commit, so their
 * outcome is unknown.
 */
export function failWritesAwaitingCommit(replica: Replica, reason: string, out: ReplicaOutbox): void {
  const failure = newFailure('CONNECTION_LOST', `${replica.self} ${reason}; the write may have happened`)
  for (const { request } of replica.writesAwaitingCommit.splice(0)) out.reply(request, failure)
  replica.awaitedResultBytes = 0
}
