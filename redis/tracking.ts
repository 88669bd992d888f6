/**
 * Client-side caching, as Redis has it: a client keeps what it has read, and is told when a key has changed.
 * This server remembers which connection has read which key, at which commit, and follows the changefeed.
 * If it cannot be sure that it has told every change, it tells the clients to forget everything.
 */

import type { FeedItem } from '../client/chain-feed.ts'
import { ANYBODY, ownerOf } from '../protocol/access.ts'
import type { Key } from '../protocol/ids.ts'
import type { EventLoop } from '../protocol/timers.ts'
import { UserShares } from '../transport/user-shares.ts'
import type { ChangeFollower, ChangeListener } from './change-follower.ts'
import type { ClientState, TrackingMode } from './client-state.ts'
import { inDatabase } from './databases.ts'
import { INVALIDATIONS, maySee } from './permissions.ts'
import { ReplyError } from './reply-error.ts'

/** Whether the client keeps what its next command reads. */
export function isTracked({ tracking, caching }: ClientState): boolean {
  if (tracking === null) return false
  return tracking.opt === 'in' ? caching === 'yes' : caching !== 'no'
}

/** Memory for one reader of a key besides the key; an estimate. */
const READER_BYTES = 250
/** Prefixes of all connections together. Each costs time at every change. */
const PREFIX_BYTES_MAX = 4 * 1024 * 1024
const PREFIX_BYTES = 100
const WRITTEN_MAX = 10_000
/** Clients forget everything whenever the changes of some chain have not been confirmed for this long. */
const SILENCE_MS = 3_000

/**
 * Stands for a connection among the readers of a key. So what is left of a connection that has ended is
 * small, until the keys that it has read are changed or forgotten.
 */
interface Reader {
  /** Null: the connection has ended. */
  client: ClientState | null
  /** The user for whom the prefixes count. */
  readonly owner: string
  prefixBytes: number
}

interface TrackingOptions {
  readonly listener: {
    readonly changes: ChangeFollower
    readonly ports: EventLoop
    readonly proxies: boolean
  }
  /** Returns the connection with a number. */
  find(id: number): ClientState | null
  /** Memory for what clients have read. Beyond it, the readers of the oldest key are told to forget it. */
  readonly bytesMax: number
}

export class Tracking implements ChangeListener {
  /** The readers of each key, and the oldest commit that each of them has seen. */
  readonly #readers = new Map<Key, Map<Reader, number>>()
  #readBytes = 0
  readonly #readBytesMax: number
  readonly #clients = new Map<ClientState, Reader>()
  readonly #prefixShares = new UserShares(PREFIX_BYTES_MAX)
  /** The clients that are told of all keys with some prefix. */
  readonly #broadcasts = new Set<ClientState>()
  /** The newest write of each key by a connection with NOLOOP. */
  readonly #written = new Map<Key, { readonly reader: Reader; readonly seq: number }>()
  #flushedAtMs = Number.NEGATIVE_INFINITY
  readonly #listener: TrackingOptions['listener']
  readonly #find: (id: number) => ClientState | null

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
   * Begins or goes on to tell a connection of changes.
   *
   * @throws {ReplyError} the user has too many prefixes. Then nothing has changed.
   */
  begin(client: ClientState, mode: TrackingMode): void {
    const reader = this.#clients.get(client) ?? {
      client,
      owner: ownerOf(client.principal ?? ANYBODY),
      prefixBytes: 0,
    }
    const bytes = mode.prefixes.reduce((sum, prefix) => sum + prefix.length + PREFIX_BYTES, 0)
    if (!this.#prefixShares.take(reader.owner, bytes - reader.prefixBytes))
      throw new ReplyError('ERR too many prefixes of this user at this server')
    reader.prefixBytes = bytes
    client.tracking = mode
    this.#clients.set(client, reader)
    if (mode.broadcast) this.#broadcasts.add(client)
    this.#listener.changes.begin()
  }

  end(client: ClientState): void {
    const reader = this.#clients.get(client)
    if (reader === undefined) return
    reader.client = null
    client.tracking = null
    this.#prefixShares.leave(reader.owner, reader.prefixBytes)
    this.#clients.delete(client)
    this.#broadcasts.delete(client)
  }

