/**
 * `GET /backup?chain=c0&format=3` streams a chain's whole state at one seq, while the server keeps serving.
 * It begins with a strong read, so that the copy has every write that was acknowledged before the request.
 *
 * A request with `&stale-slots=[[0,16383]]` gets a stale backup of these slots instead: whatever this server
 * has in its store and its log, even if it is not a member. The caller names the slots, because this server's
 * configuration may be old.
 */
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { DamagedRowError } from '../../../chain/store/clean-store.ts'
import { asChainId, asKey, type ChainId } from '../../../protocol/ids.ts'
import { parseJsonWithSchema, slotRangesSchema } from '../../../protocol/json.ts'
import { GREATEST_KEY } from '../../../protocol/limits.ts'
import { supportsFeature, unsupportedFeatureMessage } from '../../../protocol/replication.ts'
import { mergeRanges, type SlotRange, sumOverSlots } from '../../../protocol/slots.ts'
import { asError } from '../../../runtime/as-error.ts'
import { PLAIN_TEXT } from '../../../runtime/http/guard.ts'
import type { RouteHandler } from '../../../runtime/http/listener.ts'
import type { Logger } from '../../../runtime/logger.ts'
import type { UncountedSnapshot } from '../../../storage/durable-store.ts'
import type { DataServer } from '../data-server.ts'
import { createHalfCorePause } from '../half-core-pause.ts'
import type { ReplicaHost } from '../hosting/replica-host.ts'
import { createHttpProcessingHeartbeat, measureSlotSizes } from '../status/slot-usage.ts'
import {
  BACKUP_BUSY_STATUS,
  BACKUP_ERROR_TRAILER,
  BACKUP_FORMAT_VERSION,
  type BackupChainHeader,
  encodeJsonBlock,
} from './format.ts'
import { itemsToBackUp } from './items-to-back-up.ts'
import { withLogEntries } from './with-log-entries.ts'

type HeaderWithSlots = BackupChainHeader & { readonly slots: readonly SlotRange[] }

interface ChainBackup {
  readonly header: HeaderWithSlots
  readonly snapshot: UncountedSnapshot
  /** Whether the store's count of keys may differ from the number of keys that the backup gets. */
  readonly mustCountKeys: boolean
}

/**
 * Most backups that may run at the same time. Each keeps the old values of the keys that change meanwhile.
 */
const BACKUPS_MAX = 2
/** A client that reads nothing for this long is disconnected. */
const STALL_TIMEOUT_MS = 30_000
/** The timeout of the strong read with which a backup begins. */
const CATCH_UP_TIMEOUT_MS = 3000

interface BackupRouteOptions {
  readonly server: DataServer
  readonly clusterId: string
  readonly logger: Logger
}

export function backupRoute(options: BackupRouteOptions): RouteHandler {
  const { server } = options
  let runningCount = 0
  return async (request, response, query) => {
    if (request.method !== 'GET') return refuse(response, 405, 'only GET')
    // The `catenary backup` of an older release would write these items into a file that claims to have an
    // older format.
    if (query.get('format') !== String(BACKUP_FORMAT_VERSION))
      return refuse(
        response,
        400,
        `this server writes backups of format ${BACKUP_FORMAT_VERSION}: use \`catenary backup\` of its version`,
      )
    if (!supportsFeature(server.view.protocol, 'backup'))
      return refuse(response, 501, unsupportedFeatureMessage('backup'))
    const chain = asChainId(query.get('chain') ?? '')
    const staleText = query.get('stale-slots')
    const staleSlots = staleText === null ? null : parseJsonWithSchema(slotRangesSchema, staleText)
    if (staleText !== null && staleSlots === null)
      return refuse(response, 400, 'stale-slots must list ranges of slots, such as [[0,16383]]')

    let backup: ChainBackup
    try {
      if (staleSlots === null) await catchUp(server, chain)
      if (runningCount >= BACKUPS_MAX)
        return refuse(
          response,
          BACKUP_BUSY_STATUS,
          `${runningCount} backups are being taken here; try again later`,
        )
      backup = beginBackup(server, options.clusterId, chain, staleSlots && mergeRanges(staleSlots))
    } catch (error) {
      return refuse(response, 503, asError(error).message)
    }

    runningCount++
    try {
      await sendBackup(response, backup, options)
    } finally {
      runningCount--
      backup.snapshot.close()
    }
  }
}

