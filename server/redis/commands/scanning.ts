/**
 * Commands on the whole keyspace, such as KEYS and SCAN. key-listing.ts decides which keys a connection sees.
 */

import type { RawChainScanItem } from '../../../client/scan.ts'
import { sleep } from '../../../client/sleep.ts'
import { decodeCollectionRoot } from '../../../protocol/collections.ts'
import type { WriteResult } from '../../../protocol/commands.ts'
import { StoreError } from '../../../protocol/errors.ts'
import type { Key } from '../../../protocol/ids.ts'
import { intersectRanges, mergeRanges, SLOT_COUNT } from '../../../protocol/slots.ts'
import type { WriteLane } from '../../data/clients/write-lane.ts'
import { mayListKey } from '../access/permissions.ts'
import {
  type AsyncReply,
  type RedisSession,
  reportsRedisReplicaRole,
  type SessionCommand,
} from '../connection/session.ts'
import { globLiteralPrefix, matchesGlob, readGlobPatternArgument } from '../keys/glob.ts'
import {
  chainRoutesVisibleToSession,
  fetchKeyCount,
  KEYS_PER_SCAN_PAGE,
  localKeyCount,
  readErrorToReplyError,
  SCAN_RETRY_TIMEOUT_MS,
  scanKeysOfAllDatabases,
  scanKeysOfSelectedDatabase,
  slotsVisibleToSession,
} from '../keys/key-listing.ts'
import {
  hashScanResumeKey,
  resumeKeyHashInCursor,
  type ScanCursorTable,
  type ScanPosition,
} from '../keys/scan-cursors.ts'
import { readScanCursor, readScanOptions } from '../keys/scan-options.ts'
import { REDIS_LISTENER_LIMITS } from '../listener/settings.ts'
import { NO_KEY_EVENTS } from '../programs/command-events.ts'
import { parseInt64OrNull } from '../resp/numbers.ts'
import { ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { callStoreAsPromise } from '../routing/client-adapter.ts'
import { countKeysInScript, listKeysInScript, scanInScript } from './script-listings.ts'

/** FLUSHDB and FLUSHALL read and delete this many keys at a time. */
const KEYS_PER_DELETE = 500
const DELETE_RETRY_MS = 50
/**
 * The page size when searching for the key at which a SCAN continues. It is small, because that key is nearly
 * always close to the last position that this server remembers.
 */
const RESUME_SEARCH_PAGE_KEYS = 64
const KEYS_REPLY_BYTES_MAX = REDIS_LISTENER_LIMITS.outputBytesMax / 2
const KEYS_REPLY_INITIAL_BYTES = 256
/** An upper bound for the bytes that RESP adds to each key in a reply. */
const KEY_FRAMING_BYTES = 16

const withoutDatabasePrefix = ({ databasePrefix }: RedisSession, key: Key): string =>
  key.slice(databasePrefix.length)

/** A key and its chain, without the value, which may be large. */
type FoundKey = Pick<RawChainScanItem, 'chain' | 'key'>

/** Takes the first keys of a scan. */
async function takeFirstKeys(scan: AsyncIterable<RawChainScanItem>, count: number): Promise<FoundKey[]> {
  const found: FoundKey[] = []
  if (count <= 0) return found
  for await (const { chain, key } of scan) {
    found.push({ chain, key })
    if (found.length >= count) break
  }
  return found
}

async function listKeys(session: RedisSession, args: RespRequestArguments): Promise<AsyncReply> {
  const pattern = readGlobPatternArgument(args, 1)
  // The reply is written incrementally, because a million keys would block the event loop for too long.
  const found = new ReplyWriter(KEYS_REPLY_INITIAL_BYTES)
  let count = 0
  let bytes = 0
  for await (const { key } of scanKeysOfSelectedDatabase(session, {
    slots: slotsVisibleToSession(session),
    prefix: globLiteralPrefix(pattern),
  })) {
    const name = withoutDatabasePrefix(session, key)
    if (!matchesGlob(pattern, name) || !mayListKey(session.principal, key)) continue
    found.text(name)
    count++
    bytes += key.length + KEY_FRAMING_BYTES
    if (bytes > KEYS_REPLY_BYTES_MAX) throw new ReplyError('ERR too many keys for one reply; use SCAN')
  }
  return (reply) => {
    reply.array(count)
    if (count > 0) reply.relay(found.written)
  }
}

/**
 * Searches for the key at which a SCAN continues. The cursor contains only a hash of that key.
 * @returns the position before that key, or null if the key was deleted.
 */
async function findResumePosition(
  session: RedisSession,
  start: ScanPosition,
  { resumeKeyHash, prefix }: { readonly resumeKeyHash: number; readonly prefix: string },
): Promise<ScanPosition | null> {
  let { after } = start
  for await (const { key } of scanKeysOfSelectedDatabase(session, {
    ...start,
    prefix,
    hasCursor: true,
    count: after === null ? KEYS_PER_SCAN_PAGE : RESUME_SEARCH_PAGE_KEYS,
  })) {
    if (hashScanResumeKey(key) === resumeKeyHash) return { slots: start.slots, after }
    after = key
  }
  return null
}

/**
 * Finds the position at which a SCAN continues. The scan restarts if another server answered the previous
 * page and the key that the cursor points to has been deleted. The scan then returns some keys twice, which
 * SCAN allows, but misses none.
 */
async function resolveCursor(
  session: RedisSession,
  { cursor, prefix }: { readonly cursor: string; readonly prefix: string },
  cursors: ScanCursorTable,
): Promise<ScanPosition> {
  const visibleSlots = slotsVisibleToSession(session)
  if (cursor === '0') return { slots: visibleSlots, after: null }
  const last = cursors.lastPosition(cursor)
  if (last?.isExact === true) return last.position
  // A failover may have made this server the head of more chains since the scan began. So also accept a
  // cursor that covers only one of its chains.
  const slotsByChain = session.listener.proxies
    ? []
    : chainRoutesVisibleToSession(session).map(({ config }) => mergeRanges(config.slots))
  const matchingSlots = [visibleSlots, ...slotsByChain].filter((slots) =>
    cursors.belongsToSlots(cursor, slots),
  )
  if (matchingSlots.length === 0) {
    const mayBeOtherShard = session.listener.topology.routes.length > 1 && !session.listener.proxies
    throw new ReplyError(
      `ERR invalid cursor${mayBeOtherShard ? ': it belongs to another shard. Scan each master by itself' : ''}`,
    )
  }
  const start = { slots: mergeRanges(matchingSlots.flat()), after: null }
  const wanted = { resumeKeyHash: resumeKeyHashInCursor(cursor), prefix }
  if (last) {
    const nearLast = await findResumePosition(session, { ...start, after: last.position.after }, wanted)
    if (nearLast !== null) return nearLast
  }
  return (await findResumePosition(session, start, wanted)) ?? start
}

async function scan(session: RedisSession, args: RespRequestArguments): Promise<AsyncReply> {
  const { listener, principal } = session
  if (principal === null) return scanPageReply('0', [])
  const cursor = readScanCursor(args)
  const { pattern, count, type } = readScanOptions(args)
  const cursors = listener.cursorsOf(principal)
  // Keys are in order, so only those that begin like the pattern are read, and count towards COUNT.
  const prefix = globLiteralPrefix(pattern ?? '')
  const position = await resolveCursor(session, { cursor, prefix }, cursors)
  const names: string[] = []
  let { after } = position
  let left = Math.min(count, KEYS_PER_SCAN_PAGE)
  // Read one key more than the page holds: the next cursor points to it.
  const range = { ...position, prefix, count: left + 1, hasCursor: true, withValues: type !== null }
  for await (const { key, value } of scanKeysOfSelectedDatabase(session, range)) {
    if (left === 0) return scanPageReply(cursors.add(cursor, { slots: position.slots, after }, key), names)
    left--
    after = key
    const name = withoutDatabasePrefix(session, key)
    const isWanted = type === null || type === (decodeCollectionRoot(value.value)?.type ?? 'string')
    if (isWanted && (pattern === null || matchesGlob(pattern, name)) && mayListKey(principal, key))
      names.push(name)
  }
  return scanPageReply('0', names)
}

const scanPageReply =
  (cursor: string, names: readonly string[]): AsyncReply =>
  (reply) => {
    reply.array(2)
    reply.text(cursor)
    reply.texts(names)
  }

/** Implements RANDOMKEY. It picks only among the first `KEYS_PER_SCAN_PAGE` keys. */
async function randomKey(session: RedisSession): Promise<AsyncReply> {
  const first = await takeFirstKeys(
    scanKeysOfSelectedDatabase(session, { slots: slotsVisibleToSession(session) }),
    KEYS_PER_SCAN_PAGE,
  )
  const picked = first[Math.floor(session.listener.environment.rng.next() * first.length)]
  return (reply) => reply.textOrNull(picked === undefined ? null : withoutDatabasePrefix(session, picked.key))
}

/** Implements DBSIZE. It scans the keys if the database is not 0, or if no count is available. */
async function countKeys(session: RedisSession): Promise<AsyncReply> {
  const total = session.databasePrefix === '' ? await fetchKeyCount(session) : null
  let scanned = 0
  if (total === null)
    for await (const _ of scanKeysOfSelectedDatabase(session, { slots: slotsVisibleToSession(session) }))
      scanned++
  return (reply) => reply.integer(total ?? scanned)
}

/** Implements DBSIZE inside MULTI, where it cannot wait for a scan. */
function countInTransaction(session: RedisSession, reply: ReplyWriter): void {
  const total = localKeyCount(session)
  if (total === null)
    throw new ReplyError('ERR slots have just moved: for a moment, DBSIZE only works outside MULTI')
  reply.integer(total)
}

/**
 * Implements FLUSHDB and FLUSHALL. It deletes keys page by page. This is not atomic, and a key that is set
 * meanwhile may stay. If slots move between the read of a page and its deletion, that page is read again.
 * A failure after the first deletion has begun is reported as UNCERTAIN.
 */
async function flush(session: RedisSession, args: RespRequestArguments): Promise<AsyncReply> {
  if (args.count > 2 || (args.count === 2 && !/^(a?sync)$/i.test(args.text(1)))) throwSyntaxError()
  if (!session.listener.proxies && reportsRedisReplicaRole(session))
    throw new ReplyError("READONLY You can't write against a read only replica.")
  const scanKeys = args.lower(0) === 'flushall' ? scanKeysOfAllDatabases : scanKeysOfSelectedDatabase
  const slots = slotsVisibleToSession(session)
  const { timers } = session.listener.environment
  const lane = session.listener.store.openLane(session)
  let after: Key | null = null
  let advancedAtMs = timers.nowMs()
  let mayHaveDeleted = false
  try {
    for (;;) {
      const page: FoundKey[] = await takeFirstKeys(
        scanKeys(session, { slots, after, count: KEYS_PER_DELETE }),
        KEYS_PER_DELETE,
      )
      if (page.length === 0) return withCacheInvalidation(session, (reply) => reply.ok())
      mayHaveDeleted = true
      try {
        await deleteKeys(session, page, lane)
        after = page.at(-1)?.key ?? null
        advancedAtMs = timers.nowMs()
      } catch (error) {
        if (!isSlotMovedError(error) || timers.nowMs() - advancedAtMs > SCAN_RETRY_TIMEOUT_MS) throw error
        await sleep(timers, DELETE_RETRY_MS)
      }
    }
  } catch (cause) {
    const error = readErrorToReplyError(session.listener, cause)
    if (!mayHaveDeleted || !(error instanceof ReplyError)) throw error
    const reasonWithoutCode = error.message.replace(/^[A-Z]+ /, '')
    const text = `UNCERTAIN some keys may be left: ${reasonWithoutCode}`
    return withCacheInvalidation(session, (reply) => session.listener.refuse(reply, text))
  }
}

/** Tells a tracking client to empty its cache, right after the reply. Redis does so with NOLOOP, too. */
function withCacheInvalidation(session: RedisSession, writeReply: AsyncReply): AsyncReply {
  return (reply) => {
    writeReply(reply)
    session.listener.tracking.invalidateAll(session)
  }
}

const isSlotMovedError = (error: unknown): boolean =>
  error instanceof StoreError && (error.code === 'WRONG_CHAIN' || error.code === 'CROSS_CHAIN')

/**
 * Deletes the keys of one chain at a time, so that no deletion is still in flight after a failure.
 * @throws {StoreError} a deletion failed, or this server was paused or cut off.
 */
async function deleteKeys(
  { listener: { store } }: RedisSession,
  found: readonly FoundKey[],
  lane: WriteLane,
): Promise<void> {
  for (const chain of new Set(found.map((each) => each.chain))) {
    const writes = found
      .filter((each) => each.chain === chain)
      .map(({ key }) => ({ type: 'delete' as const, key }))
    const command = { type: 'transaction', compares: [], reads: [], writes } as const
    await callStoreAsPromise<WriteResult>(store, (done) => lane.write(chain, command, done))
  }
}

/** Returns the keys for CLUSTER COUNTKEYSINSLOT slot, and for CLUSTER GETKEYSINSLOT slot count. */
export async function scanKeysInSlot(session: RedisSession, args: RespRequestArguments): Promise<Key[]> {
  // An argument that is not an integer gets the same error as a negative one.
  const slot = Number(parseInt64OrNull(args.text(2)) ?? -1n)
  if (slot < 0 || slot >= SLOT_COUNT) throw new ReplyError('ERR Invalid slot')
  const countMax = args.count > 3 ? Number(parseInt64OrNull(args.text(3)) ?? -1n) : Number.POSITIVE_INFINITY
  if (countMax < 0) throw new ReplyError('ERR Invalid number of keys')
  const slots = intersectRanges(slotsVisibleToSession(session), [[slot, slot]])
  return (await takeFirstKeys(scanKeysOfSelectedDatabase(session, { slots }), countMax)).map(({ key }) => key)
}

const SCAN = { flags: ['readonly'], group: 'generic', isAllowedInTransaction: () => false } as const
const FLUSH = {
  flags: ['write'],
  group: 'server',
  arity: -1,
  events: NO_KEY_EVENTS,
  isAllowedInTransaction: () => false,
} as const

export const SCAN_COMMANDS: readonly SessionCommand[] = [
  {
    ...SCAN,
    name: 'keys',
    arity: 2,
    summary: 'Finds the keys that match a pattern.',
    serve: listKeys,
    run: listKeysInScript,
  },
  {
    ...SCAN,
    name: 'scan',
    arity: -2,
    summary: 'Reads the next keys of a scan.',
    serve: scan,
    run: scanInScript,
  },
  { ...SCAN, name: 'randomkey', arity: 1, summary: 'Picks any key.', serve: randomKey },
  {
    name: 'dbsize',
    arity: 1,
    flags: ['readonly', 'fast'],
    group: 'server',
    summary: 'Counts the keys.',
    // A proxy refuses this command in a transaction, where it cannot wait for other servers.
    isAllowedInTransaction: ({ proxies }) => !proxies,
    serve: (session, _, reply, mayWait) =>
      mayWait ? countKeys(session) : countInTransaction(session, reply),
    run: countKeysInScript,
  },
  { ...FLUSH, name: 'flushall', summary: 'Deletes every key.', serve: flush },
  { ...FLUSH, name: 'flushdb', summary: 'Deletes every key of a database.', serve: flush },
]
