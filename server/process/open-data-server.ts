/** Runs a data server in a real process: with LMDB, a log, and this machine's sockets and timers. */

import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Logger } from 'pino'
import { crashOnBug } from '../../client/crash-on-bug.ts'
import { asChainId, asServerId, type ChainId } from '../../protocol/ids.ts'
import { SuspendDetector } from '../../protocol/suspend-detector.ts'
import type { Address } from '../../protocol/transport.ts'
import { advertisedPort, BIND_AS_ADVERTISED, type Binding, boundAddress } from '../../runtime/binding.ts'
import { createClosedConnectionLogger } from '../../runtime/closed-connection-logger.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { residentBytes } from '../../runtime/resident-bytes.ts'
import type { LinkAuthentication } from '../../runtime/security/link-authentication.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { overwriteFileStartAsync } from '../../runtime/storage/atomic-file.ts'
import type { DataDirectory } from '../../runtime/storage/data-directory.ts'
import { type DiskSpace, directoryBytes, diskSpaceAt } from '../../runtime/storage/disk-space.ts'
import { reserveShares } from '../../runtime/storage/reserve.ts'
import type { WalCorruptError } from '../../runtime/storage/wal/errors.ts'
import { openWal, type Wal } from '../../runtime/storage/wal/wal.ts'
import type { CertificateAuthenticator } from '../../transport/certificates.ts'
import { nodeTimers } from '../../transport/node-timers.ts'
import { openServerTransport } from '../../transport/open-server.ts'
import type { DataServerOptions } from '../context.ts'
import { DataServer } from '../data-server.ts'
import type { ChainWalRecord, DataServerEnvironment, WalCallbacks } from '../environment.ts'
import type { SavedClusterState } from '../membership/saved-cluster-state.ts'
import { createMessageSender, type SentTrafficCounters } from '../network/outgoing.ts'
import { createChainRecordWriter, decodeWalRecord } from '../storage/chain-records.ts'
import { createAsideFolder, DamageFiles } from '../storage/damage-files.ts'
import { PAGE_BYTES } from '../storage/lmdb/file-options.ts'
import { isAnyStoreWritingToDisk } from '../storage/lmdb/writer-thread.ts'
import { type LmdbStore, openLmdbStore } from '../storage/lmdb-store.ts'

interface OpenDataServerOptions extends DataServerOptions {
  readonly data: DataDirectory
  /** Stores what the server knows about its cluster. Default: none. */
  readonly memory?: SavedClusterState
  /** Returns the free disk space. Default: asks the system about the disk of the data directory. */
  readonly disk?: () => DiskSpace
  readonly store?: { readonly batchDelayMs: number }
  readonly clusterName: string
  readonly transport: string
  /** The address that others dial. The server listens there, unless `binding` says otherwise. */
  readonly listen: Address
  readonly binding?: Binding
  /** The authentication for both sides of a native connection. Default: none. */
  readonly proof?: LinkAuthentication
  /** TLS of native connections over tcp. Default: null, none. */
  readonly tls?: ProcessTlsCertificates | null
  /**
   * Authenticates clients by their certificates if there is no `proof`. Default: null, every client is
   * accepted.
   */
  readonly certificates?: CertificateAuthenticator | null
  readonly logger: Logger
  /** Records the duration of each fdatasync of the log. */
  readonly syncTimes?: { add(ms: number): void }
}

/** The file in the data directory that probe syncs write. Its content has no meaning. */
const PROBE_FILE = 'sync-probe'

/** Rate limit for log lines about broken links, because a link may break again and again. */
const LINK_LINES_PER_SECOND = 1

/** Recovers the server's data from the disk, then listens. */
export async function openDataServer(options: OpenDataServerOptions): Promise<DataServer> {
  const { id, transport, clusterName, listen, proof, tls: secure = null, certificates, logger } = options
  const { binding = BIND_AS_ADVERTISED } = options
  const sent = { messages: 0, payloads: 0, bytes: 0 }
  const { logLagBytes = sharesOfReserve(options).segmentBytes } = options
  const server = options.data.read(
    () => new DataServer({ ...options, logLagBytes }, nodePorts(options, sent)),
  )
  if (options.memory !== undefined) options.memory.onFailure = (error) => server.failStorage(error)
  const linkBroke = createClosedConnectionLogger(
    logger,
    'the link with another server broke',
    LINK_LINES_PER_SECOND,
  )
  const notSent = createClosedConnectionLogger(
    logger,
    'a message to another server was dropped',
    LINK_LINES_PER_SECOND,
  )
  const opened = await openServerTransport({
    transport,
    self: id,
    cluster: clusterName,
    listen: boundAddress(binding, listen),
    ...proof,
    secure,
    ...(certificates !== undefined && { certificates }),
    events: {
      onPayload: server.incoming.onPayload,
      onDown: (peer, reason, isRefused) => {
        if (server.view.knows(asServerId(peer))) linkBroke(peer, reason)
        server.onDown(peer, isRefused)
      },
      onProtocolError: createClosedConnectionLogger(
        logger,
        'connection closed: wrong protocol or failed login',
      ),
    },
  })
  const address = opened.address && { host: listen.host, port: advertisedPort(binding, opened.address.port) }
  server.listen(createMessageSender(opened.transport, sent, notSent, options.clusterId), address)
  return server
}

