import {
  hasFixedMembers,
  isLeaderless,
  REPLICATION_PROTOCOLS,
  type ReplicationProtocolName,
  rebuildsDamagedMembers,
  supportsFeature,
} from '../../protocol/replication.ts'
import type { LinearizabilityVerdict } from './checker/verdict.ts'
import { PipelinedWriteWorkload } from './client/pipelined-write-workload.ts'
import { checkHeadsHaveRightClocks, setWallClocks } from './clocks.ts'
import { SimCluster, SMALL_COPIES_S } from './cluster.ts'
import { createClusterFaults } from './cluster-faults.ts'
import { hasCachesOrMirrors, type SimClusterShape, SMALL_CLUSTER_SHAPE } from './cluster-shape.ts'
import { checkExpiredKeysDeleted, startExpiryWorkload } from './expiry.ts'
import { hasHangingDisks, hasSlowLinksInSites, losesSessions } from './faults/bad-environments.ts'
import { generateElectionStormPlan } from './faults/election-storm.ts'
import { GuaranteeSuspended } from './faults/fault-atlas.ts'
import { generateFaultPlan } from './faults/generate-plan.ts'
import {
  DEFAULT_FAULT_KINDS,
  type FaultKind,
  MEMBERSHIP_FAULT_KINDS,
  SLOT_MOVE_FAULT_KINDS,
} from './faults/kinds.ts'
import { Nemesis } from './faults/nemesis.ts'
import { type FaultPlan, guaranteesUnderFaultPlan } from './faults/plan.ts'
import {
  advanceTimeUntilOrFail,
  checkKvClientHistory,
  checkZnodeClientHistory,
  stopClientsAndRunFinalChecks,
} from './finish.ts'
import { Rng } from './kernel/rng.ts'
import { HashedEventTrace, type TraceLineCallback } from './kernel/trace.ts'
import { checkLiveness } from './liveness.ts'
import { type ProfileName, SIMULATION_PROFILES, type SimulationProfile } from './profiles.ts'
import {
  createRedisExtensionFactory,
  drawProxyModePredicate,
  REDIS_CLIENT_COUNT,
  RedisWorkload,
} from './redis/redis-workload.ts'
import type { SimReplicaHostFactory } from './replica-group-observer.ts'
import type { RedisWorkloadResult, SimulationFailure, SimulationResult } from './result.ts'
import { checkScrubRepairsRow } from './scrub.ts'
import { generateSiteLayout } from './sites.ts'
import { addZnodeClients } from './znode-client/add-clients.ts'
import type { SharedZnodeWorkloadState } from './znode-client/znode-workload.ts'

export interface SimulationOptions {
  readonly seed: number
  /** The name of a preset cluster and its faults, for a small run that tests one subject. Default: none. */
  readonly profile?: ProfileName
  /** Default: drawn from the seed, 3 to 5. */
  readonly servers?: number
  /** Default: 8. */
  readonly clients?: number
  /** Default: 2. */
  readonly chains?: number
  /** Virtual seconds in which faults happen. Default: drawn from the seed, 10 to 30. */
  readonly faultSeconds?: number
  /** Kinds of faults that may be drawn. Default: all that the store promises to survive. */
  readonly faults?: readonly FaultKind[]
  /**
   * The mean number of faults that begin in a second, shared evenly by all kinds that may be drawn. Default:
   * the seed turns about half of the kinds off, and draws a rate for each of the others.
   */
  readonly faultsPerSecond?: number
  /** The faults of this run. Default: drawn from the seed. */
  readonly plan?: FaultPlan
  readonly shape?: Partial<SimClusterShape>
  /** The protocol that replicates the chains. Default: craq. */
  readonly replication?: ReplicationProtocolName
  /** Whether Redis listeners and their clients take part. Default: see `hasRedis`. */
  readonly redis?: boolean
  /** Replaces the implementation of the replication protocol, so that tests can run mutants of it. */
  readonly makeHost?: SimReplicaHostFactory
  /** Receives every event of the run. */
  readonly trace?: TraceLineCallback
}

