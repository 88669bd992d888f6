import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState, type PlannerState } from '../../../coordinator/manager/planner-state.ts'
import { canManagerSleep } from '../../../coordinator/manager/planner-timers.ts'
import type {
  ChainView,
  LeaseFenceView,
  LeaseFenceWrite,
  ManagerClusterView,
} from '../../../coordinator/manager/view.ts'
import { type ChainConfigProposal, NO_OPERATOR_ORDERS } from '../../../coordinator/manager/view.ts'
import { awaitsSecondMember, type ChainConfig, hasNeverOwnedSlots } from '../../../protocol/chain-config.ts'
import type { ReplicaReport, ServerRegistration } from '../../../protocol/cluster.ts'
import type { HealthReport } from '../../../protocol/health.ts'
import {
  asIncarnation,
  asMillis,
  asServerId,
  type ChainId,
  type Epoch,
  type Incarnation,
  type ServerId,
} from '../../../protocol/ids.ts'
import { BASE_LEASE_MS } from '../../../protocol/leases.ts'
import type { ChainResetOrder, ServerDrainMode } from '../../../protocol/orders.ts'
import type { SitePlacement } from '../../../protocol/site-placement.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

/** A replica's state in memory: the configuration that it follows, and whether it answers requests. */
interface Replica {
  config: ChainConfig
  answers: boolean
  failed: boolean
}

export interface Server {
  readonly id: ServerId
  zone: string
  site?: string
  up: boolean
  /** The incarnation of the running process, or of the last process if the server is down. */
  incarnation: number
  /**
   * The incarnation (run of the process) that is registered at the coordinators with an ephemeral znode, or
   * null if none is.
   */
  registered: number | null
  draining: boolean
  /** The durable state, which only a wipe destroys. `last` counts the committed writes on this disk. */
  readonly disk: Map<ChainId, { epoch: Epoch; last: number }>
  readonly replicas: Map<ChainId, Replica>
  /** The newest configuration that the server has applied for each chain. It is stored on disk. */
  readonly memory: Map<ChainId, ChainConfig>
}

export interface Chain {
  config: ChainConfig | null
  version: number
  readonly history: ChainConfig[]
  readonly reports: Map<ServerId, ReplicaReport>
  /**
   * The replicas that have received their predecessor's entries, and so may begin to serve.
   * An element is `server/incarnation/epoch`.
   */
  readonly handoffs: Set<string>
  committed: number
  reset: ChainResetOrder | null
  /**
   * The epoch in which an operator last reset the chain. A reset accepts data loss, so writes that were
   * committed in older epochs may be missing.
   */
  resetEpoch: number
}

/**
 * A chain manager in the middle of a round, in which it reads the state, plans, and writes. Other events can
 * happen between any two of these stages.
 */
interface Manager {
  state: PlannerState
  electedAtMs: number
  stage: number
  view: ManagerClusterView
  proposals: ChainConfigProposal[]
}

export interface WorldOptions {
  readonly seed: number
  readonly serverCount: number
  readonly chainCount: number
  readonly replicationFactor: number
}

const SESSION_MS = 6_000

/**
 * A small simulated cluster for tests of the chain manager's planner. It holds the true state, each manager's
 * possibly stale view of it, and simplified replicas.
 */
export class World {
  readonly options: WorldOptions
  readonly servers: Server[]
  readonly chains = new Map<ChainId, Chain>()
  readonly drains = new Map<ServerId, ServerDrainMode>()
  /** The fences. A server is taken to renew its lease until the very moment at which its fence is raised. */
  readonly fences = new Map<ServerId, { isRaised: boolean; version: number; sinceMs: number }>()
  /** Number of members that each chain should have now. */
  wanted: number
  chainCount: number
  /** An operator's orders to change heads: for each chain, the server that should become its head. */
  readonly heads = new Map<ChainId, ServerId>()
  /**
   * `balance`: an operator has ordered the chains to be balanced over the servers. `autoBalance`: the manager
   * balances them without an order.
   */
  balance = false
  autoBalance = false
  placement: SitePlacement = []
  /** The size of each chain in bytes, as every server reports it. */
  bytes: Record<string, number> = {}
  /** The health reports. One that is about an earlier incarnation is hidden from the managers. */
  readonly health = new Map<ServerId, HealthReport>()
  readonly managers: Manager[]
  readonly counts: Record<string, number> = {}
  nowMs = 0
  #plans = 0
  readonly #rng: Rng

