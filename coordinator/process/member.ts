/**
 * One member of the coordinator ensemble (docs/internals/ARCHITECTURE.md), without the process that it runs
 * in: the Raft core, the znode tree, the clients' sessions and the ZooKeeper listener. Files, sockets and
 * clocks come from its environment, so that the simulator runs the same code.
 *
 * Everything that arrives in one iteration of the event loop is fed to the cores. At the end of the iteration
 * the leader proposes all collected commands as one batch. Each peer then gets one payload, each client one
 * socket write, and the log one append.
 */

import { FrameError } from '../../protocol/frame.ts'
import { unreachable } from '../../protocol/invariants.ts'
import type { TimerHandle } from '../../protocol/timers.ts'
import { JuteError } from '../../protocol/zookeeper/jute.ts'
import { asError } from '../../runtime/as-error.ts'
import { admittedDirectory } from '../raft/directories.ts'
import type { LogEntry, SnapshotMeta } from '../raft/entry.ts'
import {
  asRaftMemberId,
  asReadIndexRequestId,
  type DiskWriteId,
  type RaftMemberId,
  type ReadIndexRequestId,
} from '../raft/ids.ts'
import { newestMembership } from '../raft/membership.ts'
import { otherVoters, type RaftNodeState } from '../raft/state.ts'
import type { ZnodeCommand } from '../znodes/command.ts'
import type { RequestQueueEvent, RequestQueueOutbox } from '../znodes/queue-events.ts'
import { RequestQueue } from '../znodes/request-queue.ts'
import { treeMemoryBytes, type ZnodeTree } from '../znodes/tree.ts'
import { ConnectionWatchRegistry } from '../znodes/watches.ts'
import { EMPTY_PROCESS_FACTS } from '../zookeeper/server-view.ts'
import { ZookeeperListener, type ZookeeperListenerServices } from '../zookeeper/zookeeper-listener.ts'
import { AdmissionGuard, GREETING } from './admission.ts'
import { ConnectionNumberAllocator } from './connection-numbers.ts'
import { type EnsembleIdentity, NO_ENSEMBLE_ID } from './ensemble.ts'
import { CommandForwarder, type CommandForwarderServices } from './forwarder.ts'
import { handOverLeadership } from './hand-over.ts'
import { LeaderDuties } from './leader-duties.ts'
import { LeaderOverloadDetector } from './leader-overload.ts'
import { zookeeperListenerLimits } from './listener-limits.ts'
import { type CoordinatorPorts, initialRaftMember } from './member-addresses.ts'
import type { CoordinatorMemberEnvironment, OpenedRaftStorageAndSnapshot } from './member-environment.ts'
import { buildMemberStatus, collectZookeeperServerFacts, type MemberStatusSource } from './member-status.ts'
import { type CoordinatorMemberSettings, parseMemberNumber } from './options.ts'
import type {
  CoordinatorMessage,
  CoordinatorMessageBatch,
  CoordinatorPayloadHeader,
} from './peer-messages.ts'
import { RaftHost, type RaftHostCallbacks, type StoredSnapshot } from './raft-host.ts'
import { LeaderSessionExpirer } from './session-expirer.ts'
import { SnapshotTaker } from './snapshot-taker.ts'
import { CoordinatorStateMachine } from './state-machine.ts'
import type { CoordinatorMemberStatus } from './status.ts'

// `CoordinatorMemberSettings` describes the settings that these two defaults belong to.
const DEFAULT_TICK_MS = 50
const DEFAULT_TREE_BYTES_MAX = 512 * 1024 * 1024
/** How often a coordinator tells the leader which client sessions were active, so that they do not expire. */
const SESSION_REPORT_INTERVAL_MS = 100
/**
 * How many times a follower redials its leader at once after a link broke. One attempt is not enough: the two
 * links to a dying process break one after the other, and the process may accept a new one in between.
 */
const REDIALS_MAX = 4

