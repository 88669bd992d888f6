/**
 * Keyspace events. While a client of this server listens, each committed change becomes `set`, `expire` (a
 * value with a time to live was set), `del` or `expired`; a change of a hash becomes `hset`, `hdel`, `expire`
 * or `persist`, and one of another collection accordingly. A server that leads chains only sends the events
 * of those, so that a client that listens at all masters gets each event once.
 */

import { type CollectionType, isRoot, partIn } from '../../../protocol/collections.ts'
import type { ChangeRecord } from '../../../protocol/commands.ts'
import type { EventLoop } from '../../../protocol/timers.ts'
import { ChangeFeeds } from './change-feeds.ts'
import type { Channels } from './channels.ts'
import { inDatabase } from './databases.ts'
import { latin1 } from './numbers.ts'
import type { RedisStore } from './store.ts'
import type { Topology } from './topology.ts'

/** Classes of `notify-keyspace-events`, in the order in which Redis shows them. */
const CLASSES = 'g$lshzxetdn'
const ALL_CLASSES = 'g$lshzxetd'
const CLASS_OF = {
  set: '$',
  expire: 'g',
  persist: 'g',
  del: 'g',
  expired: 'x',
  hset: 'h',
  hdel: 'h',
  sadd: 's',
  srem: 's',
  zadd: 'z',
  zrem: 'z',
  rpush: 'l',
  lpop: 'l',
} as const
type Event = keyof typeof CLASS_OF

/** The events for a new member of a collection, and for a deleted one. */
const MEMBER_EVENTS: Readonly<Record<CollectionType, readonly [Event, Event]>> = {
  hash: ['hset', 'hdel'],
  set: ['sadd', 'srem'],
  zset: ['zadd', 'zrem'],
  list: ['rpush', 'lpop'],
}

function eventsOf({ key, value, expiresAtWallMs }: ChangeRecord): readonly Event[] {
  const type = partIn(key)?.type ?? null
  if (type !== null) return [MEMBER_EVENTS[type][value === null ? 1 : 0]]
  if (value === null) return [expiresAtWallMs === 0 ? 'del' : 'expired']
  if (isRoot(value)) return [expiresAtWallMs === 0 ? 'persist' : 'expire']
  return expiresAtWallMs === 0 ? ['set'] : ['set', 'expire']
}

/** Puts classes into Redis's order. Null: one of the characters is no class. */
export function eventClasses(text: string): string | null {
  if (!/^[Ag$lshzxeKEtmdn]*$/.test(text)) return null
  const given = new Set(text.replace('A', ALL_CLASSES))
  const isAll = [...ALL_CLASSES].every((name) => given.has(name))
  const shown = (names: string) => [...names].filter((name) => given.has(name)).join('')
  return `${isAll ? 'A' : shown(CLASSES)}${shown('KEm')}`
}

export class KeyspaceEvents {
  /** The value of `notify-keyspace-events`. */
  classes = 'AKE'
  readonly #channels: Channels
  readonly #proxies: boolean
  readonly #feeds: ChangeFeeds

  /** A door that `proxies` sends the events of all chains, and of all databases. */
  constructor(loop: EventLoop, store: RedisStore, topology: Topology, channels: Channels, proxies: boolean) {
    this.#proxies = proxies
    this.#channels = channels
    this.#feeds = new ChangeFeeds({
      loop,
      store,
      topology,
      isWanted: ({ isHead, isReader }, leadsAny) =>
        channels.eventsWanted && (proxies || (leadsAny ? isHead : isReader)),
      onChanges: (_, changes) => this.#onChanges(changes),
    })
    channels.onEventsWanted = () => this.#feeds.begin()
  }

  close(): void {
    this.#feeds.close()
  }

  #onChanges(changes: readonly ChangeRecord[]): void {
    let last: ChangeRecord | null = null
    for (const change of changes) {
      // However many fields a command sets, it is one event.
      if (last === null || !isSameEvent(last, change)) this.#tell(change)
      last = change
    }
  }

  #tell(change: ChangeRecord): void {
    const key = partIn(change.key)?.key ?? change.key
    const { database, name } = this.#proxies ? inDatabase(key) : { database: '0', name: key }
    for (const event of eventsOf(change)) {
      if (!this.classes.includes('A') && !this.classes.includes(CLASS_OF[event])) continue
      if (this.classes.includes('K'))
        this.#channels.tell('channels', `__keyspace@${database}__:${name}`, latin1(event))
      if (this.classes.includes('E'))
        this.#channels.tell('channels', `__keyevent@${database}__:${event}`, latin1(name))
    }
  }
}

/** Whether both are changes of fields of the same hash, made by one entry in the same way. */
function isSameEvent(one: ChangeRecord, other: ChangeRecord): boolean {
  const siblings = partIn(one.key)?.siblings
  if (siblings === undefined || one.seq !== other.seq) return false
  return siblings === partIn(other.key)?.siblings && (one.value === null) === (other.value === null)
}