  constructor(options: WorldOptions) {
    this.options = options
    this.wanted = options.replicationFactor
    this.chainCount = options.chainCount
    this.#rng = new Rng(options.seed)
    this.servers = Array.from({ length: options.serverCount }, (_, i) => ({
      id: asServerId(`n${i + 1}`),
      zone: `z${i % 3}`,
      up: true,
      incarnation: 0,
      registered: null,
      draining: false,
      disk: new Map(),
      replicas: new Map(),
      memory: new Map(),
    }))
    this.managers = [this.#newManager(), this.#newManager()]
  }

  draw = (count: number) => this.#rng.below(count)
  pick = <T>(items: readonly T[]): T | undefined => items[this.draw(items.length)]
  server = (id: ServerId) => this.servers.find((server) => server.id === id)
  count = (what: string) => {
    this.counts[what] = (this.counts[what] ?? 0) + 1
  }

  // ---- what servers do ----

  crash(server: Server): void {
    server.up = false
    server.replicas.clear()
  }

  /** Expires a server's session. A running process may notice this much later. */
  expire(server: Server): void {
    server.registered = null
    for (const chain of this.chains.values()) chain.reports.delete(server.id)
  }

  wipe(server: Server): void {
    if (server.up) return
    server.disk.clear()
    server.memory.clear()
  }

  /**
   * Registers a new incarnation. A server does this when it starts, or notices that its session has expired.
   */
  register(server: Server): void {
    if (server.up && server.registered === server.incarnation) return
    this.expire(server)
    server.up = true
    server.replicas.clear()
    server.incarnation += 1
    server.registered = server.incarnation
  }

  adopt(server: Server, chainId: ChainId): void {
    const config = this.chains.get(chainId)?.config
    if (!config || !server.up || server.registered !== server.incarnation) return
    const known = server.replicas.get(chainId)
    if (known && known.config.epoch >= config.epoch) return
    const joins = config.joining?.server === server.id && config.joining.incarnation === server.incarnation
    const member = config.members.find((m) => m.server === server.id && m.incarnation === server.incarnation)
    if (member || joins || server.disk.has(chainId)) server.memory.set(chainId, config)
    if (!member && !joins) {
      server.replicas.delete(chainId)
      return
    }
    const held = server.disk.get(chainId)
    const answers = member?.serving === true || (known?.answers ?? false)
    server.replicas.set(chainId, { config, answers, failed: known?.failed ?? false })
    if (member) server.disk.set(chainId, { epoch: config.epoch, last: held?.last ?? 0 })
  }

  /**
   * Lets a server's replica of this chain react to its current configuration, and report its state to the
   * chain manager.
   */
  act(server: Server, chainId: ChainId): void {
    const chain = this.chains.get(chainId)
    const replica = server.replicas.get(chainId)
    if (!chain || !replica || server.registered !== server.incarnation) return
    const { config } = replica
    const member = config.members.find((m) => m.server === server.id)
    const fact = `${server.id}/${server.incarnation}/${config.epoch}`
    if (replica.failed) {
      replica.answers = false
      this.report(server, chainId, 'failed', null)
    } else if (member?.leaving) {
      replica.answers = false
      this.report(server, chainId, 'left', null)
    } else if (config.yielding) {
      this.report(server, chainId, member === config.members[0] ? 'yielded' : 'member', null)
    } else if (!member) {
      const source = config.members.at(-1)
      const last = source && this.#obeying(source.server, source.incarnation, config)
      if (last === undefined) return
      server.disk.set(chainId, { epoch: server.disk.get(chainId)?.epoch ?? (0 as Epoch), last })
      this.report(server, chainId, 'synced', null)
    } else if (!member.serving) {
      const before = config.members[config.members.indexOf(member) - 1]
      const last = before?.serving ? this.#obeying(before.server, before.incarnation, config) : undefined
      if (last === undefined) return
      server.disk.set(chainId, { epoch: config.epoch, last })
      replica.answers = true
      chain.handoffs.add(fact)
      this.report(server, chainId, 'serving', null)
    } else if (chain.reports.get(server.id)?.epoch !== config.epoch)
      this.report(server, chainId, 'member', null)
  }

  report(server: Server, chainId: ChainId, state: ReplicaReport['state'], suspects: ServerId | null): void {
    const replica = server.replicas.get(chainId)
    if (!replica || server.registered !== server.incarnation) return
    const epoch = replica.config.epoch
    const incarnation = asIncarnation(server.incarnation)
    this.chains
      .get(chainId)
      ?.reports.set(server.id, { server: server.id, incarnation, epoch, state, suspects })
  }

  /** Lets a server publish a random health report. It need not be true, nor agree with any other. */
  reportHealth(server: Server, isOnlySlow = false): void {
    const states = ['silent', 'refuses', 'answers', 'answers', 'answers', 'answers', 'answers'] as const
    const isAccusing = !isOnlySlow && this.draw(2) === 0
    const links = this.servers
      .filter((other) => other !== server)
      .map(({ id, incarnation }) => {
        const state = (isAccusing && this.pick(states)) || 'answers'
        return [
          id,
          { incarnation: asIncarnation(incarnation), state, roundTripMs: 1, shortestMs: 1 },
        ] as const
      })
    this.health.set(server.id, {
      server: server.id,
      incarnation: asIncarnation(server.incarnation),
      syncMs: isOnlySlow || this.draw(3) === 0 ? 300 : 1,
      isDiskHung: !isOnlySlow && this.draw(10) === 0,
      lagMs: 0,
      loadMs: 0,
      isBusy: false,
      links: Object.fromEntries(links),
    })
  }

  /**
   * Returns the number of writes on a replica's disk. Returns undefined unless the replica is running,
   * answers requests, and is in the epoch of `config`.
   */
  #obeying(id: ServerId, incarnation: Incarnation, config: ChainConfig): number | undefined {
    const server = this.server(id)
    const replica =
      server?.up && server.incarnation === incarnation ? server.replicas.get(config.chain) : undefined
    const obeys = replica?.config.epoch === config.epoch && replica.answers && !replica.failed
    return obeys ? server?.disk.get(config.chain)?.last : undefined
  }