/**
 * Time limits in virtual seconds: for a cluster to begin to serve, and to recover after the faults have
 * ended.
 */
const BEGIN_WITHIN_S = 120
const RECOVER_WITHIN_S = 120
/** The extra time to recover, for each fault that moves slots. */
const MOVE_WITHIN_S = 20
/** Disks that hang now and then go on doing so after the faults, and each hang may replace a member. */
const HANGING_DISKS_RECOVERY_FACTOR = 3

/**
 * Runs a cluster under faults, heals it, and checks the results (as FoundationDB does: Zhou et al. 2021, §4).
 * 1. Faults happen while clients work. An observer checks the invariants after each step of each process.
 * 2. No new fault begins, but the active ones stay. Each chain that can go on must acknowledge a write.
 * 3. All faults end. The cluster must fully recover, every client must get its answers, and every key must be
 *    readable.
 * 4. The checker examines the history that the clients recorded.
 *
 * A run is deterministic: the same options give the same trace on every machine.
 *
 * @example
 * const { failure } = await simulate({ seed: 42 })
 */
export async function simulate(given: SimulationOptions): Promise<SimulationResult> {
  const rng = new Rng(given.seed)
  const options = withProfile(rng.fork('profile'), given)
  const usesRedis = hasRedis(rng, options)
  let draw = drawShape
  if (usesRedis) draw = drawRedisShape
  else if (isStorm(rng, options)) draw = drawStormShape
  const shape = withSites(rng.fork('sites'), draw(rng.fork('shape'), options), options)
  const plan = options.plan ?? drawPlan(rng, shape, options, usesRedis ? REDIS_CLIENT_COUNT : 0)
  const isProxy = drawProxyModePredicate(rng.fork('proxies'))
  const cluster = createCluster(rng, shape, plan, options, usesRedis ? isProxy : null)
  const znodes = addZnodeClients(cluster)
  const redis = usesRedis ? new RedisWorkload(cluster, rng.fork('redis clients'), isProxy) : null
  const faultProgress = { faultsDone: 0, faultsFromSeconds: 0 }
  await runPhases(cluster, plan, redis, faultProgress).catch((error) => {
    if (!(error instanceof GuaranteeSuspended)) throw error
    cluster.trace.add(cluster.scheduler.nowUs, 'nemesis', `the run ends early: ${error.message}`)
  })
  const isCheckable = guaranteesUnderFaultPlan(plan).leasesHold && !plan.kinds.includes('lossy-power-cut')
  // The coordinators' history is always checked, even if the store's guarantees do not apply in this run.
  const verdicts = [
    isCheckable ? checkKvClientHistory(cluster) : null,
    checkZnodeClientHistory(cluster, znodes.history),
  ]
  return resultOf(cluster, plan, faultProgress, verdicts, znodes, redis?.check(plan) ?? null)
}

/** Share of the runs in which the wait for a chain's last members ends by itself. By default it never does. */
const GO_ALONE_SHARE = 0.25

