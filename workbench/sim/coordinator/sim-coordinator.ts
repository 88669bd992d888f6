import { CoordinatorMember } from '../../../coordinator/process/member.ts'
import type { CoordinatorMemberEnvironment } from '../../../coordinator/process/member-environment.ts'
import { type CoordinatorMemberSettings, findOwnMember } from '../../../coordinator/process/options.ts'
import type {
  CoordinatorMessage,
  CoordinatorMessageBatch,
} from '../../../coordinator/process/peer-messages.ts'
import { openRaftWal } from '../../../coordinator/process/raft-wal.ts'
import { asRaftMemberId } from '../../../coordinator/raft/ids.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { ZnodeTree } from '../../../coordinator/znodes/tree.ts'
import { FrameError } from '../../../protocol/frame.ts'
import type { DataDirectory } from '../../../storage/directory/directory-identity.ts'
import type { Wal } from '../../../storage/wal/wal.ts'
import { traceLogger } from '../control/control-environment.ts'
import {
  COORDINATOR_CLIENT_LISTENER_NAME,
  type SimProcessAndNetwork,
} from '../control/session-environment.ts'
import { isReasonNotToStart, SimDataDirectory } from '../kernel/data-directory.ts'
import { type DiskLatencyModel, SimDisk } from '../kernel/disk.ts'
import { type MessageFaultRates, SimTransport } from '../kernel/transport.ts'
import type { ObservedCoordinator } from '../observer/view.ts'
import { acceptCoordinatorClient } from './client-socket.ts'
import {
  type CoordinatorMessageCodec,
  SimCoordinatorMessageSender,
  unpackCoordinatorMessageBatch,
} from './peer-transport.ts'
import { createSimSecrets } from './sim-secrets.ts'
import { CorruptSimSnapshotError, SimSnapshotStorage } from './snapshot-storage.ts'

/** Name of the listener at which a coordinator accepts connections from the other coordinators. */
export const RAFT_PEER_LISTENER_NAME = 'peer'
/** Interval at which a coordinator that shuts down checks whether its log is synced. */
const STOP_POLL_MS = 1

export interface SimCoordinatorOptions extends SimProcessAndNetwork {
  /**
   * The process names of all coordinators, including this one. Each name ends in a number, as in
   * `coordinator-1`.
   */
  readonly members: readonly string[]
  readonly settings?: Omit<Partial<CoordinatorMemberSettings>, 'id' | 'members'>
  readonly diskModel?: DiskLatencyModel
  /** The size of a segment of the log. Default: as in production. */
  readonly segmentBytes?: number | undefined
  /** Makes messages between members get lost, duplicated or delayed. Default: links as reliable as TCP. */
  readonly messageFaults?: MessageFaultRates | null
  /** If set, members exchange encoded bytes. Default: null, which passes messages by reference. */
  readonly codec?: CoordinatorMessageCodec | null
  /**
   * Called when this coordinator has failed and no longer takes part in Raft. Its process keeps running, as
   * in production.
   */
  readonly onFailure?: (error: Error) => void
  /** Called when the role changes, with the Raft term in which this coordinator leads, or null. */
  readonly onLeading?: (term: number | null) => void
}

/**
 * One coordinator of the simulated cluster. It runs the real `CoordinatorMember` in a simulated process,
 * whose disk survives restarts. Clients connect to `COORDINATOR_CLIENT_LISTENER_NAME` and use ZooKeeper's
 * protocol.
 *
 * @example
 * const coordinator = new SimCoordinator({ process, network, members: ['coordinator-1'] })
 * coordinator.start()
 * process.crash()
 * coordinator.start() // with what the disk still holds
 */
export class SimCoordinator implements ObservedCoordinator {
  readonly disk: SimDisk
  readonly #options: SimCoordinatorOptions
  readonly #settings: CoordinatorMemberSettings
  readonly #directory: SimDataDirectory
  readonly #snapshots: SimSnapshotStorage
  #wal: Wal | null = null
  #member: CoordinatorMember | null = null
  #failure: Error | null = null
  #refusal: Error | null = null

