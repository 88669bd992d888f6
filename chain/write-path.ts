/**
 * Writes at the head (ARCHITECTURE §3.2; CRAQ §2.3, §4.1): each happens exactly once, is evaluated against
 * the newest version, and is answered when it has committed.
 *
 * Departs: a command that changes nothing (a failed condition, a read-only transaction) becomes an entry
 * without writes. Its answer rests on what it saw. So it may leave only when that has committed, and while
 * this head is still the head. The entry's own commit proves both.
 */
import { OPERATORS } from '../protocol/access.ts'
import type { RequestIdentity } from '../protocol/client-messages.ts'
import {
  type Call,
  type Failure,
  isExpired,
  type Versioned,
  type WriteCommand,
  type WriteResult,
} from '../protocol/commands.ts'
import { type Entry, type Origin, resultBytes, type SessionChange, type Write } from '../protocol/entry.ts'
import { asSeq, type Key, type Millis, type Seq, type SessionId } from '../protocol/ids.ts'
import { invariant } from '../protocol/invariants.ts'
import { tombstonesFor } from './collections/tombstones.ts'
import { type EvaluationContext, evaluate } from './commands/evaluate.ts'
import { failure, refuseWriteFields } from './commands/refusals.ts'
import { takeEntry } from './commit.ts'
import type { ClientWrite, Outbox } from './events.ts'
import { endsItsWork } from './leaving/leaving.ts'
import type { ChainLimits } from './limits.ts'
import { park, parkEarly } from './parking/parked.ts'
import type { ProgramOutcome, ProgramState } from './programs/programs.ts'
import { type AllKeys, refuseUsed, UsedKeys } from './programs/undeclared-keys.ts'
import { newestPage, versionedOf } from './scans/newest-page.ts'
import { shareOf } from './sessions/quotas.ts'
import { refuseOutOfOrder } from './sessions/write-order.ts'
import { areToCome, refusedForSlots } from './slots/slot-owner.ts'
import { newestShift } from './slots/version-clock.ts'
import { isHead, type Replica, type Waiter, yields } from './state.ts'
import type { SessionResults, StoredItem } from './store/clean-store.ts'

export function onWrite(replica: Replica, write: ClientWrite, out: Outbox): void {
  const { command, owner } = write
  const refusal = refuseWrite(replica, command) ?? refuseSession(replica, command, owner)
  if (refusal !== null) return out.reply(write.request, refusal)
  if (write.identity !== null && answerRetry(replica, write.identity, write, out)) return
  if (refusedForSlots(replica, write, out)) return
  if (holdsWritesBack(replica)) return holdBack(replica, write)
  const early = refuseOutOfOrder(replica, write.identity)
  if (early !== null) return out.reply(write.request, early)
  const seq = asSeq(replica.log.last + 1)
  const context = new HeadContext(replica, seq, write.identity !== null)
  const outcome = evaluate(command, context)
  if (isDiscarded(replica, write, context.undeclared?.all ?? null, out)) return
  const full = write.identity === null ? null : refuseResult(replica, owner, write.identity, outcome.result)
  if (full !== null) return out.reply(write.request, full)
  const writes = withExpiredKeys(outcome.writes, context)
  const sessions = command.type === 'open-session' ? openingOf(owner) : null
  const origin = write.identity === null ? null : originOf(write.identity, outcome.result)
  appendAtHead(replica, { origin, writes, sessions }, out)
  addWaiter(replica, seq, { request: write.request, result: outcome.result })
  replica.counters.writes++
}

/** Checks the undeclared keys that a program has used. @returns whether the write was refused, or waits. */
function isDiscarded(replica: Replica, write: ClientWrite, all: AllKeys | null, out: Outbox): boolean {
  if (all === null) return false
  const refusal = refuseUsed(all, replica, areToCome(replica, all.keys))
  if (refusal !== null) out.reply(write.request, refusal)
  return refusal !== null || refusedForSlots(replica, write, out, all)
}

/** A new write must not overtake those that a yielding head has held back and takes up at its next tick. */
const holdsWritesBack = (replica: Replica): boolean =>
  endsItsWork(replica) || (replica.parked.length > 0 && yields(replica))

/** A head that yields keeps the whole request, because it may remain the head. */
function holdBack(replica: Replica, write: ClientWrite): void {
  const message = `${replica.self} takes no more writes of ${replica.chain}; ask the next head`
  if (yields(replica)) parkEarly(replica, write, failure('NOT_HEAD', message))
  else park(replica, write.request, failure('NOT_HEAD', message))
}

export const openingOf = (owner: string): SessionChange =>
  owner === OPERATORS ? { opens: true } : { opens: true, owner }