/** Streams a backup that has begun, and logs the outcome. If it fails, the client is told why. */
async function sendBackup(
  response: ServerResponse,
  backup: ChainBackup,
  { server, logger }: BackupRouteOptions,
): Promise<void> {
  const { header, snapshot, mustCountKeys } = backup
  const chain = asChainId(header.chain)
  const begunMs = performance.now()
  const checkTrust = watchScrub(server, chain)
  try {
    const isDamaged = server.damage.reasonFor(chain) !== null
    if (isDamaged || server.hosted(chain)?.status.lostRows)
      await readWithoutSending(response, header, snapshot)
    let { keys } = header
    if (mustCountKeys) {
      const sizes = await measureSlotSizes(snapshot, createHttpProcessingHeartbeat(response))
      keys = sumOverSlots(header.slots, sizes.keys)
    }
    response.writeHead(200, { 'content-type': 'application/octet-stream' }).flushHeaders()
    const items = await streamItems(response, { ...header, keys }, snapshot, checkTrust)
    response.end(encodeJsonBlock('chain-end', { chain: header.chain, items }))
    const ms = Math.round(performance.now() - begunMs)
    logger.info({ event: 'backup', ...header, items, ms }, `${chain} was copied at seq ${header.seq}`)
  } catch (error) {
    if (error instanceof DamagedRowError && !response.headersSent)
      return refuse(
        response,
        503,
        `the data of ${chain} on ${server.id} is damaged: ${error.message}. See "Damaged data" in docs/operating/DAMAGED-FILES.md`,
      )
    logger.warn({ event: 'backup', ...header, err: error }, `the copy of ${chain} was aborted`)
    endWithError(response, asError(error).message)
  }
}

/**
 * Returns a check that throws if a scrub has found a difference since the last call, unless this server has
 * had the right row in all of them. A scrub raises `copiesFrom` whenever it stops trusting a member.
 */
function watchScrub(server: DataServer, chain: ChainId): () => void {
  const progress = () => server.hosted(chain)?.store.scrubProgress
  let checkedCopiesFrom = progress()?.copiesFrom
  return () => {
    const { copiesFrom, trusted } = progress() ?? {}
    if (copiesFrom !== checkedCopiesFrom && !trusted?.includes(server.id))
      throw new Error(`a scrub has found meanwhile that the members of ${chain} differ; try again`)
    checkedCopiesFrom = copiesFrom
  }
}

function refuse(response: ServerResponse, status: number, why: string): void {
  response.writeHead(status, PLAIN_TEXT).end(`${why}\n`)
}

/** Tells the client why its backup ends early, if the client is still reading. */
function endWithError(response: ServerResponse, why: string): void {
  // A client that has stalled would never read the end of the response.
  if (response.destroyed || response.writableNeedDrain) response.destroy()
  else if (!response.headersSent) refuse(response, 503, why)
  else {
    response.addTrailers({ [BACKUP_ERROR_TRAILER]: encodeURIComponent(why) })
    response.end()
  }
}

/**
 * Makes sure that this member's store has every acknowledged write. The store may lag although the member has
 * its lease, because a client may have its answer from the tail while the ack is still on its way here. A
 * strong scan of all keys is answered only when those commits have arrived.
 * @throws if this server cannot be sure.
 */
async function catchUp(server: DataServer, chain: ChainId): Promise<void> {
  // Check the replica first. Some of its problems would make the read wait, and be reported as a timeout.
  requireSource(server, chain)
  const readProblem = new Promise<string | null>((resolve) => {
    server.tellTime()
    // The empty prefix makes the scan wait for the writes of all keys. Only that wait is needed, so the scan
    // starts after the greatest key and returns nothing.
    const command = { type: 'scan', prefix: asKey(''), after: GREATEST_KEY, limit: 1 } as const
    server.local.read(chain, command, (result) => resolve(result.type === 'failure' ? result.message : null))
  })
  const timeout = sleep(CATCH_UP_TIMEOUT_MS, 'the chain does not answer', { ref: false })
  const problem = await Promise.race([readProblem, timeout])
  if (problem === null) return
  // If the data is damaged, report the read's own failure, and do not suggest that this server only lags.
  if (server.damage.reasonFor(chain) !== null) throw new Error(problem)
  throw new Error(`${server.id} cannot make sure that it has all writes of ${chain}: ${problem}`)
}

/**
 * Returns this server's replica of a chain.
 * @throws if it may not be copied now.
 */
