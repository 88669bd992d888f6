/**
 * The pub/sub subscriptions at this server. A subscriber gets every acknowledged message in order, or is
 * disconnected. The first chain decides that order (`server/data/network/broadcast.ts`). Keyspace events are
 * not forwarded between servers: each server reads them from the change feed.
 */

import { sessionOwnerName, UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import type { Failure } from '../../../protocol/commands.ts'
import { KEY_BYTES_MAX } from '../../../protocol/limits.ts'
import type { EventLoop } from '../../../protocol/timers.ts'
import { UserQuotas } from '../../../transport/user-quotas.ts'
import type { BroadcastSubscribers } from '../../data/network/broadcast.ts'
import type { ClientWorkScheduler } from '../../data/scheduler.ts'
import {
  type RedisClientState,
  SUBSCRIPTION_KINDS,
  type SubscriptionKind,
} from '../connection/client-state.ts'
import { GLOB_PATTERN_BYTES_MAX, globLiteralPrefix, matchesGlob } from '../keys/glob.ts'
import { isSentinelChannel, isSentinelPattern, isSentinelSubscription } from '../peers/sentinel-channels.ts'
import { RemoteSubscriberCounts, SubscriberCountSender } from '../peers/subscriber-counts.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RedisPeerLinks, RedisStore } from '../routing/redis-store.ts'
import { type PublishedMessage, type PubSubDelivery, PubSubDeliveryQueue } from './delivery-queue.ts'

/** The size of a message's header: its kind, and the length of the channel name. */
const HEADER_BYTES = 5
/** The kinds of channels that accept published messages. An encoded message stores the index in this list. */
const PUBLISHABLE_KINDS = ['channels', 'shardChannels'] as const
/** The common beginning of `__keyspace@` and `__keyevent@`. */
const EVENT_CHANNEL_PREFIX = '__key'

/** Longest name of a channel: the longest key, with room for `__keyspace@0__:` before it. */
const CHANNEL_NAME_BYTES_MAX = KEY_BYTES_MAX + 64
/** The estimated memory overhead of a subscription, in addition to its name. */
const SUBSCRIPTION_OVERHEAD_BYTES = 100
/**
 * Limits for all connections together. Patterns have a lower limit, because every message is matched against
 * every pattern.
 */
const CHANNELS_BYTES_MAX = 512 * 1024 * 1024
const PATTERNS_BYTES_MAX = 4 * 1024 * 1024

/** A pub/sub message is delivered without queueing if the estimated time for that is at most this long. */
const DIRECT_DELIVERY_US_MAX = 5000
/** The estimated time to send a message to one subscriber, excluding the cost per byte. */
const SEND_US = 10
const BYTES_PER_US = 512
/** The estimated speed of pattern matching, in character comparisons per microsecond. */
const COMPARISONS_PER_US = 200

/**
 * True if a subscription to this channel name or pattern may receive keyspace events (Redis's notifications
 * about changed keys).
 */
export function canMatchKeyspaceEventChannel(kind: SubscriptionKind, name: string): boolean {
  if (kind === 'shardChannels') return false
  if (kind === 'channels') return name.startsWith(EVENT_CHANNEL_PREFIX)
  if (isSentinelPattern(name)) return false
  const prefix = globLiteralPrefix(name)
  return (
    prefix.startsWith(EVENT_CHANNEL_PREFIX) || (prefix !== name && EVENT_CHANNEL_PREFIX.startsWith(prefix))
  )
}

/** Whether clients can publish to a subscription. Only the server itself reports on Sentinel's channels. */
export const canMatchPublishedChannel = (kind: SubscriptionKind, name: string): boolean =>
  !isSentinelSubscription(kind, name)

export class PubSubChannels implements BroadcastSubscribers {
  /** The subscribers at other servers. Only a proxy is told of them. */
  readonly remote = new RemoteSubscriberCounts()
  readonly #peers: RedisPeerLinks
  readonly #counts: SubscriberCountSender
  readonly #scheduler: ClientWorkScheduler
  readonly #deliveries: PubSubDeliveryQueue
  #patternSubscriptionCount = 0
  /** The total length of all distinct patterns. */
  #patternBytes = 0
  readonly #subscribers: Readonly<Record<SubscriptionKind, Map<string, Set<RedisClientState>>>> = {
    channels: new Map(),
    patterns: new Map(),
    shardChannels: new Map(),
  }
  /**
   * For each client, the user whose subscription quota it uses. That is the user who was logged in at the
   * client's first subscription.
   */
  readonly #owners = new Map<RedisClientState, string>()
  readonly #channelQuotas = new UserQuotas(CHANNELS_BYTES_MAX)
  readonly #patternQuotas = new UserQuotas(PATTERNS_BYTES_MAX)
  /** Number of channels and patterns that may receive keyspace events. */
  #eventNameCount = 0
  /** Number of channels and patterns that may receive published messages. */
  #publishedNameCount = 0
  /** Called when the first subscription that may receive keyspace events is added. */
  onEventsWanted: () => void = () => {}

  /** @param firstSweep - a random start for the numbers of `SubscriberCountSender`'s rounds of reports. */
  constructor(
    { peers, scheduler }: Pick<RedisStore, 'peers' | 'scheduler'>,
    loop: EventLoop,
    firstSweep: number,
  ) {
    this.#peers = peers
    peers.broadcast.subscribers = this
    this.#counts = new SubscriberCountSender(this.#subscribers, peers, loop, firstSweep)
    this.#scheduler = scheduler
    this.#deliveries = new PubSubDeliveryQueue(scheduler, {
      deliver: (message) => this.#deliver(message),
      onLost: (messages) => this.#onLost(messages),
    })
  }

  /** @throws {ReplyError} the name is too long, or the user has too many subscriptions. */
  subscribe(client: RedisClientState, kind: SubscriptionKind, name: string): void {
    const names = client.subscriptions[kind]
    if (names.has(name)) return
    checkName(kind, name)
    const owner = this.#owners.get(client) ?? sessionOwnerName(client.principal ?? UNRESTRICTED_PRINCIPAL)
    if (!this.#quotasFor(kind).take(owner, name.length + SUBSCRIPTION_OVERHEAD_BYTES))
      throw new ReplyError('ERR too many subscriptions of this user at this server')
    this.#owners.set(client, owner)
    names.add(name)
    this.#counts.onChanged(kind, name)
    if (kind === 'patterns') this.#patternSubscriptionCount++
    const map = this.#subscribers[kind]
    const clients = map.get(name)
    if (clients !== undefined) return void clients.add(client)
    map.set(name, new Set([client]))
    if (kind === 'patterns') this.#patternBytes += name.length
    if (canMatchPublishedChannel(kind, name)) this.#publishedNameCount++
    if (!canMatchKeyspaceEventChannel(kind, name)) return
    this.#eventNameCount++
    if (this.#eventNameCount === 1) this.onEventsWanted()
  }

  unsubscribe(client: RedisClientState, kind: SubscriptionKind, name: string): void {
    if (!client.subscriptions[kind].delete(name)) return
    this.#quotasFor(kind).release(this.#owners.get(client) ?? '', name.length + SUBSCRIPTION_OVERHEAD_BYTES)
    const clients = this.#subscribers[kind].get(name)
    clients?.delete(client)
    this.#counts.onChanged(kind, name)
    if (kind === 'patterns') this.#patternSubscriptionCount--
    if (clients?.size !== 0) return
    this.#subscribers[kind].delete(name)
    if (kind === 'patterns') this.#patternBytes -= name.length
    if (canMatchPublishedChannel(kind, name)) this.#publishedNameCount--
    if (canMatchKeyspaceEventChannel(kind, name)) this.#eventNameCount--
  }

  forget(client: RedisClientState): void {
    for (const kind of SUBSCRIPTION_KINDS)
      for (const name of client.subscriptions[kind]) this.unsubscribe(client, kind, name)
    this.#owners.delete(client)
  }

  onTick(stepMs: number): void {
    this.#counts.onTick(stepMs)
    this.remote.onTick(stepMs)
  }

  #quotasFor(kind: SubscriptionKind): UserQuotas {
    return kind === 'patterns' ? this.#patternQuotas : this.#channelQuotas
  }

  /** Whether any client at this server may receive keyspace events. */
  get eventsWanted(): boolean {
    return this.#eventNameCount > 0
  }

  get eventSubscribers(): ReadonlySet<RedisClientState> {
    return this.#subscribersWhere(canMatchKeyspaceEventChannel)
  }

  #subscribersWhere(matches: (kind: SubscriptionKind, name: string) => boolean): Set<RedisClientState> {
    const found = new Set<RedisClientState>()
    for (const kind of SUBSCRIPTION_KINDS)
      for (const [name, clients] of this.#subscribers[kind])
        if (matches(kind, name)) for (const client of clients) found.add(client)
    return found
  }

  /** Whether any client at this server may receive published messages. */
  get isListening(): boolean {
    return this.#publishedNameCount > 0
  }

  /**
   * Resolves when this server has caught up with the published messages, or has given up. A new subscriber
   * would otherwise get old messages, or be disconnected for messages that were lost before it subscribed.
   * Returns null if there is no need to wait.
   */
  untilCurrent(): Promise<void> | null {
    const { broadcast } = this.#peers
    // An empty publication ends only after all earlier messages have arrived here.
    return broadcast.isCurrent ? null : new Promise((resolve) => broadcast.publish([], () => resolve()))
  }

  /**
   * Publishes messages that `encodePubSubMessageForServers` has encoded. `done` is called after their
   * delivery at this server, which slows a fast publisher down. It gets the number of receivers of each
   * message: those at this server, and those that other servers have reported.
   */
  publish(encoded: readonly Uint8Array[], done: (receivers: number[] | Failure) => void): void {
    this.#peers.broadcast.publish(encoded, (failure) => {
      if (failure !== null) return done(failure)
      const receivers: number[] = []
      let left = encoded.length
      for (const [i, message] of encoded.map(decodeMessage).entries()) {
        const onDelivered = (count: number) => {
          receivers[i] =
            count + (message === null ? 0 : this.remote.countReceivers(message.kind, message.channel))
          left--
          if (left === 0) done(receivers)
        }
        if (message === null) onDelivered(0)
        else this.sendToSubscribers(message, onDelivered)
      }
    })
  }

  /** Receives a message that was published at another server. */
  onMessage(encoded: Uint8Array): void {
    const message = this.isListening ? decodeMessage(encoded) : null
    if (message !== null) this.sendToSubscribers(message)
  }

  /** Called when this server may have missed published messages. */
  onGap(reason: string): void {
    this.#disconnect(this.#subscribersWhere(canMatchPublishedChannel), reason)
  }

  /** Sends a message to the subscribers at this server, either now or after the queued messages. */
  sendToSubscribers(message: PublishedMessage, onDelivered?: (count: number) => void): void {
    if (this.#mustWait(message)) return this.#deliveries.add(message, onDelivered)
    const count = runToEnd(this.#deliver(message))
    onDelivered?.(count)
  }

  /** Returns the clients of this server that would get a message on one of these channels. */
  receiversOf(channels: readonly string[]): Set<RedisClientState> {
    const groups = channels.map((channel) => this.#subscribers.channels.get(channel))
    for (const [pattern, clients] of this.#subscribers.patterns)
      if (channels.some((channel) => matchesGlob(pattern, channel))) groups.push(clients)
    return new Set(groups.flatMap((clients) => [...(clients ?? [])]))
  }

  /** Sends a message to one client, if it has subscribed to the channel. */
  sendToClient(client: RedisClientState, channel: string, payload: Uint8Array): void {
    const { channels, patterns } = client.subscriptions
    if (channels.has(channel))
      client.sendMessage((reply) => writeMessage(reply, ['message', channel], payload))
    for (const pattern of patterns)
      if (matchesGlob(pattern, channel))
        client.sendMessage((reply) => writeMessage(reply, ['pmessage', pattern, channel], payload))
  }

  /**
   * True if a message must be queued instead of delivered now. That is the case if it may have receivers, and
   * either earlier messages are queued or the current time slice is too short for it.
   */
  #mustWait({ kind, channel, payload }: PublishedMessage): boolean {
    const byPattern = kind === 'channels' ? this.#patternSubscriptionCount : 0
    const receiversMax = (this.#subscribers[kind].get(channel)?.size ?? 0) + byPattern
    if (receiversMax === 0) return false
    if (!this.#deliveries.isEmpty || (this.#scheduler.current?.isOver ?? true)) return true
    const sendingUs = receiversMax * (SEND_US + payload.length / BYTES_PER_US)
    return sendingUs + (byPattern === 0 ? 0 : this.#comparingUs(channel)) > DIRECT_DELIVERY_US_MAX
  }

  /** Estimates the worst-case time to match all patterns against this channel. */
  #comparingUs(channel: string): number {
    return (this.#patternBytes * (channel.length + 1)) / COMPARISONS_PER_US
  }

  *#deliver({ kind, channel, payload }: PublishedMessage): PubSubDelivery {
    let count = 0
    const word = kind === 'channels' ? 'message' : 'smessage'
    // Iterate over copies, so that a client that keeps resubscribing cannot prolong a delivery forever.
    for (const client of [...(this.#subscribers[kind].get(channel) ?? [])]) {
      if (!client.subscriptions[kind].has(channel)) continue
      client.sendMessage((reply) => writeMessage(reply, [word, channel], payload))
      count++
      yield
    }
    if (kind === 'shardChannels') return count
    for (const [pattern, clients] of [...this.#subscribers.patterns]) {
      const receivers = matchesGlob(pattern, channel) ? [...clients] : []
      for (const client of receivers) {
        if (!clients.has(client)) continue
        client.sendMessage((reply) => writeMessage(reply, ['pmessage', pattern, channel], payload))
        count++
        yield
      }
      yield
    }
    return count
  }

  /** Disconnects each subscriber that may have missed one of these dropped messages. */
  #onLost(messages: readonly PublishedMessage[]): void {
    const groups = new Set(messages.map(({ kind, channel }) => this.#subscribers[kind].get(channel)))
    const clients = [...groups, ...this.#subscribers.patterns.values()].flatMap((group) => [...(group ?? [])])
    this.#disconnect(new Set(clients), 'messages come faster than they can be delivered')
  }

  /** Disconnects subscribers, because Redis's protocol has no other way to report lost messages. */
  #disconnect(clients: ReadonlySet<RedisClientState>, reason: string): void {
    for (const client of clients) {
      this.forget(client)
      client.giveUp(reason)
    }
  }

  /** The subscribers of each channel or pattern at this server. */
  subscribersOf(kind: SubscriptionKind): ReadonlyMap<string, ReadonlySet<RedisClientState>> {
    return this.#subscribers[kind]
  }
}

/**
 * Encodes a message for other servers.
 * @throws {ReplyError} the channel's name is too long, or is reserved.
 */
export function encodePubSubMessageForServers(
  kind: 'channels' | 'shardChannels',
  channel: string,
  payload: Uint8Array,
): Uint8Array {
  checkName(kind, channel)
  if (kind === 'channels' && isSentinelChannel(channel))
    throw new ReplyError(`ERR only the server publishes on '${channel}', which is a channel of Sentinel`)
  const encoded = Buffer.allocUnsafe(HEADER_BYTES + channel.length + payload.length)
  encoded[0] = PUBLISHABLE_KINDS.indexOf(kind)
  encoded.writeUInt32BE(channel.length, 1)
  encoded.write(channel, HEADER_BYTES, 'latin1')
  encoded.set(payload, HEADER_BYTES + channel.length)
  return encoded
}

/** Decodes the result of `encodePubSubMessageForServers`. Returns null if the bytes are malformed. */
function decodeMessage(encoded: Uint8Array): PublishedMessage | null {
  const kind = PUBLISHABLE_KINDS[encoded[0] ?? -1]
  if (kind === undefined || encoded.length < HEADER_BYTES) return null
  const bytes = Buffer.isBuffer(encoded)
    ? encoded
    : Buffer.from(encoded.buffer, encoded.byteOffset, encoded.length)
  const end = HEADER_BYTES + bytes.readUInt32BE(1)
  return { kind, channel: bytes.toString('latin1', HEADER_BYTES, end), payload: encoded.subarray(end) }
}

function runToEnd(delivery: PubSubDelivery): number {
  for (;;) {
    const step = delivery.next()
    if (step.done) return step.value
  }
}

function checkName(kind: SubscriptionKind, name: string): void {
  const what = kind === 'patterns' ? 'pattern' : 'channel'
  const bytesMax = kind === 'patterns' ? GLOB_PATTERN_BYTES_MAX : CHANNEL_NAME_BYTES_MAX
  if (name.length > bytesMax) throw new ReplyError(`ERR the ${what} has more than ${bytesMax} bytes`)
}

function writeMessage(reply: ReplyWriter, words: readonly string[], payload: Uint8Array): void {
  reply.push(words.length + 1)
  for (const word of words) reply.text(word)
  reply.bulk(payload)
}
