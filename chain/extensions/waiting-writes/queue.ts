/**
 * The one queue of the writes that wait at the head and have no entry in the log yet. `gates.ts` says when a
 * write enters and leaves it.
 *
 * A waiting write is first *held* for one reason. When that reason has ended, the write is *released*. It
 * stays in the queue until the server's scheduler has brought it back to the gates.
 *
 * There it may be held again, for another reason. It then keeps its position and its keys. Otherwise two gates
 * could pass it back and forth for ever: while it waits at one, newer writes or readers get ahead at the other.
 */
import type { ExactlyOnceWriteId } from '../../../protocol/client-messages.ts'
import type { Epoch, Key, Millis, RequestId, SessionId } from '../../../protocol/ids.ts'
import { commandBytes } from '../../../protocol/message-bytes.ts'
import { SortedList } from '../../../protocol/sorted-list.ts'
import type { ClientWrite } from '../../events.ts'

/**
 * The reasons for which a write can wait, each with its kind. A write waits for the next `configuration`, for
 * `space` on a disk, or for the end of a `conflict` with other clients, while unrelated writes pass it.
 */
export const KIND_OF_REASON = {
  /** This chain has copied the slots of the write's keys, and is about to own them. */
  'incoming-slots': 'configuration',
  /** This chain has handed over the slots of the write's keys. */
  'outgoing-slots': 'configuration',
  /** This head is about to become the tail, but it may remain the head after all. */
  'yielding-head': 'configuration',
  /** This head is leaving the chain. */
  'leaving-head': 'configuration',
  /** Some member has no room to log more uncommitted entries. */
  'disk-space': 'space',
  /** The write must follow a write of its session that waits because of a conflict. */
  'earlier-write': 'conflict',
  /** A client caches a key that the write changes. */
  'cached-key': 'conflict',
  /** The write is large, and other large writes have not committed yet. */
  'large-write': 'conflict',
} as const

export type WaitReason = keyof typeof KIND_OF_REASON
export type WaitKind = (typeof KIND_OF_REASON)[WaitReason]

/** A write in the queue. Only the queue changes `reason` and `isReleased`. */
export interface WaitingWrite {
  readonly write: ClientWrite
  readonly bytes: number
  /** The order of arrival. Of the writes that wait for one reason, the lowest position is the oldest. */
  readonly position: number
  /** The kind whose bound the write counts against. It stays `conflict` if the write next waits for space. */
  readonly kind: WaitKind
  /** The time and the epoch in which the write began to wait. */
  readonly since: Millis
  readonly epoch: Epoch
  reason: WaitReason
  isReleased: boolean

  // Only a conflict uses the remaining fields.

  /** The keys that this write is expected to change. They get no new delegation while it waits. */
  readonly keys: Set<Key>
  /** Those of `keys` that some client may still cache. */
  readonly cachedKeys: Set<Key>
  /** The waiting writes of its session that must come before it, and those that must come after it. */
  readonly earlier: Set<WaitingWrite>
  readonly later: Set<WaitingWrite>
  /** How many evaluations of this write were discarded because they had written a cached key. */
  evaluationCount: number
}

/** The number of waiting writes of one kind, and the size of their commands. */
interface Usage {
  count: number
  bytes: number
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly waitingWrites: WaitingWriteQueue
  }
}