  constructor(options: SimCoordinatorOptions) {
    const { process, members, settings, diskModel } = options
    this.#options = options
    this.#settings = { ...settings, id: process.name, members: members.map((id) => ({ id })) }
    findOwnMember(this.#settings) // throws if `members` lacks this process
    this.disk = new SimDisk(process, diskModel)
    this.#directory = new SimDataDirectory(this.disk, 'coordinator', options.segmentBytes)
    this.#snapshots = new SimSnapshotStorage(this.disk)
  }

  get name(): string {
    return this.#options.process.name
  }

  /**
   * The member in the current incarnation, or null while the process is down. Tests may read its state, but
   * must not change it.
   */
  get member(): CoordinatorMember | null {
    return this.#member
  }

  /** Whether its data directory holds the id of an ensemble. This also works while the process is down. */
  get knowsEnsemble(): boolean {
    return this.#directory.inspect().clusterId !== null
  }

  /** The id of its data directory. `wipe` changes it. */
  get dataId(): string {
    return this.#directory.atRest.dataId
  }

  /** The last index of the newest snapshot on its disk. */
  get snapshotIndex(): number {
    return this.#snapshots.newest.lastIndex
  }

  get raft(): RaftNodeState | null {
    return this.#member?.raft ?? null
  }

  get tree(): ZnodeTree | null {
    return this.#member?.tree ?? null
  }

  /**
   * The error that made this coordinator stop taking part in Raft, or null if there was none since its last
   * start.
   */
  get failure(): Error | null {
    return this.#failure
  }

  /** Why the last start failed, or null. Either the disk is full, or it is corrupt and needs a `wipe`. */
  get refusal(): Error | null {
    return this.#refusal
  }

  /**
   * Starts the process with only the coordinator in it, and no chain manager.
   *
   * @returns false if the coordinator refuses to start.
   */
  start(): boolean {
    this.#options.process.start(() => this.boot())
    return this.#options.process.alive
  }

  /**
   * Builds the member from its disk. Call it when an incarnation of the process starts.
   *
   * @returns false if the disk is corrupt or full. The process has then exited.
   */
  boot(): boolean {
    const { process } = this.#options
    this.#failure = null
    this.#refusal = null
    try {
      this.#member = this.#recover()
    } catch (error) {
      if (!(isReasonNotToStart(error) || error instanceof CorruptSimSnapshotError)) throw error
      this.#refusal = error
      process.crash('refuses to start')
      return false
    }
    process.onCrash(() => {
      this.#member = null
    })
    this.#member.start()
    return true
  }

  /** Opens the listeners, reads the snapshot and the log from the disk, and builds the member from them. */
  #recover(): CoordinatorMember {
    const { process, network, messageFaults = null, codec = null } = this.#options
    // A member that has failed, or does not exist yet, neither receives nor sends messages.
    const activeMember = () => (this.#failure === null ? this.#member : null)
    const transport = new SimTransport({
      network,
      process,
      listener: RAFT_PEER_LISTENER_NAME,
      listens: true,
      messageFaults,
      events: {
        onPayload: (from, payload) => this.#onPayload(from, payload),
        onDown: (peer, _reason, isRefused) => activeMember()?.onLinkLost(asRaftMemberId(peer), isRefused),
      },
    })
    network.listen(process, COORDINATOR_CLIENT_LISTENER_NAME, (link, from) => {
      const member = activeMember()
      return member === null ? null : acceptCoordinatorClient(process, member.listener, link, from)
    })
    const snapshot = this.#snapshots.load()
    const directory = this.#directory.open()
    const { storage, stored, wal } = openRaftWal(
      {
        ...directory.wal,
        fsync: 'sync',
        onDurable: (write) => this.#member?.onDurable(write),
        onFailure: (error) => this.#member?.fail(error),
      },
      this.#snapshots.newest,
    )
    this.#wal = wal
    const peers = new SimCoordinatorMessageSender(transport, (to) => member.headerFor(to), codec)
    const environment = this.#environment(peers, directory)
    const member: CoordinatorMember = new CoordinatorMember(this.#settings, environment, {
      storage,
      stored,
      snapshot,
    })
    return member
  }

