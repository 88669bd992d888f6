/**
 * Tracks delegations. A delegation is a client's right to answer reads of one key from its cache. A write of
 * the key must wait until the delegation has ended. `delegations.ts` has the protocol.
 */
import { asMillis, asSeq, type Key, type Millis, NO_SEQ, type Seq } from '../../../protocol/ids.ts'
import type { CacheDelegationHolder } from '../../events.ts'
import { MirrorPace } from './mirror-pace.ts'
import { MirrorTable } from './mirror-table.ts'
import { RecallLog } from './recall-log.ts'

/** `committableUpTo` has this value while no entry waits for a client. */
const NO_BOUND = asSeq(Number.MAX_SAFE_INTEGER)

interface Delegation {
  readonly key: Key
  readonly client: string
  /** The client's call whose reply granted this delegation. */
  readonly call: number
  /**
   * The seq of the first write that cannot commit until this delegation has ended. `NO_SEQ` if no write
   * waits.
   */
  awaitedBy: Seq
  /**
   * The time at which this delegation expires once it has been recalled. Until then, this field is unused:
   * the delegation can be renewed, and expires at the client's `untilMs`.
   */
  endsAt: Millis
  /**
   * When the key's time to live ends, on the replica's monotonic clock. The client may never cache the key
   * beyond that time.
   */
  readonly keyEndsAt: Millis
}

interface ClientState {
  /**
   * When this client's delegations expire, unless they are recalled. Granting a new one renews the others.
   */
  untilMs: Millis
  /** How many recalls were sent to this client. A recall asks the client to stop caching a key. */
  recallCount: number
  readonly keys: Set<Key>
}

/**
 * The delegations that one replica has granted. Those of whole prefixes are in `mirrors`, and `count`
 * includes them. An expired delegation stays in the table until `expire` is called.
 */
export class DelegationTable {
  readonly recalls = new RecallLog()
  readonly mirrors = new MirrorTable(this.recalls)
  readonly pace = new MirrorPace()
  readonly #clients = new Map<string, ClientState>()
  /** All delegations by key, and then by client. */
  readonly #byKey = new Map<Key, Map<string, Delegation>>()
  /** The delegations that their clients were asked to return, and when. */
  readonly #recalled = new Map<Delegation, Millis>()
  /** The delegations that keep a write from committing, ordered by the seq of that write. */
  readonly #awaited = new Set<Delegation>()
  /** The seq of the newest write that has had to wait until a client stopped caching its key. */
  #newestWaitingSeq = NO_SEQ
  /** The number of delegations of single keys. */
  #keyDelegationCount = 0

  get count(): number {
    return this.#keyDelegationCount + this.mirrors.count
  }