export class WaitingWriteQueue {
  /** All waiting writes, in the order of `add`. The other fields are indexes and sums of these. */
  readonly #byRequest = new Map<RequestId, WaitingWrite>()
  readonly #byReason = new Map<WaitReason, SortedList<WaitingWrite>>()
  readonly #byKey = new Map<Key, Set<WaitingWrite>>()
  /** The newest attempt of each write that has a session and waits because of a conflict. */
  readonly #byIdentity = new Map<string, WaitingWrite>()
  /** Each session's count of waiting writes, and the highest `answeredBelow` that its client has sent. */
  readonly #sessions = new Map<SessionId, { count: number; answeredBelow: number }>()
  /** The writes that have written cached keys in more than one evaluation, as a script may do. */
  readonly #unpredictable = new Set<WaitingWrite>()
  readonly #heldCounts = new Map<WaitReason, number>()
  readonly #usage: Record<WaitKind, Usage> = {
    configuration: { count: 0, bytes: 0 },
    space: { count: 0, bytes: 0 },
    conflict: { count: 0, bytes: 0 },
  }
  #nextPosition = 0

  get count(): number {
    return this.#byRequest.size
  }

  get all(): readonly WaitingWrite[] {
    return [...this.#byRequest.values()]
  }

  get(request: RequestId): WaitingWrite | undefined {
    return this.#byRequest.get(request)
  }

  /** Counts the writes that wait for a reason and are not released yet. */
  heldCount(reason: WaitReason): number {
    return this.#heldCounts.get(reason) ?? 0
  }

  usage(kind: WaitKind): Readonly<Usage> {
    return this.#usage[kind]
  }

  // How writes enter and leave.

  /** Adds a write. @param position - the one that it had, if it has waited before. Default: the end. */
  add(
    write: ClientWrite,
    reason: WaitReason,
    since: Millis,
    epoch: Epoch,
    position = this.#nextPosition++,
  ): WaitingWrite {
    const kind = KIND_OF_REASON[reason]
    const waiting: WaitingWrite = {
      write,
      bytes: commandBytes(write.command),
      position,
      kind,
      since,
      epoch,
      reason,
      isReleased: false,
      keys: new Set(),
      cachedKeys: new Set(),
      earlier: new Set(),
      later: new Set(),
      evaluationCount: 0,
    }
    this.#byRequest.set(write.request, waiting)
    this.#listOf(reason).add(waiting)
    this.#heldCounts.set(reason, this.heldCount(reason) + 1)
    this.#usage[kind].count++
    this.#usage[kind].bytes += waiting.bytes
    const { identity } = write
    if (identity === null) return waiting
    if (kind === 'conflict') this.#byIdentity.set(identityKey(identity), waiting)
    const session = this.#sessions.get(identity.session) ?? {
      count: 0,
      answeredBelow: identity.answeredBelow,
    }
    session.count++
    this.#sessions.set(identity.session, session)
    return waiting
  }

  markReleased(waiting: WaitingWrite): void {
    if (!waiting.isReleased) this.#heldCounts.set(waiting.reason, this.heldCount(waiting.reason) - 1)
    waiting.isReleased = true
  }

  /** Holds a released write again. It keeps its position, its keys and the writes that follow it. */
  holdAgain(waiting: WaitingWrite, reason: WaitReason): void {
    this.#heldCounts.set(reason, this.heldCount(reason) + 1)
    waiting.isReleased = false
    if (reason === waiting.reason) return
    this.#listOf(waiting.reason).delete(waiting)
    this.#listOf(reason).add(waiting)
    waiting.reason = reason
  }

  /** Removes a write, unless it has been removed already. */
  delete(waiting: WaitingWrite): void {
    const { request, identity } = waiting.write
    if (this.#byRequest.get(request) !== waiting) return
    this.markReleased(waiting)
    this.#byRequest.delete(request)
    this.#listOf(waiting.reason).delete(waiting)
    this.#usage[waiting.kind].count--
    this.#usage[waiting.kind].bytes -= waiting.bytes
    this.#unpredictable.delete(waiting)
    if (identity !== null) {
      if (this.#byIdentity.get(identityKey(identity)) === waiting)
        this.#byIdentity.delete(identityKey(identity))
      const session = this.#sessions.get(identity.session)
      if (session !== undefined && --session.count === 0) this.#sessions.delete(identity.session)
    }
    for (const key of waiting.keys) {
      const writes = this.#byKey.get(key)
      writes?.delete(waiting)
      if (writes?.size === 0) this.#byKey.delete(key)
    }
    for (const earlier of waiting.earlier) earlier.later.delete(waiting)
    for (const later of waiting.later) later.earlier.delete(waiting)
  }

  // The order of writes.

  /** Returns the writes that wait for one reason, oldest first. The queue must not change meanwhile. */
  withReason(reason: WaitReason): Iterable<WaitingWrite> {
    return this.#listOf(reason)
  }

  oldest(reason: WaitReason): WaitingWrite | undefined {
    return this.#listOf(reason).first
  }

  /** Whether an older write than this one waits for `reason`. */
  wouldOvertake({ request }: ClientWrite, reason: WaitReason): boolean {
    if (this.count === 0) return false
    return (this.oldest(reason)?.position ?? Infinity) < (this.get(request)?.position ?? Infinity)
  }

  #listOf(reason: WaitReason): SortedList<WaitingWrite> {
    let writes = this.#byReason.get(reason)
    if (writes === undefined) {
      writes = new SortedList((a, b) => a.position < b.position)
      this.#byReason.set(reason, writes)
    }
    return writes
  }

  /** Returns the writes that wait because of a conflict, and that a new write names in its `after`. */
  namedBy({ session, after = [] }: ExactlyOnceWriteId): WaitingWrite[] {
    return after.flatMap(
      (requestNumber) => this.#byIdentity.get(identityKey({ session, requestNumber })) ?? [],
    )
  }

  /** Notes a new write's `answeredBelow`. The client has given up its waiting writes below that number. */
  noteAnswered({ session, answeredBelow }: ExactlyOnceWriteId): void {
    const known = this.#sessions.get(session)
    if (known !== undefined) known.answeredBelow = Math.max(known.answeredBelow, answeredBelow)
  }

  isGivenUp({ write: { identity } }: WaitingWrite): boolean {
    if (identity === null) return false
    return identity.requestNumber < (this.#sessions.get(identity.session)?.answeredBelow ?? 0)
  }

  // The keys that waiting writes are expected to change. Client caches ask for them.

  addKey(waiting: WaitingWrite, key: Key): void {
    waiting.keys.add(key)
    this.#byKey.set(key, (this.#byKey.get(key) ?? new Set()).add(waiting))
  }

  /** Notes that an evaluation of a write has written these cached keys, and was discarded. */
  addEvaluation(waiting: WaitingWrite, cachedKeys: readonly Key[]): void {
    if (++waiting.evaluationCount > 1) this.#unpredictable.add(waiting)
    for (const key of cachedKeys) waiting.cachedKeys.add(key)
  }

  get keys(): Iterable<Key> {
    return this.#byKey.keys()
  }

  hasKey(key: Key): boolean {
    return this.#byKey.has(key)
  }

  /** Returns the writes of `key`, oldest first. */
  withKey(key: Key): Iterable<WaitingWrite> {
    return this.#byKey.get(key) ?? []
  }

  /**
   * Whether a new delegation of this key could make a write wait again. A script may write different keys in
   * each run. While such a script waits, this is true for every key.
   */
  blocks(key: Key): boolean {
    // Mutant: script-chases-delegations
    if (this.#unpredictable.size > 0) return true
    return this.hasKey(key)
  }

  /**
   * Whether a waiting script that writes different keys in each run has written a key with this prefix. New
   * delegations to mirrors could then starve the script.
   */
  blocksPrefix(prefix: Key): boolean {
    for (const { keys } of this.#unpredictable)
      for (const key of keys) if (key.startsWith(prefix)) return true
    return false
  }
}

const identityKey = ({
  session,
  requestNumber,
}: Pick<ExactlyOnceWriteId, 'session' | 'requestNumber'>): string => `${session}/${requestNumber}`
