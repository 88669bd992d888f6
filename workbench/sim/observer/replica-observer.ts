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
import { assertInvariant, RuleViolation } from '../rules/violation.ts'
import type { InvariantObserverOptions, ObservedCluster, ObservedServer } from './view.ts'

/** The state of one incarnation of a replica when the observer looked at it last. */
interface LastSeenReplica {
  last: number
  walDurable: number
  incoming: Replica['incoming']
  serving: boolean
  leaseUntil: number
  downstream: Replica['downstream']
  /** The configuration and the incarnation for which the replica's right to serve was last verified. */
  servesBy: ChainConfig | null
  servesAs: number
  /**
   * When this replica set up its current link to its successor, its log reached at least this seq. The
   * successor must hold the entries up to this seq before it serves.
   */
  heldAtLink: number
}

/** The queries that this observer makes to the chain's observer. */
interface ChainQueries {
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
  readonly #chains: ChainQueries
  readonly #sync: boolean
  readonly #leasesHold: boolean
  readonly #seen = new WeakMap<Replica, LastSeenReplica>()
  /** Chains that an operator has ordered to be reset. Their committed entries no longer count. */
  readonly #overridden = new Set<string>()

  constructor(view: ObservedCluster, known: ChainQueries, options: InvariantObserverOptions = {}) {
    this.#view = view
    this.#chains = known
    this.#sync = (options.durability ?? 'sync') === 'sync'
    this.#leasesHold = options.leasesHold ?? true
  }

  overridden(chain: string): void {
    this.#overridden.add(chain)
  }

  look(server: ObservedServer): void {
    for (const replica of server.replicas?.values() ?? []) this.#lookAt(server, replica)
  }