/** Gives the next seq to a change that a request, or the head itself, wants written. */
export function appendAtHead(
  replica: Replica,
  change: {
    readonly origin: Origin | null
    readonly writes: readonly Write[]
    readonly sessions: SessionChange | null
    /** Absent: that of the entry before. */
    readonly shift?: number
    readonly copied?: readonly Seq[]
  },
  out: Outbox,
): void {
  const seq = asSeq(replica.log.last + 1)
  const epoch = replica.config?.epoch
  invariant(
    'EpochFence',
    epoch !== undefined && replica.serving,
    () => `${replica.self} appends without a configuration`,
  )
  const { copied, shift = newestShift(replica) } = change
  // Tombstones are copied like everything else.
  const mayEndCollections = copied === undefined && (replica.store.hasParts || replica.log.hasParts)
  const tombstones = mayEndCollections ? tombstonesFor(change.writes, (key) => newestOf(replica, key)) : []
  const entry: Entry = {
    epoch,
    seq,
    origin: change.origin,
    writes: tombstones.length === 0 ? change.writes : [...change.writes, ...tombstones],
    sessions: change.sessions,
    ...(shift > 0 && { shift }),
    ...(copied !== undefined && { copied }),
  }
  if (change.sessions?.opens) replica.sessionHeard.set(seq as number as SessionId, replica.nowMs)
  takeEntry(replica, entry, out)
}

function refuseWrite(replica: Replica, command: WriteCommand): Failure | null {
  const { limits, log } = replica
  if (replica.storageFailed)
    return failure('NOT_SERVING', `${replica.self} has left its chains: its disk failed`)
  if (!isHead(replica)) return failure('NOT_HEAD', `${replica.self} is not the head of ${replica.chain}`)
  if (!replica.serving) return failure('NOT_SERVING', `${replica.self} does not serve ${replica.chain} yet`)
  if (
    log.dirtyCount >= limits.dirtyEntriesMax ||
    log.dirtyBytes + replica.waiterBytes >= limits.dirtyBytesMax
  ) {
    return failure(
      'OVERLOADED',
      `${replica.chain}: ${log.dirtyCount} writes wait for their commit; try again later`,
    )
  }
  return refuseWriteFields(command, limits)
}

function refuseSession(
  { chain, store, log, limits }: Replica,
  command: WriteCommand,
  owner: string,
): Failure | null {
  if (command.type !== 'open-session') return null
  const own = store.sessionUse(owner).count + log.openingCountOf(owner)
  const all = store.sessionCount + log.openingCount
  if (own < shareOf(owner, own, all, limits.sessionsMax)) return null
  return failure(
    'OVERLOADED',
    `${chain}: you have ${own} client sessions open, and there is no place for one more; idle ones expire`,
  )
}

/**
 * Exactly once (trap 13): if the request's entry has committed, the request gets the first result again; if
 * the entry is dirty, the request waits for it. @returns false for a new request.
 */
function answerRetry(replica: Replica, identity: RequestIdentity, write: ClientWrite, out: Outbox): boolean {
  const { request, owner } = write
  const { session, requestNumber } = identity
  const results = replica.store.results(session)
  const isHis = (results?.owner ?? replica.log.openerOf(session)) === owner
  if (replica.log.expiresSession(session) || !isHis) {
    // All cases get the same answer, so that nobody learns which sessions others have.
    const message = `client session ${session} is unknown to ${replica.chain}: it expired after being idle, or never was yours`
    answerBehindEntry(replica, write, failure('SESSION_EXPIRED', message), out)
    return true
  }
  replica.sessionHeard.set(session, replica.nowMs)
  const dirty = replica.log.dirtyRequest(session, requestNumber)
  if (dirty !== null) {
    const result = replica.log.entryAt(dirty)?.origin?.result
    invariant(
      'ExactlyOnce',
      result !== undefined,
      () => `${replica.chain}: entry ${dirty} has lost its origin`,
    )
    addWaiter(replica, dirty, { request, result })
    return true
  }
  const first = results?.result(requestNumber) ?? null
  if (first !== null) {
    out.reply(request, first)
    return true
  }
  // Look at the highest number that any request has told: one that was delayed on its way knew less than
  // later ones.
  if (requestNumber >= (results?.answeredBelow ?? 0)) {
    const refusal = refuseFullSession(replica, identity, results)
    if (refusal !== null) out.reply(request, refusal)
    return refusal !== null
  }
  const message = `request ${requestNumber} of session ${session} was answered before; its result is forgotten`
  out.reply(request, failure('BAD_ARGUMENT', message))
  return true
}

/**
 * Every replica keeps these results, and a snapshot carries those of one session in one page. The lowest
 * request that its client has no answer to is never refused: all others may have been answered, and only its
 * own answer, or its own entry, lets them be forgotten.
 */