/** @param isProxy - tells which Redis listeners are proxies. It is null in a run without Redis. */
function createCluster(
  rng: Rng,
  shape: SimClusterShape,
  plan: FaultPlan,
  options: SimulationOptions,
  isProxy: ((server: string) => boolean) | null,
): SimCluster {
  const { writesStay, treeStays, leasesHold } = guaranteesUnderFaultPlan(plan)
  // Only the observer of chains can follow a member that goes on without a lone member's entries.
  const isChain = shape.replication === 'craq' || shape.replication === 'chain'
  const mayGoOnAlone =
    plan.kinds.includes('override') || (isChain && rng.fork('alone').chance(GO_ALONE_SHARE))
  const cluster = new SimCluster({
    shape: {
      ...shape,
      ...(plan.kinds.includes('lossy-power-cut') && {
        durability: options.shape?.durability ?? rng.fork('durability').pick(['interval', 'memory'] as const),
      }),
      clients: plan.clients,
      // Pipelining clients check the order of their writes by comparing versions, which works only if no
      // write is lost. So a run in which faults may lose writes has no pipelining clients.
      pipeliningClients: writesStay ? shape.pipeliningClients : 0,
      // The history after a reset begins with the plain values that were kept.
      hashes: shape.hashes && !plan.kinds.includes('override'),
      znodeClients: treeStays ? shape.znodeClients : 0,
    },
    environment: plan.environment,
    rng: rng.fork('cluster'),
    trace: new HashedEventTrace(options.trace),
    leasesHold,
    ...(!mayGoOnAlone && { aloneAfterMs: 'never' }),
    slotsStay: !plan.kinds.some((kind) => SLOT_MOVE_FAULT_KINDS.includes(kind)),
    ...(options.makeHost === undefined ? {} : { makeHost: options.makeHost }),
    ...(isProxy !== null && { extend: createRedisExtensionFactory(isProxy) }),
  })
  for (const client of cluster.clients.slice(Math.max(0, plan.clients - cluster.shape.pipeliningClients)))
    cluster.pipelines.set(client, new PipelinedWriteWorkload(client))
  return cluster
}

/** Draws a variant of the named profile, and fills in the options that the caller has not given. */
function withProfile(rng: Rng, options: SimulationOptions): SimulationOptions {
  if (options.profile === undefined) return options
  const { variants, ...common }: SimulationProfile = SIMULATION_PROFILES[options.profile]
  const variant = rng.pick(variants)
  const shape = common.shape && { ...common.shape, ...variant.shape }
  return { ...common, ...variant, ...(shape && { shape }), ...options }
}

/**
 * Range of the pause between two operations of a very busy client, in ms. Such clients fill the servers'
 * batches and queues. A run with them is expensive, so it is shorter.
 */
const BUSY_THINK_MS = [1, 20] as const
const BUSY_RUN_DURATION_DIVISOR = 4

/** Share of the runs in which scrubs run all the time, and repair a row at the end. */
const SCRUB_SHARE = 0.25

function drawShape(rng: Rng, options: SimulationOptions): SimClusterShape {
  const servers = options.servers ?? options.shape?.servers ?? rng.pick([3, 3, 4, 4, 5])
  const boundaryRng = rng.fork('edges')
  return {
    ...SMALL_CLUSTER_SHAPE,
    coordinators: rng.chance(0.1) ? 5 : 3,
    servers,
    serversMax: servers + 2,
    chains: options.chains ?? 2,
    replicationFactor: rng.pick([2, 3, 3, Math.min(4, servers)]),
    clients: options.clients ?? 8,
    sessionTimeoutMs: rng.pick([1000, 2000, 2000, 4000]),
    thinkMs: rng.pick([BUSY_THINK_MS, [10, 300], [20, 600], [50, 1500]] as const),
    plainClients: rng.pick([0, 0.25, 1]),
    sharedUser: rng.fork('users').chance(0.5),
    pipeliningClients: rng.fork('pipelines').pick([0, 2]),
    cachingClients: rng.fork('caches').pick([0, 0, 0, 1]),
    mirroringClients: rng.fork('mirrors').pick([0, 0, 0, 0, 1, 3]),
    crowd: rng
      .fork('crowds')
      .pick([{}, {}, { mirrorPagesPerSecond: 2 }, { mirrorPagesPerSecond: 8, mirrorsMax: 2 }]),
    recordsHistory: rng.fork('records').chance(0.3),
    trustedCaches: rng.fork('trust').chance(0.5),
    delegationMs: rng.fork('delegations').pick([1_000, 3_000]),
    lostRecalls: rng.fork('recalls').pick([0, 0.05, 0.3]),
    echoShare: rng.fork('echoes').pick([0, 0.3, 1]),
    boundaryShare: boundaryRng.pick([0.02, 0.1, 0.3]),
    hashes: rng.fork('hashes').chance(0.3),
    // A run encodes its messages to bytes if either draw says so. The second draw makes such runs frequent
    // enough to test the encoding with boundary values too.
    codec: rng.chance(0.05) || boundaryRng.chance(0.15),
    snapshotEntries: rng.pick([50, 300, 10_000]),
    retainedBytesMax: rng.pick([2_000, 20_000, 64 * 1024 * 1024]),
    segmentBytes: rng.fork('segments').pick([1_024, 4_096, 4_096]),
    retainedLogBytesMax: rng.fork('retained log').pick([0, 8_192, 32_768, 262_144]),
    busyReadsPerSecond: rng.fork('group commit').pick([1, SMALL_CLUSTER_SHAPE.busyReadsPerSecond]),
    ...drawZnodeClients(rng.fork('znode clients')),
    iterationUs: rng.pick([0, 0, 0, 20, 200]),
    pace: rng.pick([1, 2, 2]),
    hasFastPath: rng.fork('fast path').chance(0.85),
    tableBytes: rng.fork('table').pick([0, 512, 2_048, 65_536, 65_536]),
    listens: rng.fork('early answers').pick(['if-sooner', 'if-sooner', 'always'] as const),
    scrubsOften: rng.fork('scrubs').chance(SCRUB_SHARE),
    ...drawReplication(rng, servers, options),
    ...(isLeaderless(options.replication ?? 'craq') && drawLeaderless(rng.fork('leaderless'))),
    ...options.shape,
  }
}

