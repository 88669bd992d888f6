/**
 * Runs one coordinator in a real process. `CoordinatorMember` has the logic, and this file provides it with
 * files, sockets and clocks.
 */

import { existsSync, readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { FrameError } from '../../protocol/frame.ts'
import type { Address, Transport } from '../../protocol/transport.ts'
import { advertisedPort, BIND_AS_ADVERTISED, boundAddress } from '../../runtime/binding.ts'
import { createClosedConnectionLogger } from '../../runtime/closed-connection-logger.ts'
import { LatencyHistogram } from '../../runtime/latency.ts'
import type { DataDirectory } from '../../storage/directory/directory-identity.ts'
import { DamagedFilesError } from '../../storage/files/damaged-files-error.ts'
import type { Wal } from '../../storage/wal/wal.ts'
import { CertificateAuthenticator } from '../../transport/certificates.ts'
import { CLIENT_DESCRIPTORS_MAX, unidentifiedConnectionsMax } from '../../transport/descriptor-limits.ts'
import { nodeTimers } from '../../transport/node-timers.ts'
import { openServerTransport } from '../../transport/open-server.ts'
import { asRaftMemberId, type RaftMemberId } from '../raft/ids.ts'
import { newestMembership, type RaftMember } from '../raft/membership.ts'
import { DEFAULT_OUTSIDE_CONNECTION_BOUNDS } from '../zookeeper/connection-slots.ts'
import type { ClientConnectionInfo } from '../zookeeper/server-view.ts'
import { ZookeeperSocketServer } from '../zookeeper/socket-server.ts'
import { NODEJS_ENSEMBLE_CRYPTO } from './ensemble-crypto.ts'
import { CoordinatorFileChecker } from './file-check.ts'
import { CoordinatorMember } from './member.ts'
import { initialRaftMember, parseMemberAddresses } from './member-addresses.ts'
import type { CoordinatorMemberEnvironment, CoordinatorMessageSender } from './member-environment.ts'
import { type CoordinatorOptions, checkEnsemblePortsAreNonZero, findOwnMember } from './options.ts'
import { CoordinatorPeerLinks } from './peer-links.ts'
import { decodeCoordinatorMessageBatch } from './peer-messages.ts'
import { createProcessFacts } from './process-diagnostics.ts'
import { openRaftWal } from './raft-wal.ts'
import { SnapshotFiles, snapshotsDirectoryIn } from './snapshot-files.ts'
import { type CoordinatorMemberStatus, REPLACE_COORDINATOR_ADVICE } from './status.ts'

export interface Coordinator {
  readonly clientAddress: Address
  /** The address for other members, or `null` if the transport needs none. */
  readonly peerAddress: Address | null
  /** Client addresses of all members, from the log. Empty until the ensemble has stored its members there. */
  readonly memberAddresses: readonly Address[]
  /** Returns the data of a znode as this member has applied it, or null. */
  localZnodeData(path: string): Uint8Array | null
  status(): CoordinatorMemberStatus
  /** The damage that the last check of the files has found (file-check.ts), or null. */
  readonly damage: string | null
  /**
   * Time from the arrival of a packet to its reply, by operation. Counted since the start, or since
   * ZooKeeper's `srst` command reset the statistics.
   */
  readonly operationTimes: ReadonlyMap<string, LatencyHistogram>
  /** The number of replies with each of ZooKeeper's errors. */
  readonly errorsByCode: ReadonlyMap<string, number>
  readonly connections: readonly ClientConnectionInfo[]
  /** Durations of the log's fdatasync calls. */
  readonly syncTimes: LatencyHistogram
  /**
   * Stops serving and flushes everything to disk. A leader first transfers its leadership, unless `handOver`
   * is false.
   */
  stop(options?: { readonly handOver?: boolean }): Promise<void>
}

/** How long the only voter of an ensemble waits at most, during its start, for its own election. */
const SOLE_ELECTION_MS_MAX = 1000

/**
 * Starts a member of a coordinator ensemble. Resolves once it listens; clients are served as soon as there is
 * a leader. The only voter of an ensemble elects itself during the start.
 *
 * @throws if a port is in use, the options contradict each other, or the disk does not hold what this member
 * once wrote: {@link WalCorruptError}, {@link WalForeignError}, {@link SnapshotCorruptError}.
 *
 * @example
 * const data = openDataDirectory({ path: 'data/coordinator-1', kind: 'coordinator', id: 'coordinator-1' })
 * const options = { id: 'coordinator-1', members, clusterName: 'main', data, logger }
 * const coordinator = await startCoordinator(options)
 */
export async function startCoordinator(options: CoordinatorOptions): Promise<Coordinator> {
  findOwnMember(options) // validate the member list before creating anything
  const coordinator = new MemberHost(options)
  try {
    await coordinator.start()
  } catch (error) {
    await coordinator.stop({ handOver: false })
    throw error
  }
  return coordinator
}

/**
 * Refuses a directory that has joined an ensemble but has no log. The other members would not notice the
 * loss, because the admitted id in `identity.json` is unchanged.
 */
function checkLogIsNotDeleted({ path, clusterId, wal }: DataDirectory): void {
  if (clusterId === null || (existsSync(wal.directory) && readdirSync(wal.directory).length > 0)) return
  throw new DamagedFilesError(
    `${path} has lost its log, so this coordinator has forgotten its votes`,
    `Put ${wal.directory} back. If it is lost, ${REPLACE_COORDINATOR_ADVICE}`,
  )
}

/** Runs a `CoordinatorMember`, and owns the files and sockets that it uses. */
class MemberHost implements Coordinator {
  readonly syncTimes = new LatencyHistogram()
  readonly #options: CoordinatorOptions
  readonly #snapshots: SnapshotFiles
  #member: CoordinatorMember | null = null
  #wal: Wal | null = null
  #checker: CoordinatorFileChecker | null = null
  #transport: Transport | null = null
  #links: CoordinatorPeerLinks | null = null
  #socketServer: ZookeeperSocketServer | null = null
  #clientAddress: Address | null = null
  #peerAddress: Address | null = null
  /** Settles when the newest write of a snapshot has ended. It is null until the first write begins. */
  #snapshotting: Promise<void> | null = null
  /** The members as the log had them at the start, if the options have newer addresses. */
  #membersWithOldAddresses: readonly RaftMember[] = []
  #failed = false
  #stopped = false

  constructor(options: CoordinatorOptions) {
    this.#options = options
    this.#snapshots = new SnapshotFiles(snapshotsDirectoryIn(options.data.path))
  }

  localZnodeData(path: string): Uint8Array | null {
    return this.#member?.tree.nodes.get(path)?.data ?? null
  }

  get damage(): string | null {
    return this.#checker?.damage ?? null
  }

  get clientAddress(): Address {
    if (this.#clientAddress === null) throw new Error('the coordinator does not listen yet')
    return this.#clientAddress
  }

  get peerAddress(): Address | null {
    return this.#peerAddress
  }

  get memberAddresses(): readonly Address[] {
    const members = this.#member === null ? [] : newestMembership(this.#member.raft.memberships).members
    // For this coordinator itself, use the address that it was started with. The address in the log may
    // differ, and the manager in this process must be able to connect.
    return members.flatMap((member) =>
      member.id === this.#options.id ? this.clientAddress : (this.#addressesOf(member)?.client ?? []),
    )
  }

  /** Returns a member's addresses from the log, or from the options if those are newer. */
  #addressesOf(member: RaftMember): ReturnType<typeof parseMemberAddresses> {
    const isOutdated = this.#membersWithOldAddresses.some(
      ({ id, address }) => id === member.id && address === member.address,
    )
    const given = this.#options.members.find(({ id }) => id === member.id)
    return parseMemberAddresses(isOutdated && given !== undefined ? initialRaftMember(given) : member)
  }

  get operationTimes(): ReadonlyMap<string, LatencyHistogram> {
    return this.#member?.listener.traffic.byOperation ?? new Map()
  }

  get errorsByCode(): ReadonlyMap<string, number> {
    return this.#member?.listener.traffic.errorsByCode ?? new Map()
  }

  get connections(): readonly ClientConnectionInfo[] {
    return this.#member?.listener.connections ?? []
  }

  status(): CoordinatorMemberStatus {
    if (this.#member === null) throw new Error('the coordinator has not started')
    return this.#member.status()
  }

  /** Recovers from disk, connects to the peers, and then accepts clients. */
  async start(): Promise<void> {
    const { binding = BIND_AS_ADVERTISED, tls = null, logger } = this.#options
    const own = findOwnMember(this.#options)
    const member = this.#options.data.openAndRecordRelease(() => this.#recover())
    this.#member = member
    const storedMembers = newestMembership(member.raft.memberships).members
    checkEnsemblePortsAreNonZero(this.#options, storedMembers.length)
    if (this.#options.haveMembersMoved) this.#membersWithOldAddresses = storedMembers
    await this.#openPeers(member)
    const socketServer = new ZookeeperSocketServer(member.listener, logger, tls)
    this.#socketServer = socketServer
    const address = boundAddress(binding, { host: own.host, port: own.clientPort })
    // A sole member opens its port after its election, because it would drop a client that came earlier.
    // Port 0 must be opened first, because the member stores the chosen port in its log.
    const listensLater = storedMembers.length === 1 && address.port !== 0
    const bound = listensLater ? address : await socketServer.listen(address)
    this.#clientAddress = { host: own.host, port: advertisedPort(binding, bound.port) }
    member.start()
    const { lastIndex } = member.applied
    logger.info({ client: this.#clientAddress, peer: this.#peerAddress, snapshot: lastIndex }, 'started')
    const ports = { peerPort: this.#peerAddress?.port ?? null, clientPort: this.#clientAddress.port }
    if (member.electSelfIfAlone(this.#options.haveMembersMoved ? { ...ports, host: own.host } : ports)) {
      const untilMs = performance.now() + SOLE_ELECTION_MS_MAX // the election takes a few syncs
      while (!member.isServing && performance.now() < untilMs) await sleep(1)
    }
    if (listensLater) await socketServer.listen(address)
  }

  #recover(): CoordinatorMember {
    const { data, fsync = 'sync', logger } = this.#options
    checkLogIsNotDeleted(data)
    const snapshot = this.#snapshots.load()
    const { storage, stored, wal } = openRaftWal(
      {
        ...data.wal,
        fsync,
        syncTimes: this.syncTimes,
        onDurable: (write) => this.#member?.onDurable(write),
        onFailure: (error) => this.#member?.fail(error),
      },
      this.#snapshots.newest,
    )
    this.#wal = wal
    this.#checker = new CoordinatorFileChecker({ data, wal, snapshots: this.#snapshots }, logger)
    if (wal.tornTail !== null)
      logger.warn(wal.tornTail, 'the log ended in an incomplete record, which was removed')
    const outsideConnections = {
      slotsMax: Math.min(DEFAULT_OUTSIDE_CONNECTION_BOUNDS.slotsMax, CLIENT_DESCRIPTORS_MAX),
      trialsMax: unidentifiedConnectionsMax(DEFAULT_OUTSIDE_CONNECTION_BOUNDS.trialsMax),
    }
    return new CoordinatorMember({ outsideConnections, ...this.#options }, this.#environment, {
      storage,
      stored,
      snapshot,
    })
  }

  async #openPeers(member: CoordinatorMember): Promise<void> {
    const { id, clusterName, members, binding = BIND_AS_ADVERTISED, proof, tls, logger } = this.#options
    const own = findOwnMember(this.#options)
    const { transport, address } = await openServerTransport({
      transport: this.#options.transport ?? 'tcp',
      self: id,
      cluster: clusterName,
      listen: boundAddress(binding, { host: own.host, port: own.peerPort }),
      listener: 'peer',
      ...proof,
      secure: tls ?? null,
      // Only processes of the cluster may connect to the peer port, not users of the store.
      ...(proof === undefined && tls?.mutual && { certificates: new CertificateAuthenticator(null) }),
      events: {
        onPayload: (from, payload, { member: isClusterProcess }) => {
          if (!isClusterProcess) throw new FrameError('it is not a process of this cluster')
          member.onPayload(asRaftMemberId(from), decodeCoordinatorMessageBatch(payload))
        },
        onDown: (peer, _reason, isRefused) => member.onLinkLost(asRaftMemberId(peer), isRefused),
        onProtocolError: createClosedConnectionLogger(
          logger,
          'peer connection closed: wrong protocol or failed login',
        ),
      },
    })
    this.#transport = transport
    this.#peerAddress = address && { host: own.host, port: advertisedPort(binding, address.port) }
    this.#links = new CoordinatorPeerLinks(transport, (to) => member.headerFor(to))
    for (const peer of members) {
      if (peer.id !== id) transport.setAddress(peer.id, { host: peer.host, port: peer.peerPort })
    }
  }

  get #environment(): CoordinatorMemberEnvironment {
    const { data, logger } = this.#options
    return {
      timers: nodeTimers,
      wallMs: () => Date.now(),
      atIterationEnd: (run) => void setImmediate(run),
      rng: { next: () => Math.random() },
      crypto: NODEJS_ENSEMBLE_CRYPTO,
      identity: data,
      peers: this.#peers,
      snapshots: this.#snapshots,
      writeSnapshot: (meta, slices, done) => {
        this.#snapshotting = this.#snapshots.write(meta, slices).then(() => done(null), done)
      },
      logger,
      processFacts: createProcessFacts(this.#options, {
        clientPort: () => this.#clientAddress?.port ?? 0,
        isDamaged: () => this.damage !== null,
      }),
      onLeading: (term) => this.#options.onLeading?.(term),
      onFailure: (error) => this.#onFailure(error),
    }
  }

  /** Sends the member's messages to its peers. They are dropped until the transport is open. */
  readonly #peers: CoordinatorMessageSender = {
    setAddresses: (members) => {
      for (const member of members) {
        const addresses = this.#addressesOf(member)
        if (addresses !== null && member.id !== this.#options.id)
          this.#transport?.setAddress(member.id, addresses.peer)
      }
    },
    send: (to, message) => this.#links?.send(to, message),
    flush: (): readonly RaftMemberId[] => this.#links?.flush() ?? [],
  }

  /** Closes the peer and client ports after a fatal error. The process stays up to report the error. */
  #onFailure(error: Error): void {
    this.#failed = true
    void this.#transport?.close()
    void this.#socketServer?.close()
    this.#options.onFailure?.(error)
  }

  async stop({ handOver = true }: { readonly handOver?: boolean } = {}): Promise<void> {
    if (this.#stopped) return
    const member = this.#member
    if (handOver && member !== null) await new Promise<void>((resolve) => member.handOver(resolve))
    this.#stopped = true
    this.#checker?.stop()
    const closed = this.#socketServer?.close()
    member?.stop()
    await closed
    await this.#transport?.close()
    await this.#snapshotting
    this.#snapshots.close()
    if (!this.#failed) await this.#wal?.close()
  }
}