  #lookAt(server: ObservedServer, replica: Replica): void {
    let seen = this.#seen.get(replica)
    if (seen === undefined) {
      seen = createLastSeen(replica)
      this.#seen.set(replica, seen)
    }
    seen.leaseUntil = replica.leaseUntil
    if (replica.walDurable !== seen.walDurable || replica.incoming !== seen.incoming)
      this.#checkDurable(server, seen, replica)
    if (replica.serving !== seen.serving) this.#checkHandoff(seen, replica)
    if (replica.serving) {
      if (!replica.alive || replica.config !== seen.servesBy || replica.incarnation !== seen.servesAs)
        checkServes(replica)
      seen.servesBy = replica.config
      seen.servesAs = replica.incarnation
      this.#checkCanBecomeTail(replica)
      if (server.wasSuspended) this.#checkLeaseAfterSuspension(server, replica)
    }
    checkQuery(replica)
    checkReadAwaitsDirtyVersions(replica)
    if (replica.downstream !== seen.downstream) {
      seen.downstream = replica.downstream
      seen.heldAtLink = Math.min(seen.last, replica.log.last)
    }
    seen.last = replica.log.last
  }

  /**
   * Checks the invariant ReadUnderLease after a suspension: a replica that was dropped meanwhile has no
   * lease, although its clock has stood still.
   */
  #checkLeaseAfterSuspension(server: ObservedServer, replica: Replica): void {
    const { chain, self, incarnation, leaseUntil } = replica
    const newest = this.#chains.config(chain)
    if (newest === null || newest.removed || newest.epoch <= (replica.config?.epoch ?? 0)) return
    if (!this.#leasesHold || this.#overridden.has(chain)) return
    if (findMemberByIncarnation(newest, { server: self, incarnation }) !== null) return
    assertInvariant(
      'ReadUnderLease',
      leaseUntil <= server.nowMs() || ownMemberRecord(replica)?.leaving !== false,
      self,
      () =>
        `has a lease on ${chain} after its machine was suspended, and is dropped: ${describeChainConfig(newest)}`,
    )
  }

  /** AckAfterDurable: everything that a replica reports as durable would survive a power cut. */
  #checkDurable(server: ObservedServer, seen: LastSeenReplica, replica: Replica): void {
    const grows = replica.walDurable > seen.walDurable || seen.incoming !== null
    seen.walDurable = replica.walDurable
    seen.incoming = replica.incoming
    if (!this.#sync || !grows || replica.incoming !== null || server.durablyHolds === undefined) return
    const position = replica.log.positionAt(replica.walDurable)
    if (position === null || position.seq === 0) return
    assertInvariant(
      'AckAfterDurable',
      server.durablyHolds(replica.chain, position) !== null,
      server.name,
      () =>
        `calls ${position.epoch}/${position.seq} of ${replica.chain} durable; a power cut would take it from its disk`,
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
    const view = this.#view.servers.find(({ name }) => name === upstream.server)
    const source = replicaOf(view, replica.chain)
    const down = source?.downstream ?? null
    if (!source?.serving || source.incarnation !== upstream.incarnation || down?.server !== self) return
    if (down.incarnation !== replica.incarnation || down.attempt !== upstream.attempt) return
    const held = this.#seen.get(source)?.heldAtLink ?? 0
    assertInvariant(
      'HandoffBeforeServing',
      !this.#sync || localDurableSeq(replica) >= held,
      self,
      () =>
        `serves ${replica.chain} with ${localDurableSeq(replica)} durable; ${upstream.server} held ${held} when it handed off`,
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
    if (durableSeqFromHeadToHere(replica) >= committed || this.#overridden.has(chain)) return
    const newest = this.#chains.config(chain)
    if (newest === null || findMemberByIncarnation(newest, { server: self, incarnation }) === null) return
    assertInvariant(
      'CleanMeansCommitted',
      !this.#sync,
      self,
      () =>
        `serves in ${describeChainConfig(newest)} and knows only ${durableSeqFromHeadToHere(replica)} to be durable here and above ` +
        `(${replica.walDurable} here); committed is up to ${committed}: as the tail it would know less than was shown`,
    )
  }

  /**
   * ReadUnderLease: the tail answers a version query only under its own lease, and not after it was asked to
   * leave (docs/internals/leases.md).
   */
  versionAnswered(replica: Replica, epoch: number): void {
    // Skip the check if the replica has adopted another epoch since it answered. Its current state then says
    // nothing about the answer.
    if (!this.#leasesHold || replica.config?.epoch !== epoch || !replica.alive) return
    assertInvariant(
      'ReadUnderLease',
      replica.nowMs < Math.max(replica.leaseUntil, this.#seen.get(replica)?.leaseUntil ?? 0),
      replica.self,
      () => `answers a version query of ${replica.chain} without a lease`,
    )
    assertInvariant(
      'ReadUnderLease',
      ownMemberRecord(replica)?.leaving === false,
      replica.self,
      () => `answers a version query of ${describeChainConfig(replica.config)}, which it leaves`,
    )
  }

  /**
   * EpochFence: a message of an older epoch changes nothing.
   *
   * @returns a check to call after the message was handled, or null if the message may change the state.
   */
  fence(replica: Replica, message: ChainMessage): (() => void) | null {
    const { config } = replica
    if (config === null || message.type === 'config' || message.epoch >= config.epoch) return null
    if (message.type.startsWith('slots-')) return null // slot moves carry another chain's epoch
    const before = stateOf(replica)
    return () => {
      const after = stateOf(replica)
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
  last: replica.log.last,
  walDurable: replica.walDurable,
  incoming: null,
  serving: false,
  leaseUntil: 0,
  downstream: null,
  servesBy: null,
  servesAs: 0,
  heldAtLink: 0,
})

function replicaOf(view: ObservedServer | undefined, chain: string): Replica | null {
  for (const replica of view?.replicas?.values() ?? []) if (replica.chain === chain) return replica
  return null
}

/**
 * Checks that a serving replica is in its configuration with its current incarnation, and has a live session.
 */
function checkServes({ chain, self, incarnation, alive, config }: Replica): void {
  assertInvariant(
    'HandoffBeforeServing',
    alive && config !== null && findMemberByIncarnation(config, { server: self, incarnation }) !== null,
    self,
    () =>
      `incarnation ${incarnation} serves ${chain} ${alive ? 'by' : 'after its session, by'} ${describeChainConfig(config)}`,
  )
}

const FRESH_QUERY_RULE = {
  rule: 'reads that arrive while a version query is in flight share the next one',
  page: 'docs/internals/chain.md',
}

/**
 * Checks that no read uses a version query that was sent before the read arrived: its answer may be stale.
 */
function checkQuery({ query, chain, self }: Replica): void {
  const read = query?.reads.at(-1)
  if (query === null || read === undefined || read.since <= query.askedAt) return
  const [arrivedMs, sentMs] = [read.since, query.askedAt].map((ms) => ms.toFixed(3))
  throw new RuleViolation(
    FRESH_QUERY_RULE,
    `${chain}: a read that arrived at ${arrivedMs} ms joined a version query sent at ${sentMs} ms, by the clock of ${self}`,
  )
}

/**
 * Checks that the newest read which acks may answer waits for every version of its keys that was here before
 * it. The tail may have committed such a version, and shown it to a client, before the read began.
 */
function checkReadAwaitsDirtyVersions({ waitingReads, query, log, chain, self }: Replica): void {
  const read = waitingReads.at(-1) ?? query?.reads.at(-1)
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
      () => `${chain}: a read of ${key} has met entry ${missed?.seq}, and waits only for ${newestDirtySeq}`,
    )
  }
}

/** Everything that a message can change. */
const stateOf = (replica: Replica): readonly unknown[] => [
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
  replica.query,
  replica.barriers.size,
  replica.waitingReads.length,
  isJoiner(replica),
]
