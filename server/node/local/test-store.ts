/** The store behind `startStore`: a coordinator and data servers, each in a child process of this one. */

import { setTimeout as sleep } from 'node:timers/promises'
import { formatStoreUrl } from '../../../client/url.ts'
import { type ChainConfig, lastMembersOf } from '../../../protocol/chain-config.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'
import { resolvePackageFilePath } from '../../../runtime/package-file.ts'
import { areAllChainsFullyReplicated, newestChainConfigs } from '../cluster/chain-state.ts'
import { LOOPBACK_ADDRESS, openPortForwarder } from './forwarder.ts'
import { type LocalCluster, prepareLocalCluster } from './local-cluster.ts'
import type { StoreProcess } from './store-process.ts'
import type { TestMember, TestStoreInfo, TestStoreIpcMethods } from './test-store-messages.ts'

/**
 * The session timeout and the silence timeout. They are long enough for a busy machine. A killed member is
 * noticed much sooner, because its port refuses connections.
 */
const FAILURE_TIMEOUT_MS = 4000
const SETTLE_MS_MAX = 60_000
const POLL_EVERY_MS = 20
const LOG_LINES_SHOWN = 5
const ONLY_CHAIN = 'c0'

export class TestStoreInChildProcess implements TestStoreIpcMethods {
  readonly #directory: string
  #clusterIfStarted: LocalCluster | null = null
  /** The processes that the test has killed. Any other process that ends has failed. */
  readonly #killed = new Set<StoreProcess>()

  /** @param directory - an empty directory for the data and the logs. */
  constructor(directory: string) {
    this.#directory = directory
  }

  get #cluster(): LocalCluster {
    if (this.#clusterIfStarted === null) throw new Error('the store has not started')
    return this.#clusterIfStarted
  }

  async start(replicas: number): Promise<TestStoreInfo> {
    const directory = this.#directory
    const cluster = await prepareLocalCluster({
      directory,
      entry: resolvePackageFilePath('dist/cli/main.js'),
      coordinators: 1,
      servers: replicas,
      replication: replicas,
      redis: 'proxy',
      servesKeysOverHttp: true,
      sessionTimeoutMs: FAILURE_TIMEOUT_MS,
      silenceMs: FAILURE_TIMEOUT_MS,
    })
    this.#clusterIfStarted = cluster
    for (const process of cluster.processes) process.start()
    // A Redis or HTTP URL has room for one address only, so it needs a port that no kill affects.
    const redis = await openPortForwarder(0, async () =>
      cluster.servers.map(({ name }) => cluster.redisPort(name)),
    )
    const http = await openPortForwarder(0, async () =>
      cluster.servers.map(({ name }) => cluster.httpPort(name)),
    )
    await this.settled()
    return {
      url: formatStoreUrl({ servers: cluster.clientServers }),
      redisUrl: redisUrlOf(redis.port),
      httpUrl: httpUrlOf(http.port),
      coordinatorAddress: cluster.coordinatorAddresses.join(','),
      directory,
    }
  }

