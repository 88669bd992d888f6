import {
  durableSeqFromHeadToHere,
  isJoiner,
  localDurableSeq,
  ownMemberRecord,
  type Replica,
} from '../../../chain/state.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { describeChainConfig, findMemberByIncarnation } from '../rules/configurations.ts'
import { agreeOnLink } from '../rules/neighbours.ts'
import { assertInvariant, RuleViolation } from '../rules/violation.ts'
import type { InvariantObserverOptions, ObservedCluster, ObservedServer } from './view.ts'

/** The state of one incarnation of a replica when the observer looked at it last. */
interface LastSeenReplica {
  lastSeq: number
  walDurable: number
  incoming: Replica['incoming']
  serving: boolean
  leaseUntil: number
  downstream: Replica['downstream']
  /** The configuration and the incarnation for which the replica's right to serve was last verified. */
  verifiedConfig: ChainConfig | null
  verifiedIncarnation: number
  /**
   * When this replica set up its current link to its successor, its log reached at least this seq. The
   * successor must hold the entries up to this seq before it serves.
   */
  lastSeqWhenLinked: number
}

/** What this observer needs to know about the committed state of the chains. */
interface CommittedChains {
  /** The newest seq that any replica has ever committed. */
  committed(chain: string): number
  /** Newest configuration that the coordinators have committed. */
  config(chain: string): ChainConfig | null
}

/**
 * Detects a broken protocol rule at the moment when a replica breaks it. Checking only the results of reads
 * would miss many violations, because a wrong result also needs a write, a read and a second fault at the
 * right moment.
 */
export class ReplicaRuleObserver {
  readonly #view: ObservedCluster
  readonly #chains: CommittedChains
  readonly #hasSyncDurability: boolean
  readonly #leasesHold: boolean
  readonly #seen = new WeakMap<Replica, LastSeenReplica>()
  /** Chains that an operator has ordered to be reset. Their committed entries no longer count. */
  readonly #resetChains = new Set<string>()

  constructor(view: ObservedCluster, chains: CommittedChains, options: InvariantObserverOptions = {}) {
    this.#view = view
    this.#chains = chains
    this.#hasSyncDurability = (options.durability ?? 'sync') === 'sync'
    this.#leasesHold = options.leasesHold ?? true
  }

  /** Records that an operator has ordered a reset of the chain. */
  onResetOrdered(chain: string): void {
    this.#resetChains.add(chain)
  }

  /** Checks all replicas of a server. Call it after each step of the server. */
  checkAfterEvent(server: ObservedServer): void {
    for (const replica of server.replicas?.values() ?? []) this.#checkReplica(server, replica)
  }

  #checkReplica(server: ObservedServer, replica: Replica): void {
    let seen = this.#seen.get(replica)
    if (seen === undefined) {
      seen = createLastSeen(replica)
      this.#seen.set(replica, seen)
    }
    seen.leaseUntil = replica.leaseUntil

    if (replica.walDurable !== seen.walDurable || replica.incoming !== seen.incoming)
      this.#checkDurable(server, seen, replica)
    if (replica.serving !== seen.serving) this.#checkHandoff(seen, replica)
    if (replica.serving) this.#checkServing(server, seen, replica)
    checkVersionQueryIsFresh(replica)
    checkReadAwaitsDirtyVersions(replica)

