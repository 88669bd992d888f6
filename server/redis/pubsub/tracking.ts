/**
 * Redis's client-side caching: a client caches what it has read, and receives an invalidation when a key
 * changes. This server remembers which client read which key at which commit, and follows the change
 * feed. If it may have missed a change, it tells the clients to flush their caches.
 *
 * The keys that a client itself writes or watches do not wait for the feed
 * (`connection/invalidation-order.ts`).
 */

import type { ChangeFeedItem } from '../../../client/chain-feed.ts'
import { sessionOwnerName, UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { EventLoop } from '../../../protocol/timers.ts'
import { UserQuotas } from '../../../transport/user-quotas.ts'
import { CACHE_INVALIDATION_CHANNEL, mayListKey } from '../access/permissions.ts'
import type { ClientTrackingOptions, RedisClientState } from '../connection/client-state.ts'
import { splitDatabaseKey } from '../keys/databases.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ChangeFollower, KeyChangeConsumer } from './change-follower.ts'
import { UnansweredWrites } from './unanswered-writes.ts'

/** True if the client caches what its next command reads (OPTIN, OPTOUT and CLIENT CACHING). */
export function isNextReadCachedByClient({ tracking, caching }: RedisClientState): boolean {
  if (tracking === null) return false
  return tracking.opt === 'in' ? caching === 'yes' : caching !== 'no'
}

/** The estimated memory overhead of one reader of a key, in addition to the key. */
const READER_OVERHEAD_BYTES = 250
/** The limit for the prefixes of all clients together. Every change is compared with every prefix. */
const PREFIX_BYTES_MAX = 4 * 1024 * 1024
const PREFIX_OVERHEAD_BYTES = 100
/** The number of changes at which `#writers` is full. */
const REMEMBERED_WRITERS_MAX = 10_000
/**
 * Clients are told to flush their caches if the change feed of some chain has not been confirmed as complete
 * for this long. They might otherwise miss invalidations.
 */
const UNCONFIRMED_MS_MAX = 3_000

/**
 * The tracking state of one client, as a reader or writer of keys. After the client disconnects, only this
 * small object stays in memory, until the keys that it read are changed or evicted.
 */
interface Tracker {
  /** Null once the client has disconnected, or has turned tracking off. */
  client: RedisClientState | null
  /**
   * The user whose quota is charged for the key prefixes that this client tracks (CLIENT TRACKING with
   * PREFIX).
   */
  readonly owner: string
  prefixBytes: number
  /** Null before the client's first write, and once `client` is null. */
  writes: UnansweredWrites | null
  /** True if the client has a REDIRECT, and the reply to one of its reads may not have been sent yet. */
  hasUnsentRead: boolean
}

/** The keys that one write has changed. */
interface OwnChange {
  readonly keys: ReadonlySet<Key>
  readonly seq: number
}

const changeId = (key: Key, seq: number): string => `${seq} ${key}`

interface TrackingOptions {
  readonly listener: {
    readonly changes: ChangeFollower
    readonly environment: EventLoop
    readonly proxies: boolean
  }
  /** Returns the client with the given id. */
  find(id: number): RedisClientState | null
  /** The memory limit for tracked keys. Above it, the oldest key is invalidated and evicted. */
  readonly bytesMax: number
}

export class ClientCacheTracking implements KeyChangeConsumer {
  /**
   * For each key, the clients that may have cached it, each with the commit point of its oldest read of
   * the key.
   */
  readonly #readers = new Map<Key, Map<Tracker, number>>()
  #trackedBytes = 0
  readonly #trackedBytesMax: number
  readonly #clients = new Map<RedisClientState, Tracker>()
  readonly #prefixQuotas = new UserQuotas(PREFIX_BYTES_MAX)
  /** The clients in broadcast mode, which get invalidations for all keys with given prefixes. */
  readonly #broadcastClients = new Map<RedisClientState, Tracker>()
  /**
   * The writers of recent changes, by `changeId`. A change from the feed is not sent to its writer, which got
   * the invalidation with its reply, or wants none (NOLOOP). When `#writers` is full, it replaces
   * `#olderWriters`. A change that is forgotten too early only costs its writer one more read.
   */
  #writers = new Map<string, Tracker>()
  #olderWriters = new Map<string, Tracker>()
  #flushedAtMs = Number.NEGATIVE_INFINITY
  readonly #listener: TrackingOptions['listener']
  readonly #find: (id: number) => RedisClientState | null

  constructor({ listener, find, bytesMax }: TrackingOptions) {
    this.#listener = listener
    this.#find = find
    this.#trackedBytesMax = bytesMax
  }

  get needsChanges(): boolean {
    return this.#clients.size > 0
  }

  get fanOut(): number {
    let steps = this.#clients.size
    for (const { tracking } of this.#broadcastClients.keys()) steps += tracking?.prefixes.length ?? 0
    return steps
  }

  /**
   * Turns tracking on for a client, or updates its options.
   *
   * @throws {ReplyError} the user has too many prefixes. Nothing is changed then.
   */
  begin(client: RedisClientState, options: ClientTrackingOptions): void {
    const tracker = this.#clients.get(client) ?? {
      client,
      owner: sessionOwnerName(client.principal ?? UNRESTRICTED_PRINCIPAL),
      prefixBytes: 0,
      writes: null,
      hasUnsentRead: false,
    }
    const bytes = options.prefixes.reduce((sum, prefix) => sum + prefix.length + PREFIX_OVERHEAD_BYTES, 0)
    if (!this.#prefixQuotas.take(tracker.owner, bytes - tracker.prefixBytes))
      throw new ReplyError('ERR too many prefixes of this user at this server')
    tracker.prefixBytes = bytes
    client.tracking = options
    client.isRedirectBroken = false
    this.#clients.set(client, tracker)
    if (options.broadcast) this.#broadcastClients.set(client, tracker)
    this.#listener.changes.begin()
  }

  /** Turns tracking off for a client. */
  end(client: RedisClientState): void {
    const tracker = this.#clients.get(client)
    if (tracker === undefined) return
    tracker.client = null
    tracker.writes = null
    client.tracking = null
    this.#prefixQuotas.release(tracker.owner, tracker.prefixBytes)
    this.#clients.delete(client)
    this.#broadcastClients.delete(client)
  }

  /**
   * Records the keys that were just returned to a client, so that it gets an invalidation when they change.
   * Above the memory limit, the oldest keys of any client are invalidated and evicted.
   *
   * A key is invalidated immediately if the change feed has already moved past the read, or does not cover
   * the key. This also applies to a client in broadcast mode (BCAST), because the regular invalidation may
   * have reached it before the reply.
   *
   * @param at - the commit point at which the values were read.
   */
  recordRead(client: RedisClientState, readKeys: readonly Key[], at: number): void {
    const isBroadcast = this.#broadcastClients.has(client)
    const keys: Key[] = []
    const possiblyStale: Key[] = []
    for (const key of readKeys) {
      if (isBroadcast && !this.#matchesBroadcast(client, key)) continue
      if (this.#listener.changes.hasPassed(key, at)) possiblyStale.push(key)
      else if (!isBroadcast) keys.push(key)
    }
    if (possiblyStale.length > 0) this.#sendInvalidation(client, possiblyStale)
    const tracker = this.#clients.get(client)
    if (tracker === undefined) return
    if (client.tracking?.redirect != null && readKeys.length > 0 && !tracker.hasUnsentRead) {
      tracker.hasUnsentRead = true
      this.#listener.environment.nextIteration(() => {
        tracker.hasUnsentRead = false
      })
    }
    for (const key of keys) {
      let readers = this.#readers.get(key)
      if (readers === undefined) {
        readers = new Map()
        this.#readers.set(key, readers)
      }
      const earlier = readers.get(tracker)
      if (earlier === undefined) this.#trackedBytes += key.length + READER_OVERHEAD_BYTES
      // Keep the oldest read, because the client may still cache the reply of an earlier command on this key.
      // Mutant: second-read-hides-change
      if (earlier === undefined || at < earlier) readers.set(tracker, at)
    }
    while (this.#trackedBytes > this.#trackedBytesMax) {
      const [oldest] = this.#readers
      if (oldest === undefined) return
      const [key, readers] = oldest
      for (const each of [...readers.keys()]) {
        this.#forget(key, readers, each)
        if (each.client !== null) this.#sendInvalidation(each.client, [key])
      }
    }
  }

  /**
   * Sends a client an invalidation for those of these keys that it may have cached.
   *
   * @param versions - the current version of each key, where it is known. A copy of that version stays valid.
   */
  invalidate(
    client: RedisClientState,
    keys: readonly Key[],
    versions: readonly (number | null)[] = [],
  ): void {
    const tracker = this.#clients.get(client)
    if (tracker === undefined) return
    const isBroadcast = this.#broadcastClients.has(client)
    const cached = isBroadcast ? keys.filter((key) => this.#matchesBroadcast(client, key)) : []
    for (const [i, key] of keys.entries()) {
      const readers = this.#readers.get(key)
      const at = readers?.get(tracker)
      if (readers === undefined || at === undefined || at >= (versions[i] ?? Infinity)) continue
      this.#forget(key, readers, tracker)
      cached.push(key)
    }
    if (cached.length > 0) this.#sendInvalidationWithReply(client, cached)
  }

  /** Tells a client to flush its cache, if it has one. */
  invalidateAll(client: RedisClientState): void {
    this.#sendInvalidationWithReply(client, null)
  }

  #forget(key: Key, readers: Map<Tracker, number>, tracker: Tracker): void {
    readers.delete(tracker)
    this.#trackedBytes -= key.length + READER_OVERHEAD_BYTES
    if (readers.size === 0) this.#readers.delete(key)
  }

  /** Records that a client has sent a write that names these keys. */
  beginWrite(client: RedisClientState, keys: readonly Key[]): void {
    const tracker = this.#clients.get(client)
    if (tracker === undefined) return
    tracker.writes ??= new UnansweredWrites()
    for (const key of keys) tracker.writes.begin(key)
  }

  /**
   * Ends a client's oldest write, and invalidates those of its keys that others have changed meanwhile.
   *
   * @param keys - the keys that were passed to `beginWrite`.
   * @param own - the write's change, whose writer is remembered. Null if the write has failed, or if its
   * outcome is unknown.
   */
  endWrite(client: RedisClientState, keys: readonly Key[], own: OwnChange | null): void {
    const tracker = this.#clients.get(client)
    if (tracker === undefined) return
    const changedByOthers: Key[] = []
    for (const key of keys) {
      const ownSeq = own?.keys.has(key) ? own.seq : null
      if (tracker.writes?.end(key, ownSeq)) changedByOthers.push(key)
    }
    this.invalidate(client, changedByOthers)
    // Only NOLOOP and BCAST need the writer. Otherwise the invalidation that follows the reply removes the
    // client from the key's readers.
    if (own === null || !(client.tracking?.noLoop || client.tracking?.broadcast)) return
    if (this.#writers.size >= REMEMBERED_WRITERS_MAX) {
      this.#olderWriters = this.#writers
      this.#writers = new Map()
    }
    for (const key of own.keys) this.#writers.set(changeId(key, own.seq), tracker)
  }

  #writerOf(key: Key, seq: number): Tracker | undefined {
    if (this.#clients.size === 0 || this.#writers.size + this.#olderWriters.size === 0) return undefined
    const id = changeId(key, seq)
    return this.#writers.get(id) ?? this.#olderWriters.get(id)
  }

  onChanges(items: readonly ChangeFeedItem[]): void {
    const { timers } = this.#listener.environment
    const keysByClient = new Map<RedisClientState, Set<Key>>()
    const add = (client: RedisClientState, key: Key) => {
      const keys = keysByClient.get(client)
      if (keys === undefined) keysByClient.set(client, new Set([key]))
      else keys.add(key)
    }
    for (const { change } of items) {
      const { key, seq } = change
      const writer = this.#writerOf(key, seq)
      for (const [client, tracker] of this.#broadcastClients) {
        if (!this.#matchesBroadcast(client, key) || tracker === writer) continue
        const isHeld = tracker.writes?.hold(key, seq, timers)
        if (!isHeld) add(client, key)
      }
      const readers = this.#readers.get(key)
      if (readers === undefined) continue
      for (const [tracker, at] of readers) {
        if (seq <= at) continue // the client has already read this change
        const { client } = tracker
        if (tracker === writer) continue
        // A change that may be the client's own is held until `endWrite` or `onTick` releases it.
        const isHeld = tracker.writes?.hold(key, seq, timers)
        if (isHeld) continue
        this.#forget(key, readers, tracker)
        if (client !== null) add(client, key)
      }
    }
    for (const [client, keys] of keysByClient) this.#sendInvalidation(client, [...keys])
  }

  /**
   * True if a client gets an invalidation for every change of this key. As in Redis, its selected
   * database does not matter.
   */
  #matchesBroadcast({ tracking, principal }: RedisClientState, key: Key): boolean {
    const prefixes = tracking?.prefixes ?? []
    const name = this.#nameOf(key)
    const matchesPrefix = prefixes.length === 0 || prefixes.some((prefix) => name.startsWith(prefix))
    return matchesPrefix && mayListKey(principal, key)
  }

  /** Returns a key as clients know it, without the prefix of its database. */
  #nameOf(key: Key): string {
    return this.#listener.proxies ? splitDatabaseKey(key).name : key
  }

  /** Flushes all caches if the feed is unconfirmed for too long, and releases overdue held changes. */
  onTick(): void {
    const { changes, environment } = this.#listener
    const nowMs = environment.timers.nowMs()
    if (Math.min(changes.unconfirmedMs(), nowMs - this.#flushedAtMs) >= UNCONFIRMED_MS_MAX) this.onLost()
    for (const [client, { writes }] of this.#clients)
      if (writes !== null) this.invalidate(client, writes.releaseOverdue(nowMs))
  }

  /**
   * Called when the change feed begins to cover more slots. Tells the clients in broadcast mode (BCAST) to
   * flush their caches. They may have read keys of these slots through another connection, and missed the
   * changes since then.
   */
  onBegun(): void {
    for (const client of this.#broadcastClients.keys()) this.#sendInvalidation(client, null)
  }

  /**
   * Tells a client in broadcast mode (BCAST) to flush its cache after its user's permissions have changed. It
   * may have cached keys that the user can no longer read, and would get no more invalidations for them.
   */
  onRightsChanged(client: RedisClientState): void {
    if (this.#broadcastClients.has(client)) this.#sendInvalidation(client, null)
  }

  /** Flushes the caches of all clients, because it is unknown which keys have changed. */
  onLost(): void {
    this.#flushedAtMs = this.#listener.environment.timers.nowMs()
    this.#readers.clear()
    this.#trackedBytes = 0
    // Seqs start again after a chain is reset.
    this.#writers.clear()
    this.#olderWriters.clear()
    for (const client of this.#clients.keys()) this.#sendInvalidation(client, null)
  }

  /**
   * Sends an invalidation that must not leave later than the reply that is being written. With REDIRECT it
   * goes to another socket, so it leaves first. If it overtakes the reply to a read in this way, it is sent
   * again after that reply.
   */
  #sendInvalidationWithReply(client: RedisClientState, keys: readonly Key[] | null): void {
    this.#sendInvalidation(client, keys)
    const redirect = client.tracking?.redirect ?? null
    if (redirect === null) return
    this.#find(redirect)?.sendBurst()
    if (this.#clients.get(client)?.hasUnsentRead)
      this.#listener.environment.nextIteration(() => this.#sendInvalidation(client, keys))
  }

  /** Sends a client an invalidation for these keys, or for all keys if `keys` is null. */
  #sendInvalidation(client: RedisClientState, keys: readonly Key[] | null): void {
    const { tracking } = client
    if (tracking === null || client.closed) return
    const target = tracking.redirect === null ? client : this.#find(tracking.redirect)
    if (target === null || target.closed) {
      client.isRedirectBroken = true
      if (client.protocol === 3)
        client.sendMessage((message) => {
          message.push(2)
          message.text('tracking-redir-broken')
          message.integer(tracking.redirect ?? 0)
        })
      return
    }
    // In RESP2, only a subscribed client can distinguish a message from a reply.
    if (target.protocol === 2 && !target.subscriptions.channels.has(CACHE_INVALIDATION_CHANNEL)) return
    target.sendMessage((message) => {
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
