import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorStatus } from '../../../coordinator/process/status.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { DataServerStatus, ReplicaStatus } from '../../../protocol/status.ts'
import { areAllChainsFullyReplicated, newestChainConfigs } from '../cluster/chain-state.ts'
import { NODE_PORT_OPTION_NAMES, type NodePorts } from '../node-directory.ts'
import { findFreePorts } from '../process/free-ports.ts'
import type { StoreProcess } from './store-process.ts'

export interface LocalStoreOptions {
  /** The directory that holds the processes' output. */
  readonly directory: string
  /** The path of the `catenary` program. */
  readonly entry: string
  /** The number of chains. Default: 1. */
  readonly chains?: number
  /** The number of members that each chain should have. With all of them it is *whole*. Default: 3. */
  readonly replication?: number
  /** The time limit of each wait and of each command. */
  readonly waitTimeoutMs?: number
  /** Aborts every wait and every command. */
  readonly signal?: AbortSignal | undefined
}

export const DEFAULT_CHAIN_LENGTH = 3
export const DEFAULT_WAIT_TIMEOUT_MS = 180_000
export const POLL_MS = 100
const RETRY_MS = 500

/**
 * A store whose parts are child processes. This class observes them, waits for them and kills them.
 * `LocalNodes` starts them as nodes, and `LocalCluster` as separate coordinators and data servers.
 */
export abstract class LocalStore<Process extends StoreProcess, Options extends LocalStoreOptions> {
  readonly options: Options
  readonly processes: readonly Process[]
  /** The processes that have a data server. */
  readonly servers: readonly Process[]
  /** The processes that may have a coordinator. */
  readonly coordinators: readonly Process[]

  constructor(options: Options, parts: Record<'processes' | 'servers' | 'coordinators', readonly Process[]>) {
    this.options = options
    this.processes = parts.processes
    this.servers = parts.servers
    this.coordinators = parts.coordinators
  }

  /** Returns the status of each data server that is awake, or null for one that does not answer. */
  serverStatuses(): Promise<(DataServerStatus | null)[]> {
    return Promise.all(this.servers.filter(({ isAwake }) => isAwake).map((server) => server.status()))
  }

  /** Returns the chains, as far as the running servers know them. */
  async chains(): Promise<ChainConfig[]> {
    return [...newestChainConfigs(await this.serverStatuses()).values()].filter(({ removed }) => !removed)
  }

  /** Returns the status of a chain from its running member with the newest epoch. */
  async chain(chain = 'c0'): Promise<ReplicaStatus | null> {
    const replicas = (await this.serverStatuses()).flatMap((status) => status?.replicas ?? [])
    return replicas.filter((replica) => replica.chain === chain).sort((a, b) => b.epoch - a.epoch)[0] ?? null
  }

  /** Returns the first process whose coordinator's status passes `matches`, or null. */
  async findCoordinator(matches: (status: CoordinatorStatus) => boolean): Promise<Process | null> {
    const awake = this.coordinators.filter(({ isAwake }) => isAwake)
    const statuses = await Promise.all(awake.map((process) => process.coordinatorStatus()))
    return awake[statuses.findIndex((status) => status !== null && matches(status))] ?? null
  }

  /** Whether every chain has `members` members, which all serve in the same epoch. */
  async isWhole(members = this.options.replication ?? DEFAULT_CHAIN_LENGTH): Promise<boolean> {
    const chainCount = this.options.chains ?? 1
    return areAllChainsFullyReplicated(await this.serverStatuses(), { chainCount, memberCount: members })
  }

  untilWhole({ members, timeoutMs }: { members?: number; timeoutMs?: number } = {}): Promise<void> {
    return this.until('all chains are whole', () => this.isWhole(members), timeoutMs)
  }

  /** Waits until `holds` returns true. `what` describes that condition, for the error after the timeout. */
  until(what: string, holds: () => boolean | Promise<boolean>, timeoutMs?: number): Promise<void> {
    const check = async () => {
      if (await holds()) return
      throw new Error(`waited in vain until ${what}; the logs are in ${this.options.directory}`)
    }
    return this.repeat(check, { everyMs: POLL_MS, timeoutMs })
  }

  /**
   * Repeats an action until it does not throw.
   * @throws the action's last error, once the timeout has passed.
   */
  async repeat<Result>(
    action: () => Promise<Result>,
    times: { everyMs?: number; timeoutMs?: number | undefined } = {},
  ): Promise<Result> {
    const { signal, waitTimeoutMs = DEFAULT_WAIT_TIMEOUT_MS } = this.options
    const { everyMs = RETRY_MS, timeoutMs = waitTimeoutMs } = times
    const endMs = performance.now() + timeoutMs
    for (;;) {
      try {
        return await action()
      } catch (error) {
        if (performance.now() > endMs) throw error
      }
      await sleep(everyMs, undefined, { signal })
    }
  }

  async kill(): Promise<void> {
    await Promise.all(this.processes.map((process) => process.kill()))
  }
}

/** Returns ports that are free on loopback, for this many nodes. */
export async function findFreeNodePorts(count: number): Promise<NodePorts[]> {
  const free = await findFreePorts(count * NODE_PORT_OPTION_NAMES.length)
  const take = () => Object.fromEntries(NODE_PORT_OPTION_NAMES.map((name) => [name, free.pop() ?? 0]))
  return Array.from({ length: count }, () => take() as NodePorts)
}
