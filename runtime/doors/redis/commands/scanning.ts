/** Commands on all keys of the chains that a server leads or, if it is a replica, follows. */
import { rootOf } from '../../../../protocol/collections.ts'
import type { ReadCommand } from '../../../../protocol/commands.ts'
import { asKey, type ChainId, type Key } from '../../../../protocol/ids.ts'
import { slotOf } from '../../../../protocol/slots.ts'
import { anchorIn, anchorOf, type Cursors, isOfChain, type ScanPlace } from '../cursors.ts'
import { endOfDatabase, isOfOthers, OTHERS } from '../databases.ts'
import { matchesGlob, patternAt, prefixOf } from '../glob.ts'
import { integer, toInt64 } from '../numbers.ts'
import { maySee, readableWithin } from '../permissions.ts'
import { ReplyError, syntaxError } from '../reply-error.ts'
import type { Args } from '../request-reader.ts'
import { type Answer, isReplica, type RedisSession, type SessionCommand } from '../session.ts'
import { LIMITS } from '../settings.ts'
import type { Route } from '../topology.ts'

const PAGE_KEYS = 1000
const DELETE_KEYS = 500
const COUNT = 10
const NO_PREFIX = ''
const NOTHING = new Uint8Array(0)
/** Longest reply of KEYS. */
const KEYS_BYTES_MAX = LIMITS.outputBytesMax / 2

/** The chains whose keys clients find at this server, in order of their names. */
export function scannedRoutes(session: Pick<RedisSession, 'door' | 'follows'>): Route[] {
  const { routes } = session.door.topology
  const shown = session.door.proxies
    ? routes
    : routes.filter(({ isHead, isReader }) => (isReplica(session) ? isReader && !isHead : isHead))
  return [...shown].sort((a, b) => (a.chain < b.chain ? -1 : 1))
}

interface Page {
  readonly keys: readonly Key[]
  /** The types of those keys that hold no string. */
  readonly types: ReadonlyMap<Key, string>
  readonly more: boolean
}

const NO_TYPES: Page['types'] = new Map()

type Scan = Extract<ReadCommand, { type: 'scan' }>

async function anyPage({ door }: RedisSession, chain: ChainId, command: Scan): Promise<Page> {
  const page = await door.read(chain, command)
  if (page.type !== 'page') return { keys: [], types: NO_TYPES, more: false }
  const types = new Map<Key, string>()
  page.keys.forEach((key, i) => {
    const root = rootOf(page.values[i]?.value ?? NOTHING)
    if (root !== null) types.set(key, root.type)
  })
  return { keys: page.keys, types, more: page.more }
}

/** Reads a page of keys and leaves out those of other databases. */
async function ownPage(session: RedisSession, chain: ChainId, command: Scan): Promise<Page> {
  const page = await anyPage(session, chain, command)
  if (!session.door.proxies || session.area !== '' || !page.keys.some(isOfOthers)) return page
  const keys = page.keys.filter((key) => !isOfOthers(key))
  const last = page.keys.at(-1)
  if (keys.length > 0 || !page.more || last === undefined) return { ...page, keys }
  return ownPage(session, chain, { ...command, after: endOfDatabase(last) })
}

/**
 * Reads a page of keys of the session's database. It only looks at keys that the user may read, so that
 * neither cursors nor time tell how many others there are.
 */
async function pageOf(
  session: RedisSession,
  { chain }: Pick<Route, 'chain'>,
  after: Key | null,
  { prefix, limit }: { prefix: string; limit: number },
): Promise<Page> {
  const keys: Key[] = []
  const types = new Map<Key, string>()
  const areas = readableWithin(session.principal, asKey(session.area + prefix))
  for (const area of areas) {
    if (after !== null && area < after && !after.startsWith(area)) continue
    const command = { type: 'scan', prefix: area, after, limit: limit - keys.length } as const
    const page = await ownPage(session, chain, command)
    keys.push(...page.keys)
    for (const [key, type] of page.types) types.set(key, type)
    if (page.more || keys.length >= limit) return { keys, types, more: page.more || area !== areas.at(-1) }
  }
  return { keys, types, more: false }
}

/** Reads every key, page by page. */
async function* everyKey(
  session: RedisSession,
  prefix: string,
  routes: readonly Route[] = scannedRoutes(session),
): AsyncGenerator<Key> {
  for (const route of routes) {
    let after: Key | null = null
    for (let more = true; more; ) {
      if (session.queue.isOver) await session.queue.pause()
      if (session.closed) return
      const page: Page = await pageOf(session, route, after, { prefix, limit: PAGE_KEYS })
      yield* page.keys
      after = page.keys.at(-1) ?? null
      more = page.more && after !== null
    }
  }
}

const nameOf = ({ area }: RedisSession, key: Key): string => key.slice(area.length)

