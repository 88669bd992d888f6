/**
 * One contender at one point of an experiment: the real servers and clients on simulated machines. It also
 * runs in a browser.
 */

import type { EarlyAnswerOptions } from '../../../client/core/early-answers.ts'
import { CLIENT_TICK_MS } from '../../../client/core/limits.ts'
import type { ReadPolicy } from '../../../client/core/read-policy.ts'
import type { Durability } from '../../../protocol/cluster.ts'
import { SimClient } from '../../sim/client/sim-client.ts'
import { SimCluster } from '../../sim/cluster.ts'
import { FAULT_FREE_ENVIRONMENT } from '../../sim/cluster-shape.ts'
import type { SimProcess } from '../../sim/kernel/process.ts'
import type { Rng } from '../../sim/kernel/rng.ts'
import type { SimDataServer } from '../../sim/server/sim-data-server.ts'
import type { CatenaryContender } from '../description/contenders.ts'
import type { SimulatedHardwareCosts } from '../description/costs.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { clientNameAtIndex, findLinkConditions, replicaNameAtIndex } from '../description/network.ts'
import { routeOfClient } from '../description/route.ts'
import { LOAD_CLIENT_IN_FLIGHT_LIMITS } from '../load/catenary-operations.ts'
import { describeUnevenLeaders } from '../load/member-change.ts'
import { type MachineWatcher, type SimulatedHost, SimulatedMachines } from './machines.ts'

export interface TestbedOptions extends Pick<EarlyAnswerOptions, 'listens'> {
  readonly contender: CatenaryContender
  readonly point: MeasurementPoint
  readonly costs: SimulatedHardwareCosts
  readonly rng: Rng
}

export interface TestbedReplica extends SimulatedHost {
  readonly server: SimDataServer
}

export interface TestbedClient {
  readonly name: string
  /** The policy that implements the point's route. It also applies to writes, if any member takes them. */
  readonly policy: ReadPolicy
  readonly processes: readonly SimProcess[]
  submit(...request: Parameters<SimClient['submit']>): void
}

const DURABILITIES = {
  durable: 'sync',
  relaxed: 'interval',
  memory: 'memory',
} as const satisfies Record<MeasurementPoint['durability'], Durability>

/** The time of a sync and the latency of the network vary evenly by this share, up and down. */
const JITTER = 0.2
/** If batching is on, an idle process handles the events of this many microseconds together. */
const ITERATION_US = 10
/** The same session timeout as `catenary coordinator` has by default. */
const SESSION_TIMEOUT_MS = 2000

/**
 * A simulated cluster with its clients. The example shows the order in which to call its methods.
 *
 * @example
 * const testbed = new SimulatedTestbed({ contender, point, costs, rng })
 * await testbed.begin()
 * testbed.applyConditions()
 * testbed.startFaults()
 * testbed.clients[0].submit(operation, waiter)
 * await testbed.pass(100)
 */
export class SimulatedTestbed {
  readonly cluster: SimCluster
  /** The replicas by their position in the first chain at the end of `begin`. It is empty until then. */
  replicas: readonly TestbedReplica[] = []
  clients: readonly TestbedClient[] = []
  readonly #options: TestbedOptions
  #machines: SimulatedMachines | null = null

  constructor(options: TestbedOptions) {
    const { contender, point, costs, rng } = options
    const withJitter = (us: number) => [us * (1 - JITTER), us * (1 + JITTER)] as const
    this.#options = options
    this.cluster = new SimCluster({
      rng,
      shape: {
        replication: contender.replication,
        servers: point.replicas,
        replicationFactor: point.replicas,
        chains: point.chains,
        durability: DURABILITIES[point.durability],
        sessionTimeoutMs: SESSION_TIMEOUT_MS,
        clients: 0,
        iterationUs: costs.batching ? ITERATION_US : 0,
      },
      environment: {
        ...FAULT_FREE_ENVIRONMENT,
        latencyUs: withJitter(costs.latencyUs),
        fsyncUs: withJitter(costs.syncUs),
        slowMessageShare: 0,
        slowSyncShare: 0,
      },
      oneCopySuffices: true,
      measured: {
        demoteSlow: point.faults.some(({ type }) => type === 'slow'),
        onCommitted: (server, _, { writes }) => {
          const replica = this.replicas.find((one) => one.server === server)
          if (replica !== undefined) this.#machines?.onStored(replica, writes.length)
        },
      },
    })
  }

  get nowMs(): number {
    return this.cluster.scheduler.nowUs / 1000
  }

