/**
 * Connects a data server with its data directory and with its membership in the cluster. A real process and
 * the simulator both use this file. They differ only in the machine: clock, files, stores and network.
 */
import { toRandomSessionId } from '../../chain/extensions/sessions/opening.ts'
import type { ChainId, Incarnation } from '../../protocol/ids.ts'
import type { ChainRecordWriter, ChainWalRecord } from '../../storage/chain-log/chain-records.ts'
import { createChainRecordWriter, decodeWalRecord } from '../../storage/chain-log/chain-records.ts'
import { RetainedLog } from '../../storage/chain-log/retained-log.ts'
import {
  createAsideFolder,
  DamageFiles,
  OWN_MARK_SUFFIX,
  type StoreFiles,
} from '../../storage/damage-files.ts'
import type { DataDirectory } from '../../storage/directory/directory-identity.ts'
import { RETAINED_LOG_FOLDER } from '../../storage/directory/reserve.ts'
import { overwriteFileStartAsync } from '../../storage/files/atomic-file.ts'
import { directoryBytes, joinPath } from '../../storage/files/directories.ts'
import type { DiskSpace } from '../../storage/files/disk-space.ts'
import type { WalCorruptError } from '../../storage/wal/errors.ts'
import { openWal, type Wal } from '../../storage/wal/wal.ts'
import type { DataServerOptions } from './data-server.ts'
import { DataServer } from './data-server.ts'
import type { DataServerEnvironment, WalCallbacks } from './environment.ts'
import { ClusterMembershipAgent } from './membership/membership.ts'
import type { MembershipOptions } from './membership/membership-options.ts'
import { SavedClusterState } from './membership/saved-cluster-state.ts'

export interface WiredServerOptions extends DataServerOptions {
  readonly data: DataDirectory
  /** Stores what the server knows about its cluster. Default: none. */
  readonly savedState?: SavedClusterState
  /** Records the duration of each fdatasync of the log. */
  readonly syncTimes?: { add(ms: number): void }
}

/** The parts of a server's environment that do not follow from its data directory. */
export interface ServerMachine
  extends Omit<
    DataServerEnvironment,
    | 'openWal'
    | 'retainedLog'
    | 'damage'
    | 'logBytes'
    | 'probeDisk'
    | 'savedState'
    | 'resources'
    | 'drawSessionId'
  > {
  readonly storeFiles: StoreFiles
  /** @param syncs - the number of syncs of the log so far. */
  resources(syncs: number): ReturnType<DataServerEnvironment['resources']>
  /** Lets an observer see the records that are appended to the log. */
  readonly watchWriter?: (writer: ChainRecordWriter) => ChainRecordWriter
}

/** The file in the data directory that probe syncs write. Its content has no meaning. */
const PROBE_FILE = 'sync-probe'
const ENDLESS_DISK: DiskSpace = { freeBytes: Number.POSITIVE_INFINITY, reserveBytes: 0 }

/** Reads what a data directory knows about its cluster. */
export function openSavedClusterState(data: DataDirectory): SavedClusterState {
  return new SavedClusterState(data.environment, data.path)
}

/**
 * Recovers a server from its data directory.
 * @throws if the log or a store cannot be opened.
 */
export function recoverDataServer(options: WiredServerOptions, machine: ServerMachine): DataServer {
  const { data, savedState } = options
  const { path } = data
  const { files, randomId } = data.environment
  const retainedLog = new RetainedLog({
    ...data.wal,
    directory: joinPath(path, RETAINED_LOG_FOLDER),
    onProblem: (err) =>
      machine.logger.warn({ err }, 'old entries of the log are lost. No data depends on them'),
  })
  // The retained log counts as free space, because it is deleted when room is needed.
  const usableDisk = () => {
    const space = machine.disk?.()
    return space && { ...space, freeBytes: space.freeBytes + retainedLog.bytes }
  }
  const disk = () => usableDisk() ?? ENDLESS_DISK
  const damage = new DamageFiles({ environment: data.environment, path, stores: machine.storeFiles, disk })
  let wal: Wal | null = null
  const environment: DataServerEnvironment = {
    ...machine,
    openWal: (events) => {
      const opened = openServerWal(options, machine, { damage, retainedLog }, events)
      wal = opened.wal
      return opened
    },
    drawSessionId: () => toRandomSessionId(randomId().slice(0, 8) + randomId().slice(-5)),
    retainedLog,
    disk: usableDisk,
    damage,
    logBytes: () => directoryBytes(files, data.wal.directory),
    probeDisk: (onEnded) => {
      const written = overwriteFileStartAsync(
        files,
        joinPath(path, PROBE_FILE),
        `${data.environment.wallMs()}\n`,
      )
      // A failure is ignored here, because the next real write reports it.
      written.then(onEnded, onEnded).catch(machine.onBug)
    },
    ...(savedState !== undefined && { savedState }),
    resources: () => machine.resources(wal?.syncs ?? 0),
  }
  const server = data.openAndRecordRelease(
    () => new DataServer({ logLagBytes: data.wal.segmentBytesMax, ...options }, environment),
  )
  if (savedState !== undefined) savedState.onFailure = (error) => server.failStorage(error)
  return server
}