/**
 * Share of the runs in which the servers are in several sites, unless the caller has specified the cluster.
 */
const SITES_SHARE = 0.15

function withSites(rng: Rng, shape: SimClusterShape, options: SimulationOptions): SimClusterShape {
  if (isClusterSpecified(options) || shape.servers === 0 || !rng.chance(SITES_SHARE)) return shape
  return { ...shape, sites: generateSiteLayout(rng, shape.replicationFactor) }
}

/**
 * Draws the replication settings. A protocol with quorums gets three or five members, if there are enough
 * servers. With one more member, it would not tolerate more failures.
 */
function drawReplication(
  rng: Rng,
  servers: number,
  { replication }: SimulationOptions,
): Partial<SimClusterShape> {
  if (replication === undefined) return {}
  if (!hasFixedMembers(replication)) return { replication }
  const quorumRng = rng.fork('quorum')
  return {
    replication,
    replicationFactor: Math.min(servers, quorumRng.pick([3, 3, 5])),
    // With a small limit, replicas drop log entries early, so a lagging member must be sent a snapshot.
    retainedBytesMax: quorumRng.pick([100, 1_000, 64 * 1024 * 1024]),
  }
}

/** Draws the clients of a leaderless protocol. They race for keys, without caches, hashes or pipelines. */
const drawLeaderless = (rng: Rng): Partial<SimClusterShape> => ({
  pipeliningClients: 0,
  cachingClients: 0,
  mirroringClients: 0,
  hashes: false,
  echoShare: rng.pick([0.5, 1]),
})

/**
 * Share of the runs that are election storms: runs with only coordinators and frequent Raft elections. If
 * elections are the only allowed fault, every run is a storm.
 */
const STORM_SHARE = 1 / 8

function isStorm(rng: Rng, options: SimulationOptions): boolean {
  const { plan, faults } = options
  if (plan !== undefined) return plan.storm === true
  // An election storm uses a special cluster without data servers. So no storm is drawn if the caller has
  // specified the cluster or asked for Redis clients.
  if (isClusterSpecified(options) || options.redis === true) return false
  if (faults !== undefined && !faults.includes('elections')) return false
  return faults?.length === 1 || rng.fork('storm').chance(STORM_SHARE)
}

const isClusterSpecified = ({ servers, clients, chains, shape, replication }: SimulationOptions): boolean =>
  [servers, clients, chains, shape, replication].some((option) => option !== undefined)