async function keys(session: RedisSession, args: Args): Promise<Answer> {
  const pattern = patternAt(args, 1)
  const found: string[] = []
  let bytes = 0
  for await (const key of everyKey(session, prefixOf(pattern))) {
    if (session.queue.isOver) await session.queue.pause()
    const name = nameOf(session, key)
    if (!matchesGlob(pattern, name) || !maySee(session.principal, key)) continue
    found.push(name)
    bytes += key.length + 16
    if (bytes > KEYS_BYTES_MAX) throw new ReplyError('ERR too many keys for one reply; use SCAN')
  }
  return (reply) => reply.texts(found)
}

interface ScanOptions {
  readonly pattern: string | null
  readonly count: number
  readonly type: string | null
}

function scanOptions(args: Args): ScanOptions {
  let [pattern, count, type]: [string | null, number, string | null] = [null, COUNT, null]
  for (let i = 2; i < args.count; i += 2) {
    const option = args.upper(i)
    if (i + 1 >= args.count) syntaxError()
    if (option === 'COUNT') {
      count = integer(args, i + 1)
      if (count < 1) syntaxError()
    } else if (option === 'MATCH') pattern = patternAt(args, i + 1)
    else if (option === 'TYPE') type = args.lower(i + 1)
    else syntaxError()
  }
  return { pattern, count, type }
}

/** Looks for the key that an anchor stands for. @returns the place before it; null if the key was deleted. */
async function findAnchor(
  session: RedisSession,
  start: ScanPlace,
  anchor: number,
): Promise<ScanPlace | null> {
  const { chain } = start
  let { after } = start
  // The key is nearly always close, so begin with a short page.
  for (let limit = 32, more = true; more; limit = Math.min(2 * limit, PAGE_KEYS)) {
    const page: Page = await pageOf(session, start, after, { prefix: NO_PREFIX, limit })
    for (const key of page.keys) {
      if (anchorOf(chain, key) === anchor) return { chain, after }
      if (session.queue.isOver) await session.queue.pause()
      after = key
    }
    more = page.more && page.keys.length > 0
  }
  return null
}

/**
 * Finds the place where a scan goes on. The scan of a chain begins again if the next key was deleted and
 * another server gave the last answer. It then shows keys twice, which SCAN may do, and leaves none out.
 */
async function placeOf(
  session: RedisSession,
  all: readonly ScanPlace[],
  { cursor, cursors }: { readonly cursor: string; readonly cursors: Cursors },
): Promise<ScanPlace | null> {
  if (cursor === '0' || all.length === 0) return all[0] ?? null
  if (!cursors.isOwn(cursor)) throw new ReplyError('ERR invalid cursor')
  const last = cursors.lastOf(cursor)
  if (last?.isExact === true) return last.place
  const starts = all.filter(({ chain }) => isOfChain(cursor, chain))
  const [first] = starts
  if (first === undefined)
    throw new ReplyError('ERR invalid cursor: it is of another shard. Scan each master by itself')
  const anchor = anchorIn(cursor)
  const begun = starts.find(({ chain }) => anchorOf(chain, null) === anchor)
  if (begun !== undefined) return begun
  const near = starts.some(({ chain }) => chain === last?.place.chain) ? last : null
  for (const start of near === null ? starts : [near.place, ...starts]) {
    const place = await findAnchor(session, start, anchor)
    if (place !== null) return place
  }
  return first
}

async function scan(session: RedisSession, args: Args): Promise<Answer> {
  const { door, principal } = session
  if (principal === null) return sayPage('0', [])
  const cursor = args.text(1)
  if (!/^\d{1,20}$/.test(cursor) || BigInt(cursor) >= 2n ** 64n) throw new ReplyError('ERR invalid cursor')
  const { pattern, count, type } = scanOptions(args)
  const cursors = door.cursorsOf(principal)
  const starts: ScanPlace[] = scannedRoutes(session).map(({ chain }) => ({ chain, after: null }))
  const place = await placeOf(session, starts, { cursor, cursors })
  if (place === null) return sayPage('0', [])
  const { keys, types, next } = await someKeys(session, place, Math.min(count, PAGE_KEYS))
  const shown: string[] = []
  for (const key of keys) {
    const name = nameOf(session, key)
    const isWanted = type === null || type === (types.get(key) ?? 'string')
    if (isWanted && (pattern === null || matchesGlob(pattern, name)) && maySee(principal, key))
      shown.push(name)
    if (session.queue.isOver) await session.queue.pause()
  }
  const following = starts[starts.findIndex(({ chain }) => chain === place.chain) + 1]
  const goesOn = next === null ? following : { chain: place.chain, after: keys.at(-1) ?? null }
  return sayPage(goesOn === undefined ? '0' : cursors.add(cursor, goesOn, next), shown)
}

/** Reads some keys, and the one that follows them; null if they are the last of the chain. */
async function someKeys(
  session: RedisSession,
  place: ScanPlace,
  count: number,
): Promise<Omit<Page, 'more'> & { readonly next: Key | null }> {
  const page = await pageOf(session, place, place.after, { prefix: NO_PREFIX, limit: count + 1 })
  const { keys, types, more } = page
  const last = keys.at(-1)
  if (last === undefined || (!more && keys.length <= count)) return { keys, types, next: null }
  if (keys.length > 1) return { keys: keys.slice(0, -1), types, next: last }
  // A single long value may fill a page: read the next key by itself.
  const [next = null] = (await pageOf(session, place, last, { prefix: NO_PREFIX, limit: 1 })).keys
  return { keys, types, next }
}

