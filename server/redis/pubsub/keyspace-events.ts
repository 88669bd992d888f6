/**
 * Keyspace events. The log entry of a Redis command holds its events (`protocol/key-events.ts`). Those of any
 * other write follow from its changes: `set`, `expire` (a value with a time to live was set), `del` or
 * `expired`. A server that is the head of some chains reports only the events of these chains, so that a
 * client that subscribes at all masters gets each event once.
 *
 * Redis has no message that reports a gap in the events. So a subscriber that may have missed an event is
 * disconnected.
 */

import type { ChangeFeedItem, DecodedChange } from '../../../client/chain-feed.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { type CollectionType, isCollectionRoot } from '../../../protocol/collections.ts'
import { type ChainId, type Key, NEVER_EXPIRES } from '../../../protocol/ids.ts'
import { decodeKeyEvents, KEY_EVENTS_CHANGE_KEY, type KeyEvent } from '../../../protocol/key-events.ts'
import { rangesContainRanges } from '../../../protocol/slots.ts'
import type { RedisListenerServices } from '../connection/session.ts'
import { splitDatabaseKey } from '../keys/databases.ts'
import { encodeLatin1 } from '../resp/latin1.ts'
import { ownedSlotRanges } from '../routing/client-adapter.ts'
import type { KeyChangeConsumer } from './change-follower.ts'

/**
 * Subscribers of keyspace events are disconnected if the change feed of a chain has not been confirmed as
 * complete for this long. An ordinary failover takes less time, so it does not disconnect them.
 */
const UNCONFIRMED_MS_MAX = 6_000
/** The units of work for publishing an event. One entry may have tens of thousands of events. */
const COST_OF_EVENT = 4

/** Classes of `notify-keyspace-events`, in the order in which Redis shows them. */
const CLASSES = 'g$lshzxetdn'
/** The classes that the letter `A` stands for. */
const ALL_CLASSES = 'g$lshzxetd'
/** The class of each event whose name does not begin with the letter of its class. */
const CLASS_BY_EVENT: Readonly<Record<string, string>> = {
  ...eventsInClass('$', 'set setrange setbit append incrby incrbyfloat'),
  ...eventsInClass('g', 'del expire persist rename_from rename_to copy_to restore'),
  ...eventsInClass('l', 'rpush rpop'),
  expired: 'x',
}

function eventsInClass(letter: string, events: string): Record<string, string> {
  return Object.fromEntries(events.split(' ').map((event) => [event, letter]))
}

/** The keys for which a log entry holds events. */
interface RecordedEvents {
  readonly seq: number
  /** The keys with any event other than `expired`. */
  readonly described: ReadonlySet<Key>
  readonly expired: ReadonlySet<Key>
}

/** The events for a new member of a collection, and for a deleted one. */
const MEMBER_EVENTS: Readonly<Record<CollectionType, { readonly added: string; readonly removed: string }>> =
  {
    hash: { added: 'hset', removed: 'hdel' },
    set: { added: 'sadd', removed: 'srem' },
    zset: { added: 'zadd', removed: 'zrem' },
    list: { added: 'rpush', removed: 'lpop' },
  }

/** Returns the names of the events that follow from one change. */
function eventsOf({ field, type, value, expiresAtWallMs }: DecodedChange): readonly string[] {
  if (field !== null && type !== null && type !== 'string')
    return [MEMBER_EVENTS[type][value === null ? 'removed' : 'added']]
  if (value === null) return [expiresAtWallMs === NEVER_EXPIRES ? 'del' : 'expired']
  if (isCollectionRoot(value)) return [expiresAtWallMs === NEVER_EXPIRES ? 'persist' : 'expire']
  return expiresAtWallMs === NEVER_EXPIRES ? ['set'] : ['set', 'expire']
}

/** Sorts event classes into Redis's order. Returns null if a character is not a valid class. */
export function normalizeKeyspaceEventClasses(text: string): string | null {
  if (!/^[Ag$lshzxeKEtmdn]*$/.test(text)) return null
  const given = new Set(text.replace('A', ALL_CLASSES))
  const isAll = [...ALL_CLASSES].every((letter) => given.has(letter))
  const givenAmong = (letters: string) => [...letters].filter((letter) => given.has(letter)).join('')
  return `${isAll ? 'A' : givenAmong(CLASSES)}${givenAmong('KEm')}`
}

type EventServices = Pick<
  RedisListenerServices,
  'changes' | 'channels' | 'programServices' | 'environment' | 'proxies' | 'store' | 'topology'
>

export class KeyspaceEventPublisher implements KeyChangeConsumer {
  /**
   * The value of `notify-keyspace-events`. `K` and `E` enable the keyspace and the keyevent channels. Each
   * other letter enables a class of events.
   */
  classes: string
  readonly #listener: EventServices
  /** The chains whose events this server reported at the last `#updateReportedChains`. */
  #previousChains: readonly ChainConfig[] = []
  /** When the first subscriber came, or all were last disconnected. `onTick` then waits before it checks. */
  #graceBeganAtMs = 0
  readonly wantsEvents = true
  /** For each chain, the keys of its last entry that held events. */
  readonly #recorded = new Map<ChainId, RecordedEvents>()
  /** The last change of each chain. */
  readonly #lastChanges = new Map<ChainId, DecodedChange>()

  constructor(listener: EventServices) {
    this.#listener = listener
    this.classes = listener.changes.isSupported ? 'AKE' : ''
    listener.channels.onEventsWanted = () => {
      this.#previousChains = this.#reportedChains
      this.#graceBeganAtMs = listener.environment.timers.nowMs()
      listener.changes.begin()
    }
  }

  get needsChanges(): boolean {
    return this.#listener.channels.eventsWanted
  }

