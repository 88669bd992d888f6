/** A client that subscribes to all keyspace events, and to what other clients publish. */
import type { Member } from '../../../protocol/chain-config.ts'
import { isCollectionRoot } from '../../../protocol/collections.ts'
import {
  intersectRanges,
  mergeRanges,
  rangesContainSlot,
  SLOT_COUNT,
  type SlotRange,
  slotOfKey,
} from '../../../protocol/slots.ts'
import { splitDatabaseKey } from '../../../server/redis/keys/databases.ts'
import type { CommittedKeyChange } from './committed-keys.ts'
import type { SimRedisClientConnection } from './connection.ts'
import type { RedisWorkloadContext } from './context.ts'
import { type ExpectedNotification, NotificationClient } from './notification-client.ts'
import { isErrorReply, type RespReply, stringsInArrayReply } from './resp.ts'

interface ExpectedEvent extends ExpectedNotification {
  readonly event: string
}

export class KeyspaceSubscriber extends NotificationClient {
  protected readonly rule = 'a subscriber that stays connected hears every event'
  /**
   * These pings take longer than 6 s. After 6 s without contact with the cluster, a server must disconnect
   * its subscribers.
   */
  protected readonly pingsMax = 20
  /** The connection whose subscription was confirmed. */
  #subscribed: SimRedisClientConnection | null = null
  /**
   * The hash slots whose keyspace events the server was publishing when this client subscribed. The server
   * must keep publishing these events, or close the connection.
   */
  #slots: readonly SlotRange[] = []
  /** The events that are committed but not received yet, by channel, oldest first. */
  #expected = new Map<string, ExpectedEvent[]>()
  #receivedMessages = new Set<string>()

  constructor(context: RedisWorkloadContext, name: string) {
    super(context, name)
    context.changeCallbacks.push((change) => this.#onChange(change))
  }

  protected greet(connection: SimRedisClientConnection): void {
    this.#expected = new Map()
    this.#receivedMessages = new Set()
    this.#subscribed = null
    connection.onPush = (message) => this.#onMessage(message)
    connection.send(['hello', this.rng.pick(['2', '3'])])
    // The commands in templates.ts publish to these two channels.
    connection.send(['subscribe', 'news'])
    connection.send(['ssubscribe', 'shard-news'])
    const slotsBefore = this.#slotsPublishedBy(connection.server)
    connection.send(['psubscribe', '__keyspace@*'], (reply) => {
      if (reply === null || isErrorReply(reply)) return connection.close()
      this.#subscribed = connection
      this.#slots = intersectRanges(slotsBefore, this.#slotsPublishedBy(connection.server))
    })
  }

  protected async work(connection: SimRedisClientConnection): Promise<readonly ExpectedNotification[]> {
    // Sometimes subscribe to another channel and leave it again. That must not disturb the keyspace events.
    if (this.rng.chance(0.05)) {
      const prefix = this.rng.pick(['', 'p', 's'])
      connection.send([`${prefix}subscribe`, 'other'])
      await connection.ask([`${prefix}unsubscribe`, 'other'])
    }
    return [...this.#expected.values()].flat()
  }

  /**
   * Returns the hash slots whose keyspace events a server publishes now. A proxy publishes those of all
   * slots. Any other server publishes those of the chains of which it is the head. If it is not a head, it
   * publishes those of the chains in which it serves.
   */
  #slotsPublishedBy(name: string): readonly SlotRange[] {
    if (this.context.isProxy(name)) return [[0, SLOT_COUNT - 1]]
    const chains = this.context.cluster.server(name).server?.view.map.chains ?? []
    const isHeadOfAny = chains.some(({ members }) => members[0]?.server === name)
    const isThisServing = ({ server, serving, leaving }: Member) => server === name && serving && !leaving
    const published = chains.filter(({ members }) => {
      const publishers = isHeadOfAny ? members.slice(0, 1) : members
      return publishers.some(isThisServing)
    })
    return mergeRanges(published.flatMap(({ slots }) => slots))
  }

  /**
   * Expects a keyspace event for each change, except for a write of a collection's root that records no
   * event. The tests against redis-server check that each command records the right event.
   */
  #onChange({ key, value, expiresAtWallMs, chain, atUs, event: commandEvent }: CommittedKeyChange): void {
    const connection = this.#subscribed
    if (
      !connection?.isOpen ||
      (commandEvent === undefined && value !== null && isCollectionRoot(value)) ||
      !rangesContainSlot(this.#slots, slotOfKey(key))
    )
      return
    const { database, name } = this.context.isProxy(connection.server)
      ? splitDatabaseKey(key)
      : { database: '0', name: key }
    const channel = `__keyspace@${database}__:${name}`
    const removalEvent = expiresAtWallMs === 0 ? 'del' : 'expired'
    const event = commandEvent ?? (value === null ? removalEvent : 'set')
    const what = `the ${event} of ${key}, which ${chain} has committed at ${(atUs / 1e6).toFixed(6)}`
    this.#expected.set(channel, [...(this.#expected.get(channel) ?? []), { event, what, pings: 0 }])
  }

  /** Marks an expected keyspace event as received, or checks that a published message arrives only once. */
  #onMessage(message: readonly RespReply[]): void {
    const [channel = '', text = ''] = stringsInArrayReply(message).slice(-2)
    if (message[0] === '$pmessage') {
      const expected = this.#expected.get(channel)
      if (expected?.[0]?.event === text) expected.shift()
    } else if (this.#receivedMessages.has(text))
      this.fail('a message arrives at most once', `${text} has arrived twice`)
    else this.#receivedMessages.add(text)
  }
}