function refuseFullSession(
  { log, limits, chain }: Replica,
  { session, requestNumber, answeredBelow }: RequestIdentity,
  clean: SessionResults | null,
): Failure | null {
  const dirty = log.dirtyResults(session)
  const count = (clean?.count ?? 0) + dirty.count
  const bytes = (clean?.bytes ?? 0) + dirty.bytes
  const isFull = count >= limits.sessionResultsMax || bytes >= limits.sessionResultBytesMax
  if (!isFull || requestNumber === answeredBelow) return null
  return failure(
    'OVERLOADED',
    `${chain}: ${count} results with ${bytes} bytes of values are kept for client session ${session}, which has not said that they arrived`,
  )
}

/**
 * Bounds the results that are kept for all sessions of one owner. There is one exception: a request that lets
 * all earlier results of its session be forgotten is taken if its own result is no larger than they are.
 * Otherwise a client that is refused could never say that it has its results.
 */
function refuseResult(
  { store, limits, chain }: Replica,
  owner: string,
  { session, requestNumber, answeredBelow }: RequestIdentity,
  result: WriteResult,
): Failure | null {
  const own = store.sessionUse(owner).bytes
  if (own < shareOf(owner, own, store.sessionUse().bytes, limits.resultBytesMax)) return null
  const held = store.results(session)?.bytes ?? 0
  if (requestNumber === answeredBelow && resultBytes(result) <= held) return null
  return failure(
    'OVERLOADED',
    `${chain}: the results that are kept for your client sessions take ${own} bytes, and there is no room for more; those of idle ones expire`,
  )
}

function addWaiter(replica: Replica, seq: Seq, waiter: Waiter): void {
  const waiters = replica.waiters.get(seq)
  if (waiters === undefined) replica.waiters.set(seq, [waiter])
  else waiters.push(waiter)
  replica.waiterBytes += resultBytes(waiter.result)
}

/**
 * Answers a refusal only after an entry has committed: a deposed head does not know the sessions opened
 * since.
 */
function answerBehindEntry(replica: Replica, write: ClientWrite, answer: Failure, out: Outbox): void {
  if (holdsWritesBack(replica)) return holdBack(replica, write)
  appendAtHead(replica, { origin: null, writes: [], sessions: null }, out)
  addWaiter(replica, replica.log.last, { request: write.request, result: answer })
}

/** Newest version of a key, dirty or not. Null where absent or deleted. */
export function newestOf(replica: Replica, key: Key): Versioned | null {
  const dirty = replica.log.newestDirtyVersion(key)
  return dirty === null ? replica.store.get(key) : versionedOf(dirty)
}

/** The state that the head evaluates a command against. */
class HeadContext implements EvaluationContext, ProgramState {
  readonly session: Seq
  readonly seq: Seq
  readonly keepsResult: boolean
  /** Keys that were found to have expired; null if there was none. */
  expired: Key[] | null = null
  undeclared: UsedKeys | undefined = undefined
  readonly #replica: Replica

  constructor(replica: Replica, seq: Seq, keepsResult: boolean) {
    this.#replica = replica
    this.session = seq
    this.seq = asSeq(seq + newestShift(replica))
    this.keepsResult = keepsResult
  }

  get wallMs(): Millis {
    return this.#replica.wallMs
  }

  get limits(): ChainLimits {
    return this.#replica.limits
  }

  /** A key whose time has passed counts as absent. */
  newest(key: Key): Versioned | null {
    const newest = newestOf(this.#replica, key)
    if (!isExpired(newest, this.wallMs)) return newest
    this.expired ??= []
    this.expired.push(key)
    return null
  }

  newestFrom(options: { prefix: Key; after: Key | null; limit: number }): readonly StoredItem[] {
    const { log } = this.#replica
    return newestPage(this.#replica, options, (key) => log.newestDirtyVersion(key)).items
  }

  call(call: Call): ProgramOutcome {
    this.undeclared = new UsedKeys(call, this.#replica.config)
    return this.#replica.programRunner(call, this)
  }
}

export const originOf = (
  { session, requestNumber, answeredBelow }: RequestIdentity,
  result: WriteResult,
): Origin => ({ session, requestNumber, answeredBelow, result })

/**
 * Deletes expired keys that a command has found, in the same entry, so that no replica shows them afterwards.
 */
function withExpiredKeys(writes: readonly Write[], { expired, wallMs }: HeadContext): readonly Write[] {
  if (expired === null) return writes
  const written = new Set(writes.map((write) => write.key))
  const tombstones = [...new Set(expired)].filter((key) => !written.has(key))
  return [...writes, ...tombstones.map((key) => ({ key, value: null, expiresAtWallMs: wallMs }))]
}

/**
 * Answers the writes of a head that steps down. They may still commit without it, so their outcome is unknown
 * here.
 */
export function abandonWrites(replica: Replica, reason: string, out: Outbox): void {
  const seqs: Seq[] = [...replica.waiters.keys()]
  for (const seq of seqs) {
    for (const { request } of replica.waiters.get(seq) ?? []) {
      out.reply(request, failure('CONNECTION_LOST', `${replica.self} ${reason}; the write may have happened`))
    }
  }
  replica.waiters.clear()
  replica.waiterBytes = 0
}
