/**
 * Redis's client-side caching: a client caches what it has read, and receives an invalidation when a key
 * changes. This server remembers which connection read which key at which commit, and follows the change
 * feed. If it may have missed a change, it tells the clients to flush their caches.
 */

import type { ChangeFeedItem } from '../../client/chain-feed.ts'
import { sessionOwnerName, UNRESTRICTED_PRINCIPAL } from '../../protocol/access.ts'
import type { Key } from '../../protocol/ids.ts'
import type { EventLoop } from '../../protocol/timers.ts'
import { UserQuotas } from '../../transport/user-quotas.ts'
import { CACHE_INVALIDATION_CHANNEL, mayListKey } from '../access/permissions.ts'
import type { ClientTrackingOptions, RedisClientState } from '../connection/client-state.ts'
import { splitDatabaseKey } from '../keys/databases.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { KeyChangeFeedFollower, KeyChangeListener } from './change-follower.ts'

/** True if the client caches what its next command reads. */
export function isNextReadCachedByClient({ tracking, caching }: RedisClientState): boolean {
  if (tracking === null) return false
  return tracking.opt === 'in' ? caching === 'yes' : caching !== 'no'
}

/** The estimated memory overhead of one reader of a key, in addition to the key. */
const READER_BYTES = 250
/** The limit for the prefixes of all connections together. Every change is compared with every prefix. */
const PREFIX_BYTES_MAX = 4 * 1024 * 1024
const PREFIX_BYTES = 100
const WRITTEN_MAX = 10_000
/**
 * Clients are told to flush their caches if the change feed of some chain has not been confirmed as complete
 * for this long. They might otherwise miss invalidations.
 */
const SILENCE_MS = 3_000

/**
 * Represents a connection among the readers of a key. After the connection closes, only this small object
 * stays in memory, until the keys that it read are changed or evicted.
 */
interface Reader {
  /** Null once the connection has closed. */
  client: RedisClientState | null
  /**
   * The user whose quota is charged for the key prefixes that this connection tracks (CLIENT TRACKING with
   * PREFIX).
   */
  readonly owner: string
  prefixBytes: number
}

interface TrackingOptions {
  readonly listener: {
    readonly changes: KeyChangeFeedFollower
    readonly environment: EventLoop
    readonly proxies: boolean
  }
  /** Returns the connection with the given client id. */
  find(id: number): RedisClientState | null
  /** The memory limit for tracked keys. Above it, the oldest key is invalidated and evicted. */
  readonly bytesMax: number
}

export class ClientCacheTracking implements KeyChangeListener {
  /**
   * For each key, the connections that may have cached it, each with the commit point of its oldest read of
   * the key.
   */
  readonly #readers = new Map<Key, Map<Reader, number>>()
  #readBytes = 0
  readonly #readBytesMax: number
  readonly #clients = new Map<RedisClientState, Reader>()
  readonly #prefixShares = new UserQuotas(PREFIX_BYTES_MAX)
  /** The clients in broadcast mode, which get invalidations for all keys with given prefixes. */
  readonly #broadcasts = new Set<RedisClientState>()
  /**
   * The newest write of each key by a connection with the option NOLOOP, which wants no invalidations for its
   * own writes.
   */
  readonly #written = new Map<Key, { readonly reader: Reader; readonly seq: number }>()
  #flushedAtMs = Number.NEGATIVE_INFINITY
  readonly #listener: TrackingOptions['listener']
  readonly #find: (id: number) => RedisClientState | null

  constructor({ listener, find, bytesMax }: TrackingOptions) {
    this.#listener = listener
    this.#find = find
    this.#readBytesMax = bytesMax
  }

  get isListening(): boolean {
    return this.#clients.size > 0
  }