export class CoordinatorMember {
  /** Accepts the connections of clients. */
  readonly listener: ZookeeperListener
  readonly #settings: CoordinatorMemberSettings
  readonly #environment: CoordinatorMemberEnvironment
  readonly #self: RaftMemberId
  readonly #tickMs: number
  readonly #machine = new CoordinatorStateMachine()
  readonly #watches = new ConnectionWatchRegistry()
  readonly #sessionExpirer = new LeaderSessionExpirer(() => this.#machine.tree.sessions.values())
  readonly #connectionNumbers: ConnectionNumberAllocator
  readonly #forwarder: CommandForwarder
  readonly #queue: RequestQueue
  readonly #raftHost: RaftHost
  readonly #admission: AdmissionGuard
  readonly #duties: LeaderDuties
  readonly #snapshotTaker: SnapshotTaker
  readonly #overloadDetector: LeaderOverloadDetector
  #membershipsGivenToTransport: RaftNodeState['memberships'] | null = null
  #ticker: TimerHandle | null = null
  /** Whether the tree was at its memory limit at the last check. Only reaching the limit is logged. */
  #wasTreeFull = false
  readonly #startedMs: number
  /** How many times this member has learned of a new leader, itself included. */
  #elections = 0
  #isIterationEndScheduled = false
  /**
   * True while `#endIteration` runs. That method ends by sending all queued messages to peers. So code that
   * queues a message meanwhile need not schedule another `#endIteration`.
   */
  #isEndingIteration = false
  /** The leader that Raft last reported with `roleChanged`. */
  #leader: RaftMemberId | null = null
  /**
   * The time at which this member started, or lost its leader. It is `null` while there is a leader. It is
   * also reset to `null` when this member gives up waiting and disconnects its clients.
   */
  #leaderlessSinceMs: number | null = null
  #sessionsReportedAtMs = 0
  /** How many times we have dialled the leader again since its last payload. */
  #redials = 0
  /**
   * Requests for a linearizable read that Raft has refused, for example because there was no leader. They are
   * retried at the next tick.
   */
  #refusedReads: ReadIndexRequestId[] = []
  #failure: Error | null = null
  #isStopped = false

