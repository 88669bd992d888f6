import { type ChainConfig, parseChainConfigJson } from '../../../../protocol/chain-config.ts'
import type { ClusterOptions, ReplicaReport, ServerRegistration } from '../../../../protocol/cluster.ts'
import { asIncarnation, asServerId, type Incarnation } from '../../../../protocol/ids.ts'
import type { DataServerForMembership } from '../../../../server/data/membership/membership-options.ts'
import type { SimProcessAndNetwork } from '../../../../workbench/sim/control/session-environment.ts'
import { SimManager } from '../../../../workbench/sim/control/sim-manager.ts'
import { SimMembershipAgent } from '../../../../workbench/sim/control/sim-membership.ts'
import type { SimProcess } from '../../../../workbench/sim/kernel/process.ts'
import { CLUSTER } from '../../../support/cluster-options.ts'
import { Ensemble } from '../ensemble.ts'

export const SESSION_TIMEOUT_MS = 2_000

/** A simulated control plane: coordinators, separate managers, and fake servers without data. */
export class ControlWorld extends Ensemble {
  /** @param options.size - number of coordinators. Default: 1. */
  constructor(seed = 1, options: { readonly size?: number; readonly verbose?: boolean } = {}) {
    super(seed, { size: 1, ...options })
  }

  /** Returns the data of a znode from the most up-to-date coordinator. */
  text(path: string): string | null {
    const [newest] = this.trees.sort((a, b) => b.zxid - a.zxid)
    const data = newest?.nodes.get(path)?.data
    return data ? new TextDecoder().decode(data) : null
  }

  startManager(name: string): ManagerProcess {
    const process = this.addProcess(name)
    const start = () => {
      process.start(() => {
        started.manager = new SimManager(
          { process, network: this.network },
          {
            coordinators: this.members,
            name,
            options: CLUSTER,
            limits: { graceMs: 0, rejoinBackoffMs: 0 },
          },
        )
      })
    }
    const started = { process, start } as { process: SimProcess; start(): void; manager: SimManager }
    start()
    return started
  }

  /** @param sessionTimeoutMs - or null to use the timeout in the cluster's options. */
  startServer(
    name: string,
    sessionTimeoutMs: number | null = SESSION_TIMEOUT_MS,
    coordinators = this.members,
  ): PretendServer {
    const server = new PretendServer({ process: this.addProcess(name), network: this.network }, coordinators)
    server.sessionTimeoutMs = sessionTimeoutMs
    server.start()
    return server
  }

  /** Describes the chain as `n1 n2* +n3`: `*` marks a member that does not serve yet, and `+` a joiner. */
  chain(): string {
    const config = parseChainConfigJson(this.text('/catenary/chains/c0') ?? '')
    if (!config) return 'none'
    const members = config.members.map((m) => `${m.server}${m.serving ? '' : '*'}${m.leaving ? '-' : ''}`)
    return [...members, ...(config.joining ? [`+${config.joining.server}`] : [])].join(' ')
  }
}

export interface ManagerProcess {
  readonly process: SimProcess
  /** The manager of the running incarnation, or of the last one if the process is down. */
  readonly manager: SimManager
  start(): void
}

/**
 * A fake server that applies every configuration at once. Its fake data and its incarnation number survive a
 * restart.
 */
export class PretendServer implements DataServerForMembership {
  readonly process: SimProcess
  readonly #processAndNetwork: SimProcessAndNetwork
  readonly #coordinators: readonly string[]
  readonly id
  readonly clock
  readonly storageError = null
  membership: SimMembershipAgent | null = null
  incarnation: Incarnation = asIncarnation(0)
  holds: DataServerForMembership['holds'] = {}
  seen: DataServerForMembership['seen'] = {}
  /** End of the lease on the server's clock. */
  leaseUntilMs = 0
  renewalCount = 0
  /** Whether the newest configuration that the server knows names this incarnation. */
  isMember = false
  /** While this is set, the server takes no configuration, as if its disk hung. */
  isStuck = false
  readonly #waiting: (() => void)[] = []
  lostSessions = 0
  readonly delegations = { mayExist: false, end: async () => {} }
  readonly delegationMs = 1_000
  /** The readers that the server pretends to have. */
  readers: 'none' | 'plain' | 'caching' = 'plain'
  sessionTimeoutMs: number | null = SESSION_TIMEOUT_MS
  /** The options of the cluster, as the server remembers them. */
  options: ClusterOptions = CLUSTER
  otherCluster: string | null = null
  /** Servers whose addresses it has learnt. */
  readonly known = new Set<string>()
  /** Called with each configuration before it is applied. */
  onConfig: (config: ChainConfig) => void = () => {}
  onServer: () => void = () => {}