  /** The chains whose events this server reports. A proxy reports all chains and all databases. */
  get #reportedChains(): readonly ChainConfig[] {
    const { proxies, store, topology } = this.#listener
    if (proxies) return store.chains.filter(({ removed }) => !removed)
    const { routes, isHeadOfAny } = topology
    return routes
      .filter(({ isHead, isReader }) => isReader && (isHead || !isHeadOfAny))
      .map(({ config }) => config)
  }

  onChanges(items: readonly ChangeFeedItem[]): void {
    if (!this.needsChanges) return
    const reported = this.#listener.proxies ? null : this.#updateReportedChains()
    for (const { chain, change } of items) {
      const events =
        change.key === KEY_EVENTS_CHANGE_KEY
          ? this.#readRecordedEvents(chain, change)
          : this.#inferEvents(chain, change)
      const isReported = reported === null || reported.some((config) => config.chain === chain)
      if (isReported) for (const event of events) this.#publishEvent(event)
    }
  }

  /** Decodes the events that an entry holds, and remembers their keys for `#inferEvents`. */
  #readRecordedEvents(chain: ChainId, { value, seq }: DecodedChange): readonly KeyEvent[] {
    const events = value === null ? [] : decodeKeyEvents(value)
    const described = new Set<Key>()
    const expired = new Set<Key>()
    for (const { key, name } of events) {
      if (name === 'expired') expired.add(key)
      else described.add(key)
    }
    this.#recorded.set(chain, { seq, described, expired })
    return events
  }

  /**
   * Returns the events of a change that the recorded ones do not describe. Call it for every change in the
   * feed's order, because it compares each one with the one before.
   */
  #inferEvents(chain: ChainId, change: DecodedChange): readonly KeyEvent[] {
    const { key, seq, value } = change
    const last = this.#lastChanges.get(chain)
    const recorded = this.#recorded.get(chain)
    this.#lastChanges.set(chain, change)
    // An `expired` event describes only a deletion. The same entry may go on to write the key again.
    const isDescribed =
      recorded?.seq === seq && (recorded.described.has(key) || (value === null && recorded.expired.has(key)))
    if (isDescribed) return []
    // A write produces only one event, even if it changes many fields.
    return last !== undefined && isSameEvent(last, change)
      ? []
      : eventsOf(change).map((name) => ({ key, name }))
  }

  onLost(chain: ChainId | null): void {
    if (chain === null || this.#previousChains.some((config) => config.chain === chain))
      this.#disconnect('some of them were lost')
  }

  /**
   * Called when the change feed begins to cover more slots. Existing subscribers have missed the earlier
   * keyspace events of these slots, so they are disconnected. A server that is not a proxy disconnects them
   * only if it reports the events of the chain `added`.
   */
  onBegun(added: ChainId | null): void {
    if (this.#listener.proxies || this.#reportedChains.some(({ chain }) => chain === added))
      this.#disconnect('it subscribed before this server read the changes of all its chains')
  }

  onTick(): void {
    const { changes, environment } = this.#listener
    const reported = this.#updateReportedChains()
    if (environment.timers.nowMs() - this.#graceBeganAtMs < UNCONFIRMED_MS_MAX) return
    if (reported.length === 0) this.#disconnect('this server is in no chain')
    else if (changes.unconfirmedMs(reported) >= UNCONFIRMED_MS_MAX)
      this.#disconnect('the change feed of a chain may be incomplete')
  }

  /**
   * Records and returns the chains whose keyspace events this server reports now. If it no longer reports the
   * events of some slots, it disconnects the subscribers, because they would miss these events.
   */
  #updateReportedChains(): readonly ChainConfig[] {
    const reported = this.#reportedChains
    if (
      !this.#listener.proxies &&
      !rangesContainRanges(ownedSlotRanges(reported), ownedSlotRanges(this.#previousChains))
    )
      this.#disconnect('another server reports some of them now')
    this.#previousChains = reported
    return reported
  }

  /** Disconnects all subscribers of keyspace events. `reason` follows "it would miss keyspace events:". */
  #disconnect(reason: string): void {
    const { changes, channels, environment } = this.#listener
    this.#graceBeganAtMs = environment.timers.nowMs()
    // Disconnect nobody if keyspace events are off. A subscriber of the pattern `*` then expects only
    // published messages, so it misses nothing.
    if (!changes.isSupported || !/[KE]/.test(this.classes)) return
    // Mutant: silent-subscriber
    for (const client of channels.eventSubscribers) client.giveUp(`it would miss keyspace events: ${reason}`)
  }

  #publishEvent({ key, name: event }: KeyEvent): void {
    const { channels, proxies, programServices } = this.#listener
    programServices.onWork(COST_OF_EVENT)
    const { database, name: keyName } = proxies ? splitDatabaseKey(key) : { database: '0', name: key }
    if (!this.classes.includes('A') && !this.classes.includes(CLASS_BY_EVENT[event] ?? event.charAt(0)))
      return
    if (this.classes.includes('K'))
      channels.sendToSubscribers({
        kind: 'channels',
        channel: `__keyspace@${database}__:${keyName}`,
        payload: encodeLatin1(event),
      })
    if (this.classes.includes('E'))
      channels.sendToSubscribers({
        kind: 'channels',
        channel: `__keyevent@${database}__:${event}`,
        payload: encodeLatin1(keyName),
      })
  }
}

/**
 * True if both changes belong to one event: the same log entry changed members of the same collection in
 * the same way.
 */
function isSameEvent(one: DecodedChange, other: DecodedChange): boolean {
  if (one.field === null || other.field === null || one.seq !== other.seq) return false
  return one.key === other.key && one.type === other.type && (one.value === null) === (other.value === null)
}