  get fanOut(): number {
    let steps = this.#clients.size
    for (const { tracking } of this.#broadcasts) steps += tracking?.prefixes.length ?? 0
    return steps
  }

  /**
   * Turns tracking on for a connection, or updates its options.
   *
   * @throws {ReplyError} the user has too many prefixes. Nothing is changed then.
   */
  begin(client: RedisClientState, mode: ClientTrackingOptions): void {
    const reader = this.#clients.get(client) ?? {
      client,
      owner: sessionOwnerName(client.principal ?? UNRESTRICTED_PRINCIPAL),
      prefixBytes: 0,
    }
    const bytes = mode.prefixes.reduce((sum, prefix) => sum + prefix.length + PREFIX_BYTES, 0)
    if (!this.#prefixShares.take(reader.owner, bytes - reader.prefixBytes))
      throw new ReplyError('ERR too many prefixes of this user at this server')
    reader.prefixBytes = bytes
    client.tracking = mode
    client.isRedirectBroken = false
    this.#clients.set(client, reader)
    if (mode.broadcast) this.#broadcasts.add(client)
    this.#listener.changes.begin()
  }

  end(client: RedisClientState): void {
    const reader = this.#clients.get(client)
    if (reader === undefined) return
    reader.client = null
    client.tracking = null
    this.#prefixShares.leave(reader.owner, reader.prefixBytes)
    this.#clients.delete(client)
    this.#broadcasts.delete(client)
  }

  /**
   * Records the keys that were just returned to a connection, so that it gets an invalidation when they
   * change.
   *
   * A key is invalidated immediately if the change feed has already moved past the read, or does not cover
   * the key. This also applies to a client in broadcast mode (BCAST), because the regular invalidation may
   * have reached it before the reply.
   *
   * @param at - the commit point at which the values were read.
   */
  note(client: RedisClientState, shown: readonly Key[], at: number): void {
    const isBroadcast = this.#broadcasts.has(client)
    const [keys, passed]: [Key[], Key[]] = [[], []]
    for (const key of shown) {
      if (isBroadcast && !this.#hearsAllOf(client, key)) continue
      if (this.#listener.changes.hasPassed(key, at)) passed.push(key)
      else if (!isBroadcast) keys.push(key)
    }
    if (passed.length > 0) this.#tell(client, passed)
    const reader = this.#clients.get(client)
    if (reader === undefined) return
    for (const key of keys) {
      let readers = this.#readers.get(key)
      if (readers === undefined) {
        readers = new Map()
        this.#readers.set(key, readers)
      }
      const earlier = readers.get(reader)
      if (earlier === undefined) this.#readBytes += key.length + READER_BYTES
      // Keep the oldest read, because the client may still cache the reply of an earlier command on this key.
      // Mutant: second-read-hides-change
      if (earlier === undefined || at < earlier) readers.set(reader, at)
    }
    while (this.#readBytes > this.#readBytesMax) {
      const [oldest] = this.#readers
      if (oldest === undefined) return
      const [key, readers] = oldest
      for (const each of [...readers.keys()]) {
        this.#forget(key, readers, each)
        if (each.client !== null) this.#tell(each.client, [key])
      }
    }
  }

  /** Sends a connection an invalidation for keys that it has just read. */
  invalidate(client: RedisClientState, keys: readonly Key[]): void {
    this.#tell(client, keys)
  }

  #forget(key: Key, readers: Map<Reader, number>, reader: Reader): void {
    readers.delete(reader)
    this.#readBytes -= key.length + READER_BYTES
    if (readers.size === 0) this.#readers.delete(key)
  }

  /** Records a write of a connection with NOLOOP, which wants no invalidations for its own changes. */
  wrote(client: RedisClientState, keys: readonly Key[], seq: number): void {
    const reader = this.#clients.get(client)
    if (reader === undefined || client.tracking?.noLoop !== true) return
    // Bound the size of this map. After it is cleared, a client may get an invalidation for its own write,
    // which only costs that client one more read.
    if (this.#written.size >= WRITTEN_MAX) this.#written.clear()
    for (const key of keys) this.#written.set(key, { reader, seq })
  }

  #isOwn(client: RedisClientState, key: Key, seq: number): boolean {
    const written = this.#written.get(key)
    return written?.seq === seq && written.reader.client === client && client.tracking?.noLoop === true
  }

  onChanges(items: readonly ChangeFeedItem[]): void {
    const told = new Map<RedisClientState, Set<Key>>()
    const add = (client: RedisClientState, key: Key) => {
      const keys = told.get(client)
      if (keys === undefined) told.set(client, new Set([key]))
      else keys.add(key)
    }
    for (const { change } of items) {
      const { key, seq } = change
      for (const client of this.#broadcasts)
        if (this.#hearsAllOf(client, key) && !this.#isOwn(client, key, seq)) add(client, key)
      const readers = this.#readers.get(key)
      if (readers === undefined) continue
      for (const [reader, at] of readers) {
        if (seq <= at) continue // the client has already read this change
        const { client } = reader
        if (client !== null && this.#isOwn(client, key, seq)) continue
        this.#forget(key, readers, reader)
        if (client !== null) add(client, key)
      }
    }
    for (const [client, keys] of told) this.#tell(client, [...keys])
  }

  /**
   * True if a connection gets an invalidation for every change of this key. As in Redis, its selected
   * database does not matter.
   */
  #hearsAllOf({ tracking, principal }: RedisClientState, key: Key): boolean {
    const prefixes = tracking?.prefixes ?? []
    const name = this.#nameOf(key)
    const isAsked = prefixes.length === 0 || prefixes.some((prefix) => name.startsWith(prefix))
    return isAsked && mayListKey(principal, key)
  }

  #nameOf(key: Key): string {
    return this.#listener.proxies ? splitDatabaseKey(key).name : key
  }

  onTick(): void {
    const { changes, environment } = this.#listener
    if (Math.min(changes.silentMs(), environment.timers.nowMs() - this.#flushedAtMs) >= SILENCE_MS)
      this.onLost()
  }

  /**
   * Called when the change feed begins to cover more slots. Tells the clients in broadcast mode (BCAST) to
   * flush their caches. They may have read keys of these slots through another connection, and missed the
   * changes since then.
   */
  onBegun(): void {
    for (const client of this.#broadcasts) this.#tell(client, null)
  }

  /**
   * Tells a client in broadcast mode (BCAST) to flush its cache after its user's permissions have changed. It
   * may have cached keys that the user can no longer read, and would get no more invalidations for them.
   */
  onRightsChanged(client: RedisClientState): void {
    if (this.#broadcasts.has(client)) this.#tell(client, null)
  }

  /** Flushes the caches of all clients, because it is unknown which keys have changed. */
  onLost(): void {
    this.#flushedAtMs = this.#listener.environment.timers.nowMs()
    this.#readers.clear()
    this.#readBytes = 0
    for (const client of this.#clients.keys()) this.#tell(client, null)
  }

  /** Sends a client an invalidation for these keys, or for all keys if `keys` is null. */
  #tell(client: RedisClientState, keys: readonly Key[] | null): void {
    const { tracking } = client
    if (tracking === null || client.closed) return
    const target = tracking.redirect === null ? client : this.#find(tracking.redirect)
    if (target === null || target.closed) {
      client.isRedirectBroken = true
      if (client.protocol === 3)
        client.say((message) => {
          message.push(2)
          message.text('tracking-redir-broken')
          message.integer(tracking.redirect ?? 0)
        })
      return
    }
    // In RESP2, only a subscribed client can distinguish a message from a reply.
    if (target.protocol === 2 && !target.subscriptions.channels.has(CACHE_INVALIDATION_CHANNEL)) return
    target.say((message) => {
      if (target.protocol === 3) {
        message.push(2)
        message.text('invalidate')
      } else {
        message.array(3)
        message.text('message')
        message.text(CACHE_INVALIDATION_CHANNEL)
      }
      if (keys === null) message.null()
      else message.texts(keys.map((key) => this.#nameOf(key)))
    })
  }
}