  /** The keys that have a delegation of their own. */
  get keys(): readonly Key[] {
    return [...this.#byKey.keys()]
  }

  /** Whether any client may still answer reads of this key by itself. */
  has(key: Key): boolean {
    return this.isCached(key) || this.mirrors.has(key)
  }

  /** Whether this key has a delegation of its own. Mirrors do not count. */
  isCached(key: Key): boolean {
    return this.#byKey.has(key)
  }

  /**
   * Whether a recall of a key that passes `test` is unanswered, or any mirror has a delegation. Mirrors count
   * whatever `test` says, because a mirror may have any key.
   */
  hasOpenRecallOrMirror(test: (key: Key) => boolean): boolean {
    for (const { key } of this.#recalled.keys()) if (test(key)) return true
    return this.mirrors.count > 0
  }

  /**
   * The highest seq that may commit as far as client caches are concerned. It is just below the first entry
   * that writes a key which a client still caches.
   */
  get committableUpTo(): Seq {
    // Mutant: commit-passes-mirror
    const mirrorBound =
      this.mirrors.count === 0 ? NO_BOUND : Math.min(NO_BOUND, this.mirrors.firstWaitingSeq - 1)
    // `#awaited` is ordered by seq, so only its first element counts.
    // Mutant: write-does-not-wait
    if (this.#awaited.size > 0)
      for (const { awaitedBy } of this.#awaited) return asSeq(Math.min(awaitedBy - 1, mirrorBound))
    return asSeq(mirrorBound)
  }

  /**
   * Adds a delegation, and replaces an older one of the same key and client. It also extends the client's
   * other delegations until `untilMs`, unless they have been recalled.
   *
   * @param newKeyEndsAt - when the key expires, on the replica's monotonic clock. Default: never.
   * @returns how many recalls this client has been sent. The client uses that count to detect a lost recall.
   */
  add(
    key: Key,
    { client, call }: CacheDelegationHolder,
    nowMs: Millis,
    untilMs: Millis,
    newKeyEndsAt = asMillis(Infinity),
  ): number {
    const old = this.#byKey.get(key)?.get(client)
    if (old !== undefined) this.#remove(old, nowMs)
    const clientState = this.#clients.get(client) ?? { untilMs, recallCount: 0, keys: new Set() }
    if (untilMs > clientState.untilMs) clientState.untilMs = untilMs
    this.#clients.set(client, clientState)
    clientState.keys.add(key)
    const holders = this.#byKey.get(key) ?? new Map<string, Delegation>()
    // If the client may already cache this key, keep the later of the old and the new expiry time of the key.
    // The new time is earlier if the wall clock has jumped forward meanwhile. But the client may still rely
    // on the old time.
    const keyEndsAt = asMillis(Math.max(newKeyEndsAt, old?.keyEndsAt ?? 0))
    holders.set(client, { key, client, call, awaitedBy: NO_SEQ, endsAt: untilMs, keyEndsAt })
    this.#byKey.set(key, holders)
    this.#keyDelegationCount++
    return clientState.recallCount
  }

  /**
   * Freezes the expiry time of each delegation of `key`, so that nothing extends it any more. A delegation is
   * removed at once if the key's time to live has ended.
   *
   * @returns the clients that must be asked to stop caching the key. It omits those that were asked before.
   */
  recall(key: Key, nowMs: Millis): readonly CacheDelegationHolder[] {
    const recalled: Delegation[] = []
    for (const delegation of this.#byKey.get(key)?.values() ?? []) {
      const clientState = this.#clients.get(delegation.client)
      if (clientState === undefined || delegation.keyEndsAt <= nowMs) this.#remove(delegation, nowMs)
      else if (!this.#recalled.has(delegation)) {
        this.recalls.begin(nowMs)
        delegation.endsAt = asMillis(Math.min(clientState.untilMs, delegation.keyEndsAt))
        this.#recalled.set(delegation, nowMs)
        clientState.recallCount++
        recalled.push(delegation)
      }
    }
    return recalled
  }

  /** Makes the new entry at `seq` wait until no client caches `key` any more. Call `recall` first. */
  waitFor(key: Key, seq: Seq): void {
    if (seq < this.#newestWaitingSeq) this.#moveWaitsBackTo(seq)
    for (const delegation of this.#byKey.get(key)?.values() ?? []) {
      if (delegation.awaitedBy !== NO_SEQ) continue
      delegation.awaitedBy = seq
      this.#awaited.add(delegation)
      this.#newestWaitingSeq = seq
    }
  }

  /**
   * Makes the entry at `seq` wait for every delegation for which a later entry has waited. This is needed
   * after the log was truncated: the new entries from `seq` on may write the same keys as the dropped ones.
   */
  #moveWaitsBackTo(seq: Seq): void {
    for (const delegation of this.#awaited) if (delegation.awaitedBy > seq) delegation.awaitedBy = seq
    this.#newestWaitingSeq = seq
  }

  /**
   * Removes a delegation that a client has returned. Does nothing if the client has received a newer
   * delegation of that key since.
   */
  giveBack(key: Key, { client, call }: CacheDelegationHolder, nowMs: Millis): void {
    const found = this.#byKey.get(key)?.get(client)
    if (found?.call === call) this.#remove(found, nowMs, { isAnswered: true })
  }

  /** Removes the delegations that have expired. */
  expire(nowMs: Millis): void {
    this.mirrors.expire(nowMs)
    for (const delegation of this.#recalled.keys())
      if (delegation.endsAt <= nowMs) this.#remove(delegation, nowMs)
    for (const [client, { untilMs, keys }] of this.#clients) {
      if (untilMs > nowMs) continue
      for (const key of keys) {
        const delegation = this.#byKey.get(key)?.get(client)
        if (delegation !== undefined) this.#remove(delegation, nowMs)
      }
      this.#clients.delete(client)
    }
  }

  #remove(delegation: Delegation, nowMs: Millis, { isAnswered } = { isAnswered: false }): void {
    const { key, client } = delegation
    this.#keyDelegationCount--
    this.#clients.get(client)?.keys.delete(key)
    const holders = this.#byKey.get(key)
    holders?.delete(client)
    if (holders?.size === 0) this.#byKey.delete(key)
    this.#awaited.delete(delegation)
    const recalledAtMs = this.#recalled.get(delegation)
    this.#recalled.delete(delegation)
    if (recalledAtMs !== undefined)
      this.recalls.end({ client, waitedMs: nowMs - recalledAtMs, isAnswered }, nowMs)
  }
}