function requireSource(server: DataServer, chain: ChainId): ReplicaHost {
  const hosted = server.hosted(chain)
  if (hosted === null) throw new Error(`${server.id} has no replica of the chain "${chain}"`)
  const { serving, leaving, receivingSnapshot, members } = hosted.status
  if (!serving || leaving || receivingSnapshot)
    throw new Error(`${server.id} does not serve ${chain}; ask another member`)
  const isOnlyCopy = !members.some((member) => member.serving && member.server !== server.id)
  if (server.damage.reasonFor(chain) !== null && !isOnlyCopy)
    throw new Error(`the data of ${chain} on ${server.id} is damaged; ask another member`)
  if (hosted.status.refusedKeys)
    throw new Error(
      `the members of ${chain} differ in a key, and ${server.id} is not known to be right. See "Damaged data" in docs/operating/DAMAGED-FILES.md`,
    )
  // Slots are moving from this chain to another one. That chain may already own them and have acknowledged
  // writes to them, which this backup would lack.
  if (hosted.isHandingOver) throw new Error(`${chain} is handing slots over; try again`)
  return hosted
}

/**
 * Returns this server's replica of a chain, however old it is.
 * @throws if it is not a complete copy.
 */
function requireStaleSource(server: DataServer, chain: ChainId): ReplicaHost {
  const hosted = server.hosted(chain)
  const hasUsableData = hosted !== null && hosted.held !== null
  if (hasUsableData && !hosted.store.isReceivingSnapshot) return hosted
  throw new Error(`${server.id} has no complete copy of the chain "${chain}"`)
}

/**
 * Opens a snapshot of a chain, and builds the header of its backup.
 * @param staleSlots - the slots of a stale backup, or null for a normal backup.
 * @throws if the replica may not be copied, or the server has closed its stores.
 */
function beginBackup(
  server: DataServer,
  clusterId: string,
  chain: ChainId,
  staleSlots: readonly SlotRange[] | null,
): ChainBackup {
  const isStale = staleSlots !== null
  const hosted = (isStale ? requireStaleSource : requireSource)(server, chain)
  const { holdsForeign: hasKeysOutsideOwnSlots = false } = hosted.status
  const entries = isStale ? [...(hosted.uncommittedEntries?.() ?? [])] : []
  const stored = hosted.store.openSnapshot()
  if (stored === null) throw new Error(`the store of ${server.id} cannot be copied while it serves`)
  const snapshot = isStale ? withLogEntries(stored, entries) : stored
  const { epoch, seq } = snapshot.applied
  const slots = staleSlots ?? hosted.config?.slots ?? []
  return {
    header: {
      chain,
      clusterId,
      server: server.id,
      epoch,
      seq,
      keys: stored.keyCount,
      slots,
      format: BACKUP_FORMAT_VERSION,
      ...(isStale && { isStale }),
    },
    snapshot,
    mustCountKeys: hasKeysOutsideOwnSlots || isStale,
  }
}

/**
 * Streams the items, one block in each event loop iteration. It pauses after each block, so that a
 * backup uses about half of one CPU core.
 * @param checkTrust - called before each block, and at the end.
 * @returns the number of items.
 */
async function streamItems(
  response: ServerResponse,
  header: HeaderWithSlots,
  snapshot: UncountedSnapshot,
  checkTrust: () => void,
): Promise<number> {
  const disconnect = new AbortController()
  response.once('close', () => disconnect.abort(new Error('the reader has disconnected')))
  response.write(encodeJsonBlock('chain', header))
  const pause = createHalfCorePause()
  let itemCount = 0
  let begunMs = performance.now()
  for (const block of itemsToBackUp(snapshot, header.slots)) {
    checkTrust()
    itemCount += block.itemCount
    response.write(block.bytes)
    await pause(begunMs)
    if (response.writableNeedDrain) {
      const signal = AbortSignal.any([disconnect.signal, AbortSignal.timeout(STALL_TIMEOUT_MS)])
      await once(response, 'drain', { signal })
    }
    disconnect.signal.throwIfAborted()
    begunMs = performance.now()
  }
  checkTrust()
  return itemCount
}

/**
 * Reads all items of a backup, and sends none. This runs first if the store is damaged or has lost rows, so
 * that the client gets an error instead of a backup that stops halfway.
 */
async function readWithoutSending(
  response: ServerResponse,
  { slots }: HeaderWithSlots,
  snapshot: UncountedSnapshot,
): Promise<void> {
  const heartbeat = createHttpProcessingHeartbeat(response)
  const pause = createHalfCorePause()
  let begunMs = performance.now()
  for (const _ of itemsToBackUp(snapshot, slots)) {
    await pause(begunMs)
    heartbeat()
    begunMs = performance.now()
  }
}
