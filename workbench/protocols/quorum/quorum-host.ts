/**
 * A member of a Raft group in a server (`--replication raft`, `raft-lease`, `raft-quorum-leases`). Writes
 * are commands in a log that Raft replicates, and each replica applies committed ones to the same kind of
 * store that a chain has. The coordinator's `RaftHost` and `RaftStorage` run the core; this file connects
 * them to the data server.
 */

import { newFailure, validateWriteFields } from '../../../chain/commands/validation.ts'
import type { ReplicaRecord } from '../../../chain/events.ts'
import { CHAIN_LIMITS, checkChainLimits } from '../../../chain/extensions/limits.ts'
import type { ProgramRunner } from '../../../chain/extensions/programs/programs.ts'
import type { ChainLimits } from '../../../chain/limits.ts'
import { RaftHost, type RaftHostCallbacks } from '../../../coordinator/process/raft-host.ts'
import type { LogEntry, SnapshotMeta } from '../../../coordinator/raft/entry.ts'
import type {
  ProposalRejectReason,
  RaftProposal,
  RaftRoleName,
  Rng,
} from '../../../coordinator/raft/events.ts'
import {
  asLogIndex,
  asProposalId,
  asRaftMemberId,
  type LogIndex,
  type ProposalId,
  type RaftMemberId,
} from '../../../coordinator/raft/ids.ts'
import type { AppendEntries, RaftMessage, SnapshotChunk } from '../../../coordinator/raft/messages.ts'
import { answerReadIndexUnderLease } from '../../../coordinator/raft/read-index.ts'
import { sendCommitIndexToFollower } from '../../../coordinator/raft/replication.ts'
import { trimRaftLogToBytes } from '../../../coordinator/raft/snapshot.ts'
import type { LeaderState, RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { Failure, WriteResult } from '../../../protocol/commands.ts'
import { openedSession } from '../../../protocol/entry.ts'
import {
  asEpoch,
  asMillis,
  asSeq,
  asServerId,
  type LogPosition,
  type Millis,
  type RequestId,
} from '../../../protocol/ids.ts'
import { invariant, unreachable } from '../../../protocol/invariants.ts'
import { ShortLivedMap } from '../../../protocol/short-lived-map.ts'
import type { ReplicaStatus } from '../../../protocol/status.ts'
import { BaseHost, type ProtocolEvent } from '../../../server/data/hosting/base-host.ts'
import type { ReplicaHostOptions } from '../../../server/data/hosting/host-options.ts'
import type { ReplicaHost, ReplicaHostEvent } from '../../../server/data/hosting/replica-host.ts'
import { CommandApplier } from './command-applier.ts'
import { decodeQuorumCommand, encodeQuorumCommand, type QuorumCommand } from './commands.ts'
import { LeaderGarbageCollector } from './garbage-collector.ts'
import { configWithLeader, termToEpoch } from './group-config.ts'
import { HandOverBackoff } from './hand-over-backoff.ts'
import { LeaderLease, NoVotePromise } from './leader-lease.ts'
import {
  FOLLOWER_LIVENESS_WINDOW_MS,
  type LeaseHolders,
  NO_VOTE_PROMISE_MS_MAX,
  QUORUM_RAFT_LIMITS,
  QUORUM_TIMING,
} from './limits.ts'
import { type PendingWrite, PendingWrites } from './pending-writes.ts'
import { QuorumLog } from './quorum-log.ts'
import { RaftTicker } from './raft-ticker.ts'
import { ReadLease, type ReadLeaseRequest } from './read-lease.ts'
import { ReadLeaseGrantor } from './read-lease-grantor.ts'
import { ReadRoundPace } from './read-round-pace.ts'
import { QuorumReadHandler } from './reads.ts'
import { hardStateWithTermAtLeast, type RecoveredQuorumLog, recoverQuorumLog } from './recover.ts'
import { raftCommandToStoreEntry } from './state-machine.ts'
import { QuorumSnapshotStore, replaceStoreFromSnapshot } from './store-snapshot.ts'
import { QUORUM_CODEC, type QuorumMessage } from './wire.ts'

interface QuorumOptions extends ReplicaHostOptions {
  readonly leases: LeaseHolders
  readonly rng: Rng
}

/** A command that this leader has proposed, or will propose at the end of this iteration. */
interface OwnProposal extends RaftProposal, PendingWrite {
  /** The request to answer. It is null for cleanup commands, and for the entries of earlier leaders. */
  readonly request: RequestId | null
  /** The term of its entry, or 0 until it has one. */
  term: number
}

type WriteEvent = Extract<ReplicaHostEvent, { type: 'write' }>

export class QuorumHost extends BaseHost<QuorumMessage> {
  readonly limits: ChainLimits
  readonly programRunner: ProgramRunner
  readonly applier = new CommandApplier(this.server.scheduler)
  readonly #self: RaftMemberId
  readonly #rng: Rng
  readonly #leases: LeaseHolders
  readonly #log: QuorumLog
  readonly #readRoundPace = new ReadRoundPace()
  readonly #lease = new LeaderLease()
  readonly #reads: QuorumReadHandler
  readonly #garbageCollector = new LeaderGarbageCollector()
  readonly #snapshots: QuorumSnapshotStore
  readonly #noVotePromise = new NoVotePromise()
  readonly #grantor = new ReadLeaseGrantor(this.#noVotePromise)
  readonly #readLease = new ReadLease()
  readonly #handOverBackoff = new HandOverBackoff()
  /** When each other member last sent a message. */
  readonly #heardAt = new Map<RaftMemberId, Millis>()
  #ticker: RaftTicker | null = null
  #recovered: RecoveredQuorumLog | null = null
  /** The manager's configuration, with which the group was formed. */
  #group: ChainConfig | null = null
  /** `#group` with the last known leader first, or null until a leader is known. */
  #config: ChainConfig | null = null
  #raftHost: RaftHost | null = null
  #hasStorageFailed = false
  #nowMs = asMillis(0)
  wallMs = asMillis(0)
  /** When a strong read, or a follower's request for a read index or a read lease, last arrived. */
  #readAtMs = Number.NEGATIVE_INFINITY
  #proposedAtMs = Number.NEGATIVE_INFINITY
  /** The proposals of this iteration. Their ids are their positions here. */
  #newProposals: OwnProposal[] = []
  #proposalCount = 0
  /** The proposals that are in the log and not applied yet, by index. */
  readonly #proposalsByIndex = new ShortLivedMap<number, OwnProposal>()
  readonly #pendingWrites = new PendingWrites()
  #appliedWriteCount = 0

  constructor(options: QuorumOptions) {
    super(options, QUORUM_CODEC)
    this.#self = asRaftMemberId(options.self)
    this.#rng = options.rng
    this.#leases = options.leases
    this.limits = checkChainLimits({ ...CHAIN_LIMITS, ...options.limits })
    this.programRunner = options.programRunner
    this.#reads = new QuorumReadHandler({ quorumHost: this, limits: this.limits })
    this.#snapshots = new QuorumSnapshotStore(
      this.store,
      () => this.raft?.log.base.lastIndex ?? 0,
      (follower) => this.#isAlive(follower),
    )
    this.#log = new QuorumLog({
      persist: (record) => this.persist(record),
      release: (position) => this.releaseRecords(position),
    })
  }

  // State that the server and the read path use.

  /**
   * The state of the Raft core. It is null until the first configuration has named the group's members, and
   * after the disk has failed.
   */
  get raft(): RaftNodeState | null {
    return this.#hasStorageFailed ? null : (this.#raftHost?.raft ?? null)
  }

  /**
   * The configuration for clients, with the leader first. Its epoch grows with each new leader, as a chain's
   * epoch does.
   */
  get config(): ChainConfig | null {
    return this.#config ?? this.#group
  }

  get held(): ReplicaHost['held'] {
    const { raft } = this
    const term = raft?.term ?? this.#recovered?.stored.hardState.term ?? 0
    if (term === 0) return null
    const { applied: at } = this.store.meta
    return { epoch: this.config?.epoch ?? termToEpoch(term), last: raft?.log.last ?? at.seq, commit: at.seq }
  }

  get writesOrdered(): number {
    return this.#proposalCount
  }

  get nowMs(): Millis {
    return this.#nowMs
  }

  /** The end of the leader's lease, or 0 if this member does not lead or leases are off. */
  get leaseUntilMs(): number {
    return this.#leases !== 'none' && this.raft?.role.type === 'leader' ? this.#lease.endsAtMs : 0
  }

  /** Whether this member is the leader, has its lease, and knows what earlier leaders committed (Raft §8). */
  get leadsUnderLease(): boolean {
    const { raft } = this
    if (raft?.role.type !== 'leader' || raft.commit < raft.role.noopIndex) return false
    // Mutant: leads-after-lease
    return this.#nowMs < this.leaseUntilMs
  }

  /** Whether this member has a read lease, so that its log has every committed entry. */
  get holdsReadLease(): boolean {
    // Mutant: reads-after-read-lease
    return this.#nowMs < this.#readLease.endsAtMs
  }

  get isIdle(): boolean {
    const { raft } = this
    if (raft === null) return true
    if (this.#isRecent(this.#readAtMs) || this.#reads.waiting > 0) return false
    if (raft.role.type !== 'leader') return this.#ticker?.followsIdleLeader(this.#nowMs) === true
    return raft.commit === raft.log.last && !this.#isRecent(this.#proposedAtMs)
  }

  #isRecent(atMs: number): boolean {
    return this.#nowMs - atMs < QUORUM_TIMING.idleAfterMs
  }

  get tickMsMax(): number | undefined {
    return this.#hasStorageFailed ? undefined : this.#ticker?.timerIntervalMs(this.#nowMs)
  }

  /** When this member last knew that its leader still led, or null if unknown. Bounded-age reads use it. */
  get leaderConfirmedAtMs(): number | null {
    const { raft } = this
    if (raft === null) return null
    return raft.role.type === 'leader' ? this.#lease.confirmedAtMs : (this.#ticker?.leaderHeardAtMs ?? null)
  }

  get status(): ReplicaStatus {
    const { raft, store, config } = this
    const last = asSeq(raft?.log.last ?? 0)
    const durable = asSeq(raft?.writes.durableLast ?? 0)
    const commit = store.meta.applied.seq
    const remainingMs = Math.max(this.leaseUntilMs, this.#readLease.endsAtMs) - this.#nowMs
    const leaseMs = Math.max(0, Math.round(Math.min(remainingMs, NO_VOTE_PROMISE_MS_MAX[this.#leases])))
    return {
      chain: this.chain,
      role: raft?.role.type ?? 'none',
      epoch: config?.epoch ?? 0,
      members: config?.members ?? [],
      serving: raft !== null && raft.leader !== null,
      last,
      durable,
      commit,
      dirty: Math.max(0, last - commit),
      keys: store.keyCount,
      sessions: store.sessionCount,
      isLeaseValid: leaseMs > 0,
      leaseMs,
      receivingSnapshot: this.#log.isHoldingRecords || raft?.incoming != null,
      waitingReads: this.#reads.waiting,
      counters: { writes: this.#appliedWriteCount, ...this.#reads.counters },
    }
  }

  // Recovery and events.

  restore(records: readonly ReplicaRecord[]): void {
    this.#recovered = recoverQuorumLog(this, this.#log, records)
  }

  /** Forms the group with the first configuration. Its members never change. */
  #onConfig(config: ChainConfig): void {
    const isMember = config.members.some(({ server }) => asRaftMemberId(server) === this.#self)
    if (this.#raftHost !== null || !isMember || this.#hasStorageFailed) return
    // A group that is new here has no log to recover.
    this.#recovered ??= recoverQuorumLog(this, this.#log, [])
    const { storage, stored } = this.#recovered
    const { retainedBytesMax } = this.limits
    this.#group = config
    if (config.members.length > 1)
      this.#noVotePromise.onStart(this.#nowMs, NO_VOTE_PROMISE_MS_MAX[this.#leases])
    this.#raftHost = new RaftHost({
      self: this.#self,
      voters: config.members.map(({ server }) => asRaftMemberId(server)),
      membership: null,
      limits: { ...QUORUM_RAFT_LIMITS, retainedBytesMax },
      hasEagerFollowers: false,
      readsSkipDisk: true,
      hardState: hardStateWithTermAtLeast(stored.hardState, this.#snapshots.newest),
      entries: stored.entries,
      storage,
      snapshots: this.#snapshots,
      rng: this.#rng,
      callbacks: this.#raftCallbacks,
    })
    this.#ticker = new RaftTicker(this.server, this.#raftHost, this.#nowMs)
  }

  protected run(event: ProtocolEvent<QuorumMessage>): void {
    switch (event.type) {
      case 'clock':
        this.#nowMs = event.nowMs
        this.wallMs = event.wallMs
        return
      case 'tick':
        return this.#onTick()
      case 'message':
        return this.#onMessage(asRaftMemberId(event.from), event.message)
      case 'write':
        return this.#onWrite(event)
      case 'read':
        if (event.options.consistency.type === 'strong') this.#readAtMs = this.#nowMs
        return this.#reads.onRead(event)
      case 'durable':
        if (this.#log.takeDurableCancellation(event.position.seq)) this.flushStore()
        return this.#withRaftHost((host) =>
          this.#recovered?.storage.onDurable(event.position.seq, (write) => host.onDurable(write)),
        )
      case 'store-flushed':
        return this.#hasStorageFailed ? undefined : this.#log.onStoreFlushed()
      case 'config':
        return this.#onConfig(event.config)
      case 'storage-failed':
        return this.#onStorageFailed(event.reason)
      case 'flush':
        return this.#onFlush()
      case 'peer-down':
        return this.#withRaftHost(() => this.#ticker?.checkLeader(this.#nowMs))
      case 'lease':
      case 'session-lost':
      case 'incarnation':
        return // Raft needs no coordinator
      case 'damaged':
        return this.stopForDamage() // a member that was emptied would forget its promises
      case 'space':
        return // the Raft protocols have no limits on disk space
      case 'returned':
      case 'changes':
        return // the Raft protocols support neither client caches nor the changefeed
      default:
        return unreachable(event)
    }
  }

  get loggedBytes(): number {
    return this.raft?.log.totalBytes ?? 0
  }

  retain(bytesMax: number): void {
    if (this.raft !== null) trimRaftLogToBytes(this.raft, bytesMax)
  }

  onWoke(atMs: Millis): void {
    this.#lease.onWoke(atMs)
    this.#readLease.onWoke(atMs)
  }

  /**
   * Calls `run`, unless the group is not formed or the disk has failed. It then checks that this member has
   * kept its promise not to vote, and updates its lease.
   */
  #withRaftHost(run: (raftHost: RaftHost) => void): void {
    const raftHost = this.#raftHost
    if (raftHost === null || this.#hasStorageFailed) return
    const { raft } = raftHost
    const { term, votedFor } = raft
    run(raftHost)
    if (raft.votedFor !== null && (raft.votedFor !== votedFor || raft.term !== term))
      invariant(
        'PromiseKept',
        !this.#noVotePromise.holds(this.#nowMs),
        () => `${this.#self} votes in term ${raft.term}`,
      )
    this.#lease.observe(raft, this.#nowMs)
    this.#readLease.applyWaitingGrants(raft, this.#nowMs)
  }

  #onTick(): void {
    this.#withRaftHost(() => this.#ticker?.onTimer(this.#nowMs))
    this.#reads.retry()
    const { raft } = this
    if (raft?.role.type !== 'leader') return
    this.#grantor.onTick(raft.log.last, this.#nowMs)
    const isSendingSnapshot = [...raft.role.progress.values()].some(({ mode }) => mode.type === 'snapshot')
    if (!isSendingSnapshot) this.#snapshots.drop()
    if (raft.commit < raft.role.noopIndex) return
    const cleanups = this.#garbageCollector.takeDueCommands(this.store, this.limits, this.#nowMs, this.wallMs)
    for (const command of cleanups) this.#propose(command, null)
    if (this.server.replicas.size > 1) this.#handOverToFirstMember(raft.role, raft.log.last)
  }

  /**
   * Spreads the leaders of several groups over the servers, as the heads of chains are spread. The manager
   * lists a different server first in each group, and a leader hands over to it (Raft thesis §3.10).
   * Only an idle leader does so, because writes are refused meanwhile, and reads renew the no-vote promises.
   */
  #handOverToFirstMember(leader: LeaderState, last: LogIndex): void {
    const first = asRaftMemberId(this.#group?.members[0]?.server ?? this.#self)
    if (!this.#isAlive(first)) return this.#handOverBackoff.postpone(this.#nowMs)
    if (
      !this.isIdle ||
      leader.progress.get(first)?.match !== last ||
      !this.#handOverBackoff.tryBegin(this.#nowMs)
    )
      return
    this.#withRaftHost((host) => host.step({ type: 'transfer-leadership', to: first }))
  }

  #isAlive(member: RaftMemberId): boolean {
    return this.#nowMs - (this.#heardAt.get(member) ?? Number.NEGATIVE_INFINITY) < FOLLOWER_LIVENESS_WINDOW_MS
  }

  #onMessage(from: RaftMemberId, { message, promiseMs, isIdle }: QuorumMessage): void {
    const nowMs = this.#nowMs
    this.#withRaftHost((host) => {
      const { raft } = host
      if (!raft.voters.includes(from)) return
      if (message.type === 'read-lease-request') return this.#grantReadLease(host, from, message)
      if (message.type === 'read-lease-grant') return this.#readLease.onGrant(raft, message, nowMs)
      if (this.#noVotePromise.forbids(message, nowMs)) return
      this.#heardAt.set(from, nowMs)
      // The election timeout begins again at this message, so the overdue ticks must pass first.
      if (raft.role.type !== 'leader') this.#ticker?.catchUp(nowMs)
      if (message.type === 'read-index-request') {
        this.#readAtMs = nowMs
        if (message.term <= raft.term && this.leadsUnderLease)
          return answerReadIndexUnderLease(raft, from, message, host)
      }
      host.step({ type: 'message', from, message })
      if (!isLeaderMessage(message) || raft.leader !== from || raft.term !== message.term) return
      this.#noVotePromise.promise(nowMs, promiseMs)
      this.#ticker?.onLeaderHeard(nowMs, isIdle)
    })
  }

  #send(to: RaftMemberId, message: RaftMessage): void {
    if (!isLeaderMessage(message)) return this.#sendWithoutPromise(to, message)
    const promiseMs = this.#lease.onSend(message, this.#nowMs, this.#wantedPromiseMs())
    this.send(asServerId(to), { message, promiseMs, isIdle: this.isIdle })
  }

  #sendWithoutPromise(to: RaftMemberId, message: QuorumMessage['message']): void {
    this.send(asServerId(to), { message, promiseMs: 0, isIdle: false })
  }

  /** Returns the promise not to vote that the leader needs from its followers. Without readers, it is 0. */
  #wantedPromiseMs(): number {
    if (this.#ticker === null || !this.#isRecent(this.#readAtMs)) return 0
    const ownMs = this.#ticker.timeouts.promiseMs(this.#lease.roundTripMs)
    return Math.min(ownMs + this.#grantor.extraPromiseMs(this.#nowMs), NO_VOTE_PROMISE_MS_MAX[this.#leases])
  }

  #onFlush(): void {
    this.#withRaftHost((host) => {
      host.propose(this.#newProposals)
      this.#newProposals = []
      this.#reads.requestReadIndex((id) => host.askRead(id))
      host.endIteration()
      this.#readRoundPace.onFlush(host.raft, this, host)
      if (this.#leases !== 'quorum') return
      if (host.raft.role.type === 'leader') this.#updateHolders(host)
      else this.#renewReadLease(host.raft)
    })
  }

  override onStoreFlushed(at: LogPosition): void {
    // The store keeps Raft's log index as its seq, and Raft's term as its epoch.
    const meta = { lastIndex: at.seq as number, lastTerm: at.epoch as number } as SnapshotMeta
    this.#withRaftHost((host) => {
      const { log } = host.raft
      // The flushed store serves as Raft's snapshot. Ignore the flush if it is not newer than the current
      // snapshot. Also ignore it if the store's content came from the leader's snapshot, which has its own
      // log record.
      if (meta.lastIndex > log.snapshot.lastIndex && log.termAt(meta.lastIndex) === meta.lastTerm)
        host.onSnapshotTaken(meta)
    })
  }

  checkpointRecords(): readonly ReplicaRecord[] | null {
    const log = this.raft?.log
    const storage = this.#recovered?.storage
    if (log === undefined || storage === undefined || this.#log.isHoldingRecords) return null
    const { snapshot, last } = log
    const entries = log.slice(asLogIndex(snapshot.lastIndex + 1), last)
    return this.#log.capture(() => storage.appendWholeState(snapshot, entries))
  }

  #onStorageFailed(reason: string): void {
    this.#hasStorageFailed = true
    this.#abandonWrites(`has left the quorum: ${reason}`)
    for (const { id } of this.#newProposals) this.#reject(id, this.#notServing())
    this.#newProposals = []
    this.#reads.failAll(this.#notServing())
  }

  // Quorum leases (docs/internals/other-protocols.md).

  /** Asks the leader for a read lease, if this follower has readers. */
  #renewReadLease(raft: RaftNodeState): void {
    if (raft.leader === null || this.#ticker === null || !this.#isRecent(this.#readAtMs)) return
    const request = this.#readLease.takeDueRequest(raft, this.#nowMs, this.#ticker.timeouts)
    if (request !== null) this.#sendWithoutPromise(raft.leader, request)
  }

  #grantReadLease(host: RaftHost, from: RaftMemberId, request: ReadLeaseRequest): void {
    if (host.raft.role.type !== 'leader') return // the follower will ask the next leader
    const nowMs = this.#nowMs
    // Mutant: lease-request-is-no-read
    this.#readAtMs = nowMs
    const leaderLeaseMs = this.leadsUnderLease ? this.leaseUntilMs - nowMs : 0
    const grant = this.#grantor.grant(host.raft, from, request, { nowMs, leaderLeaseMs })
    this.#requireHolders(host)
    this.#sendWithoutPromise(from, grant)
  }

  /** Makes commits wait for the followers whose leases may still run, and returns these followers. */
  #requireHolders(host: RaftHost): readonly RaftMemberId[] {
    const followers = this.#grantor.holders(this.#nowMs)
    host.step({ type: 'require-followers', followers })
    return followers
  }

  /** Stops waiting for leases that have ended, and sends the commit index to the holders, whose reads wait. */
  #updateHolders(host: RaftHost): void {
    // Mutant: holder-waits-for-heartbeat
    for (const holder of this.#requireHolders(host))
      sendCommitIndexToFollower(host.raft, holder, host.raft.commit, host)
  }

  // Writes.

  #onWrite({ request, owner, identity, command, randomSessionId }: WriteEvent): void {
    const { raft } = this
    if (raft === null) return this.reply(request, this.#notServing())
    if (raft.role.type !== 'leader') return this.reply(request, this.#notLeader())
    const refusal = validateWriteFields(command, this.limits)
    if (refusal !== null) return this.reply(request, refusal)
    if (this.applier.count >= this.limits.dirtyEntriesMax) return this.reply(request, this.#overloaded())
    const results = identity === null ? null : this.store.results(identity.session)
    if (identity !== null && results?.owner === owner) {
      this.#garbageCollector.onSessionUsed(identity.session, this.#nowMs)
      const result = results.result(identity.requestNumber)
      if (result !== null) return this.reply(request, result)
    }
    const write = { type: 'write', wallMs: this.wallMs, owner, identity, command } as const
    const decoded = randomSessionId === undefined ? write : { randomSessionId, ...write }
    // Mutant: replicates-repeats
    const original = this.#pendingWrites.originalOf(decoded)
    if (original === null) return this.#propose(decoded, request)
    original.repeats ??= []
    original.repeats.push(request)
  }

  /** Answers the request of a proposal, and the requests that have repeated it. */
  #answer(proposal: OwnProposal, answer: WriteResult | Failure): void {
    this.#pendingWrites.delete(proposal)
    if (proposal.request !== null) this.reply(proposal.request, answer)
    if (proposal.repeats !== null) for (const request of proposal.repeats) this.reply(request, answer)
  }

  /** Treats the unapplied entries of earlier leaders as pending writes, because their clients will retry. */
  #inheritWrites({ log }: RaftNodeState): void {
    const applied = Math.max(this.store.meta.applied.seq, log.base.lastIndex)
    for (const { index, term, command } of log.slice(asLogIndex(applied + 1), log.last)) {
      if (command === null) continue
      const decoded = decodeQuorumCommand(command)
      const proposal = { id: asProposalId(0), command, decoded, request: null, repeats: null, term }
      this.#proposalsByIndex.set(index, proposal)
      this.#pendingWrites.add(proposal)
    }
  }

  #propose(decoded: QuorumCommand, request: RequestId | null): void {
    const id = asProposalId(this.#newProposals.length)
    this.#proposalCount++
    this.#proposedAtMs = this.#nowMs
    const proposal = { id, command: encodeQuorumCommand(decoded), decoded, request, repeats: null, term: 0 }
    this.#newProposals.push(proposal)
    this.#pendingWrites.add(proposal)
  }

  #reject(id: ProposalId, answer: Failure): void {
    const proposal = this.#newProposals[id]
    if (proposal === undefined || proposal.request === null) this.#garbageCollector.onCommandEnded()
    else this.#answer(proposal, answer)
  }

  #onRejected(id: ProposalId, reason: ProposalRejectReason): void {
    switch (reason) {
      case 'not-leader':
      case 'transferring':
      case 'change-pending': // a group's members never change
      case 'not-one-change':
        return this.#reject(id, this.#notLeader())
      case 'overloaded':
        return this.#reject(id, this.#overloaded())
      case 'too-large':
        return this.#reject(
          id,
          newFailure('TOO_LARGE', `${this.chain}: the command is too large for one entry`),
        )
      default:
        return unreachable(reason)
    }
  }

  #overloaded(): Failure {
    return newFailure('OVERLOADED', `${this.chain}: too many writes wait for their commit; try again later`)
  }

  #notServing(): Failure {
    return newFailure('NOT_SERVING', `${this.#self} takes no part in ${this.chain}`)
  }

  #notLeader(): Failure {
    return newFailure('NOT_HEAD', `${this.#self} is not the leader of ${this.chain}`)
  }

  /**
   * Fails the pending writes when this member stops being the leader. A later leader may still commit them.
   */
  #abandonWrites(reason: string): void {
    const proposals = [...this.#proposalsByIndex.values()]
    this.#proposalsByIndex.clear()
    const message = `${this.#self} ${reason}; the write may have happened`
    for (const proposal of proposals) this.#answer(proposal, newFailure('CONNECTION_LOST', message))
  }

  #onCommit(entries: readonly LogEntry[]): void {
    for (const { term, index, command } of entries) {
      const at = { epoch: asEpoch(term), seq: asSeq(index) }
      const decoded =
        this.#proposalAt(at)?.decoded ?? (command === null ? null : decodeQuorumCommand(command))
      const mayBeLong = decoded?.type === 'write' && decoded.command.type === 'call'
      // `applier.run` would make the same choice. Checking here saves a closure for each entry.
      if (this.applier.count === 0 && !mayBeLong) this.#apply(at, decoded)
      else this.applier.run(() => this.#apply(at, decoded), { mayBeLong })
    }
  }

  /** Returns the proposal that became this entry, unless the entry is another leader's. */
  #proposalAt({ epoch, seq }: LogPosition): OwnProposal | null {
    const proposal = this.#proposalsByIndex.get(seq)
    return proposal?.term === epoch ? proposal : null
  }

  #apply(at: LogPosition, command: QuorumCommand | null): void {
    // A snapshot from the leader may have replaced the store while this command was queued.
    if (this.#hasStorageFailed || at.seq <= this.store.meta.applied.seq) return
    try {
      this.#applyNext(at, command)
    } catch (error) {
      this.stopAtDamagedRow(error)
    }
  }

  #applyNext(at: LogPosition, command: QuorumCommand | null): void {
    const { entry, answer } = raftCommandToStoreEntry(this.store, at, command, this)
    this.store.apply(entry)
    this.#reads.onApplied(at.seq)
    if (command !== null && command.type !== 'write') this.#garbageCollector.onCommandEnded()
    const opened = openedSession(entry)
    if (opened !== null) this.#garbageCollector.onSessionUsed(opened, this.#nowMs)
    const proposal = this.#proposalAt(at)
    if (proposal === null) return
    this.#proposalsByIndex.delete(at.seq)
    if (proposal.request !== null) this.#appliedWriteCount++
    if (answer !== null) this.#answer(proposal, answer)
  }

  // Effects that the Raft core requests.

  readonly #raftCallbacks: RaftHostCallbacks = {
    send: (to, message) => this.#send(to, message),
    commit: (entries) => this.#onCommit(entries),
    proposed: (id, { index, term }) => {
      const proposal = this.#newProposals[id]
      if (proposal === undefined) return
      proposal.term = term
      this.#proposalsByIndex.set(index, proposal)
    },
    rejected: (id, reason) => this.#onRejected(id, reason),
    readReady: (id) => this.applier.run(() => this.#reads.onReady(id), { mayBeLong: false }),
    readRefused: (id) => this.#reads.onRefused(id),
    roleChanged: (role, term, leader) => this.#onRoleChanged(role, term, leader),
    restore: ({ meta, payload }) => {
      this.note(`takes over the leader's state at ${meta.lastIndex}`)
      this.#log.holdUntilStoreFlushed()
      replaceStoreFromSnapshot(this.store, payload, meta)
      this.#reads.onSnapshotInstalled()
      this.flushStore()
    },
    scheduleIterationEnd: () => {}, // the server flushes by itself after each iteration
    failed: (error) => {
      throw error
    },
  }

  #onRoleChanged(role: RaftRoleName, term: number, leader: RaftMemberId | null): void {
    this.note(`${role} of term ${term}${leader === null ? '' : `, led by ${leader}`}`)
    this.#handOverBackoff.postpone(this.#nowMs)
    if (role !== 'leader') {
      this.#lease.resign()
      this.#grantor.resign()
      this.#abandonWrites('is no longer the leader')
      this.#garbageCollector.reset()
      this.#snapshots.drop()
    } else if (this.raft !== null) this.#inheritWrites(this.raft)
    if (leader !== null && this.#group !== null)
      this.#config = configWithLeader(this.#group, leader, termToEpoch(term))
  }
}

const isLeaderMessage = (message: RaftMessage): message is AppendEntries | SnapshotChunk =>
  message.type === 'append-entries' || message.type === 'snapshot-chunk'