  /**
   * Starts the cluster, names its replicas, and starts the clients. Until `applyConditions`, work costs no
   * CPU time and no link is delayed or limited, so that keys can be loaded quickly.
   *
   * @throws {Error} the cluster did not form.
   */
  async begin(): Promise<void> {
    const { cluster } = this
    cluster.boot()
    if (!(await cluster.until(() => cluster.isWhole)))
      throw new Error(cluster.failure?.what ?? 'the cluster did not form within a simulated minute')
    const leaders = () => cluster.chains.map((chain) => cluster.members(chain)[0]?.name ?? '')
    const areSpread = () => describeUnevenLeaders(leaders(), cluster.servers.length) === null
    if (!areSpread() && !(await cluster.until(() => cluster.isWhole && areSpread())))
      throw new Error(cluster.failure?.what ?? 'the leaders were not spread within a simulated minute')
    this.replicas = cluster.members().map((server, i) => ({
      name: replicaNameAtIndex(i),
      server,
      process: server.process,
      isReplica: true,
      cpuUs: 0,
      slowness: 1,
    }))
    this.clients = Array.from({ length: this.#options.point.clients }, (_, i) => this.#startClient(i))
  }

  /** Switches on the costs, the slow disks, and the delays and bandwidths of the links. */
  applyConditions(watcher: MachineWatcher | null = null): void {
    const { network, scheduler } = this.cluster
    const clients = this.clients.flatMap(({ name, processes }) =>
      processes.map((process): SimulatedHost => ({ name, process, isReplica: false, cpuUs: 0, slowness: 1 })),
    )
    const hosts = [...this.replicas, ...clients]
    const machines = new SimulatedMachines(scheduler, hosts, this.#options)
    machines.watcher = watcher
    this.#machines = machines
    network.costModel = machines
    for (const [i, { server }] of this.replicas.entries())
      server.disk.extraUs = 1000 * (this.#options.point.syncDelaysMs[i] ?? 0)
    for (const from of hosts)
      for (const to of hosts) {
        const { delayMs, jitterMs = 0 } = findLinkConditions(this.#options.point.network, {
          from: from.name,
          to: to.name,
        })
        network.delay(from.process.name, to.process.name, 1000 * delayMs, { jitterUs: 1000 * jitterMs })
      }
  }

  /** Schedules the faults of the point. `afterMs` is added to the time of each. */
  startFaults(afterMs = 0): void {
    for (const fault of this.#options.point.faults) {
      const replica = this.replicas[fault.replica]
      if (replica === undefined) throw new RangeError(`there is no ${replicaNameAtIndex(fault.replica)}`)
      this.cluster.scheduler.after((afterMs + fault.atMs) * 1000, () => {
        if (fault.type === 'kill') return replica.server.crash()
        replica.slowness = fault.times
        replica.server.disk.slowness = fault.times
      })
    }
  }

  /** Lets simulated time pass. @throws {Error} a process has ended because of a bug. */
  async pass(ms: number): Promise<void> {
    await this.cluster.runForSeconds(ms / 1000)
    if (this.cluster.failure !== null) throw new Error(this.cluster.failure.what)
  }

  /** Returns the members of a chain by their names in the experiment. The head or leader is the first. */
  members(chain = this.cluster.chains[0]): string[] {
    const nameOf = (server: SimDataServer) => this.replicas.find((one) => one.server === server)?.name
    return this.cluster.members(chain).flatMap((server) => nameOf(server) ?? [])
  }

  /** Starts a client. If it uses only some replicas, it gets one process for each, as on real machines. */
  #startClient(index: number): TestbedClient {
    const { contender, point } = this.#options
    const { positions, seeksFastest } = routeOfClient(contender, point, index)
    const name = clientNameAtIndex(index)
    const near = this.replicas.filter((_, position) => positions.includes(position))
    const usesOnlyNearReplicas =
      contender.readsAt === 'any' && !seeksFastest && near.length < this.replicas.length
    // Each server is a zone of its own name, so a client process in that zone prefers that server.
    const zones = usesOnlyNearReplicas ? near.map(({ server }) => server.name) : [null]
    const simClients = zones.map((zone) => this.#startProcess(zone === null ? name : `${name}-${zone}`, zone))
    const anyReplicaPolicy = usesOnlyNearReplicas || seeksFastest ? 'nearest' : 'spread'
    let submitCount = 0
    return {
      name,
      policy: contender.readsAt === 'any' ? anyReplicaPolicy : contender.readsAt,
      processes: simClients.map(({ process }) => process),
      submit: (operation, callbacks) => {
        const simClient = simClients[submitCount++ % simClients.length]
        // Without batching, each `run` is a separate iteration, so the request travels alone.
        simClient?.process.run(() => simClient.submit(operation, callbacks))
      },
    }
  }

  #startProcess(name: string, zone: string | null): SimClient {
    const { cluster, replicas } = this
    const client = new SimClient({
      network: cluster.network,
      process: cluster.addProcess(name),
      servers: replicas.map(({ server }) => server.name),
      zone,
      exactlyOnce: true,
      limits: LOAD_CLIENT_IN_FLIGHT_LIMITS,
      tickMs: CLIENT_TICK_MS,
      codec: false,
      caches: false,
      lostRecalls: 0,
      // The fast path would only save CPU time, and here the cost model sets that time.
      hasFastPath: false,
      listens: this.#options.listens,
    })
    client.boot()
    return client
  }
}