/**
 * Share of the runs that have Redis clients. Election storms, and runs whose cluster the caller has
 * specified, are not counted.
 */
const REDIS_SHARE = 0.4

/**
 * Decides whether this run has Redis clients.
 *
 * @throws {RangeError} Redis clients were asked for in a run in which their checks do not apply.
 */
function hasRedis(rng: Rng, options: SimulationOptions): boolean {
  const { redis, replication = 'craq', plan, faults = [] } = options
  const { leasesHold, writesStay } = guaranteesUnderFaultPlan(plan ?? { kinds: faults })
  const isPossible = replication === 'craq' && leasesHold && writesStay
  if (redis === true && !isPossible)
    throw new RangeError(
      'Redis clients need the protocol craq, and no fault that breaks leases or loses writes',
    )
  return (
    redis ??
    (isPossible &&
      !isClusterSpecified(options) &&
      !isStorm(rng, options) &&
      rng.fork('redis').chance(REDIS_SHARE))
  )
}

/**
 * Draws a cluster for a run with Redis clients, which do most of the work. Chains are short, so that some
 * servers hold few chains or none, and must forward most Redis requests.
 */
function drawRedisShape(rng: Rng, options: SimulationOptions): SimClusterShape {
  return {
    ...drawShape(rng, options),
    replicationFactor: rng.pick([2, 2, 3]),
    // Scripts may list keys only in a cluster of one chain.
    chains: options.chains ?? rng.fork('chains').pick([1, 2, 2, 2]),
    clients: options.clients ?? 2,
    thinkMs: [50, 1500],
    // With this tiny limit, ordinary entries count as large, so heads hold them back.
    ...(rng.fork('large writes').chance(0.3) && { largeWriteBytes: 24 }),
    hashes: false,
    znodeClients: 0,
    ...options.shape,
  }
}

function drawStormShape(rng: Rng, options: SimulationOptions): SimClusterShape {
  return {
    ...drawShape(rng, options),
    coordinators: rng.pick([3, 3, 5]),
    servers: 0,
    serversMax: 0,
    chains: 0,
    clients: 0,
    sessionTimeoutMs: 4_000,
    znodeClients: 3,
    znodeThinkMs: rng.pick([
      [3, 60],
      [20, 300],
    ] as const),
    // Short election timeouts, relative to the latency, cause many split votes.
    pace: rng.pick([0.4, 0.6, 1]),
    ...options.shape,
  }
}

const drawZnodeClients = (rng: Rng) => ({
  znodeClients: rng.pick([2, 3]),
  znodeThinkMs: rng.pick([
    [3, 60],
    [10, 200],
    [50, 800],
  ] as const),
})

/** Share of the large runs without Redis clients that may have resets. About half of them turn resets off. */
const RESET_SHARE = 0.4

function drawPlan(
  rng: Rng,
  shape: SimClusterShape,
  options: SimulationOptions,
  redisClients: number,
): FaultPlan {
  const names = (prefix: string, count: number) =>
    Array.from({ length: count }, (_, i) => `${prefix}${i + 1}`)
  const usualSeconds = rng.fork('duration').between(10, 30)
  // This compares identity: only the range that `drawShape` has drawn counts, not an equal one of the caller.
  const hasBusyClients = shape.thinkMs === BUSY_THINK_MS && shape.clients > 0
  const seconds =
    options.faultSeconds ?? (hasBusyClients ? usualSeconds / BUSY_RUN_DURATION_DIVISOR : usualSeconds)
  const isOrdinary = options.faults === undefined && !isClusterSpecified(options) && shape.servers > 0
  const mayReset = isOrdinary && redisClients === 0 && rng.fork('resets').chance(RESET_SHARE)
  const generatorOptions = {
    seed: options.seed,
    durationMs: seconds * 1000,
    coordinators: names('coordinator-', shape.coordinators),
    servers: names('n', shape.servers),
    clients: shape.clients + shape.znodeClients + redisClients,
    chains: Array.from({ length: shape.chains }, (_, i) => `c${i}`),
    sessionTimeoutMs: shape.sessionTimeoutMs,
    clientsCache: hasCachesOrMirrors(shape),
    faultsPerSecond: options.faultsPerSecond,
    everyKind: options.faultsPerSecond !== undefined,
    ...supportedKinds(options),
    ...(mayReset && { kinds: [...DEFAULT_FAULT_KINDS, 'override' as const] }),
  }
  // A cluster without data servers is an election storm (`drawStormShape`).
  const generatePlan = shape.servers === 0 ? generateElectionStormPlan : generateFaultPlan
  const plan = generatePlan(rng.fork('faults'), generatorOptions)
  return { ...plan, clients: shape.clients }
}