  #environment(peers: SimCoordinatorMessageSender, identity: DataDirectory): CoordinatorMemberEnvironment {
    const { process } = this.#options
    const rng = process.rng.fork(`member ${process.incarnation}`)
    return {
      timers: process.timers,
      wallMs: () => process.wallMs(),
      atIterationEnd: (run) => process.atIterationEnd(run),
      rng,
      crypto: createSimSecrets(rng),
      identity,
      peers: {
        send: (to, message) => peers.send(to, message),
        flush: () => (this.#failure === null ? peers.flush() : []),
      },
      snapshots: this.#snapshots,
      writeSnapshot: (meta, parts, done) => this.#snapshots.write(meta, parts, done),
      logger: traceLogger(process),
      onLeading: (term) => this.#options.onLeading?.(term),
      onFailure: (error) => {
        this.#failure = error
        this.#options.onFailure?.(error)
      },
    }
  }

  #onPayload(from: string, payload: unknown): void {
    const { process, network, codec = null } = this.#options
    if (this.#failure !== null) return
    process.note('hears', () => `${from}: ${describePayload(payload)}`)
    try {
      this.#member?.onPayload(asRaftMemberId(from), unpackCoordinatorMessageBatch(payload, codec))
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      process.note('not our protocol', () => `${from}: ${error.message}`)
      network.break(process.name, from)
    }
  }

  // Operator actions and disk faults.

  /**
   * Shuts down gracefully: a leader transfers its leadership, all writes are synced, and the process exits.
   */
  stop(): void {
    const { process } = this.#options
    const member = this.#member
    process.run(() =>
      member?.handOver(() => {
        member.stop()
        const pollTimer = process.timers.every(STOP_POLL_MS, () => {
          if (this.#wal?.syncedPosition !== this.#wal?.lastPosition && this.#failure === null) return
          pollTimer.cancel()
          process.crash('stop')
        })
      }),
    )
  }

  /**
   * Flips a bit in the synced part of the log, or in the newest snapshot, so that the next start fails.
   *
   * @returns false if a snapshot is to be damaged and there is none.
   */
  flipBitOnDisk(where: 'log' | 'snapshot'): boolean {
    if (where === 'snapshot') return this.#snapshots.flipBitOnDisk()
    this.#directory.flipLogBit('provably-synced')
    return true
  }

  /**
   * Backs up the data directory.
   *
   * @returns a function that restores the backup while the process is down. The member then forgets all that
   * it has acknowledged since the backup.
   */
  copy(): () => void {
    const restoreFunctions = [this.#directory.copy().all, this.#snapshots.copy()]
    return () => {
      for (const restore of restoreFunctions) restore()
      this.#options.process.note('restored from an old copy')
    }
  }

  /** Empties the data directory of a stopped process, as an operator would. The directory gets a new id. */
  wipe(): void {
    if (this.#options.process.alive) throw new Error(`${this.name} still uses its disk`)
    this.#directory.wipe()
    this.#snapshots.wipe()
    this.#options.process.note('wiped')
  }
}

/** Describes a payload for the trace: its size if it is encoded, and otherwise each of its messages. */
const describePayload = (payload: unknown): string =>
  payload instanceof Uint8Array
    ? `${payload.length} bytes`
    : (payload as CoordinatorMessageBatch).messages.map(describeMessage).join(', ')

/** Returns, for example, `append-entries/3 +2` for a Raft message of term 3 with two entries. */
function describeMessage(message: CoordinatorMessage): string {
  if (message.type !== 'raft') return message.type
  const { type, term } = message.message
  const entries = message.message.type === 'append-entries' ? ` +${message.message.entries.length}` : ''
  return `${type}/${term}${entries}`
}