    if (replica.downstream !== seen.downstream) {
      seen.downstream = replica.downstream
      seen.lastSeqWhenLinked = Math.min(seen.lastSeq, replica.log.last)
    }
    seen.lastSeq = replica.log.last
  }

  #checkServing(server: ObservedServer, seen: LastSeenReplica, replica: Replica): void {
    const isVerified =
      replica.alive &&
      replica.config === seen.verifiedConfig &&
      replica.incarnation === seen.verifiedIncarnation
    if (!isVerified) checkRightToServe(replica)
    seen.verifiedConfig = replica.config
    seen.verifiedIncarnation = replica.incarnation
    this.#checkCanBecomeTail(replica)
    if (server.wasSuspended) this.#checkLeaseAfterSuspension(server, replica)
  }

  /**
   * Checks the invariant ReadUnderLease after a suspension: a replica that was dropped meanwhile has no
   * lease, although its clock has stood still.
   */
  #checkLeaseAfterSuspension(server: ObservedServer, replica: Replica): void {
    const { chain, self, incarnation, leaseUntil } = replica
    const newest = this.#chains.config(chain)
    if (newest === null || newest.removed || newest.epoch <= (replica.config?.epoch ?? 0)) return
    if (!this.#leasesHold || this.#resetChains.has(chain)) return
    if (findMemberByIncarnation(newest, { server: self, incarnation }) !== null) return
    const mayAnswerReads = leaseUntil > server.nowMs() && isStayingMember(replica)
    assertInvariant(
      'ReadUnderLease',
      !mayAnswerReads,
      self,
      () =>
        `has a lease on ${chain} after its machine was suspended, and is dropped: ${describeChainConfig(newest)}`,
    )
  }

  /** AckAfterDurable: everything that a replica reports as durable would survive a power cut. */
  #checkDurable(server: ObservedServer, seen: LastSeenReplica, replica: Replica): void {
    const wasReceivingSnapshot = seen.incoming !== null
    const claimsMore = replica.walDurable > seen.walDurable || wasReceivingSnapshot
    seen.walDurable = replica.walDurable
    seen.incoming = replica.incoming
    if (
      !this.#hasSyncDurability ||
      !claimsMore ||
      replica.incoming !== null ||
      server.durablyHolds === undefined
    )
      return
    const position = replica.log.positionAt(replica.walDurable)
    if (position === null || position.seq === 0) return
    assertInvariant(
      'AckAfterDurable',
      server.durablyHolds(replica.chain, position) !== null,
      server.name,
      () => `calls ${position.epoch}/${position.seq} of ${replica.chain} durable; a power cut would lose it`,
    )
  }

  /**
   * Checks the invariant HandoffBeforeServing. When a new member begins to serve, it must durably hold
   * everything that its predecessor held when it handed its data over.
   */
  #checkHandoff(seen: LastSeenReplica, replica: Replica): void {
    seen.serving = replica.serving
    const { upstream, self } = replica
    if (!replica.serving || upstream === null || !upstream.linked || upstream.target === null) return
    const predecessorServer = this.#view.servers.find(({ name }) => name === upstream.server)
    const predecessor = findReplica(predecessorServer, replica.chain)
    if (!predecessor?.serving || !agreeOnLink(predecessor, replica)) return
    const handoffSeq = this.#seen.get(predecessor)?.lastSeqWhenLinked ?? 0
    assertInvariant(
      'HandoffBeforeServing',
      !this.#hasSyncDurability || localDurableSeq(replica) >= handoffSeq,
      self,
      () =>
        `serves ${replica.chain} with ${localDurableSeq(replica)} durable; ${upstream.server} held ${handoffSeq} when it handed off`,
    )
  }

  /**
   * Checks the invariant CleanMeansCommitted: a serving replica must know that every committed entry is
   * durable, on its own disk and on those of its predecessors. Any serving replica may become the tail, and a
   * new tail commits only entries that it knows to be durable. Its commit point must not be below the old
   * tail's.
   */
  #checkCanBecomeTail(replica: Replica): void {
    const { chain, self, incarnation } = replica
    const committed = this.#chains.committed(chain)
    if (durableSeqFromHeadToHere(replica) >= committed || this.#resetChains.has(chain)) return
    const newest = this.#chains.config(chain)
    if (newest === null || findMemberByIncarnation(newest, { server: self, incarnation }) === null) return
    // A current member is behind the commit point. Only the weaker durability modes allow that.
    const mayLagBehindCommit = !this.#hasSyncDurability
    assertInvariant(
      'CleanMeansCommitted',
      mayLagBehindCommit,
      self,
      () =>
        `serves in ${describeChainConfig(newest)} and knows only ${durableSeqFromHeadToHere(replica)} to be durable from the head to here ` +
        `(${replica.walDurable} here); as the tail it would fall behind the commit point ${committed}`,
    )
  }

  /**
   * Called when a replica has answered a version query of `epoch`. Checks ReadUnderLease: the tail answers
   * only under its own lease, and not after it was asked to leave (docs/internals/leases.md).
   */
  versionAnswered(replica: Replica, epoch: number): void {
    // Skip the check if the replica has adopted another epoch since it answered. Its current state then says
    // nothing about the answer.
    if (!this.#leasesHold || replica.config?.epoch !== epoch || !replica.alive) return
    // The lease that was last seen counts too, because the replica may have given it up since it answered.
    assertInvariant(
      'ReadUnderLease',
      replica.nowMs < Math.max(replica.leaseUntil, this.#seen.get(replica)?.leaseUntil ?? 0),
      replica.self,
      () => `answers a version query of ${replica.chain} without a lease`,
    )
    assertInvariant(
      'ReadUnderLease',
      isStayingMember(replica),
      replica.self,
      () => `answers a version query of ${describeChainConfig(replica.config)}, which it leaves`,
    )
  }

  /**
   * Checks that a message of an older epoch changes nothing (EpochFence), and that the reply to a version
   * query or barrier does not release the reads that wait for a later one.
   *
   * @returns a check to call after the message was handled, or null if there is nothing to check.
   */
  beforeMessage(replica: Replica, message: ChainMessage): (() => void) | null {
    const { config } = replica
    const isReply = message.type === 'version-reply' || message.type === 'barrier-reply'
    if (isReply && message.epoch === config?.epoch) return prepareLaterQueryCheck(replica, message.query)
    if (config === null || message.type === 'config' || message.epoch >= config.epoch) return null
    if (message.type.startsWith('slots-')) return null // slot moves carry another chain's epoch
    const before = fencedState(replica)
    return () => {
      const after = fencedState(replica)
      const changed = before.some((value, i) => value !== after[i])
      assertInvariant(
        'EpochFence',
        !changed,
        replica.self,
        () => `${message.type} of epoch ${message.epoch} changes ${describeChainConfig(config)}`,
      )
    }
  }
}

const createLastSeen = (replica: Replica): LastSeenReplica => ({
  lastSeq: replica.log.last,
  walDurable: replica.walDurable,
  incoming: null,
  serving: false,
  leaseUntil: 0,
  downstream: null,
  verifiedConfig: null,
  verifiedIncarnation: 0,
  lastSeqWhenLinked: 0,
})

const isStayingMember = (replica: Replica): boolean => ownMemberRecord(replica)?.leaving === false

function findReplica(server: ObservedServer | undefined, chain: string): Replica | null {
  for (const replica of server?.replicas?.values() ?? []) if (replica.chain === chain) return replica
  return null
}

/**
 * Checks that a serving replica is in its configuration with its current incarnation, and has a live session.
 */
function checkRightToServe({ chain, self, incarnation, alive, config }: Replica): void {
  assertInvariant(
    'HandoffBeforeServing',
    alive && config !== null && findMemberByIncarnation(config, { server: self, incarnation }) !== null,
    self,
    () =>
      `incarnation ${incarnation} serves ${chain} ${alive ? 'in' : 'after its session has ended, in'} ${describeChainConfig(config)}`,
  )
}

const FRESH_QUERY_RULE = {
  rule: 'a read uses only a version query that was sent after it arrived',
  page: 'docs/internals/chain.md',
}

/**
 * Checks that no read uses a version query that was sent before the read arrived: its answer may be stale.
 */
function checkVersionQueryIsFresh({ queries, chain, self }: Replica): void {
  const query = queries.at(-1)
  const read = query?.reads.at(-1)
  if (query === undefined || read === undefined || read.since <= query.askedAt) return
  const [arrivedMs, sentMs] = [read.since, query.askedAt].map((ms) => ms.toFixed(3))
  throw new RuleViolation(
    FRESH_QUERY_RULE,
    `${chain}: a read that arrived at ${arrivedMs} ms joined a version query sent at ${sentMs} ms, by the clock of ${self}`,
  )
}

/**
 * Returns a check that the reply to the version query `id` has not released a read that waits for a later
 * query, or null if there is no later query. The reply also acts as an ack, so it may release a read whose
 * dirty versions it commits.
 */
function prepareLaterQueryCheck(replica: Replica, id: number): (() => void) | null {
  const later = replica.queries.at(-1)
  if (later === undefined || later.id <= id) return null
  const { reads } = later
  return () => {
    const { queries, waitingReads, log, chain, self } = replica
    const read = reads.find(({ newestDirtySeq = Infinity }) => newestDirtySeq > log.commit.seq)
    if (read === undefined || queries.includes(later) || waitingReads.includes(read) || !replica.serving)
      return
    throw new RuleViolation(
      FRESH_QUERY_RULE,
      `${chain}: the reply to query ${id} of ${self} has answered a read of query ${later.id}`,
    )
  }
}

/**
 * Checks the newest waiting read, if an ack may answer it (it has a `newestDirtySeq`). It must wait for every
 * version of its keys that the replica had before the read arrived. The tail may have committed such a
 * version, and shown it to a client, before the read began.
 */
function checkReadAwaitsDirtyVersions({ waitingReads, queries, log, chain, self }: Replica): void {
  const read = waitingReads.at(-1) ?? queries.at(-1)?.reads.at(-1)
  if (read?.newestDirtySeq === undefined || read.command.type === 'scan') return
  const { newestDirtySeq, since } = read
  for (const key of read.command.keys) {
    const missed = log
      .dirtyVersions(key)
      ?.find(({ seq, receivedAt }) => receivedAt < since && seq > newestDirtySeq)
    assertInvariant(
      'ReadUnderLease',
      missed === undefined,
      self,
      () =>
        `${chain}: a read of ${key} arrived after entry ${missed?.seq}, but waits only for ${newestDirtySeq}`,
    )
  }
}

/** Everything that a message can change. */
const fencedState = (replica: Replica): readonly unknown[] => [
  replica.config,
  replica.serving,
  replica.log.last,
  replica.log.commit.seq,
  replica.walDurable,
  replica.upstreamDurable,
  replica.upstream,
  replica.upstream?.linked,
  replica.upstream?.hasReceivedAppend,
  replica.upstream?.target,
  replica.upstream?.heardAt,
  replica.downstream,
  replica.downstream?.received,
  replica.downstream?.commit,
  replica.downstream?.heardAt,
  replica.incoming,
  replica.queries,
  replica.barriers.size,
  replica.waitingReads.length,
  isJoiner(replica),
]
