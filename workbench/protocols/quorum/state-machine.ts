/**
 * Applies committed commands to the store. Every replica gets the same result, because it only depends on the
 * command and on earlier ones. The rules are those of a chain's head (docs/internals/chain.md), applied to
 * the committed state.
 */

import { type EvaluationContext, evaluateWriteCommand } from '../../../chain/commands/evaluate.ts'
import { newFailure } from '../../../chain/commands/validation.ts'
import { BackgroundStepBudget } from '../../../chain/extensions/background/budget.ts'
import {
  findKeysToPurge,
  tombstonesForDeletedCollections,
} from '../../../chain/extensions/collections/tombstones.ts'
import {
  nextTrimCleanupWrites,
  type TrimCleanupStoreView,
} from '../../../chain/extensions/collections/trims.ts'
import type {
  ProgramOutcome,
  ProgramRunner,
  ProgramStoreView,
} from '../../../chain/extensions/programs/programs.ts'
import { newEntryOrigin } from '../../../chain/extensions/sessions/exactly-once.ts'
import { openSession } from '../../../chain/extensions/sessions/opening.ts'
import { sessionOwnerQuota } from '../../../chain/extensions/sessions/quotas.ts'
import { validateEarlierWritesExecuted } from '../../../chain/extensions/sessions/write-order.ts'
import type { ChainLimits } from '../../../chain/limits.ts'
import { readItem } from '../../../chain/store/byte-table/table-reads.ts'
import type { CleanStore, StoredItem } from '../../../chain/store/clean-store.ts'
import type { ExactlyOnceWriteId } from '../../../protocol/client-messages.ts'
import { isReservedKey, TRIM_RECORD_KEY_PREFIX } from '../../../protocol/collections.ts'
import {
  type Failure,
  isExpired,
  type ProgramCall,
  type VersionedValue,
  type WriteResult,
} from '../../../protocol/commands.ts'
import { type Entry, entryVersion, type KeyWrite } from '../../../protocol/entry.ts'
import {
  type Key,
  type LogPosition,
  type Millis,
  NEVER_EXPIRES,
  type Version,
} from '../../../protocol/ids.ts'
import { invariant, unreachable } from '../../../protocol/invariants.ts'
import type { QuorumCommand } from './commands.ts'

/**
 * Everything that a command's effect depends on besides the store and the command itself. It must be the same
 * at every replica.
 */
interface EvaluationRules {
  readonly limits: ChainLimits
  readonly programRunner: ProgramRunner
}

/** The entry that a command produces, and the answer to its client, if there is a client. */
interface CommandResult {
  readonly entry: Entry
  readonly answer: WriteResult | Failure | null
}

/**
 * Turns a command into an entry, which the caller applies.
 *
 * @param at - `epoch` is the term. `seq` is the log index, which becomes the version of the written keys.
 * @param command - null for a no-op. It becomes an empty entry, so that the store's position is the applied
 * index.
 * @param rules - they must be the same at every replica, or the states diverge.
 */
export function raftCommandToStoreEntry(
  store: CleanStore,
  at: LogPosition,
  command: QuorumCommand | null,
  rules: EvaluationRules,
): CommandResult {
  if (command === null) return { entry: emptyEntry(at), answer: null }
  switch (command.type) {
    case 'write':
      return evaluateWrite(store, at, command, rules)
    case 'expire': {
      const isDue = (key: Key) => isExpired(readItem(store, key), command.wallMs)
      const writes = withCollectionTombstones(store, command.keys.filter(isDue).map(deletionOf))
      return { entry: { ...emptyEntry(at), writes }, answer: null }
    }
    case 'empty-tombstones': {
      const writes = findKeysToPurge(store, new BackgroundStepBudget(rules.limits), {
        from: null,
        isOwn: null,
      }).keys.map(deletionOf)
      return { entry: { ...emptyEntry(at), writes }, answer: null }
    }
    case 'finish-trims':
      return { entry: { ...emptyEntry(at), writes: trimCleanupWrites(store, at, rules) }, answer: null }
    case 'expire-sessions':
      return { entry: { ...emptyEntry(at), sessions: { expired: command.sessions } }, answer: null }
    default:
      return unreachable(command)
  }
}

const emptyEntry = ({ epoch, seq }: LogPosition): Entry => ({
  epoch,
  seq,
  origin: null,
  writes: [],
  sessions: null,
})

/** Adds a tombstone for each collection that the writes remove, so that its parts are deleted later. */
function withCollectionTombstones(store: CleanStore, writes: readonly KeyWrite[]): readonly KeyWrite[] {
  // If the store has no parts of collections, no write has to delete any. That saves a read of each key.
  if (!store.hasParts && !writes.some(({ key }) => isReservedKey(key))) return writes
  const tombstones = tombstonesForDeletedCollections(writes, (key) => readItem(store, key))
  return tombstones.length === 0 ? writes : [...writes, ...tombstones]
}

const deletionOf = (key: Key): KeyWrite => ({ key, value: null, expiresAtWallMs: NEVER_EXPIRES })

/** Returns the writes of the next step that cleans up a trimmed collection, if there is one. */
function trimCleanupWrites(
  store: CleanStore,
  at: LogPosition,
  { limits, programRunner }: EvaluationRules,
): KeyWrite[] {
  const [record] = store.scan({ prefix: TRIM_RECORD_KEY_PREFIX, after: null, limit: 1 })
  if (record === undefined) return []
  const view: TrimCleanupStoreView = {
    newest: (key) => readItem(store, key),
    newestFrom: (options) => store.scan({ bytesMax: limits.pageBytesMax, ...options }),
    version: entryVersion(at),
  }
  return nextTrimCleanupWrites(record.key, view, programRunner, new BackgroundStepBudget(limits))
}