  /**
   * Remembers what a connection has just been shown.
   *
   * @param at - the commit that the values reflect. If a later change of a key has already been told, or is
   * not followed, the client has to forget that key at once. That also holds for broadcasts: the message
   * about the change may have overtaken the reply.
   */
  note(client: ClientState, shown: readonly Key[], at: number): void {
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
      // The oldest read counts: the client may still keep the reply of another command on this key.
      // Rule: second-read-hides-change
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

  /** Tells a connection to forget keys that it has just been shown. */
  invalidate(client: ClientState, keys: readonly Key[]): void {
    this.#tell(client, keys)
  }

  #forget(key: Key, readers: Map<Reader, number>, reader: Reader): void {
    readers.delete(reader)
    this.#readBytes -= key.length + READER_BYTES
    if (readers.size === 0) this.#readers.delete(key)
  }

  /** Remembers a write of a connection that does not want to be told of its own changes. */
  wrote(client: ClientState, keys: readonly Key[], seq: number): void {
    const reader = this.#clients.get(client)
    if (reader === undefined || client.tracking?.noLoop !== true) return
    // A change that comes much later is told; that costs the client one more read.
    if (this.#written.size >= WRITTEN_MAX) this.#written.clear()
    for (const key of keys) this.#written.set(key, { reader, seq })
  }

  #isOwn(client: ClientState, key: Key, seq: number): boolean {
    const written = this.#written.get(key)
    return written?.seq === seq && written.reader.client === client && client.tracking?.noLoop === true
  }

  onChanges(items: readonly FeedItem[]): void {
    const told = new Map<ClientState, Set<Key>>()
    const add = (client: ClientState, key: Key) => {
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
        if (seq <= at) continue // it has read this very change
        const { client } = reader
        if (client !== null && this.#isOwn(client, key, seq)) continue
        this.#forget(key, readers, reader)
        if (client !== null) add(client, key)
      }
    }
    for (const [client, keys] of told) this.#tell(client, [...keys])
  }

  /** Whether a connection is told of every change of a key. As in Redis, its database does not matter. */
  #hearsAllOf({ tracking, principal }: ClientState, key: Key): boolean {
    const prefixes = tracking?.prefixes ?? []
    const name = this.#nameOf(key)
    const isAsked = prefixes.length === 0 || prefixes.some((prefix) => name.startsWith(prefix))
    return isAsked && maySee(principal, key)
  }

  #nameOf(key: Key): string {
    return this.#listener.proxies ? inDatabase(key).name : key
  }

  onTick(): void {
    const { changes, ports } = this.#listener
    // Rule: silent-tracking
    if (Math.min(changes.silentMs(), ports.timers.nowMs() - this.#flushedAtMs) >= SILENCE_MS) this.onLost()
  }

  /** A client that hears broadcasts may have read these slots through another connection. */
  onBegun(): void {
    for (const client of this.#broadcasts) this.#tell(client, null)
  }

  /** Broadcasts only name keys that the user may read now. It may have cached others before. */
  onRightsChanged(client: ClientState): void {
    if (this.#broadcasts.has(client)) this.#tell(client, null)
  }

  /** Nobody knows what has changed, so everything that was read has to be forgotten. */
  onLost(): void {
    this.#flushedAtMs = this.#listener.ports.timers.nowMs()
    this.#readers.clear()
    this.#readBytes = 0
    for (const client of this.#clients.keys()) this.#tell(client, null)
  }

  /** Tells a client to forget these keys, or all keys if `keys` is null. */
  #tell(client: ClientState, keys: readonly Key[] | null): void {
    const { tracking } = client
    if (tracking === null || client.closed) return
    const target = tracking.redirect === null ? client : this.#find(tracking.redirect)
    if (target === null || target.closed) {
      if (client.protocol === 3)
        client.say((message) => {
          message.push(2)
          message.text('tracking-redir-broken')
          message.integer(tracking.redirect ?? 0)
        })
      return
    }
    // In RESP2, only a subscriber can tell a message from a reply.
    if (target.protocol === 2 && !target.subscriptions.channels.has(INVALIDATIONS)) return
    target.say((message) => {
      if (target.protocol === 3) {
        message.push(2)
        message.text('invalidate')
      } else {
        message.array(3)
        message.text('message')
        message.text(INVALIDATIONS)
      }
      if (keys === null) message.null()
      else message.texts(keys.map((key) => this.#nameOf(key)))
    })
  }
}
