/** Which client has which key, and which entries wait for that. `delegations.ts` has the protocol. */
import { asMillis, asSeq, type Key, type Millis, NO_SEQ, type Seq } from '../../protocol/ids.ts'
import type { Holder } from '../events.ts'

interface Held {
  readonly key: Key
  readonly client: string
  readonly call: number
  /** The first entry that waits for it; `NO_SEQ`: none does. */
  awaitedBy: Seq
  /** When it ends if an entry waits for it. Otherwise it ends with all others of the client. */
  endsAt: Millis
  /** When its key expires, on the same clock. Nothing prolongs it beyond that. */
  readonly keyEndsAt: Millis
}

interface Client {
  /** Each new delegation moves this on, and so prolongs all others of the client. */
  untilMs: Millis
  /** How many delegations the client was asked to return. */
  recalls: number
  readonly keys: Set<Key>
}

/** The delegations of one replica. Those that have ended count until `expire` is called. */
export class Delegations {
  readonly #clients = new Map<string, Client>()
  /** All delegations by key, and then by client. */
  readonly #byKey = new Map<Key, Map<string, Held>>()
  /** Those that entries wait for, in the order of these entries. */
  readonly #awaited = new Set<Held>()
  /** The newest entry that has had to wait. */
  #newestWaiting = NO_SEQ
  #waitingSince = asMillis(0)
  #count = 0
  /** Time in which entries have waited since the start. */
  waitedMs = 0

  get count(): number {
    return this.#count
  }

  get keys(): readonly Key[] {
    return [...this.#byKey.keys()]
  }

  /** Counts a recall for each delegation. @returns all of them. */
  askAll(): readonly (Holder & { readonly key: Key })[] {
    const all = [...this.#byKey.values()].flatMap((holders) => [...holders.values()])
    for (const { client } of all) this.#countRecall(client)
    return all
  }

  /** The newest entry that does not wait, and has none before it that waits. */
  get freeUpTo(): Seq {
    // Rule: write-does-not-wait
    if (this.#awaited.size > 0) for (const { awaitedBy } of this.#awaited) return asSeq(awaitedBy - 1)
    return FREE
  }

  /**
   * Adds a delegation in place of an older one of the same key and client. All delegations of this client now
   * last until `untilMs`, except those that entries wait for.
   *
   * @param keyUntilMs - when the key expires. Default: never.
   * @returns how many delegations the client was asked to return.
   */
  add(
    key: Key,
    { client, call }: Holder,
    nowMs: Millis,
    untilMs: Millis,
    keyUntilMs = asMillis(Infinity),
  ): number {
    const old = this.#byKey.get(key)?.get(client)
    if (old !== undefined) this.#remove(old, nowMs)
    const owner = this.#clients.get(client) ?? { untilMs, recalls: 0, keys: new Set() }
    if (untilMs > owner.untilMs) owner.untilMs = untilMs
    this.#clients.set(client, owner)
    owner.keys.add(key)
    const holders = this.#byKey.get(key) ?? new Map<string, Held>()
    // The client may still go by the older one, even if the wall clock has been set forward since.
    const keyEndsAt = asMillis(Math.max(keyUntilMs, old?.keyEndsAt ?? 0))
    holders.set(client, { key, client, call, awaitedBy: NO_SEQ, endsAt: untilMs, keyEndsAt })
    this.#byKey.set(key, holders)
    this.#count++
    return owner.recalls
  }

  /** Lets the new entry at `seq` wait for the clients that have `key`. @returns those to ask. */
  waitFor(key: Key, seq: Seq, nowMs: Millis): readonly Holder[] {
    if (seq < this.#newestWaiting) this.#replaceFrom(seq)
    for (const held of this.#byKey.get(key)?.values() ?? [])
      if (held.keyEndsAt <= nowMs) this.#remove(held, nowMs)
    const asked = [...(this.#byKey.get(key)?.values() ?? [])].filter(({ awaitedBy }) => awaitedBy === NO_SEQ)
    if (asked.length === 0) return asked
    if (this.#awaited.size === 0) this.#waitingSince = nowMs
    this.#newestWaiting = seq
    for (const delegation of asked) {
      delegation.awaitedBy = seq
      const untilMs = this.#clients.get(delegation.client)?.untilMs ?? nowMs
      delegation.endsAt = asMillis(Math.min(untilMs, delegation.keyEndsAt))
      this.#awaited.add(delegation)
      this.#countRecall(delegation.client)
    }
    return asked
  }

  #countRecall(client: string): void {
    const owner = this.#clients.get(client)
    if (owner !== undefined) owner.recalls++
  }

  /**
   * The log was cut off below `seq`, and goes on with other entries. They may write the same keys, so they
   * wait for whatever the vanished ones have waited for.
   */
  #replaceFrom(seq: Seq): void {
    for (const delegation of this.#awaited) if (delegation.awaitedBy > seq) delegation.awaitedBy = seq
    this.#newestWaiting = seq
  }

  /** Takes a delegation back, unless the client has got a newer one since. */
  giveBack(key: Key, { client, call }: Holder, nowMs: Millis): void {
    const found = this.#byKey.get(key)?.get(client)
    if (found?.call === call) this.#remove(found, nowMs)
  }

  /** Forgets those whose time is over. */
  expire(nowMs: Millis): void {
    for (const delegation of this.#awaited) if (delegation.endsAt <= nowMs) this.#remove(delegation, nowMs)
    for (const [name, { untilMs, keys }] of this.#clients) {
      if (untilMs > nowMs) continue
      for (const key of keys) {
        const delegation = this.#byKey.get(key)?.get(name)
        if (delegation !== undefined) this.#remove(delegation, nowMs)
      }
      this.#clients.delete(name)
    }
  }

  #remove(delegation: Held, nowMs: Millis): void {
    const { key, client } = delegation
    this.#count--
    this.#clients.get(client)?.keys.delete(key)
    const holders = this.#byKey.get(key)
    holders?.delete(client)
    if (holders?.size === 0) this.#byKey.delete(key)
    if (this.#awaited.delete(delegation) && this.#awaited.size === 0)
      this.waitedMs += nowMs - this.#waitingSince
  }
}

const FREE = asSeq(Number.MAX_SAFE_INTEGER)
