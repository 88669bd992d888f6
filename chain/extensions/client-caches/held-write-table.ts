/**
 * Tracks the writes that wait at the head until no client caches their keys, or until large entries have
 * committed. They have no place in the log yet. `held-writes.ts` has the protocol.
 */
import type { ExactlyOnceWriteId } from '../../../protocol/client-messages.ts'
import type { Key, RequestId, SessionId } from '../../../protocol/ids.ts'
import { bytesOfCommand } from '../../../protocol/message-bytes.ts'
import type { ClientWrite } from '../../events.ts'

export interface HeldWrite {
  readonly write: ClientWrite
  readonly bytes: number
  /** The keys that this write is expected to change. They get no new delegation while it is in the table. */
  readonly keys: Set<Key>
  /** Those of `keys` that some client may still cache. */
  readonly cachedKeys: Set<Key>
  /** The held writes of its session that must come before it, and those that must come after it. */
  readonly earlier: Set<HeldWrite>
  readonly later: Set<HeldWrite>
  /** How many of its evaluations have written a cached key. */
  evaluations: number
  /** Whether it waits for nothing but its next evaluation. */
  isReleased: boolean
}

export class HeldWriteTable {
  /** The size of the commands of all writes. */
  bytes = 0
  /** The large writes that wait for their turn, oldest first. A released one stays until it is evaluated. */
  readonly large = new Set<HeldWrite>()
  readonly #byRequest = new Map<RequestId, HeldWrite>()
  readonly #byKey = new Map<Key, Set<HeldWrite>>()
  /** The newest attempt of each write that has a session. */
  readonly #byIdentity = new Map<string, HeldWrite>()
  /**
   * The sessions with held writes. Each has their count, and the number below which its client awaits none.
   */
  readonly #sessions = new Map<SessionId, { count: number; answeredBelow: number }>()
  /** The writes that have met cached keys in more than one evaluation. */
  readonly #unpredictable = new Set<HeldWrite>()

  get count(): number {
    return this.#byRequest.size
  }

  get all(): readonly HeldWrite[] {
    return [...this.#byRequest.values()]
  }

  get(request: RequestId): HeldWrite | undefined {
    return this.#byRequest.get(request)
  }

  /** Returns the writes of `key`, oldest first. */
  ofKey(key: Key): Iterable<HeldWrite> {
    return this.#byKey.get(key) ?? []
  }

  /** Returns the held writes that a write names as its predecessors. */
  namedBy({ session, after = [] }: ExactlyOnceWriteId): HeldWrite[] {
    return after.flatMap((number) => this.#byIdentity.get(`${session}/${number}`) ?? [])
  }

  /**
   * Whether a new delegation of this key could make a held write wait again. A script may write other keys in
   * each run, so no key is safe once it has done that.
   */
  blocks(key: Key): boolean {
    // Mutant: script-chases-delegations
    if (this.#unpredictable.size > 0) return true
    return this.has(key)
  }

  /**
   * Whether a script that writes other keys in each run has met this prefix, so that mirrors could starve it.
   */
  blocksPrefix(prefix: Key): boolean {
    for (const { keys } of this.#unpredictable)
      for (const key of keys) if (key.startsWith(prefix)) return true
    return false
  }

  /** Whether a write of this key is held. */
  has(key: Key): boolean {
    return this.#byKey.has(key)
  }

  get keys(): Iterable<Key> {
    return this.#byKey.keys()
  }

  /** Returns the record of a write that must wait. It is added unless the table has it already. */
  hold(write: ClientWrite): HeldWrite {
    const known = this.#byRequest.get(write.request)
    if (known !== undefined) {
      known.isReleased = false
      return known
    }
    const held: HeldWrite = {
      write,
      bytes: bytesOfCommand(write.command),
      keys: new Set(),
      cachedKeys: new Set(),
      earlier: new Set(),
      later: new Set(),
      evaluations: 0,
      isReleased: false,
    }
    this.bytes += held.bytes
    this.#byRequest.set(write.request, held)
    const { identity } = write
    if (identity === null) return held
    this.#byIdentity.set(nameOf(identity), held)
    const session = this.#sessions.get(identity.session) ?? {
      count: 0,
      answeredBelow: identity.answeredBelow,
    }
    session.count++
    this.#sessions.set(identity.session, session)
    return held
  }

  /** Notes which writes a client has given up, as a later write of its session says. */
  noteAnswered({ session, answeredBelow }: ExactlyOnceWriteId): void {
    const known = this.#sessions.get(session)
    if (known !== undefined) known.answeredBelow = Math.max(known.answeredBelow, answeredBelow)
  }

  isGivenUp({ write: { identity } }: HeldWrite): boolean {
    if (identity === null) return false
    return identity.requestNumber < (this.#sessions.get(identity.session)?.answeredBelow ?? 0)
  }

  /** Notes that a write is expected to change `key`. */
  addKey(held: HeldWrite, key: Key): void {
    held.keys.add(key)
    this.#byKey.set(key, (this.#byKey.get(key) ?? new Set()).add(held))
  }

  /** Notes that an evaluation of a write has written these cached keys, and was discarded. */
  addEvaluation(held: HeldWrite, cachedKeys: readonly Key[]): void {
    if (++held.evaluations > 1) this.#unpredictable.add(held)
    for (const key of cachedKeys) held.cachedKeys.add(key)
  }

  delete(held: HeldWrite): void {
    const { request, identity } = held.write
    this.bytes -= held.bytes
    this.#byRequest.delete(request)
    this.#unpredictable.delete(held)
    this.large.delete(held)
    if (identity !== null) {
      if (this.#byIdentity.get(nameOf(identity)) === held) this.#byIdentity.delete(nameOf(identity))
      const session = this.#sessions.get(identity.session)
      if (session !== undefined && --session.count === 0) this.#sessions.delete(identity.session)
    }
    for (const key of held.keys) {
      const writes = this.#byKey.get(key)
      writes?.delete(held)
      if (writes?.size === 0) this.#byKey.delete(key)
    }
    for (const earlier of held.earlier) earlier.later.delete(held)
    for (const later of held.later) later.earlier.delete(held)
  }
}

const nameOf = ({ session, requestNumber }: ExactlyOnceWriteId): string => `${session}/${requestNumber}`
