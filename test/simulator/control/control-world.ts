import { type ChainConfig, configFromJson } from '../../../protocol/chain-config.ts'
import type { ClusterOptions, ReplicaReport, ServerRegistration } from '../../../protocol/cluster.ts'
import { asIncarnation, asServerId, type Incarnation } from '../../../protocol/ids.ts'
import type { MembershipServer } from '../../../server/membership/membership-ports.ts'
import type { SimSite } from '../../../sim/control/session-platform.ts'
import { SimManager } from '../../../sim/control/sim-manager.ts'
import { SimMembership } from '../../../sim/control/sim-membership.ts'
import type { SimProcess } from '../../../sim/kernel/process.ts'
import { CLUSTER } from '../../support/cluster-options.ts'
import { Ensemble } from '../ensemble.ts'

export const SESSION_TIMEOUT_MS = 2_000

/** The control plane: coordinators, separate managers, and servers that only pretend to have data. */
export class ControlWorld extends Ensemble {
  /** @param options.size - number of coordinators. Default: 1. */
  constructor(seed = 1, options: { readonly size?: number; readonly verbose?: boolean } = {}) {
    super(seed, { size: 1, ...options })
  }

  /** The data of a znode in the newest of all trees. */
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

  /** @param sessionTimeoutMs - null: the server follows the options of the cluster. */
  startServer(name: string, sessionTimeoutMs: number | null = SESSION_TIMEOUT_MS): PretendServer {
    const server = new PretendServer({ process: this.addProcess(name), network: this.network }, this.members)
    server.sessionTimeoutMs = sessionTimeoutMs
    server.start()
    return server
  }

  /** `n1 n2* +n3`, with `*` for one that does not serve yet and `+` for a joiner. */
  chain(): string {
    const config = configFromJson(this.text('/catenary/chains/c0') ?? '')
    if (!config) return 'none'
    const members = config.members.map((m) => `${m.server}${m.serving ? '' : '*'}${m.leaving ? '-' : ''}`)
    return [...members, ...(config.joining ? [`+${config.joining.server}`] : [])].join(' ')
  }
}

export interface ManagerProcess {
  readonly process: SimProcess
  /** The manager of the present or the last incarnation. */
  readonly manager: SimManager
  start(): void
}

/**
 * A server that obeys every configuration at once. Its pretended data and its incarnation survive its
 * process.
 */
export class PretendServer implements MembershipServer {
  readonly process: SimProcess
  readonly #place: SimSite
  readonly #coordinators: readonly string[]
  readonly id
  readonly clock
  readonly storageError = null
  membership: SimMembership | null = null
  incarnation: Incarnation = asIncarnation(0)
  holds: MembershipServer['holds'] = {}
  /** End of the lease on the server's clock. */
  leaseUntilMs = 0
  lostSessions = 0
  isDelegating = false
  sessionTimeoutMs: number | null = SESSION_TIMEOUT_MS
  /** The options of the cluster, as the server remembers them. */
  options: ClusterOptions = CLUSTER
  otherCluster: string | null = null
  /** Servers whose addresses it has learnt. */
  readonly known = new Set<string>()
  /** Called with each configuration before it is obeyed. */
  onConfig: (config: ChainConfig) => void = () => {}
  onServer: () => void = () => {}

  constructor(place: SimSite, coordinators: readonly string[]) {
    const { process } = place
    this.process = process
    this.#place = place
    this.#coordinators = coordinators
    this.id = asServerId(process.name)
    this.clock = { nowMs: () => process.nowMs() }
  }

  start(): void {
    const { id } = this
    this.leaseUntilMs = 0
    this.incarnation = asIncarnation(this.incarnation + 1)
    this.process.start(() => {
      this.membership = new SimMembership(this.#place, {
        server: this,
        clusterId: CLUSTER.clusterId,
        coordinators: this.#coordinators,
        sessionTimeoutMs: this.sessionTimeoutMs,
        memory: this,
        touchLagMs: 0,
        registration: { server: id, host: id, port: 1, httpPort: 0, zone: id, dataId: id },
        nextIncarnation: () => asIncarnation(this.incarnation + 1),
      })
      this.membership.start(this.incarnation)
    })
  }

  get hasLease(): boolean {
    return this.process.alive && this.process.nowMs() < this.leaseUntilMs
  }

  renewLease(untilMs: number): void {
    this.leaseUntilMs = untilMs
  }

  dropLease(): void {
    this.leaseUntilMs = 0
  }

  learnOptions(options: ClusterOptions): void {
    this.options = options
  }

  meetCluster(other: string | null): void {
    this.otherCluster = other
  }

  loseSession(): void {
    this.leaseUntilMs = 0
    this.lostSessions += 1
  }

  beginIncarnation(incarnation: Incarnation): void {
    this.incarnation = incarnation
  }

  learnServer({ server }: ServerRegistration): void {
    this.known.add(server)
    this.onServer()
  }

  learnConfig(config: ChainConfig): Promise<void> {
    this.onConfig(config)
    const isMe = (one: { server: string; incarnation: number } | null) =>
      one?.server === this.id && one.incarnation === this.incarnation
    const member = config.members.find(isMe)
    if (member) this.holds = { ...this.holds, [config.chain]: { epoch: config.epoch, last: 1, commit: 1 } }
    let state: ReplicaReport['state'] | null = null
    if (isMe(config.joining)) state = 'synced'
    else if (member?.leaving) state = 'left'
    else if (member && !member.serving) state = 'serving'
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