/** Returns the allowed kinds of faults that the protocol supports. No `kinds` means the default kinds. */
function supportedKinds({ faults, replication = 'craq' }: SimulationOptions): {
  kinds?: readonly FaultKind[]
} {
  const unsupported = [
    ...(supportsFeature(REPLICATION_PROTOCOLS[replication], 'slot-moves') ? [] : SLOT_MOVE_FAULT_KINDS),
    ...(hasFixedMembers(replication) ? MEMBERSHIP_FAULT_KINDS : []),
    ...(rebuildsDamagedMembers(replication) ? [] : ['lost-files', 'node-set-back']),
    // These faults lose the newest committed entries. Only the observer of chains can handle that.
    ...(replication === 'craq' || replication === 'chain'
      ? []
      : ['lossy-power-cut', 'override', 'lone-disk']),
  ]
  if (unsupported.length === 0) return faults === undefined ? {} : { kinds: faults }
  return { kinds: (faults ?? DEFAULT_FAULT_KINDS).filter((kind) => !unsupported.includes(kind)) }
}

/** Share of the runs whose versions jump to 16 digits, at some time in the first half of the faults. */
const RAISED_VERSIONS_SHARE = 0.3

type FaultProgress = { -readonly [Field in 'faultsDone' | 'faultsFromSeconds']: SimulationResult[Field] }

/**
 * Runs the phases of a simulation: the faults, the check of progress, and the recovery. It writes to
 * `faultProgress` as it goes, because the caller needs those numbers also if it throws.
 *
 * @throws {GuaranteeSuspended} the only member of a chain may have lost acknowledged writes.
 */
async function runPhases(
  cluster: SimCluster,
  plan: FaultPlan,
  redis: RedisWorkload | null,
  faultProgress: FaultProgress,
): Promise<void> {
  cluster.boot()
  await advanceTimeUntilOrFail(cluster, 'the chains begin', BEGIN_WITHIN_S, () => cluster.isWhole)
  const nemesis = new Nemesis(createClusterFaults(cluster), plan)
  cluster.startClients()
  // Start the client that tests key expiry, unless the run has Redis clients, which test expiry themselves.
  // The expiry client needs `runKvOperationProgram`, and servers with a Redis listener do not run that.
  const expiryWorkload = redis === null ? startExpiryWorkload(cluster, plan) : null
  cluster.checksAfterLoss =
    redis === null && expiryWorkload === null && cluster.pipelines.size === 0 && !cluster.shape.hashes
  const beganUs = cluster.scheduler.nowUs
  nemesis.begin()
  const floorRng = new Rng(plan.seed).fork('floor')
  // A new floor is a new configuration, which a run without faults must not have.
  if (cluster.shape.servers > 0 && plan.actions.length > 0 && floorRng.chance(RAISED_VERSIONS_SHARE))
    cluster.scheduler.after(floorRng.below(plan.durationMs * 500), () => cluster.operator.raiseVersions())
  redis?.onBegun()
  faultProgress.faultsFromSeconds = beganUs / 1e6
  try {
    await cluster.runForSeconds(plan.durationMs / 1000)
  } finally {
    const lastedMs = Math.ceil((cluster.scheduler.nowUs - beganUs) / 1000) // the run may have ended early
    faultProgress.faultsDone = plan.actions.filter(({ atMs }) => atMs <= lastedMs).length
  }
  // To make progress under faults, the manager must remove the faulty members. It cannot do so if the znode
  // tree may be lost, or if the protocol has fixed members.
  const { treeStays, writesStay } = guaranteesUnderFaultPlan(plan)
  if (treeStays && writesStay && !hasFixedMembers(cluster.shape.replication)) {
    nemesis.keepFaults()
    await checkLiveness(cluster)
  }
  nemesis.heal()
  redis?.onHealed(plan)
  await awaitRecovery(cluster, plan, nemesis)
  expiryWorkload?.finish()
  await redis?.finish()
  await stopClientsAndRunFinalChecks(cluster)
  if (expiryWorkload !== null) await checkExpiredKeysDeleted(cluster)
  await redis?.flushAll()
  if (cluster.shape.scrubsOften && cluster.shape.servers > 0) await checkScrubRepairsRow(cluster)
}

