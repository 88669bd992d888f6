/** Finds all processes of a cluster for the live page, also those that are down. */
import type { ServerStatus } from '../../../client/index.ts'
import { formatAddress } from '../../../protocol/address.ts'
import type { Address } from '../../../protocol/transport.ts'
import { fetchCoordinatorEnvironment } from '../../../server/node/cluster/coordinator-probe.ts'
import { nodeNameOfCoordinator, readClusterNodes } from '../../../server/node/cluster/nodes.ts'
import { fetchStatusText } from '../../../workbench/console/fetch-status.ts'
import type { FoundProcess, ProcessFinder } from '../../../workbench/console/process-finder.ts'
import { fetchServerStatuses, withoutRemovedNodes } from '../../cluster/server-statuses.ts'
import { withCoordinatorSession } from '../../connection/connect-coordinators.ts'
import {
  type DiscoveredClusterTarget,
  discoverCluster,
  toHttpCredentials,
} from '../../connection/discover-cluster.ts'
import type { ClusterTarget } from '../../connection/target.ts'
import { fetchCoordinatorAddresses } from '../../health/collect-state.ts'

export class ClusterProcessFinder implements ProcessFinder {
  found: readonly FoundProcess[] = []
  /** The cluster, with the addresses of the latest search. */
  target: DiscoveredClusterTarget
  readonly #given: ClusterTarget
  /** The http addresses that have answered, by a server's name or a coordinator's client address. */
  readonly #httpAddresses = new Map<string, string>()

  private constructor(given: ClusterTarget, target: DiscoveredClusterTarget) {
    this.#given = given
    this.target = target
  }

  /** @throws if no data server answers. */
  static async start(given: ClusterTarget): Promise<ClusterProcessFinder> {
    const finder = new ClusterProcessFinder(given, await discoverCluster(given))
    await finder.#findProcesses()
    return finder
  }

  get authorization(): string | null {
    return toHttpCredentials(this.target).authorization
  }

  async search(): Promise<void> {
    const { servers, coordinators } = this.target
    const target = await discoverCluster({ ...this.#given, servers, likelyCoordinators: coordinators })
    if (target.whyNoServerAnswered !== null) throw new Error(target.whyNoServerAnswered)
    this.target = target
    await this.#findProcesses()
  }

  async #findProcesses(): Promise<void> {
    const { target } = this
    const [servers, coordinators] = await Promise.all([
      fetchServerStatuses(target).then((all) => withoutRemovedNodes(all, target)),
      fetchCoordinatorAddresses(target),
    ])
    const found = await Promise.all([
      ...servers.map((server) => this.#findServer(server)),
      this.#findCoordinators(coordinators),
    ])
    this.found = found.flat()
  }

  async #findServer({ server: name, status, error }: ServerStatus): Promise<FoundProcess> {
    const address = status?.address ?? null
    const http = status && address && { host: address.host, port: status.httpPort }
    return {
      kind: 'server',
      name,
      httpAddress: await this.#reachableAddress(name, http),
      clientAddress: status && (address === null ? name : formatAddress(address)),
      error: error?.message ?? null,
    }
  }

  /** Leaves out the coordinators that run without an http listener of ours, as Apache ZooKeeper does. */
  async #findCoordinators(addresses: readonly Address[]): Promise<FoundProcess[]> {
    const { target } = this
    const environments = await Promise.all(
      addresses.map((one) => fetchCoordinatorEnvironment(one, target.tls)),
    )
    // Only an admin may read the nodes, and only while a majority runs. Otherwise the address is the name.
    const hasMajority = environments.filter(({ size }) => size > 0).length > addresses.length / 2
    const nodes = hasMajority
      ? await withCoordinatorSession(target, {}, readClusterNodes).catch(() => [])
      : []
    const found = addresses.map(async (address, i): Promise<FoundProcess[]> => {
      const id = formatAddress(address)
      const answers = Boolean(environments[i]?.size)
      const port = Number(environments[i]?.get('catenary.http.port'))
      if (answers && !(port > 0)) return []
      const name = `coordinator ${nodeNameOfCoordinator(nodes, id) ?? id}`
      const httpAddress = await this.#reachableAddress(id, answers ? { host: address.host, port } : null)
      const error = answers ? null : `no answer at ${id}`
      return [{ kind: 'coordinator', name, httpAddress, clientAddress: null, error }]
    })
    return (await Promise.all(found)).flat()
  }

  /**
   * Returns the http address that a process has reported, if it can be reached from here. Otherwise returns
   * the one that has answered earlier, if any.
   */
  async #reachableAddress(id: string, reported: Address | null): Promise<string | null> {
    const address = reported && formatAddress(reported)
    if (address !== null && address !== this.#httpAddresses.get(id)) {
      const { target } = this
      const request = { address, path: '/healthz', timeoutMs: target.timeoutMs, ...toHttpCredentials(target) }
      if ((await fetchStatusText(request)).type === 'answered') this.#httpAddresses.set(id, address)
    }
    return this.#httpAddresses.get(id) ?? null
  }
}
