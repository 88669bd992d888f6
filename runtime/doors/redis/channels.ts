/**
 * The subscriptions at this server. As in Redis Cluster, a published message goes to all servers at most
 * once, and is not stored. Keyspace events do not travel: each server reads them from the changefeed.
 */

import { ANYBODY, ownerOf } from '../../../protocol/access.ts'
import { KEY_BYTES_MAX } from '../../../protocol/limits.ts'
import { UserShares } from '../../../transport/user-shares.ts'
import { type ClientState, KINDS, type Kind } from './client-state.ts'
import { matchesGlob, PATTERN_BYTES_MAX, prefixOf } from './glob.ts'
import { ReplyError } from './reply-error.ts'
import type { ReplyWriter } from './reply-writer.ts'

/** The bytes of a message before its texts: its kind, and the length of the channel's name. */
const HEAD_BYTES = 5
/** The kinds of channels to which a message can be published, by their number in a message. */
const PUBLISHED = ['channels', 'shardChannels'] as const
const EVENTS = '__key'

/** Longest name of a channel: the longest key, with room for `__keyspace@0__:` before it. */
const CHANNEL_BYTES_MAX = KEY_BYTES_MAX + 64
/** Memory for a subscription besides its name; an estimate. */
const PLACE_BYTES = 100
/**
 * Limits for all connections together. Patterns have a lower one, because each costs time at every message.
 */
const NAMES_BYTES_MAX = 512 * 1024 * 1024
const PATTERNS_BYTES_MAX = 4 * 1024 * 1024

/** Whether such a subscription may receive keyspace events. */
export function isOfEvents(kind: Kind, name: string): boolean {
  if (kind === 'shardChannels') return false
  if (kind === 'channels') return name.startsWith(EVENTS)
  const prefix = prefixOf(name)
  return prefix.startsWith(EVENTS) || (prefix !== name && EVENTS.startsWith(prefix))
}