/** Fails the run with `stuck` unless the cluster recovers fully after the faults have ended. */
async function awaitRecovery(cluster: SimCluster, plan: FaultPlan, nemesis: Nemesis): Promise<void> {
  const { network, shape } = cluster
  // No chain stays whole while healthy servers lose their sessions. So these slow messages end like a fault.
  if (losesSessions(network.model, shape.sessionTimeoutMs)) network.model = { ...network.model, slowShare: 0 }
  const isRecovered = () => nemesis.isHealed && cluster.isWhole && cluster.areSlotMovesDone
  // The manager carries out slot moves one at a time. So allow extra recovery time for each of them.
  const moves = plan.actions.filter(
    ({ fault }) => fault.type === 'move-slots' || fault.type === 'scale-chains',
  )
  const factor = hasHangingDisks(cluster.diskModel) ? HANGING_DISKS_RECOVERY_FACTOR : 1
  // `waitWithSmallCopies` uses the first part of the time limit.
  const withinS = factor * (RECOVER_WITHIN_S + moves.length * MOVE_WITHIN_S) - SMALL_COPIES_S
  await cluster.waitWithSmallCopies(isRecovered)
  if (plan.kinds.includes('wall-jump')) {
    await advanceTimeUntilOrFail(cluster, 'the chains are whole again', withinS, isRecovered)
    await checkHeadsHaveRightClocks(cluster)
    // A wrong clock keeps a chain from putting its sites in order.
    if (cluster.shape.sites !== undefined) setWallClocks(cluster)
  }
  await advanceTimeUntilOrFail(
    cluster,
    'the chains are whole again',
    withinS,
    () => isRecovered() && (cluster.hasSitesInOrder || hasSlowLinksInSites(cluster.network.model)),
  )
}

function resultOf(
  cluster: SimCluster,
  plan: FaultPlan,
  faultProgress: FaultProgress,
  verdicts: readonly (LinearizabilityVerdict | null)[],
  znodes: SharedZnodeWorkloadState,
  redis: RedisWorkloadResult | null,
): SimulationResult {
  const { scheduler, trace, history } = cluster
  const failure: SimulationFailure | null = cluster.failure
  return {
    seed: plan.seed,
    failure,
    suspension: failure === null ? cluster.atlas.suspension : null,
    traceHash: trace.hash,
    virtualSeconds: scheduler.nowUs / 1e6,
    events: scheduler.count,
    operations: { ...history.counts },
    znodeOperations: { ...znodes.history.counts },
    redis,
    readings: { ...znodes.readings },
    plan,
    ...faultProgress,
    undecided:
      verdicts.flatMap((verdict) => verdict?.parts ?? []).filter(({ conclusion }) => conclusion === 'unknown')
        .length + (redis?.undecided ?? 0),
    history: history.events,
    znodeHistory: znodes.history.events,
  }
}