  /**
   * Commits a write in one epoch of the chain, which may be an old epoch. The write commits only if all
   * members of that epoch take part and store it.
   */
  commit(chainId: ChainId): void {
    const chain = this.chains.get(chainId)
    const config = chain && this.pick(chain.history.slice(-3))
    if (!chain || !config || config.epoch < chain.resetEpoch) return
    if (awaitsSecondMember(config) || config.lone !== undefined) return // neither takes a write
    if (hasNeverOwnedSlots(config)) return // the chain has no keys yet
    for (const { server: id, incarnation } of config.members) {
      const server = this.server(id)
      const replica =
        server?.up && server.incarnation === incarnation ? server.replicas.get(chainId) : undefined
      const member = replica?.config.members.find((m) => m.server === id)
      const takesPart = replica?.config.epoch === config.epoch && (replica.answers || member?.leaving)
      if (!takesPart || replica?.failed) return
    }
    chain.committed += 1
    this.count('commits')
    for (const { server: id } of config.members) {
      const held = this.server(id)?.disk.get(chainId)
      if (held) held.last = chain.committed
    }
  }

  // ---- what managers do ----

  #newManager(): Manager {
    return {
      state: newPlannerState({ gatherMs: 2_000, probationMaxMs: 20_000 }),
      electedAtMs: this.nowMs,
      stage: 0,
      proposals: [],
      view: {
        nowMs: asMillis(this.nowMs),
        electedAtMs: asMillis(this.nowMs),
        options: {
          clusterId: 'test',
          chainCount: this.chainCount,
          replicationFactor: this.wanted,
          durability: 'sync',
          replication: 'craq',
          sessionTimeoutMs: SESSION_MS,
          aloneAfterMs: SESSION_MS,
        },
        servers: new Map(),
        chains: new Map(),
        drains: new Map(),
        orders: NO_OPERATOR_ORDERS,
        fences: new Map(),
      },
    }
  }

  failover(index: number): void {
    this.managers[index] = this.#newManager()
  }

  /** Runs the next stage of a manager's round: configurations, servers, reports, plan, then each write. */
  manage(index: number): void {
    const manager = this.managers[index]
    if (!manager) return
    const { view } = manager
    if (manager.stage === 0) {
      const { wanted: replicationFactor, chainCount, autoBalance, placement } = this
      const options = { ...view.options, replicationFactor, chainCount, autoBalance, placement }
      manager.view = { ...view, options, chains: this.#chainViews(null) }
    } else if (manager.stage === 1)
      manager.view = { ...view, servers: this.#registrations(), fences: this.#fenceViews() }
    else if (manager.stage === 2) {
      const orders = { heads: new Map(this.heads), balance: this.balance }
      const health = new Map(
        [...this.health].filter(([id, { incarnation }]) => view.servers.get(id)?.incarnation === incarnation),
      )
      const chains = this.#chainViews(view.chains)
      manager.view = { ...view, orders, health, chains, drains: new Map(this.drains) }
    } else if (manager.stage === 3) {
      const times = { nowMs: asMillis(this.nowMs), electedAtMs: asMillis(manager.electedAtMs) }
      const seen = { ...view, ...times }
      const next = planClusterChanges(seen, manager.state)
      // Check only every sixteenth plan, because the check costs as much as planning.
      if (this.#plans++ % 16 === 0 && canManagerSleep(seen, manager.state, next))
        checkRest(seen, manager.state)
      manager.proposals = [...next.proposals]
      for (const fence of next.fences) this.#writeFence(fence)
      for (const { chain } of next.endedHeadOrders) {
        this.heads.delete(chain)
        this.count('moves ended')
      }
      if (next.isBalanced) this.balance = false
    } else {
      const proposal = manager.proposals.shift()
      if (proposal) this.write(proposal)
      if (manager.proposals.length > 0) return
    }
    manager.stage = (manager.stage + 1) % 5
  }

  /**
   * Reads each chain's configuration and reports, as a manager does. If `earlier` is given, its
   * configurations are kept, and only the reports are read again.
   */
  #chainViews(earlier: ReadonlyMap<ChainId, ChainView> | null): Map<ChainId, ChainView> {
    const views = new Map<ChainId, ChainView>()
    for (const [id, chain] of this.chains) {
      const seen = earlier?.get(id)
      if (earlier && !seen) continue
      const { config, version: dataVersion } = chain
      views.set(id, {
        config,
        dataVersion,
        ...seen,
        reports: [...chain.reports.values()],
        reset: chain.reset,
      })
    }
    return views
  }

  #registrations(): Map<ServerId, ServerRegistration> {
    const registered = new Map<ServerId, ServerRegistration>()
    for (const server of this.servers) {
      if (server.registered === null) continue
      registered.set(server.id, {
        server: server.id,
        incarnation: asIncarnation(server.registered),
        host: '127.0.0.1',
        port: 1,
        httpPort: 2,
        zone: server.zone,
        ...(server.site !== undefined && { site: server.site }),
        dataId: server.id,
        holds: Object.fromEntries([...server.disk].map(([id, held]) => [id, { ...held, commit: held.last }])),
        draining: server.draining,
        bytes: this.bytes,
      })
    }
    return registered
  }

  #fenceViews(): Map<ServerId, LeaseFenceView> {
    return new Map([...this.fences].map(([id, fence]) => [id, { ...fence, leaseMs: BASE_LEASE_MS }]))
  }

  #writeFence({ server, isRaised, version }: LeaseFenceWrite): void {
    if ((this.fences.get(server)?.version ?? -1) !== version) return
    this.fences.set(server, { isRaised, version: version + 1, sinceMs: this.nowMs })
  }

  /** Writes a proposal with compare-and-set. The test's `checkWrite` checks every successful write. */
  write(proposal: ChainConfigProposal): void {
    const chain: Chain = this.chains.get(proposal.chain) ?? {
      config: null,
      version: -1,
      history: [],
      reports: new Map(),
      handoffs: new Set<string>(),
      committed: 0,
      reset: null,
      resetEpoch: 0,
    }
    const isLifted = proposal.fenced?.some(
      ({ server, version }) => this.fences.get(server)?.version !== version,
    )
    if (chain.version !== proposal.expectedVersion || isLifted) {
      this.count('lost compare-and-set')
      return
    }
    this.onWrite(chain, proposal)
    this.count(proposal.step)
    if (proposal.step === 'reset') {
      const seed = proposal.config.members[0]
      chain.committed = (seed && this.server(seed.server)?.disk.get(proposal.chain)?.last) ?? 0
      chain.resetEpoch = proposal.config.epoch
      chain.reset = null
    }
    chain.config = proposal.config
    chain.version += 1
    chain.history.push(proposal.config)
    this.chains.set(proposal.chain, chain)
  }

  onWrite: (chain: Chain, proposal: ChainConfigProposal) => void = () => {}

  // ---- healing ----

  /** Ends all faults, and then runs rounds in which every part works correctly. */
  heal(): void {
    this.health.clear()
    this.drains.clear()
    this.heads.clear()
    this.balance = false
    for (const server of this.servers) {
      server.draining = false
      if ([...server.replicas.values()].some(({ failed }) => failed)) this.crash(server)
      if (server.registered !== server.incarnation || !server.up) {
        this.expire(server)
        this.register(server)
      }
    }
    for (const chain of this.chains.values()) {
      chain.reset = null
      chain.reports.clear()
    }
  }

  healthyRound(): void {
    this.nowMs += 250
    for (const chainId of this.chains.keys()) {
      for (const server of this.servers) this.adopt(server, chainId)
      for (const server of this.servers) this.act(server, chainId)
      this.commit(chainId)
    }
    do this.manage(0)
    while (this.managers[0]?.stage !== 0)
  }
}

/**
 * Checks that an idle manager can safely sleep until a znode changes. As long as the cluster state (`view`)
 * stays the same, the planner must plan nothing, no matter how much time passes.
 */
function checkRest(view: ManagerClusterView, state: PlannerState): void {
  const memory = {
    ...state,
    findings: new Map(),
    joinBackoffs: new Map(),
    probations: new Map(state.probations),
  }
  const later = planClusterChanges({ ...view, nowMs: asMillis(view.nowMs + LONG_MS) }, memory)
  if (later.proposals.length + later.waiting.length + later.refusedResets.length > 0)
    throw new Error(`at rest, and later there is something to do: ${JSON.stringify(later)}`)
}

/** Longer than every timeout of the planner. */
const LONG_MS = 10_000_000