  constructor(processAndNetwork: SimProcessAndNetwork, coordinators: readonly string[]) {
    const { process } = processAndNetwork
    this.process = process
    this.#processAndNetwork = processAndNetwork
    this.#coordinators = coordinators
    this.id = asServerId(process.name)
    this.clock = { nowMs: () => process.nowMs() }
  }

  start(): void {
    const { id } = this
    this.leaseUntilMs = 0
    this.isMember = false
    this.incarnation = asIncarnation(this.incarnation + 1)
    this.process.start(() => {
      this.membership = new SimMembershipAgent(this.#processAndNetwork, {
        server: this,
        clusterId: CLUSTER.clusterId,
        coordinators: this.#coordinators,
        sessionTimeoutMs: this.sessionTimeoutMs,
        savedState: this,
        registration: { server: id, host: id, port: 1, httpPort: 0, zone: id, dataId: id },
        nextIncarnation: () => asIncarnation(this.incarnation + 1),
      })
      this.membership.start(this.incarnation)
      this.process.timers.every(100, () => {
        if (this.readers !== 'none') this.membership?.noteReader(this.readers === 'caching')
      })
    })
  }

  get hasLease(): boolean {
    return this.process.alive && this.process.nowMs() < this.leaseUntilMs
  }

  renewLease(untilMs: number): void {
    this.leaseUntilMs = untilMs
    this.renewalCount += 1
  }

  dropLease(): void {
    this.leaseUntilMs = 0
  }

  setRegistrationState(): void {}

  learnOptions(options: ClusterOptions): void {
    this.options = options
  }

  setOtherCluster(other: string | null): void {
    this.otherCluster = other
  }

  loseSession(): void {
    this.leaseUntilMs = 0
    this.isMember = false
    this.lostSessions += 1
  }

  beginIncarnation(incarnation: Incarnation): void {
    this.incarnation = incarnation
  }

  learnServer({ server }: ServerRegistration): void {
    this.known.add(server)
    this.onServer()
  }

  /** Ends `isStuck`, and takes the configurations that have waited. */
  takeConfigurations(): void {
    this.isStuck = false
    this.process.kernel.scheduler.expectPromises()
    for (const take of this.#waiting.splice(0)) take()
  }

  learnConfig(config: ChainConfig): Promise<void> {
    if (this.isStuck) return new Promise((taken) => this.#waiting.push(() => taken(this.learnConfig(config))))
    this.onConfig(config)
    this.seen = { ...this.seen, [config.chain]: config.epoch }
    const isMe = (one: { server: string; incarnation: number } | null) =>
      one?.server === this.id && one.incarnation === this.incarnation
    const member = config.members.find(isMe)
    this.isMember = member !== undefined
    if (member) this.holds = { ...this.holds, [config.chain]: { epoch: config.epoch, last: 1, commit: 1 } }
    let state: ReplicaReport['state'] | null = null
    if (isMe(config.joining)) state = 'synced'
    else if (member?.leaving) state = 'left'
    else if (member && !member.serving) state = 'serving'
    else if (member) state = 'member'
    if (state !== null) {
      const { id: server, incarnation } = this
      this.membership?.report(config.chain, {
        server,
        incarnation,
        epoch: config.epoch,
        state,
        suspects: null,
      })
    }
    return Promise.resolve()
  }

  failStorage(error: Error): void {
    throw error
  }
}