/** Opens the write-ahead log. The retained log is opened only when the caller has read all `records`. */
function openServerWal(
  { data, fsync, syncTimes, protocol }: WiredServerOptions,
  { storedChains, logger, watchWriter = (writer) => writer }: ServerMachine,
  { damage, retainedLog }: { readonly damage: DamageFiles; readonly retainedLog: RetainedLog },
  { onDamage, ...events }: WalCallbacks,
) {
  const loggedChains = new Set<ChainId>()
  /**
   * Marks all chains as damaged, because a corrupt log does not show which chains have lost records.
   * @returns a new folder, in which `openWal` keeps the corrupt log.
   */
  const onCorruptLog = ({ finding }: WalCorruptError): string => {
    for (const chain of new Set([...storedChains(), ...loggedChains])) {
      onDamage(chain, finding)
      // Once the log is set aside, only the mark shows the damage. `onDamage` merely logs a failure to store
      // the mark, so try again here, where an error keeps the server from starting.
      if (!damage.marks().has(chain)) damage.mark(chain, finding + OWN_MARK_SUFFIX)
    }
    const path = createAsideFolder(data.environment, data.path, 'log')
    logger.error({ event: 'set-aside', path }, `${finding}. The damaged log is kept in ${path}`)
    return path
  }
  const { wal, replay } = openWal({
    ...data.wal,
    fsync,
    ...(syncTimes !== undefined && { syncTimes }),
    ...(protocol.rebuildsDamagedMembers === true && { onDamage: onCorruptLog }),
    onDropped: (segments) => retainedLog.retain(segments),
    ...events,
  })
  function* records(): Generator<ChainWalRecord> {
    const replayed: ChainWalRecord[] = []
    for (const record of replay())
      for (const decoded of decodeWalRecord(record)) {
        loggedChains.add(decoded.chain)
        replayed.push(decoded)
        yield decoded
      }
    retainedLog.open(wal, replayed)
    if (wal.tornTail !== null)
      logger.warn(wal.tornTail, 'the log ended in an incomplete record, which was removed')
  }
  const writer = createChainRecordWriter(wal)
  const append: ChainRecordWriter['append'] = (chain, record) => {
    const walPosition = writer.append(chain, record)
    retainedLog.note(chain, record, walPosition)
    return walPosition
  }
  return { wal, writer: watchWriter({ ...writer, append }), records: records() }
}

interface JoinOptions
  extends Omit<
    MembershipOptions,
    'server' | 'clusterId' | 'savedState' | 'registration' | 'nextIncarnation'
  > {
  readonly server: DataServer
  readonly data: DataDirectory
  readonly savedState: SavedClusterState
  /** The fields of the registration that only the caller knows, such as ports. */
  readonly registration: Omit<MembershipOptions['registration'], 'server' | 'dataId' | 'bytes' | 'durability'>
  /** Called after every change of the cluster's options. */
  readonly onOptions?: SavedClusterState['onOptions']
}

/**
 * A server and its membership need each other. So the server gets `callbacks` first, and they do nothing
 * until `join` has created the membership.
 */
export class MembershipWiring {
  #agent: ClusterMembershipAgent | null = null

  get agent(): ClusterMembershipAgent | null {
    return this.#agent
  }

  /** @param onStorageFailed - called when the disk has failed, after the membership has begun to stop. */
  callbacks(onBug: (error: unknown) => void, onStorageFailed: (error: Error) => void = () => {}) {
    return {
      onReport: (chain, report) => this.#agent?.report(chain, report),
      onHealth: (report) => this.#agent?.reportHealth(report) === true,
      isHealthReported: () => this.#agent?.isHealthReported === true,
      onReader: (isCaching) => this.#agent?.noteReader(isCaching),
      onUnknownServer: (server) => this.#agent?.onUnknownServer(server),
      onStorageFailed: (error) => {
        this.#agent?.stop().catch(onBug)
        onStorageFailed(error)
      },
    } satisfies Partial<DataServerOptions>
  }

  /** Begins to register the server with the coordinators. */
  join(incarnation: Incarnation, { data, registration, onOptions, ...options }: JoinOptions): void {
    const { server, savedState } = options
    this.#agent = new ClusterMembershipAgent({
      ...options,
      clusterId: server.options.clusterId,
      registration: {
        ...registration,
        server: server.id,
        dataId: data.dataId,
        get bytes() {
          const replicas = server.view.chains.flatMap(({ chain }) => server.hosted(chain) ?? [])
          // Count the unwritten changes, because a large disk keeps them for seconds and a small one does
          // not. Otherwise a server that has left a chain for lack of room would seem to hold more data than
          // the remaining members, and the manager would let it join again.
          return Object.fromEntries(
            replicas.map(({ chain, store }) => [chain, store.storedBytes + store.unwrittenBytes]),
          )
        },
        get durability() {
          return server.durability.present
        },
      },
      nextIncarnation: () => data.nextIncarnationAsync(),
    })
    savedState.onOptions = (changed) => {
      server.durability.follow(changed)
      // A head marks the start of a history at once, because nothing before that mark can be reverted.
      if (changed.history !== undefined) {
        server.tellTime()
        server.replicas.stepAll({ type: 'tick' })
      }
      onOptions?.(changed)
    }
    this.#agent.start(incarnation)
  }
}
