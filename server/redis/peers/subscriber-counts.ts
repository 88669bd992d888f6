/**
 * Tells the proxies how many subscribers this listener has, so that their PUBLISH can count them without
 * asking. A changed count is sent at once. Messages may be lost, so a *sweep* repeats all counts, in one
 * message per second. At the end of a sweep, the receiver forgets the names that the sweep did not contain.
 */
import { toServerIds } from '../../../protocol/chain-config.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import type { EventLoop } from '../../../protocol/timers.ts'
import { SUBSCRIPTION_KINDS, type SubscriptionKind } from '../connection/client-state.ts'
import { matchesGlob } from '../keys/glob.ts'
import { SHA1_HEX_LENGTH, sha1 } from '../programs/sha1.ts'
import type { RedisPeerLinks } from '../routing/redis-store.ts'
import { encodeListenerMessage, type ListenerMessage, type SubscriberCount } from './messages.ts'

const SWEEP_EVERY_MS = 1000
const COUNTS_PER_MESSAGE = 2000
/** The counts of a server are forgotten if it has sent none for this long. */
const FORGET_MS = 5000
/** The maximum number of names of one kind that are kept for one server. */
const NAMES_MAX = 200_000
/** The limit on character comparisons for one server's patterns. Further patterns are not counted. */
const COMPARISONS_MAX = 200_000

/** Returns the name as it is sent: a long channel name is replaced by its hash. */
const shortName = (kind: SubscriptionKind, name: string): string =>
  kind === 'patterns' || name.length < SHA1_HEX_LENGTH ? name : sha1(name)

type SubscribedName = readonly [kind: SubscriptionKind, name: string]

/** The subscribers at this server. */
type Subscribers = Readonly<Record<SubscriptionKind, ReadonlyMap<string, { readonly size: number }>>>

export class SubscriberCountSender {
  readonly #subscribers: Subscribers
  readonly #peers: RedisPeerLinks
  readonly #loop: EventLoop
  #changed: SubscribedName[] = []
  /** The number of the current or last sweep. */
  #sweep: number
  /** The names that the current sweep has not sent yet, or null between two sweeps. */
  #remainingNames: Iterator<SubscribedName> | null = null
  #sinceSweepMs = 0

  /** @param firstSweep - a random number, so that a restarted process does not repeat sweep numbers. */
  constructor(subscribers: Subscribers, peers: RedisPeerLinks, loop: EventLoop, firstSweep: number) {
    this.#subscribers = subscribers
    this.#peers = peers
    this.#loop = loop
    this.#sweep = firstSweep
  }

  /** Queues a changed count for the next message. If that message is full, a sweep sends the count later. */
  onChanged(kind: SubscriptionKind, name: string): void {
    if (this.#changed.length === COUNTS_PER_MESSAGE) return
    this.#changed.push([kind, name])
    if (this.#changed.length > 1) return // the first change has already scheduled the message
    this.#loop.nextIteration(() => this.#send(this.#changed.splice(0), { endsSweep: false }))
  }

  onTick(stepMs: number): void {
    this.#sinceSweepMs += stepMs
    if (this.#sinceSweepMs < SWEEP_EVERY_MS) return
    this.#sinceSweepMs = 0
    if (this.#remainingNames === null) {
      if (SUBSCRIPTION_KINDS.every((kind) => this.#subscribers[kind].size === 0)) return
      this.#sweep++
    }
    const rest = this.#remainingNames ?? this.#names()
    const names: SubscribedName[] = []
    for (let next = rest.next(); !next.done; next = rest.next()) {
      names.push(next.value)
      if (names.length >= COUNTS_PER_MESSAGE) break
    }
    this.#remainingNames = names.length < COUNTS_PER_MESSAGE ? null : rest
    this.#send(names, { endsSweep: this.#remainingNames === null })
  }

  *#names(): Generator<SubscribedName, void> {
    for (const kind of SUBSCRIPTION_KINDS)
      for (const name of this.#subscribers[kind].keys()) yield [kind, name]
  }

  #send(names: readonly SubscribedName[], { endsSweep }: { endsSweep: boolean }): void {
    const proxies = this.#peers.list().filter(({ isProxy, isReady }) => isProxy && isReady)
    if (proxies.length === 0) return
    const counts = names.map(
      ([kind, name]): SubscriberCount => [
        kind,
        shortName(kind, name),
        this.#subscribers[kind].get(name)?.size ?? 0,
      ],
    )
    const payload = encodeListenerMessage({ type: 'counts', counts, sweep: this.#sweep, endsSweep })
    this.#peers.sendToRedisListeners(payload, toServerIds(proxies))
  }
}

interface ServerCounts
  extends Readonly<Record<SubscriptionKind, Map<string, { count: number; sweep: number }>>> {
  silentMs: number
}

/** The subscribers at other servers, as far as they have been reported. */
export class RemoteSubscriberCounts {
  readonly #servers = new Map<ServerId, ServerCounts>()

  onCounts(from: ServerId, { counts, sweep, endsSweep }: Extract<ListenerMessage, { type: 'counts' }>): void {
    const known = this.#servers.get(from) ?? {
      channels: new Map(),
      patterns: new Map(),
      shardChannels: new Map(),
      silentMs: 0,
    }
    this.#servers.set(from, known)
    known.silentMs = 0
    for (const [kind, name, count] of counts)
      if (count === 0) known[kind].delete(name)
      else if (known[kind].size < NAMES_MAX || known[kind].has(name)) known[kind].set(name, { count, sweep })
    if (!endsSweep) return
    for (const kind of SUBSCRIPTION_KINDS)
      for (const [name, reported] of known[kind]) if (reported.sweep !== sweep) known[kind].delete(name)
  }

  onTick(stepMs: number): void {
    for (const [server, known] of this.#servers) {
      known.silentMs += stepMs
      if (known.silentMs > FORGET_MS) this.#servers.delete(server)
    }
  }

  /** Counts the clients of other servers that get a message on this channel. */
  countReceivers(kind: 'channels' | 'shardChannels', channel: string): number {
    if (this.#servers.size === 0) return 0
    const name = shortName(kind, channel)
    let receivers = 0
    for (const known of this.#servers.values()) {
      receivers += known[kind].get(name)?.count ?? 0
      if (kind === 'shardChannels') continue // patterns never match shard channels
      let comparisons = 0
      for (const [pattern, { count }] of known.patterns) {
        comparisons += (pattern.length + 1) * (channel.length + 1)
        if (comparisons > COMPARISONS_MAX) break
        if (matchesGlob(pattern, channel)) receivers += count
      }
    }
    return receivers
  }
}