  async members(): Promise<TestMember[]> {
    const cluster = this.#cluster
    const serving = servingNames(await this.#settledChain())
    const roleOf = ({ name, isRunning }: StoreProcess): TestMember['role'] => {
      if (!isRunning) return 'down'
      if (!serving.includes(name)) return 'waiting'
      if (name === serving[0]) return 'head'
      return name === serving.at(-1) ? 'tail' : 'middle'
    }
    const rank = ({ name }: StoreProcess) => (serving.includes(name) ? serving.indexOf(name) : serving.length)
    return cluster.servers
      .toSorted((a, b) => rank(a) - rank(b))
      .map((server) => ({
        name: server.name,
        role: roleOf(server),
        url: formatStoreUrl({ servers: [cluster.address(server.name)] }),
        redisUrl: redisUrlOf(cluster.redisPort(server.name)),
        httpUrl: httpUrlOf(cluster.httpPort(server.name)),
        pid: server.pid,
      }))
  }

  async kill(member: string): Promise<string> {
    const server = await this.#find(member)
    await this.#kill(server)
    return server.name
  }

  async restart(member: string | null): Promise<void> {
    const servers =
      member === null
        ? this.#cluster.servers.filter(({ isRunning }) => !isRunning)
        : [await this.#find(member)]
    for (const server of servers) {
      await this.#kill(server)
      server.start()
      this.#killed.delete(server)
    }
    await this.settled()
  }

  async settled(): Promise<void> {
    await this.#settledChain()
  }

  /** Ends all processes at once. Their data is no longer needed. */
  async stop(): Promise<void> {
    await this.#clusterIfStarted?.kill()
  }

  async #kill(server: StoreProcess): Promise<void> {
    this.#killed.add(server)
    await server.kill()
  }

  /** Finds a data server by its name or by its role. */
  async #find(member: string): Promise<StoreProcess> {
    const { servers } = this.#cluster
    const named = servers.find(({ name }) => name === member)
    if (named !== undefined) return named
    if (!['head', 'middle', 'tail'].includes(member)) {
      const names = servers.map(({ name }) => name).join(', ')
      throw new Error(`there is no member "${member}": name head, middle, tail, or one of ${names}`)
    }
    const serving = servingNames(await this.#settledChain())
    const name = { head: serving[0], middle: serving.slice(1, -1)[0], tail: serving.at(-1) }[member]
    if (name === undefined) throw new Error(`the chain has no ${member}: ${serving.length} members serve`)
    return this.#cluster.process(name)
  }

  /**
   * Waits until the manager has nothing more to do. Then either all running servers serve in the chain, or
   * the chain is down and waits for a killed one.
   *
   * @returns the chain's configuration, or null if the chain is down.
   */
  async #settledChain(): Promise<ChainConfig | null> {
    const cluster = this.#cluster
    const untilMs = performance.now() + SETTLE_MS_MAX
    for (;;) {
      const failed = cluster.processes.find((process) => !process.isRunning && !this.#killed.has(process))
      if (failed !== undefined) throw new Error(`${failed.name} has ended by itself. ${logOf(failed)}`)
      const statuses = await cluster.serverStatuses()
      if (statuses.length === 0) return null
      const config = newestChainConfigs(statuses).get(ONLY_CHAIN) ?? null
      if (config !== null && statuses.every((status) => status?.admitted)) {
        if (this.#waitsForKilledMember(config, statuses)) return null
        if (areAllChainsFullyReplicated(statuses, { chainCount: 1, memberCount: statuses.length }))
          return config
      }
      if (performance.now() > untilMs) {
        const logs = cluster.processes.map(logOf).join('\n')
        throw new Error(`the chain has not settled after ${SETTLE_MS_MAX} ms.\n${logs}`)
      }
      await sleep(POLL_EVERY_MS)
    }
  }

  /**
   * Whether the chain stays down until a killed member restarts. That is so if none of its last members runs,
   * if its lone member does not run, or if only one of several runs, and that one waits for a second.
   */
  #waitsForKilledMember(config: ChainConfig, statuses: readonly (DataServerStatus | null)[]): boolean {
    const lastMembers = lastMembersOf(config)
    const runningCount = lastMembers.filter((name) => this.#cluster.process(name).isRunning).length
    const isServed = statuses.some((status) => status?.replicas.some(({ serving }) => serving))
    const awaitsSecondMember = runningCount === 1 && lastMembers.length > 1 && !isServed
    const awaitsLoneMember = config.lone !== undefined && !this.#cluster.process(config.lone.server).isRunning
    return runningCount === 0 || awaitsLoneMember || awaitsSecondMember
  }
}

const redisUrlOf = (port: number): string => `redis://${LOOPBACK_ADDRESS}:${port}`
const httpUrlOf = (port: number): string => `http://${LOOPBACK_ADDRESS}:${port}`

/** Returns the names of the serving members, head first. */
const servingNames = (config: ChainConfig | null): string[] =>
  config?.members.filter(({ serving }) => serving).map(({ server }) => server) ?? []

const logOf = ({ name, output }: StoreProcess): string =>
  `The log of ${name} ends with:\n${output.trimEnd().split('\n').slice(-LOG_LINES_SHOWN).join('\n')}`