  /**
   * @throws {JuteError} if the snapshot cannot be decoded.
   * @throws if the snapshot and the data directory belong to different ensembles.
   */
  constructor(
    settings: CoordinatorMemberSettings,
    environment: CoordinatorMemberEnvironment,
    recovered: OpenedRaftStorageAndSnapshot,
  ) {
    this.#settings = settings
    this.#environment = environment
    this.#startedMs = environment.timers.nowMs()
    this.#tickMs = settings.tickMs ?? DEFAULT_TICK_MS
    this.#overloadDetector = new LeaderOverloadDetector(this.#tickMs)
    this.#self = asRaftMemberId(settings.id)
    const memberNumber = parseMemberNumber(settings.id)
    if (recovered.snapshot !== null) this.#machine.restore(recovered.snapshot)
    if (this.#machine.ensemble !== null) environment.identity.adoptCluster(this.#machine.ensemble.id)
    this.#connectionNumbers = new ConnectionNumberAllocator(environment.identity)
    this.#forwarder = new CommandForwarder({
      self: this.#self,
      number: memberNumber,
      services: this.#forwarderServices,
    })
    this.#queue = new RequestQueue({
      member: memberNumber,
      tree: this.#machine.tree,
      out: this.#queueOutbox,
      watches: this.#watches,
    })
    this.listener = new ZookeeperListener({
      limits: zookeeperListenerLimits(settings),
      environment,
      logger: environment.logger,
      services: this.#listenerServices,
    })
    const founders = settings.joins ? [] : settings.members.map(initialRaftMember)
    this.#raftHost = new RaftHost({
      self: this.#self,
      voters: founders.map(({ id }) => id),
      directory: environment.identity.dataId,
      founders,
      membership: this.#machine.membership,
      limits: settings.raftLimits ?? {},
      ...recovered.stored,
      storage: recovered.storage,
      snapshots: environment.snapshots,
      rng: environment.rng,
      callbacks: this.#raftCallbacks,
    })
    this.#admission = new AdmissionGuard(this.raft, environment.logger)
    this.#duties = new LeaderDuties({
      settings,
      environment,
      machine: this.#machine,
      sessionExpirer: this.#sessionExpirer,
      forwarder: this.#forwarder,
      raftHost: this.#raftHost,
    })
    this.#snapshotTaker = new SnapshotTaker({
      settings,
      environment,
      machine: this.#machine,
      onTaken: (meta) => this.#raftHost.onSnapshotTaken(meta),
      onFailure: (error) => this.fail(error),
    })
  }

  /**
   * Starts Raft's timer ticks, so that this member can start elections. It handles messages from peers
   * even before this call.
   */
  start(): void {
    this.#leaderlessSinceMs = this.#nowMs
    this.#updatePeerAddresses()
    this.#ticker = this.#environment.timers.every(this.#tickMs, () => this.#onTick())
  }

  /**
   * Starts an election at once if this member is the only voter. No other member can be the leader then, so
   * there is no reason to wait for the election timeout.
   *
   * @param ports - where this member listens. Once elected, it stores them in its log.
   * @returns whether it is the only voter.
   */
  electSelfIfAlone(ports: CoordinatorPorts): boolean {
    const { voters, limits } = this.raft
    if (voters.length !== 1 || voters[0] !== this.#self) return false
    this.#duties.storePorts(ports)
    // Raft has no event that starts an election, so we let its election timer run out.
    for (let ticks = 0; ticks < limits.electionTicksMax && this.raft.role.type === 'follower'; ticks++)
      this.#raftHost.step({ type: 'tick' })
    this.#scheduleIterationEnd()
    return true
  }

  get #nowMs(): number {
    return this.#environment.timers.nowMs()
  }

  // Inputs.

  /**
   * Handles those messages of a peer that pass the checks of admission.ts.
   * @throws {FrameError} if the payload is malformed, or its sender cannot belong to this ensemble.
   */
  onPayload(from: RaftMemberId, batch: CoordinatorMessageBatch): void {
    if (this.#isStopped) return
    const isMember = this.#isMember(from)
    const ownEnsembleId = this.#environment.identity.clusterId ?? NO_ENSEMBLE_ID
    this.#checkSender(from, { ensembleId: batch.ensembleId, ownEnsembleId, isMember })
    const screened = this.#admission.screen(from, batch, {
      ensembleId: ownEnsembleId,
      isSenderMember: isMember,
    })
    // A sender that our log does not list may be a new leader, so we take its address and its Raft messages.
    for (const message of screened.messages)
      if (isMember || message.type === 'raft' || message.type === 'address')
        this.#onPeerMessage(from, message, screened.isOwnDirectoryRejected)
    if (screened.needsGreeting) this.#environment.peers.send(from, GREETING)
    if (from === this.#leader) this.#redials = 0
    this.#scheduleIterationEnd()
  }

  /**
   * Checks the sender of a payload.
   * @throws {FrameError} if the sender cannot belong to this ensemble.
   */
  #checkSender(
    from: RaftMemberId,
    { ensembleId, ownEnsembleId, isMember }: { ensembleId: string; ownEnsembleId: string; isMember: boolean },
  ): void {
    // Reject members of another ensemble: one of them could win an election here, with its foreign log.
    if (ensembleId !== NO_ENSEMBLE_ID && ownEnsembleId !== NO_ENSEMBLE_ID && ensembleId !== ownEnsembleId)
      throw new FrameError(`it belongs to ensemble ${ensembleId}, not ${ownEnsembleId}`)
    // Accept an unknown sender from our own ensemble, because it may have been added by a log entry that we
    // have not received yet. A coordinator that is joining has no ensemble id yet, so it accepts any sender.
    const mayBeUnknownMember =
      ownEnsembleId === NO_ENSEMBLE_ID ? this.#settings.joins === true : ensembleId === ownEnsembleId
    // Accept a coordinator that our settings list, even if it has been removed. If it has lost its data, our
    // greeting stops it from founding a new ensemble.
    const isInSettings =
      ownEnsembleId !== NO_ENSEMBLE_ID && this.#settings.members.some(({ id }) => id === from)
    if (!isMember && !mayBeUnknownMember && !isInSettings)
      throw new FrameError('it is not a member of this ensemble')
  }

  /** Returns the header for a payload that is sent to this peer now. */
  headerFor(peer: RaftMemberId): CoordinatorPayloadHeader {
    const { clusterId, dataId } = this.#environment.identity
    const directories = { sender: dataId, receiver: admittedDirectory(this.raft, peer) }
    return { ensembleId: clusterId ?? NO_ENSEMBLE_ID, directories }
  }

  #isMember(peer: RaftMemberId): boolean {
    return newestMembership(this.raft.memberships).members.some(({ id }) => id === peer)
  }

  /** @param isOwnDirectoryRejected - whether the sender has not admitted our data directory. */
  #onPeerMessage(from: RaftMemberId, message: CoordinatorMessage, isOwnDirectoryRejected: boolean): void {
    switch (message.type) {
      case 'raft':
        this.#raftHost.step({ type: 'message', from, message: message.message })
        break
      case 'forward':
        this.#forwarder.onForwarded(from, message.command)
        break
      case 'rejected':
        this.#forwarder.onLost(message.connection)
        break
      case 'heard':
        for (const session of message.sessions) this.#sessionExpirer.recordActivity(session, this.#nowMs)
        break
      case 'address':
        // Accept an address only from the leader. So a second process with a member's id cannot redirect that
        // member's messages to itself: it cannot be elected, because the votes go to the known address.
        // There is one exception: a new member follows no leader until it is admitted, but it needs the
        // leader's address to report its directory.
        if (from === this.raft.leader || (isOwnDirectoryRejected && this.raft.log.last === 0))
          this.#environment.peers.setAddresses?.([{ id: from, voter: true, address: message.address }])
        break
      default:
        unreachable(message)
    }
  }

  /**
   * Called when messages to this peer, or from it, may have been lost. If the peer is the leader, we dial it
   * again, to find out whether its process has ended.
   *
   * @param isRefused - whether the connection was refused, which means that the peer's process has ended.
   */
  onLinkLost(peer: RaftMemberId, isRefused = false): void {
    if (this.#isStopped) return
    this.#forwarder.onLinkLost(peer)
    if (peer !== this.#leader) return
    if (isRefused) this.#raftHost.step({ type: 'member-gone', member: peer })
    else if (this.#redials < REDIALS_MAX) {
      this.#redials += 1
      // A transport dials only when it has something to send.
      this.#environment.peers.send(peer, GREETING)
      this.#scheduleIterationEnd()
    }
  }

  /** Called by the storage when every write up to this one would survive a power cut. */
  onDurable(write: DiskWriteId): void {
    this.#raftHost.onDurable(write)
  }

  #onTick(): void {
    this.#raftHost.step({ type: 'tick' })
    for (const id of this.#refusedReads.splice(0)) this.#raftHost.askRead(id)
    this.#forwarder.resendLostOpenings()
    const nowMs = this.#nowMs
    if (nowMs - this.#sessionsReportedAtMs >= SESSION_REPORT_INTERVAL_MS) {
      this.#sessionsReportedAtMs = nowMs
      this.#reportActiveSessions(nowMs)
      // A member of an existing ensemble answers a greeting with the ensemble's id. So two members that have
      // lost their data do not found a second ensemble.
      if (this.#admission.mayFoundEnsemble)
        for (const peer of otherVoters(this.raft)) this.#environment.peers.send(peer, GREETING)
    }
    this.#disconnectClientsIfLeaderless(nowMs)
    this.#duties.onTick(nowMs)
    if (this.#overloadDetector.onTick(nowMs, this.leads)) this.#handOverBecauseOverloaded()
    this.#scheduleIterationEnd()
  }

  #handOverBecauseOverloaded(): void {
    if (this.raft.voters.length < 2) return
    this.#environment.logger.warn(
      {},
      'this coordinator gets too little CPU time to lead, and asks another to take over',
    )
    // Mutant: overloaded-leader-stays
    handOverLeadership(this.#raftHost, this.#environment.timers, () => {})
  }

  #reportActiveSessions(nowMs: number): void {
    const sessions = this.#queue.takeActiveSessions()
    if (sessions.length === 0 || this.#leader === null) return
    if (this.#leader !== this.#self) this.#environment.peers.send(this.#leader, { type: 'heard', sessions })
    else for (const session of sessions) this.#sessionExpirer.recordActivity(session, nowMs)
  }

  /**
   * Disconnects the clients if this member has had no leader for too long. It may be cut off from the
   * majority, so the clients should try another coordinator. It waits for two election timeouts, because the
   * first election may end in a split vote.
   */
  #disconnectClientsIfLeaderless(nowMs: number): void {
    if (this.#leaderlessSinceMs === null) return
    const timeoutMs = 2 * this.raft.limits.electionTicksMax * this.#tickMs
    if (nowMs - this.#leaderlessSinceMs < timeoutMs) return
    this.#leaderlessSinceMs = null
    this.#queue.step({ type: 'stop-serving' })
  }

  // Work that is batched until the end of the event loop iteration.

  #scheduleIterationEnd(): void {
    if (this.#isIterationEndScheduled) return
    this.#isIterationEndScheduled = true
    this.#environment.atIterationEnd(this.#onIterationEnd)
  }

  readonly #onIterationEnd = (): void => {
    this.#isIterationEndScheduled = false
    this.#endIteration()
  }

  #endIteration(): void {
    if (this.#isStopped) return
    this.#isEndingIteration = true
    this.#duties.onIterationEnd(this.#nowMs)
    this.#raftHost.propose(this.#forwarder.takeProposals())
    this.#raftHost.endIteration()
    this.#snapshotTaker.takeIfDue()
    this.#updatePeerAddresses()
    this.#isEndingIteration = false
    for (const peer of this.#environment.peers.flush()) this.onLinkLost(peer)
    this.listener.flush()
  }

  /**
   * Passes the members' addresses to the transport as soon as a membership is in the log, because Raft
   * uses it from then on.
   */
  #updatePeerAddresses(): void {
    const { memberships } = this.raft
    if (memberships === this.#membershipsGivenToTransport) return
    this.#membershipsGivenToTransport = memberships
    this.#environment.peers.setAddresses?.(newestMembership(memberships).members)
  }

  // The callbacks of Raft, the forwarder, the request queue and the listener, and their helpers.

  readonly #raftCallbacks: RaftHostCallbacks = {
    send: (to, message) => {
      this.#environment.peers.send(to, { type: 'raft', message })
      if (!this.#isEndingIteration) this.#scheduleIterationEnd()
    },
    commit: (entries) => {
      for (const entry of entries) this.#applyOrFail(`entry ${entry.index}`, () => this.#apply(entry))
    },
    restore: (snapshot) =>
      this.#applyOrFail(`the snapshot of entry ${snapshot.meta.lastIndex}`, () => this.#restore(snapshot)),
    proposed: () => {}, // the outcome is known only when the entry is applied
    rejected: (id) => this.#forwarder.onRejected(id),
    readReady: (token) => this.#queue.step({ type: 'read-index-reached', token }),
    readRefused: (id) => this.#refusedReads.push(id),
    roleChanged: (role, term, leader) => {
      this.#environment.logger.info({ role, term, leader }, 'role')
      if (leader === null) this.#leaderlessSinceMs ??= this.#nowMs
      else this.#leaderlessSinceMs = null
      if (role === 'leader') this.#sessionExpirer.becomeLeader(this.#nowMs)
      else this.#sessionExpirer.stopLeading()
      if (leader !== null && leader !== this.#leader) this.#elections += 1
      this.#leader = leader
      this.#forwarder.onLeaderChange(leader, term)
      this.#environment.onLeading?.(role === 'leader' ? term : null)
    },
    scheduleIterationEnd: () => this.#scheduleIterationEnd(),
    failed: (error) => this.fail(error),
  }

  /**
   * Runs `apply`, which decodes and applies a log entry or a snapshot. If the data cannot be decoded, this
   * member fails. It must not skip the data, because its znodes would then differ from those of the other
   * members.
   */
  #applyOrFail(description: string, apply: () => void): void {
    if (this.#failure !== null) return
    try {
      apply()
    } catch (cause) {
      if (!(cause instanceof JuteError)) throw cause
      const problem = `${description} of the log cannot be read (${cause.message})`
      const advice = 'a newer version of this program may have written it: start that one'
      this.fail(new Error(`${problem}; ${advice}`, { cause }))
    }
  }

  /**
   * Applies an entry. Our clients then get its watch events first, then its reply, then the answers to reads
   * that waited for it.
   */
  #apply(entry: LogEntry): void {
    const { command, result } = this.#machine.apply(entry)
    this.#updateIdentity()
    this.#sessionExpirer.onApplied(command, result, this.#nowMs)
    this.#forwarder.onApplied(command)
    this.#duties.onApplied(result)
    this.#queue.step({ type: 'applied', command, result })
  }

  #restore(snapshot: StoredSnapshot): void {
    this.#machine.restore(snapshot)
    this.#updateIdentity()
    this.#queue.step({ type: 'restored', tree: this.#machine.tree })
  }

  /**
   * Lets a client on this machine change the set of coordinators (`reconfig`) without an ACL check, if no
   * administrator is configured. Otherwise nobody could do it, because the ACL of `/zookeeper/config` allows
   * only administrators. A command with `identities: null` skips the ACL check.
   */
  #withOperatorRights(command: ZnodeCommand): ZnodeCommand {
    const { op, owner } = command
    if (op.type !== 'reconfig' || owner === null) return command
    const { trusted, superDigest } = this.#settings
    const isLocalOperator =
      trusted === undefined && superDigest === undefined && this.listener.isLocal(owner.connection)
    return isLocalOperator ? { ...command, identities: null } : command
  }

  /**
   * Binds the data directory to this ensemble. This member fails if the directory belongs to another
   * ensemble: the data of two ensembles must never mix.
   */
  #updateIdentity(): void {
    const { identity } = this.#environment
    const { ensemble } = this.#machine
    try {
      if (ensemble !== null) identity.adoptCluster(ensemble.id)
    } catch (error) {
      this.fail(asError(error))
    }
  }

  readonly #forwarderServices: CommandForwarderServices = {
    sendCommand: (leader, command) => this.#environment.peers.send(leader, { type: 'forward', command }),
    sendRejected: (member, connection) =>
      this.#environment.peers.send(member, { type: 'rejected', connection }),
    renewSession: (session) => this.#sessionExpirer.recordActivity(session, this.#nowMs),
    closeClient: (connection) => this.listener.drop(connection),
    scheduleIterationEnd: () => this.#scheduleIterationEnd(),
    wallMs: () => this.#environment.wallMs(),
  }

  readonly #queueOutbox: RequestQueueOutbox = {
    forward: (command) => this.#forwarder.forward(this.#withOperatorRights(command)),
    askReadIndex: (token) => this.#raftHost.askRead(asReadIndexRequestId(token)),
    connected: (connection, session, timeoutMs) => this.listener.connected(connection, session, timeoutMs),
    refused: (connection) => this.listener.refused(connection),
    reply: (connection, xid, zxid, err, response) =>
      this.listener.reply(connection, xid, zxid, err, response),
    notify: (connection, event) => this.listener.notify(connection, event),
    pause: (connection) => this.listener.pause(connection),
    resume: (connection) => this.listener.resume(connection),
    close: (connection) => {
      this.#forwarder.forgetConnection(connection)
      this.listener.close(connection)
    },
  }

  readonly #listenerServices: ZookeeperListenerServices = {
    step: (event: RequestQueueEvent) => {
      if (event.type === 'connection-lost') this.#forwarder.forgetConnection(event.connection)
      this.#queue.step(event)
    },
    // Accept new clients even during an election, because the other coordinators have no leader either.
    // Refuse them before the ensemble is founded, after a failure, and once we have had no leader for so long
    // that we have disconnected all clients.
    takesClients: () =>
      this.isServing ||
      (this.#leaderlessSinceMs !== null && this.#machine.ensemble !== null && this.#failure === null),
    isServing: () => this.isServing,
    isFull: () => this.#isTreeFull(),
    sessionCount: () => this.#machine.tree.sessions.size,
    znodeData: (path) => this.#machine.tree.nodes.get(path)?.data ?? null,
    nextConnection: () => this.#nextConnectionNumber(),
    passwordOf: (session) => this.#environment.crypto.passwordOf(this.#ensemble, session),
    isPasswordOf: (session, password) =>
      this.#environment.crypto.isPasswordOf(this.#ensemble, session, password),
    view: () => ({
      facts: collectZookeeperServerFacts(this.#statusSource),
      processFacts: this.#environment.processFacts ?? EMPTY_PROCESS_FACTS,
      sessions: [...this.#machine.tree.sessions.values()],
      watches: this.#watches,
      wallOffsetMs: this.#environment.wallMs() - this.#nowMs,
    }),
    scheduleIterationEnd: () => this.#scheduleIterationEnd(),
  }

  #isTreeFull(): boolean {
    const { treeBytesMax = DEFAULT_TREE_BYTES_MAX } = this.#settings
    const isFull = treeMemoryBytes(this.#machine.tree) >= treeBytesMax
    if (isFull && !this.#wasTreeFull)
      this.#environment.logger.error(
        { treeBytesMax, znodes: this.#machine.tree.nodes.size },
        'the tree has reached its memory limit: only the cluster itself can add to it. Delete znodes, or raise --max-tree-bytes at all members',
      )
    this.#wasTreeFull = isFull
    return isFull
  }

  /** Returns the number for a new client connection, or null if reserving it on disk has failed. */
  #nextConnectionNumber(): number | null {
    try {
      return this.#connectionNumbers.next()
    } catch (error) {
      this.fail(asError(error))
      return null
    }
  }

  get #ensemble(): EnsembleIdentity {
    const { ensemble } = this.#machine
    if (ensemble === null) throw new Error('a session needs a password, but the ensemble is not founded yet')
    return ensemble
  }

  // Read-only access to the state.

  get raft(): RaftNodeState {
    return this.#raftHost.raft
  }

  /** The znode tree. Do not keep a reference: a snapshot from the leader replaces this object. */
  get tree(): ZnodeTree {
    return this.#machine.tree
  }

  get watches(): ConnectionWatchRegistry {
    return this.#watches
  }

  /** The index and term of the last applied entry. */
  get applied(): SnapshotMeta {
    return this.#machine.applied
  }

  get leads(): boolean {
    return this.#leader === this.#self
  }

  /** Whether this member can open sessions now. During an election it cannot, but lets new clients wait. */
  get isServing(): boolean {
    return this.#leader !== null && this.#machine.ensemble !== null && this.#failure === null
  }

  get #statusSource(): MemberStatusSource {
    return {
      raft: this.raft,
      machine: this.#machine,
      watches: this.#watches,
      listener: this.listener,
      elections: this.#elections,
      upMs: this.#nowMs - this.#startedMs,
      serving: this.isServing,
      admission: this.#admission.problem,
      failure: this.#failure,
    }
  }

  status(): CoordinatorMemberStatus {
    return buildMemberStatus(this.#statusSource)
  }

  // Shutdown.

  /** Stops this member after an error that makes it unreliable. The process stays up to report the error. */
  fail(error: Error): void {
    if (this.#failure !== null || this.#isStopped) return
    this.#failure = error
    this.#environment.logger.error({ err: error }, 'this member no longer takes part')
    this.#stopParts()
    this.#environment.onFailure(error)
  }

  /**
   * If this member leads, transfers the leadership. `done` is called when it no longer leads, or when the
   * transfer has timed out.
   */
  handOver(done: () => void): void {
    handOverLeadership(this.#raftHost, this.#environment.timers, done)
    this.#scheduleIterationEnd()
  }

  /** Stops this member, and closes its clients' connections. Idempotent. */
  stop(): void {
    if (this.#isStopped) return
    this.#isStopped = true
    this.#stopParts()
  }

  #stopParts(): void {
    this.#ticker?.cancel()
    this.#raftHost.stop()
    this.#snapshotTaker.stop()
    this.listener.stop()
    this.#environment.onLeading?.(null)
  }
}