const sayPage =
  (cursor: string, shown: readonly string[]): Answer =>
  (reply) => {
    reply.array(2)
    reply.text(cursor)
    reply.texts(shown)
  }

/** Picks a random key among the first ones of a random chain. */
async function randomKey(session: RedisSession): Promise<Answer> {
  const routes = scannedRoutes(session)
  const start = Math.floor(session.door.ports.rng.next() * Math.max(1, routes.length))
  for (let i = 0; i < routes.length; i++) {
    const route = routes[(start + i) % routes.length] as Route
    const [low] = (await pageOf(session, route, null, { prefix: NO_PREFIX, limit: 1 })).keys
    if (low === undefined) continue
    const count = session.door.store.keyCount(route.chain) ?? PAGE_KEYS
    const page = await pageOf(session, route, null, { prefix: NO_PREFIX, limit: Math.min(count, PAGE_KEYS) })
    const key = page.keys[Math.floor(session.door.ports.rng.next() * page.keys.length)] ?? low
    return (reply) => reply.text(nameOf(session, key))
  }
  return (reply) => reply.null()
}

export function databaseSize(session: RedisSession): number {
  let count = 0
  for (const { chain } of scannedRoutes(session)) count += session.door.store.keyCount(chain) ?? 0
  return count
}

/**
 * Counts the keys of one database. Without other databases, the replicas of this server know their number.
 */
async function countKeys(session: RedisSession): Promise<Answer> {
  const { store } = session.door
  let count = 0
  for (const route of scannedRoutes(session)) {
    const { chain } = route
    const held = session.area === '' ? store.keyCount(chain) : null
    const others = await anyPage(session, chain, {
      type: 'scan',
      prefix: OTHERS.prefix,
      after: null,
      limit: 1,
    })
    if (held !== null && others.keys.length === 0) count += held
    else for await (const _ of everyKey(session, NO_PREFIX, [route])) count++
  }
  return (reply) => reply.integer(count)
}

/** Deletes keys page by page. This is not atomic, and a key that is set meanwhile may stay. */
async function flush(session: RedisSession, args: Args): Promise<Answer> {
  if (args.count > 2 || (args.count === 2 && !/^(a?sync)$/i.test(args.text(1)))) syntaxError()
  const { door } = session
  const everywhere = args.lower(0) === 'flushall'
  if (isReplica(session)) throw new ReplyError("READONLY You can't write against a read only replica.")
  for (const route of scannedRoutes(session)) {
    let after: Key | null = null
    for (let more = true; more; ) {
      const page: Page = everywhere
        ? await anyPage(session, route.chain, { type: 'scan', prefix: asKey(''), after, limit: DELETE_KEYS })
        : await pageOf(session, route, after, { prefix: NO_PREFIX, limit: DELETE_KEYS })
      const writes = page.keys.map((key) => ({ type: 'delete' as const, key }))
      if (writes.length > 0)
        await door.write(route.chain, { type: 'transaction', compares: [], reads: [], writes })
      after = page.keys.at(-1) ?? null
      more = page.more && after !== null
    }
  }
  return (reply) => reply.ok()
}

/** Runs CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT. */
export async function keysInSlot(session: RedisSession, args: Args): Promise<Key[]> {
  const slot = Number(toInt64(args.text(2)) ?? -1n)
  if (slot < 0 || slot > 16_383) throw new ReplyError('ERR Invalid slot')
  const most = args.count > 3 ? Number(toInt64(args.text(3)) ?? -1n) : Number.POSITIVE_INFINITY
  if (most < 0) throw new ReplyError('ERR Invalid number of keys')
  const found: Key[] = []
  for await (const key of everyKey(session, NO_PREFIX)) {
    if (slotOf(key) === slot && found.push(key) >= most) break
  }
  return found.slice(0, most)
}

const SCAN = { flags: ['readonly'], group: 'generic' } as const
const FLUSH = { flags: ['write'], group: 'server', arity: -1 } as const

export const SCAN_COMMANDS: readonly SessionCommand[] = [
  { ...SCAN, name: 'keys', arity: 2, summary: 'Finds the keys that match a pattern.', task: keys },
  { ...SCAN, name: 'scan', arity: -2, summary: 'Reads the next keys of a scan.', task: scan },
  { ...SCAN, name: 'randomkey', arity: 1, summary: 'Picks any key.', task: randomKey },
  {
    name: 'dbsize',
    arity: 1,
    flags: ['readonly', 'fast'],
    group: 'server',
    summary: 'Counts the keys.',
    now: (session, _, reply) => reply.integer(databaseSize(session)),
    task: countKeys,
  },
  { ...FLUSH, name: 'flushall', summary: 'Deletes every key.', task: flush },
  { ...FLUSH, name: 'flushdb', summary: 'Deletes every key of a database.', task: flush },
]