export class Channels {
  readonly #tellOthers: (body: Uint8Array) => void
  readonly #subscribers: Readonly<Record<Kind, Map<string, Set<ClientState>>>> = {
    channels: new Map(),
    patterns: new Map(),
    shardChannels: new Map(),
  }
  /** The user for whom the subscriptions of a client count: the one who made the first of them. */
  readonly #owners = new Map<ClientState, string>()
  readonly #nameShares = new UserShares(NAMES_BYTES_MAX)
  readonly #patternShares = new UserShares(PATTERNS_BYTES_MAX)
  /** Number of names and patterns that may receive keyspace events. */
  #eventNames = 0
  /** Called when the first client may have subscribed to keyspace events. */
  onEventsWanted: () => void = () => {}

  constructor(tellOthers: (body: Uint8Array) => void) {
    this.#tellOthers = tellOthers
  }

  /** @throws {ReplyError} the name is too long, or the user has too many subscriptions. */
  subscribe(client: ClientState, kind: Kind, name: string): void {
    const names = client.subscriptions[kind]
    if (names.has(name)) return
    checkName(kind, name)
    const owner = this.#owners.get(client) ?? ownerOf(client.principal ?? ANYBODY)
    if (!this.#sharesOf(kind).take(owner, name.length + PLACE_BYTES))
      throw new ReplyError('ERR too many subscriptions of this user at this server')
    this.#owners.set(client, owner)
    names.add(name)
    const map = this.#subscribers[kind]
    const clients = map.get(name)
    if (clients !== undefined) return void clients.add(client)
    map.set(name, new Set([client]))
    if (isOfEvents(kind, name) && ++this.#eventNames === 1) this.onEventsWanted()
  }

  unsubscribe(client: ClientState, kind: Kind, name: string): void {
    if (!client.subscriptions[kind].delete(name)) return
    this.#sharesOf(kind).leave(this.#owners.get(client) ?? '', name.length + PLACE_BYTES)
    const clients = this.#subscribers[kind].get(name)
    clients?.delete(client)
    if (clients?.size !== 0) return
    this.#subscribers[kind].delete(name)
    if (isOfEvents(kind, name)) this.#eventNames--
  }

  forget(client: ClientState): void {
    for (const kind of KINDS)
      for (const name of client.subscriptions[kind]) this.unsubscribe(client, kind, name)
    this.#owners.delete(client)
  }

  #sharesOf(kind: Kind): UserShares {
    return kind === 'patterns' ? this.#patternShares : this.#nameShares
  }

  /** Whether any client at this server may receive keyspace events. */
  get eventsWanted(): boolean {
    return this.#eventNames > 0
  }

  get eventSubscribers(): ReadonlySet<ClientState> {
    const found = new Set<ClientState>()
    for (const kind of KINDS)
      for (const [name, clients] of this.#subscribers[kind])
        if (isOfEvents(kind, name)) for (const client of clients) found.add(client)
    return found
  }

  /** Sends a message that `messageBytes` has made to all servers. @returns the subscribers at this one. */
  publish(body: Uint8Array): number {
    this.#tellOthers(body)
    return this.onTold(body)
  }

  /** Handles a message from another server. @returns the number of subscribers here. */
  onTold(body: Uint8Array): number {
    const kind = PUBLISHED[body[0] ?? -1]
    if (kind === undefined || body.length < HEAD_BYTES) return 0
    const length = new DataView(body.buffer, body.byteOffset).getUint32(1)
    const name = Buffer.from(
      body.buffer,
      body.byteOffset + HEAD_BYTES,
      Math.min(length, body.length - HEAD_BYTES),
    )
    return this.tell(kind, name.toString('latin1'), body.subarray(HEAD_BYTES + name.length))
  }

  /** Sends a message to the subscribers at this server. @returns their number. */
  tell(kind: 'channels' | 'shardChannels', channel: string, message: Uint8Array): number {
    let count = 0
    const word = kind === 'channels' ? 'message' : 'smessage'
    for (const client of this.#subscribers[kind].get(channel) ?? []) {
      client.say((reply) => sayMessage(reply, [word, channel], message))
      count++
    }
    if (kind === 'shardChannels') return count
    for (const [pattern, clients] of this.#subscribers.patterns) {
      if (!matchesGlob(pattern, channel)) continue
      for (const client of clients) {
        client.say((reply) => sayMessage(reply, ['pmessage', pattern, channel], message))
        count++
      }
    }
    return count
  }

  /** The names with subscribers at the port of this client. Each port is a node of its own to clients. */
  names(asker: ClientState, kind: Kind): string[] {
    return [...this.#subscribers[kind].keys()].filter((name) => this.count(asker, kind, name) > 0)
  }

  /** Counts the subscribers at the port of this client. */
  count({ follows }: ClientState, kind: Kind, name: string): number {
    let count = 0
    for (const client of this.#subscribers[kind].get(name) ?? []) if (client.follows === follows) count++
    return count
  }
}

/** Makes the bytes of a message as it travels. @throws {ReplyError} the name of the channel is too long. */
export function messageBytes(
  kind: 'channels' | 'shardChannels',
  channel: string,
  message: Uint8Array,
): Uint8Array {
  checkName(kind, channel)
  const body = new Uint8Array(HEAD_BYTES + channel.length + message.length)
  body[0] = PUBLISHED.indexOf(kind)
  new DataView(body.buffer).setUint32(1, channel.length)
  for (let i = 0; i < channel.length; i++) body[HEAD_BYTES + i] = channel.charCodeAt(i)
  body.set(message, HEAD_BYTES + channel.length)
  return body
}

function checkName(kind: Kind, name: string): void {
  const [what, most] = kind === 'patterns' ? ['pattern', PATTERN_BYTES_MAX] : ['channel', CHANNEL_BYTES_MAX]
  if (name.length > most) throw new ReplyError(`ERR the ${what} has more than ${most} bytes`)
}

function sayMessage(reply: ReplyWriter, words: readonly string[], message: Uint8Array): void {
  reply.push(words.length + 1)
  for (const word of words) reply.text(word)
  reply.bulk(message)
}