function evaluateWrite(
  store: CleanStore,
  at: LogPosition,
  write: Extract<QuorumCommand, { type: 'write' }>,
  rules: EvaluationRules,
): CommandResult {
  const { owner, identity, command, wallMs } = write
  const { limits } = rules
  const opensSession = command.type === 'open-session'
  const refusal = opensSession ? validateSessionQuota(store, owner, limits) : null
  const answer =
    refusal ?? (identity === null ? null : answerWithoutExecuting(store, identity, owner, limits))
  if (answer !== null) return { entry: emptyEntry(at), answer }
  const version = entryVersion(at)
  const context = new CommittedContext(store, rules, { version, wallMs, keepsResult: identity !== null })
  const { writes, result: evaluated } = evaluateWriteCommand(command, context)
  const opening = opensSession ? openSession(store, write, { seq: at.seq, version }) : null
  const result = opening?.result ?? evaluated
  const { expired } = context
  if (expired !== null) for (const { key } of writes) expired.delete(key)
  const entry: Entry = {
    epoch: at.epoch,
    seq: at.seq,
    origin: identity === null ? null : newEntryOrigin(identity, result),
    // A command that finds an expired key deletes it, so that no replica returns it later.
    writes: withCollectionTombstones(
      store,
      expired === null ? writes : [...writes, ...[...expired].map(deletionOf)],
    ),
    sessions: opening?.sessions ?? null,
  }
  return { entry, answer: result }
}

/** The state that every replica evaluates a committed command against. */
class CommittedContext implements EvaluationContext, ProgramStoreView {
  /** Tells the program runner that every replica runs the program, so it must be deterministic. */
  readonly isRepeated = true
  readonly version: Version
  readonly wallMs: Millis
  readonly keepsResult: boolean
  readonly limits: ChainLimits
  /** The keys that the command has found expired, or null if there are none. */
  expired: Set<Key> | null = null
  readonly #store: CleanStore
  readonly #programRunner: ProgramRunner

  constructor(
    store: CleanStore,
    rules: EvaluationRules,
    write: { version: Version; wallMs: Millis; keepsResult: boolean },
  ) {
    this.#store = store
    this.#programRunner = rules.programRunner
    this.limits = rules.limits
    this.version = write.version
    this.wallMs = write.wallMs
    this.keepsResult = write.keepsResult
  }

  newest(key: Key): VersionedValue | null {
    const newest = readItem(this.#store, key)
    if (!isExpired(newest, this.wallMs)) return newest
    this.expired ??= new Set()
    this.expired.add(key)
    return null
  }

  newestFrom(options: { prefix: Key; after: Key | null; limit: number }): readonly StoredItem[] {
    return this.#store.scan({ bytesMax: this.limits.pageBytesMax, ...options })
  }

  call(call: ProgramCall): ProgramOutcome {
    const outcome = this.#programRunner(call, this)
    // A program may write only the keys that it names, because the holder of a read lease reads all other
    // keys without waiting for this entry.
    const named = new Set(call.keys)
    const other = outcome.writes.find(({ key }) => !named.has(key) && !isReservedKey(key))
    invariant('WritesOnlyNamedKeys', other === undefined, () => `entry ${this.version} writes ${other?.key}`)
    return outcome
  }
}

function validateSessionQuota(store: CleanStore, owner: string, limits: ChainLimits): Failure | null {
  const ownedCount = store.sessionUse(owner).count
  const hasRoom = ownedCount < sessionOwnerQuota(owner, ownedCount, store.sessionCount, limits.sessionsMax)
  return hasRoom
    ? null
    : newFailure('OVERLOADED', `you have ${ownedCount} client sessions open; idle ones expire`)
}

/**
 * Returns the answer to a request that must not be executed. For example, a retry gets the stored result of
 * its first attempt (docs/internals/PROTOCOL.md, trap 13). Returns null if the request may be executed.
 */
function answerWithoutExecuting(
  store: CleanStore,
  identity: ExactlyOnceWriteId,
  owner: string,
  limits: ChainLimits,
): WriteResult | Failure | null {
  const { session, requestNumber, answeredBelow } = identity
  const results = store.results(session)
  if (results?.owner !== owner)
    return newFailure(
      'SESSION_EXPIRED',
      `client session ${session} expired after being idle, or is not yours`,
    )
  const storedResult = results.result(requestNumber)
  if (storedResult !== null) return storedResult
  if (requestNumber < results.answeredBelow) {
    const message = `request ${requestNumber} of session ${session} was answered before; its result is forgotten`
    return newFailure('BAD_ARGUMENT', message)
  }
  const isFull = results.count >= limits.sessionResultsMax || results.bytes >= limits.sessionResultBytesMax
  // Refuse a write if its session stores too many results, unless it is the client's oldest unanswered
  // request. A client acknowledges results in order, and only acknowledged results are dropped. So the
  // session cannot shrink until that request is answered.
  if (!isFull || requestNumber === answeredBelow)
    return validateEarlierWritesExecuted(identity, (earlier) => results.result(earlier))
  return newFailure(
    'OVERLOADED',
    `${results.count} results with ${results.bytes} bytes of values are kept for client session ${session}, which has not acknowledged them`,
  )
}
