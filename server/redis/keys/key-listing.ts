/**
 * Lists and counts the keys that a connection can see. A client of a proxy sees all keys. Any other client
 * sees only the keys of some of this server's chains. The keys are read with the client library's scan, which
 * continues correctly when slots move.
 */
import { nextPageCursor, type RawChainScanItem, scanAllChains } from '../../../client/scan.ts'
import { type ChainConfig, lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import type { ReadCommand, ReadResult } from '../../../protocol/commands.ts'
import { ERRORS, StoreError } from '../../../protocol/errors.ts'
import { asKey, type ChainId, type Key } from '../../../protocol/ids.ts'
import { GREATEST_KEY } from '../../../protocol/limits.ts'
import {
  ALL_SLOTS,
  intersectRanges,
  rangesContainRanges,
  rangesContainSlot,
  type SlotRange,
  slotOfKey,
} from '../../../protocol/slots.ts'
import { permittedReadPrefixesUnder } from '../access/permissions.ts'
import {
  type RedisListenerServices,
  type RedisSession,
  reportsRedisReplicaRole,
} from '../connection/session.ts'
import { failureToRedisError } from '../connection/store-errors.ts'
import { ERR_SLOT_NOT_SERVED, ReplyError } from '../resp/reply-error.ts'
import {
  callStoreAsPromise,
  createLiveClusterMapForScan,
  ownedSlotRanges,
} from '../routing/client-adapter.ts'
import type { RedisChainRoute } from '../routing/topology.ts'
import { greatestKeyInDatabase, isOutsideDefaultDatabase, NUMBERED_DATABASE_PREFIX } from './databases.ts'

export interface KeyScanRange {
  /** Only keys in these slots are returned. */
  readonly slots: readonly SlotRange[]
  /** Only keys with this prefix are read. Default: all keys. */
  readonly prefix?: string
  /** The scan starts after this key. Default: at the first key. */
  readonly after?: Key | null
  /** How many keys the caller expects to take. It sizes the pages. Default: `KEYS_PER_SCAN_PAGE`. */
  readonly count?: number
  /**
   * True if `slots` comes from a client's SCAN cursor. If these slots have moved to another server, a retry
   * with the same cursor cannot succeed.
   */
  readonly hasCursor?: boolean
  /** Whether the caller needs the values. Otherwise they may be empty. Default: false. */
  readonly withValues?: boolean
}

/** The default for the number of keys that a scan reads at a time. */
export const KEYS_PER_SCAN_PAGE = 1000
/**
 * A command such as SCAN retries while slots move between chains. It gives up if the chains still report a
 * move after this long.
 */
export const SCAN_RETRY_TIMEOUT_MS = 10_000
/** Keys are spread evenly, so a scan asks each chain only for its share of them, times this factor. */
const SHARE_MARGIN = 1.5
/** A chain is asked for at least this many keys, unless the caller expects fewer in total. */
const PAGE_KEYS_MIN = 16
const EMPTY_PREFIX = asKey('')

/** Returns the chains whose keys this connection sees in commands such as KEYS and SCAN. */
export function chainRoutesVisibleToSession(
  session: Pick<RedisSession, 'listener' | 'isReplicaPort'>,
): readonly RedisChainRoute[] {
  const { routes } = session.listener.topology
  if (session.listener.proxies) return routes
  return routes.filter(({ isHead, isReader }) =>
    reportsRedisReplicaRole(session) ? isReader && !isHead : isHead,
  )
}

export const slotsVisibleToSession = (
  session: Pick<RedisSession, 'listener' | 'isReplicaPort'>,
): readonly SlotRange[] =>
  session.listener.proxies
    ? ALL_SLOTS
    : ownedSlotRanges(chainRoutesVisibleToSession(session).map(({ config }) => config))

/**
 * Finds the chains that have these slots now.
 * @throws {ReplyError} this server cannot read all of them.
 */
function chainsForSlots(
  { store, proxies }: RedisListenerServices,
  { slots, hasCursor = false }: KeyScanRange,
): ChainConfig[] {
  const owners = store.chains.filter((config) => intersectRanges(config.slots, slots).length > 0)
  if (!rangesContainRanges(ownedSlotRanges(owners), slots)) throw new ReplyError(ERR_SLOT_NOT_SERVED)
  if (proxies || owners.every(({ members }) => members.some(({ server }) => server === store.id)))
    return owners
  if (hasCursor) throw new ReplyError('ERR some slots have left this server during the scan; begin it again')
  throw new ReplyError('TRYAGAIN some slots have just left this server')
}

const readPage = (
  { store }: RedisListenerServices,
  chain: ChainId,
  command: ReadCommand,
): Promise<ReadResult> => callStoreAsPromise<ReadResult>(store, (done) => store.read(chain, command, done))

/**
 * Converts a store error during a read, which is safe to retry, to an error reply. Other errors are returned
 * unchanged.
 */
export function readErrorToReplyError({ topology }: RedisListenerServices, error: unknown): unknown {
  if (!(error instanceof StoreError)) return error
  const { message } = error
  // A read has no effect, so the client gets TRYAGAIN instead of UNCERTAIN.
  const code = ERRORS[error.code].outcome === 'indefinite' ? 'OVERLOADED' : error.code
  return new ReplyError(failureToRedisError({ type: 'failure', code, message }, null, topology))
}

/**
 * Reads the keys of all databases in byte order, under their names in the store. It pauses whenever the
 * session's time slice is over, and ends early if the session closes.
 */
export async function* scanKeysOfAllDatabases(
  session: Pick<RedisSession, 'listener' | 'queue' | 'closed'>,
  range: KeyScanRange,
): AsyncGenerator<RawChainScanItem> {
  const { listener, queue } = session
  const { slots, after: from = null, count = KEYS_PER_SCAN_PAGE } = range
  const prefix = asKey(range.prefix ?? '')
  const share = Math.ceil((SHARE_MARGIN * count) / Math.max(1, chainsForSlots(listener, range).length))
  const limit = Math.min(count, Math.max(PAGE_KEYS_MIN, share))
  const command = {
    type: 'scan',
    prefix,
    limit,
    ...(!range.withValues && { keysOnly: true as const }),
  } as const
  const scan = scanAllChains(
    createLiveClusterMapForScan(listener.store, () =>
      chainsForSlots(listener, range).map(({ chain }) => chain),
    ),
    (chain, after, lastMove) => readPage(listener, chain, { ...command, after, lastMove }),
    { timers: listener.environment.timers, retryTimeoutMs: SCAN_RETRY_TIMEOUT_MS, from },
  )
  try {
    for await (const items of scan)
      for (const item of items) {
        if (queue.isOver) await queue.pause()
        if (session.closed) return
        if (slots === ALL_SLOTS || rangesContainSlot(slots, slotOfKey(item.key))) yield item
      }
  } catch (error) {
    throw readErrorToReplyError(listener, error)
  }
}

/**
 * Reads the keys of the session's database in byte order. It examines only keys that the user may read, so
 * that neither cursors nor timing reveal how many other keys exist.
 */
export async function* scanKeysOfSelectedDatabase(
  session: RedisSession,
  range: KeyScanRange,
): AsyncGenerator<RawChainScanItem> {
  const skipsOtherDatabases = session.listener.proxies && session.databasePrefix === ''
  let after = range.after ?? null
  for (const prefix of permittedReadPrefixesUnder(
    session.principal,
    asKey(session.databasePrefix + (range.prefix ?? '')),
  )) {
    // Skip a prefix whose keys all come before the start of the scan.
    if (after !== null && prefix < after && !after.startsWith(prefix)) continue
    // When the scan meets a key of another database, it starts again after the last key of that database.
    for (;;) {
      let otherDatabaseKey: Key | null = null
      for await (const item of scanKeysOfAllDatabases(session, { ...range, prefix, after })) {
        if (skipsOtherDatabases && isOutsideDefaultDatabase(item.key)) {
          otherDatabaseKey = item.key
          break
        }
        yield item
      }
      if (otherDatabaseKey === null) break
      after = greatestKeyInDatabase(otherDatabaseKey)
    }
  }
}

/**
 * Returns the sum of the key counts of the chains that the session sees, without reading all keys. Returns
 * null if a chain does not know its count because slots are moving.
 *
 * @param databases - the databases to count. A chain knows only its total, so with `only-0` the result is
 * also null if another database has keys.
 */
export async function fetchKeyCount(
  session: Pick<RedisSession, 'listener' | 'isReplicaPort'>,
  databases: 'only-0' | 'all' = 'only-0',
): Promise<number | null> {
  const { listener } = session
  const mustCheckOtherDatabases = listener.proxies && databases === 'only-0'
  const countIn = async (config: ChainConfig) => {
    // A scan that starts after the greatest key returns no keys, but its page has the chain's key count.
    const [countPage, otherDatabasesPage] = await Promise.all([
      scanOneKey(listener, config, EMPTY_PREFIX, GREATEST_KEY),
      mustCheckOtherDatabases ? scanOneKey(listener, config, NUMBERED_DATABASE_PREFIX, null) : null,
    ])
    const areOthersEmpty = otherDatabasesPage?.type === 'page' && nextPageCursor(otherDatabasesPage) === null
    if (mustCheckOtherDatabases && !areOthersEmpty) return null
    return countPage?.type === 'page' ? (countPage.keyCount ?? null) : null
  }
  const chains = chainsForSlots(listener, { slots: slotsVisibleToSession(session) })
  return sumIfAllKnown(await Promise.all(chains.map(countIn)))
}

/** Reads a page of at most one key. Returns null if the chain's slots differ from those in `config`. */
function scanOneKey(
  listener: RedisListenerServices,
  config: ChainConfig,
  prefix: Key,
  after: Key | null,
): Promise<ReadResult | null> {
  const command = { type: 'scan', prefix, after, limit: 1, lastMove: lastSlotMoveNumber(config) } as const
  return readPage(listener, config.chain, command).catch((error: unknown) => {
    if (error instanceof StoreError && error.code === 'WRONG_CHAIN') return null
    throw readErrorToReplyError(listener, error)
  })
}

/**
 * Returns the number of keys according to this server's own replicas. It is null at a proxy, and if they do
 * not know it. The number may miss writes whose acks are on their way here, unless `fetchKeyCount` has just
 * been answered.
 */
export function localKeyCount(session: RedisSession): number | null {
  if (session.listener.proxies) return null
  return sumIfAllKnown(
    chainRoutesVisibleToSession(session).map(({ chain }) => session.listener.store.keyCount(chain)),
  )
}

const sumIfAllKnown = (counts: readonly (number | null)[]): number | null =>
  counts.reduce<number | null>((sum, count) => (sum === null || count === null ? null : sum + count), 0)
