/** Three nodes and the processes of their clients. Each has a network namespace, and so its own address. */
import { EventEmitter, once } from 'node:events'
import { join } from 'node:path'
import { LocalNode } from '../../../server/node/local/local-node.ts'
import { LocalNodes } from '../../../server/node/local/local-nodes.ts'
import { LocalProcess } from '../../../server/node/local/local-process.ts'
import { DEFAULT_NODE_PORTS } from '../../../server/node/node-directory.ts'
import { openCpuQuotaGroups } from '../../../workbench/compare/cpu-quota.ts'
import { NamespaceNetwork, type UndoFault, undoAll } from '../../torture/network.ts'
import type { Commands } from './client-process.ts'
import type { Kind, Login } from './clients.ts'

const NODE_NAMES = ['n1', 'n2', 'n3']
const CLIENT_PROCESS_NAMES = ['clients1', 'clients2', 'clients3', 'clients4']
const IDS_PER_PROCESS = 1_000_000

export const openFleetNetwork = () => NamespaceNetwork.open([...NODE_NAMES, ...CLIENT_PROCESS_NAMES])

export class Fleet {
  readonly cluster: LocalNodes
  readonly clientProcesses: readonly LocalProcess[]
  readonly counts: Record<Kind, number> = { native: 0, redis: 0, http: 0, mirror: 0 }
  readonly #network: NamespaceNetwork
  readonly #quotas = openCpuQuotaGroups()
  readonly #replies = new EventEmitter()
  #quotaPercent = 100
  #callCount = 0

  constructor(network: NamespaceNetwork, { directory, entry }: { directory: string; entry: string }) {
    this.#network = network
    const placeOf = (name: string) => ({ ...network.site(name), logFile: join(directory, `${name}.log`) })
    const common = { entry, ports: DEFAULT_NODE_PORTS, moreOptions: ['--log-level=info'] }
    const nodes = NODE_NAMES.map(
      (name) => new LocalNode({ ...common, ...placeOf(name), path: join(directory, name) }),
    )
    this.cluster = new LocalNodes({ directory, entry, nodes })
    const program = join(import.meta.dirname, 'client-process.js')
    this.clientProcesses = CLIENT_PROCESS_NAMES.map(
      (name, i) => new LocalProcess({ ...placeOf(name), entry: program, args: [`${i * IDS_PER_PROCESS}`] }),
    )
  }

  async start(): Promise<void> {
    for (const clients of this.clientProcesses) {
      clients.start()
      clients.child.on('message', (reply: { id: number }) => this.#replies.emit(`${reply.id}`, reply))
      clients.child.on('exit', () => this.#replies.emit('error', new Error('a client process has ended')))
    }
    await this.cluster.found()
    await this.cluster.untilWhole()
    await this.cluster.until('all coordinators vote', () =>
      this.cluster.nodes.some(({ output }) => output.includes('Any one node may fail')),
    )
  }

  /** The login with the first password. */
  get login(): Login {
    const { app: password, ca } = this.cluster.logins
    return { hosts: this.cluster.nodes.map(({ options }) => options.host), ca, password }
  }

  /** Runs a command in every client process. */
  call<Name extends keyof Commands>(
    name: Name,
    argument: Parameters<Commands[Name]>[0],
  ): Promise<Awaited<ReturnType<Commands[Name]>>[]> {
    const callOne = async ({ child }: LocalProcess) => {
      const id = this.#callCount++
      child.send({ id, name, argument })
      const [{ result, problem }] = await once(this.#replies, `${id}`)
      if (problem !== undefined) throw new Error(problem)
      return result
    }
    return Promise.all(this.clientProcesses.map(callOne))
  }

  /** Opens or closes clients of one kind. The total is rounded, so that all processes have equally many. */
  async resize(kind: Kind, total: number): Promise<void> {
    const count = Math.max(1, Math.round(total / this.clientProcesses.length))
    await this.call('resize', { kind, count, login: this.login })
    this.counts[kind] = count * this.clientProcesses.length
  }

  async offer(perSecond: number): Promise<void> {
    await this.call('offer', perSecond / this.clientProcesses.length)
  }

  /** Gives each node a quota, which its data server and its coordinator share. */
  limitCpu(percentOfOneCore: number): void {
    this.#quotaPercent = percentOfOneCore
    for (const { name, pids } of this.cluster.nodes)
      for (const pid of pids) this.#quotas.limit(name, pid, percentOfOneCore)
  }

  /** Kills all nodes, and starts them under their quota. A coordinator inherits it from its data server. */
  async restartNodes(): Promise<void> {
    await this.cluster.kill()
    for (const node of this.cluster.nodes) node.start()
    this.limitCpu(this.#quotaPercent)
  }

  /** Drops all packets between the nodes, and between them and their clients. */
  async cutNetwork(): Promise<UndoFault> {
    const cuts = NODE_NAMES.map((name, i) =>
      this.#network.cutOff(name, [...NODE_NAMES.slice(i + 1), ...CLIENT_PROCESS_NAMES], 'both'),
    )
    return undoAll(await Promise.all(cuts))
  }

  /** Kills all processes. It is synchronous, so that it can run while this process exits. */
  close(): void {
    for (const child of [...this.cluster.nodes, ...this.clientProcesses]) child.signal('SIGKILL')
    this.#quotas.close()
  }
}