/** The sizes of segments and batches depend on the size of the disk when the server starts. */
const sharesOfReserve = ({ disk, data }: OpenDataServerOptions) =>
  reserveShares((disk?.() ?? diskSpaceAt(data.path)).reserveBytes)

function nodePorts(options: OpenDataServerOptions, sent: SentTrafficCounters): DataServerEnvironment {
  const version = packageVersion()
  let wal: Wal | null = null
  const chainsPath = join(options.data.path, 'chains')
  const storePath = (chain: ChainId) => join(chainsPath, chain)
  const stores = new Map<ChainId, LmdbStore>()
  const disk = options.disk ?? (() => diskSpaceAt(options.data.path))
  const storedChains = () => (existsSync(chainsPath) ? readdirSync(chainsPath).map(asChainId) : [])
  const damage = new DamageFiles({
    path: options.data.path,
    storePath,
    startOver: (chain) => stores.get(chain)?.startOver(),
    disk,
  })
  const { batchBytes, batchPageBytes } = sharesOfReserve(options)
  const batch = { batchBytes, batchKeys: Math.floor(batchPageBytes / PAGE_BYTES) }
  return {
    clock: new SuspendDetector({ monotonicMs: () => performance.now(), wallMs: () => Date.now() }),
    stopwatchMs: () => performance.now(),
    timers: nodeTimers,
    logger: options.logger,
    atIterationEnd: setImmediate,
    onBug: crashOnBug,
    openWal: (events) => {
      const opened = openServerWal(options, events, { storedChains, damage })
      wal = opened.wal
      return opened
    },
    storedChains,
    openStore: (chain, events) => {
      const store = openLmdbStore({ path: storePath(chain), ...batch, ...options.store, ...events })
      stores.set(chain, store)
      return store
    },
    deleteStore: (chain) => {
      stores.delete(chain)
      rmSync(storePath(chain), { recursive: true, force: true })
    },
    damage,
    disk,
    logBytes: () => directoryBytes(options.data.wal.directory),
    probeDisk: (onEnded) => {
      // A failure is left to the next real write, which reports it.
      overwriteFileStartAsync(join(options.data.path, PROBE_FILE), `${Date.now()}\n`).then(onEnded, onEnded)
    },
    isStoreWriting: isAnyStoreWritingToDisk,
    cpuMs: () => {
      const { user, system } = process.cpuUsage()
      return (user + system) / 1000
    },
    ...(options.memory !== undefined && { memory: options.memory }),
    resources: () => ({
      version,
      residentBytes: residentBytes(),
      uptimeMs: Math.round(performance.now()),
      traffic: { ...sent, syncs: wal?.syncs ?? 0 },
    }),
  }
}

function openServerWal(
  { data, fsync, logger, syncTimes, protocol }: OpenDataServerOptions,
  { onDamage, ...events }: WalCallbacks,
  { storedChains, damage }: { readonly storedChains: () => ChainId[]; readonly damage: DamageFiles },
) {
  const loggedChains = new Set<ChainId>()
  /** Nothing shows whose records are lost, so all chains of this server count as damaged. */
  const markAllChains = ({ finding }: WalCorruptError): string => {
    for (const chain of new Set([...storedChains(), ...loggedChains])) {
      onDamage(chain, finding)
      // The log is about to look whole. So a mark that could not be stored must stop the start.
      if (!damage.marks().some(([marked]) => marked === chain)) damage.mark(chain, finding)
    }
    const path = createAsideFolder(data.path, 'log')
    logger.error({ event: 'set-aside', path }, `${finding}. The damaged log is kept in ${path}`)
    return path
  }
  const { wal, replay } = openWal({
    ...data.wal,
    fsync,
    ...(syncTimes !== undefined && { syncTimes }),
    ...(protocol.rebuildsDamagedMembers === true && { onDamage: markAllChains }),
    ...events,
  })
  function* records(): Generator<ChainWalRecord> {
    for (const record of replay())
      for (const decoded of decodeWalRecord(record)) {
        loggedChains.add(decoded.chain)
        yield decoded
      }
    if (wal.tornTail !== null)
      logger.warn(wal.tornTail, 'the log ended in an incomplete record, which was removed')
  }
  return { wal, writer: createChainRecordWriter(wal), records: records() }
}
