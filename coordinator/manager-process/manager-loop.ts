/**
 * The manager's main loop. It takes part in the election, keeps a cache of the tree, runs the planner, and
 * writes the planner's proposals by compare-and-set. The safety of the chains does not depend on this loop: a
 * stale view, two leaders at once or a lost reply can only make a write fail (docs/internals/failover.md).
 */

import type { CoordinatorClient, CoordinatorState } from '../../client/coordinator/api.ts'
import { type CoordinatorError, isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import { asMillis, type Millis } from '../../protocol/ids.ts'
import { LEASE_MS_MAX } from '../../protocol/leases.ts'
import type { ChainStatusNote, SlotMoveOrder } from '../../protocol/orders.ts'
import { formatSlotRanges } from '../../protocol/slots.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import type { Acl } from '../../protocol/zookeeper/records.ts'
import {
  BALANCE_ORDER_PATH,
  CLUSTER_ROOT_PATH,
  CLUSTER_ZNODE_PATHS,
  chainResetOrderPath,
  chainStatusNotesToJson,
  headChangeOrderPath,
  liftProbationOrderPath,
  serverProbationsToJson,
  slotMoveOrderPath,
} from '../../runtime/cluster-znodes.ts'
import type { ControlPlaneEnvironment } from '../../runtime/control-environment.ts'
import type { PlannerLimits } from '../manager/limits.ts'
import { planClusterChanges } from '../manager/planner.ts'
import { newPlannerState, type PlannerState } from '../manager/planner-state.ts'
import { canManagerSleep } from '../manager/planner-timers.ts'
import { withNewHistoryIfDue, withRaisedFloorIfDue } from '../manager/restore/histories.ts'
import {
  type ChainConfigProposal,
  type ClusterChangePlan,
  type LeaseFenceWrite,
  type ManagerClusterView,
  MISSING_ZNODE_VERSION,
  type SlotMoveStatusNote,
} from '../manager/view.ts'
import {
  createClusterZnode,
  ensureClusterParentZnodes,
  readClusterOptions,
  type VersionedClusterOptions,
} from './cluster-znode.ts'
import { ClusterZnodeCache, withoutOtherClustersChains } from './cluster-znode-cache.ts'
import { ManagerElection } from './manager-election.ts'
import { PlanScheduler } from './plan-scheduler.ts'
import { CLUSTER_QUOTA_PATH, guardQuotaZnode } from './quota-guard.ts'
import { setAclRecursively } from './recursive-acl.ts'
import type { ManagerStatus } from './status.ts'
import { buildConfigWriteTransaction, buildLeaseFenceTransaction } from './transactions.ts'

export interface ManagerOptions {
  /** Addresses of the coordinators. */
  readonly coordinator: string | readonly string[]
  /** Name of this manager, for logs and for its election znode. */
  readonly name: string
  /** The content for `/catenary/cluster`, if that znode does not exist yet. */
  readonly options: Omit<ClusterOptions, 'clusterId'>
  /** Overrides of the default limits. */
  readonly limits?: Partial<PlannerLimits>
  /**
   * The manager plans after every change of the cluster's znodes. While it waits for a timeout, such as a
   * server's backoff, it also plans at this interval. Default: 250.
   */
  readonly roundEveryMs?: number
}

interface ManagerEnvironment extends ControlPlaneEnvironment {
  /** Returns a cluster id that no other cluster has ever had. */
  readonly newClusterId: () => string
  /** Returns an id that no other history of a chain has ever had (`toHistoryId`). */
  readonly newHistoryId: () => number
  /** Reads the wall clock, for the floor of versions after a loss of writes. */
  readonly wallMs: () => number
  /** The ACL for the cluster's znodes, or null if everybody may do everything. */
  readonly treeAcl: readonly Acl[] | null
  /** Called with each plan before it is written, so that the simulator can check the plan. */
  readonly onPlan?: (view: ManagerClusterView, state: PlannerState, plan: ClusterChangePlan) => void
}

export interface Manager {
  /** The cluster that it manages, or null until it has found one. */
  readonly clusterId: string | null
  /** Stops this manager. It gives up the leadership immediately, so that a standby manager takes over. */
  stop(): Promise<void>
  /**
   * Tells the manager in which Raft term the coordinator in its own process leads, or null if it does not.
   * The manager of the Raft leader is elected at once (see `ManagerElection.claim`).
   */
  onHostLeads(raftTerm: number | null): void
  status(): ManagerStatus
}

const ROUND_EVERY_MS = 250
/**
 * An idle manager (one that has no timer running) plans only once in this many intervals of `roundEveryMs`. A
 * change of a znode still wakes it immediately, through a watch.
 */
const IDLE_ROUNDS = 20

/**
 * If a session turns out to be with the coordinators of another cluster, the manager waits this long before
 * it opens a new session.
 */
const OTHER_CLUSTER_PAUSE_MS = 1000

/** Maximum number of paths in the log line that lists the znodes whose ACL we could not change. */
const REFUSED_PATHS_LOGGED_MAX = 10

/** The event that the manager waits for before it plans again. */
type NextRoundTrigger = 'timer' | 'change'

/**
 * The manager's state that belongs to one session with the coordinators. It is discarded when the session
 * ends.
 */
interface SessionState {
  readonly election: ManagerElection
  readonly cache: ClusterZnodeCache
  /** The cluster's options, as this session has last seen them. */
  cluster: VersionedClusterOptions | null
  /** Whether `cluster` must be read: its znode has changed, or this session has not read it yet. */
  isClusterStale: boolean
  /** Whether the tree's ACLs have been restricted in this session (see `#restrictTreeAcls`). */
  areAclsRestricted: boolean
  /** The last known content of `/catenary/notes`, or null if it is unknown. */
  notes: string | null
  /** When this manager found the tree (`ManagerClusterView.foundAtMs`), or null if it was without chains. */
  foundAtMs: Millis | null
  /** The time of the election and the planner's state, or null while this manager is not the leader. */
  leadership: { readonly electedAtMs: number; readonly state: PlannerState } | null
}

export class ManagerLoop implements Manager {
  readonly #options: ManagerOptions
  readonly #environment: ManagerEnvironment
  readonly #logger: ManagerEnvironment['logger']
  #client: CoordinatorClient
  readonly #done: Promise<void>
  #session: SessionState | null = null
  /** The id of the first cluster that this manager saw. It never manages or creates another cluster. */
  #clusterId: string | null = null
  readonly #scheduler: PlanScheduler
  /** True if the cache may have missed changes, because the session is new or was disconnected. */
  #isBehind = true
  /** When the connection to the coordinators was lost, or null while there is one. */
  #lostAtMs: number | null = null
  // The notes of the last plan, for `status`. `ManagerStatus` describes them.
  #waiting: readonly ChainStatusNote[] = []
  #misplaced: readonly ChainStatusNote[] = []
  #demoted: readonly ChainStatusNote[] = []
  #move: SlotMoveStatusNote | null = null
  /** The reason for the last configuration that this manager wrote. */
  #lastChange: string | null = null
  #lastLoggedProblem: string | null = null
  #changeCount = 0
  /** The Raft term in which the coordinator in this process leads, or null. */
  #hostLeaderTerm: number | null = null

  constructor(options: ManagerOptions, environment: ManagerEnvironment) {
    this.#options = options
    this.#environment = environment
    this.#logger = environment.logger
    this.#scheduler = new PlanScheduler(environment.timers)
    this.#client = this.#openSession()
    // An error from the coordinators only ends one round. Any other error is a bug, such as a violated
    // invariant.
    this.#done = this.#run().catch(environment.onBug)
  }

  #openSession(): CoordinatorClient {
    const client = this.#environment.openSession({
      servers: this.#options.coordinator,
      sessionTimeoutMs: this.#options.options.sessionTimeoutMs,
      renewExpired: true,
    })
    client.onState((state) => {
      if (client === this.#client) this.#onState(state)
    })
    return client
  }

  get clusterId(): string | null {
    return this.#clusterId
  }

  status(): ManagerStatus {
    return {
      name: this.#options.name,
      session: this.#client.state,
      leads: this.#client.state === 'connected' && this.#session?.leadership != null,
      cluster: this.#session?.cluster?.options ?? null,
      waiting: this.#waiting,
      misplaced: this.#misplaced,
      demoted: this.#demoted,
      move: this.#move,
      lastChange: this.#lastChange,
      changes: this.#changeCount,
    }
  }

  async stop(): Promise<void> {
    this.#scheduler.stop()
    await this.#client.close()
    await this.#done
  }

  onHostLeads(raftTerm: number | null): void {
    this.#hostLeaderTerm = raftTerm
    if (raftTerm !== null) this.#scheduler.wakeUp()
  }

  #onState(state: CoordinatorState): void {
    const nowMs = this.#environment.timers.nowMs()
    if (state === 'connected') {
      const outageMs = nowMs - (this.#lostAtMs ?? nowMs)
      // After an outage this long, the coordinators may have restarted from an old copy of their data, which
      // can still contain our session. So treat the tree as newly found.
      if (this.#session !== null && outageMs >= LEASE_MS_MAX) this.#session.foundAtMs = asMillis(nowMs)
      this.#lostAtMs = null
    } else {
      this.#isBehind = true
      this.#lostAtMs ??= nowMs
    }
    if (state === 'expired') {
      if (this.#session?.leadership) this.#logger.warn('the session expired: no longer the manager')
      this.#session = null
    }
    this.#scheduler.wakeUp()
  }

  async #run(): Promise<void> {
    const { roundEveryMs = ROUND_EVERY_MS } = this.#options
    while (!this.#scheduler.isStopped) {
      const trigger = await this.#tryRound()
      await this.#scheduler.untilNextRound(trigger === 'timer' ? roundEveryMs : roundEveryMs * IDLE_ROUNDS)
    }
  }

  async #tryRound(): Promise<NextRoundTrigger> {
    if (this.#client.state !== 'connected') return 'change'
    try {
      return await this.#round()
    } catch (error) {
      if (!isCoordinatorError(error)) throw error
      if (error.code === 'NO_AUTH')
        this.#logProblem(
          `the coordinators refused a request of the manager: ${error.message}. The access list of that znode excludes it: start this manager with the cluster's --secret-file`,
        )
      if (error.code === 'QUOTA_EXCEEDED') await this.#onQuotaExceeded(error)
      this.#logger.debug({ error: error.message }, 'a round of the manager was interrupted')
      return 'timer'
    }
  }

  /**
   * Handles a ZooKeeper quota (a size limit on a subtree) that blocks our writes. This can happen even before
   * we are elected, because a candidate must create a znode.
   */
  async #onQuotaExceeded({ message }: CoordinatorError): Promise<void> {
    const { treeAcl } = this.#environment
    if (treeAcl === null)
      return this.#logProblem(
        `the coordinators refused a request of the manager: ${message}. Delete the quota of /catenary`,
      )
    try {
      await this.#guardQuota(treeAcl)
    } catch (error) {
      // After an error from the coordinators, the next round tries again.
      if (!isCoordinatorError(error)) throw error
    }
  }

  /** Finds the cluster, takes part in the election, and, as the leader, plans and writes once. */
  async #round(): Promise<NextRoundTrigger> {
    this.#scheduler.isUrgent = false
    this.#session ??= this.#newSessionState()
    const session = this.#session
    const cluster = session.isClusterStale ? await this.#findCluster(session) : session.cluster
    if (!cluster || session !== this.#session) return 'timer'
    const isLeader = session.election.advance()
    if (!isLeader) {
      if (session.leadership) this.#logger.warn('another candidate leads: no longer the manager')
      session.leadership = null
      session.notes = null
      this.#waiting = []
      this.#misplaced = []
      this.#demoted = []
      this.#move = null
      if (this.#hostLeaderTerm !== null) await session.election.claim(this.#hostLeaderTerm)
      return 'change' // a watch fires when the manager ahead of us in the election leaves
    }
    if (!session.leadership) {
      // The previous manager's writes may not have reached our coordinator yet.
      this.#isBehind = true
      const state = newPlannerState(this.#options.limits)
      session.leadership = { electedAtMs: this.#environment.timers.nowMs(), state }
      this.#logger.info({ name: this.#options.name }, 'elected: this is the manager now')
    }
    await this.#restrictTreeAcls(session)
    return await this.#planAndWrite(session, session.leadership, cluster)
  }

  /** Runs once per session: restricts the ACLs of znodes that were open before the cluster had a secret. */
  async #restrictTreeAcls(session: SessionState): Promise<void> {
    const { treeAcl } = this.#environment
    if (session.areAclsRestricted || treeAcl === null) return
    const { changedCount, refused } = await setAclRecursively(this.#client, CLUSTER_ROOT_PATH, treeAcl)
    await this.#guardQuota(treeAcl)
    session.areAclsRestricted = true
    if (changedCount > 0)
      this.#logger.warn(
        { znodes: changedCount },
        `${changedCount} znodes below /catenary were open to others: from now on, reading or writing them needs the cluster's secret`,
      )
    if (refused.length > 0)
      this.#logger.error(
        { znodes: refused.slice(0, REFUSED_PATHS_LOGGED_MAX) },
        `${refused.length} znodes below /catenary have access lists that keep the cluster out: correct or delete them`,
      )
  }

  async #guardQuota(treeAcl: readonly Acl[]): Promise<void> {
    const { isGuarded, deleted } = await guardQuotaZnode(this.#client, treeAcl)
    if (deleted.length > 0)
      this.#logger.warn(
        { znodes: deleted },
        `somebody had set a quota on /catenary, which could stop the cluster: it has been deleted from ${CLUSTER_QUOTA_PATH}`,
      )
    if (!isGuarded)
      this.#logProblem(
        `${CLUSTER_QUOTA_PATH} does not belong to the cluster: its owner can set a quota on /catenary, and stop the cluster. Delete it as the ensemble's administrator`,
      )
  }

  #newSessionState(): SessionState {
    const client = this.#client
    const onChange = this.#scheduler.wakeUp
    const cache = new ClusterZnodeCache(client, onChange)
    const election = new ManagerElection({
      client,
      name: this.#options.name,
      onChange,
      onBug: this.#environment.onBug,
    })
    return {
      election,
      cache,
      cluster: null,
      isClusterStale: true,
      areAclsRestricted: false,
      notes: null,
      foundAtMs: asMillis(this.#environment.timers.nowMs()),
      leadership: null,
    }
  }

  /**
   * Reads the cluster's options, or creates them if they do not exist. A manager that has already seen a
   * cluster never creates another one. If the coordinators restarted without their data, a new cluster could
   * place its chains on empty servers, before the servers with the data have reconnected.
   */
  async #findCluster(session: SessionState): Promise<VersionedClusterOptions | null> {
    let hasChanged = false // the watch may fire while this method is still running
    const found = await readClusterOptions(this.#client, () => {
      hasChanged = true
      session.isClusterStale = true
      this.#scheduler.wakeUp()
    })
    const ownClusterId = this.#clusterId
    if (found === null) {
      if (ownClusterId === null) return await this.#createCluster(session)
      this.#logProblem(
        `${CLUSTER_ZNODE_PATHS.cluster} is gone, and this manager has managed cluster "${ownClusterId}": it changes nothing until that is back. For a new cluster, restart this manager`,
      )
      return null
    }
    // If the znode is invalid, keep the last valid options until an operator corrects it.
    const options = found.options ?? session.cluster?.options
    if (found.options === null)
      this.#logProblem(`${CLUSTER_ZNODE_PATHS.cluster} has no valid cluster options; correct or delete it`)
    if (options === undefined) return null
    // The cluster id may differ from the one that we know. If it changed during a session, an operator has
    // rewritten the znodes. If it differs at the start of a session, we may have reached the coordinators of
    // another cluster.
    const isOtherCluster =
      ownClusterId !== null && ownClusterId !== options.clusterId && ownClusterId !== options.replaced
    if (isOtherCluster && session.cluster === null)
      return await this.#leaveOtherCluster(ownClusterId, options.clusterId)
    await ensureClusterParentZnodes(this.#client)
    this.#clusterId = options.clusterId
    session.cluster = { options, version: found.version }
    session.isClusterStale = hasChanged
    return session.cluster
  }

  async #createCluster(session: SessionState): Promise<VersionedClusterOptions | null> {
    const newOptions: ClusterOptions = {
      clusterId: this.#environment.newClusterId(),
      protocolVersion: SUPPORTED_PROTOCOL_VERSIONS.newest,
      ...this.#options.options,
    }
    if (await createClusterZnode(this.#client, newOptions))
      this.#logger.info(
        newOptions,
        `a new cluster: ${newOptions.chainCount} chains of ${newOptions.replicationFactor} members`,
      )
    return await this.#findCluster(session)
  }

  /**
   * Closes our session, because it is with the coordinators of another cluster. We have written nothing
   * there. The next session may use another address, and reach our own coordinators.
   */
  async #leaveOtherCluster(ownClusterId: string, otherClusterId: string): Promise<null> {
    this.#logProblem(
      `the coordinators serve cluster "${otherClusterId}", and this manager has managed cluster "${ownClusterId}": it does nothing there. To manage that one, restart this manager`,
    )
    await this.#client.close()
    await this.#scheduler.pause(OTHER_CLUSTER_PAUSE_MS)
    this.#session = null
    if (!this.#scheduler.isStopped) this.#client = this.#openSession()
    return null
  }

  async #planAndWrite(
    session: SessionState,
    leadership: NonNullable<SessionState['leadership']>,
    cluster: VersionedClusterOptions,
  ): Promise<NextRoundTrigger> {
    await this.#catchUp()
    const tree = withoutOtherClustersChains(await session.cache.refresh(), cluster.options)
    // The session may have expired while we read the tree. Then another manager leads.
    if (session !== this.#session || this.#client.state !== 'connected') return 'timer'
    const nowMs = asMillis(this.#environment.timers.nowMs())
    if ([...tree.chains.values()].every(({ dataVersion }) => dataVersion === MISSING_ZNODE_VERSION))
      session.foundAtMs = null
    const view = {
      ...tree,
      options: cluster.options,
      nowMs,
      electedAtMs: asMillis(leadership.electedAtMs),
      ...(session.foundAtMs !== null && { foundAtMs: session.foundAtMs }),
    }

    const plan = planClusterChanges(view, leadership.state)
    this.#environment.onPlan?.(view, leadership.state, plan)
    this.#logAndKeepNotes(plan)
    this.#move = plan.move
    const isMoveWaiting =
      plan.proposals.length === 0 && [...tree.chains.values()].some(({ config }) => config?.moving)
    this.#scheduler.isUrgent = isMoveWaiting || plan.fences.some(({ isRaised }) => isRaised)
    this.#scheduler.wakeAtMs = plan.wakeAtMs

    await this.#writePlan(session, { view, plan, cluster })
    return canManagerSleep(view, leadership.state, plan) && !session.cache.isStale ? 'change' : 'timer'
  }

  #writePlan(
    session: SessionState,
    {
      view,
      plan,
      cluster,
    }: { view: ManagerClusterView; plan: ClusterChangePlan; cluster: VersionedClusterOptions },
  ): Promise<unknown> {
    const underWay = plan.move?.isStalled === false ? [plan.move, ...plan.joins] : plan.joins
    const progress = underWay.map((note) => ({ ...note, isProgress: true }))
    // Write in parallel: requests are pipelined, and the chains do not depend on each other.
    return Promise.all([
      ...plan.fences.map((fence) => this.#writeFence(fence, cluster)),
      ...plan.proposals
        .map((proposal) => withNewHistoryIfDue(proposal, this.#environment.newHistoryId))
        .map((proposal) => withRaisedFloorIfDue(proposal, this.#environment.wallMs()))
        .map((proposal) => this.#writeProposal(proposal, cluster)),
      ...plan.refusedResets.map((refused) => this.#refuseReset(refused)),
      ...plan.doneSlotOrders.map((order) => this.#endSlotMoveOrder(order)),
      ...plan.endedHeadOrders.map((ended) => this.#endHeadOrder(ended)),
      ...plan.lifted.map((server) => this.#endLiftOrder(server)),
      plan.isBalanced ? this.#endBalanceOrder() : Promise.resolve(),
      this.#writeNotes(session, [...plan.waiting, ...plan.misplaced, ...plan.demoted, ...progress]),
      this.#writeProbations(view, plan),
    ])
  }

  /**
   * Brings the cache up to date after an outage. A reconnected session receives its missed watch events only
   * after a while. Until then the cache looks current, however old it is. That is dangerous even with
   * compare-and-set: a new chain could be created on servers that died long ago. So we send a `sync`. It
   * brings our coordinator up to date, and the missed events arrive before its reply.
   */
  async #catchUp(): Promise<void> {
    while (this.#isBehind) {
      this.#isBehind = false
      try {
        await this.#client.sync(CLUSTER_ZNODE_PATHS.chains)
      } catch (error) {
        this.#isBehind = true
        throw error
      }
    }
  }

  async #writeFence(fence: LeaseFenceWrite, cluster: VersionedClusterOptions): Promise<void> {
    try {
      await this.#client.multi(buildLeaseFenceTransaction(fence, cluster))
      this.#logger.debug(`the fence of ${fence.server} is ${fence.isRaised ? 'raised' : 'lifted'}`)
    } catch (error) {
      if (!isStaleViewError(error)) throw error
    }
  }

  async #writeProposal(proposal: ChainConfigProposal, cluster: VersionedClusterOptions): Promise<void> {
    const { chain, config, step, reason } = proposal
    try {
      await this.#client.multi(buildConfigWriteTransaction(proposal, cluster))
    } catch (error) {
      if (!isStaleViewError(error)) throw error
      this.#logger.debug(
        { chain, epoch: config.epoch },
        `not written, because the manager’s view was stale: ${reason}`,
      )
      return
    }
    this.#changeCount += 1
    this.#lastChange = reason
    // In the log, `n1*` does not serve yet, and `n1-` is leaving.
    const members = config.members.map(
      ({ server, serving, leaving }) => `${server}${serving ? '' : '*'}${leaving ? '-' : ''}`,
    )
    const fields = { chain, epoch: config.epoch, step, members, joining: config.joining?.server ?? null }
    if (step === 'reset') this.#logger.error(fields, reason)
    else this.#logger.info(fields, reason)
  }

  /**
   * Writes to `/catenary/notes` why chains are waiting, for example for a spare server. Operators and their
   * tools read that znode, because they do not know which manager leads and cannot see its log.
   */
  async #writeNotes(session: SessionState, notes: readonly ChainStatusNote[]): Promise<void> {
    const json = chainStatusNotesToJson(notes)
    if (json === session.notes) return
    session.notes = null
    await this.#setOrCreate(CLUSTER_ZNODE_PATHS.notes, json)
    session.notes = json
  }

  /** Stores the probations if they have changed, so that the next manager continues them. */
  async #writeProbations(
    { probations: stored = [] }: ManagerClusterView,
    { probations }: ClusterChangePlan,
  ): Promise<void> {
    const json = serverProbationsToJson(probations)
    if (json === serverProbationsToJson(stored)) return
    await this.#setOrCreate(CLUSTER_ZNODE_PATHS.probations, json)
  }

  async #setOrCreate(path: string, json: string): Promise<void> {
    try {
      await this.#client.setData(path, json)
    } catch (error) {
      if (!isCoordinatorError(error, 'NO_NODE')) throw error
      await this.#client.create(path, json)
    }
  }

  async #refuseReset({ chain, reason }: ChainStatusNote): Promise<void> {
    this.#logger.error({ chain }, `refused: ${reason}`)
    await this.#deleteIfPresent(chainResetOrderPath(chain))
  }

  async #endHeadOrder({ chain, reason }: ChainStatusNote): Promise<void> {
    this.#logger.info({ chain }, `the order to move the head has ended: ${reason}`)
    await this.#deleteIfPresent(headChangeOrderPath(chain))
  }

  async #endSlotMoveOrder({ name, to, slots }: SlotMoveOrder): Promise<void> {
    this.#logger.info({ chain: to }, `the order to move slots ${formatSlotRanges(slots)} to ${to} has ended`)
    await this.#deleteIfPresent(slotMoveOrderPath(name))
  }

  async #endLiftOrder(server: string): Promise<void> {
    this.#logger.info(`an operator has lifted the probation of ${server}`)
    await this.#deleteIfPresent(liftProbationOrderPath(server))
  }

  async #endBalanceOrder(): Promise<void> {
    this.#logger.info('the servers are as balanced as possible')
    await this.#deleteIfPresent(BALANCE_ORDER_PATH)
  }

  async #deleteIfPresent(path: string): Promise<void> {
    try {
      await this.#client.delete(path)
    } catch (error) {
      if (!isCoordinatorError(error, 'NO_NODE')) throw error
    }
  }

  /** Logs a problem, unless it is the same as the last one that was logged. */
  #logProblem(problem: string): void {
    if (problem !== this.#lastLoggedProblem) this.#logger.error(problem)
    this.#lastLoggedProblem = problem
  }

  /**
   * Logs why chains are waiting or are badly placed, and who is on probation. A reason that the previous plan
   * already had is not logged again. The notes are kept for `status`.
   */
  #logAndKeepNotes({ waiting, misplaced, demoted }: ClusterChangePlan): void {
    const logged = new Set(
      [...this.#waiting, ...this.#misplaced, ...this.#demoted].map(({ reason }) => reason),
    )
    for (const { chain, reason, needsServers } of [...waiting, ...misplaced, ...demoted])
      if (!logged.has(reason)) this.#logger.warn({ chain, ...(needsServers && { needsServers }) }, reason)
    this.#waiting = waiting
    this.#misplaced = misplaced
    this.#demoted = demoted
  }
}

/** Whether a compare-and-set has failed because the znodes have changed since the manager read them. */
const isStaleViewError = (error: unknown): boolean =>
  isCoordinatorError(error, 'BAD_VERSION', 'NODE_EXISTS', 'NO_NODE')
