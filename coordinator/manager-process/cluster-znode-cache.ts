/**
 * The manager's cache of the tree. Each znode is read once, with a watch, and again only after the watch has
 * fired.
 *
 * The order of the reads makes the cache safe to plan from: configurations, then servers, then the rest.
 * The coordinator delivers a watch event before any reply that reflects a later state. So after the
 * configurations are read, every server that changed earlier is marked as changed, and is read again. If the
 * servers were older than the configurations, a new member could look dead:
 * 1. The servers are read; n4 is not registered.
 * 2. n4 registers, joins, and becomes the tail, perhaps through another manager.
 * 3. The configuration is read, with n4 in it, and its version is current: the compare-and-set that drops n4
 *    would succeed.
 */

import type { CoordinatorClient, Znode } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { ClusterOptions, ReplicaReport, ServerRegistration } from '../../protocol/cluster.ts'
import type { HealthReport } from '../../protocol/health.ts'
import { asChainId, asServerId, type ChainId, type ServerId } from '../../protocol/ids.ts'
import { LEASE_MS_MAX } from '../../protocol/leases.ts'
import type { OperatorOrders, ServerDrainMode, SlotMoveOrder } from '../../protocol/orders.ts'
import type { ServerDemotionRecord } from '../../protocol/probation.ts'
import {
  CLUSTER_ROOT_PATH,
  CLUSTER_ZNODE_PATHS,
  chainConfigFromJson,
  chainConfigPath,
  chainResetOrderFromJson,
  chainResetOrderPath,
  clusterIdFromConfigJson,
  drainOrderFromZnodeData,
  drainOrderPath,
  healthReportFromJson,
  healthReportPath,
  leaseFenceFromJson,
  leaseFencePath,
  leaseMsFromJson,
  leasePath,
  parseOperatorOrders,
  replicaReportFromJson,
  replicaReportsParentPath,
  serverProbationsFromJson,
  serverRegistrationFromJson,
  serverRegistrationPath,
  slotMoveOrderFromJson,
  slotMoveOrderPath,
} from '../../runtime/cluster-znodes.ts'
import type { ChainView, LeaseFenceView, ManagerClusterView } from '../manager/view.ts'

type TreeView = Pick<
  ManagerClusterView,
  'chains' | 'servers' | 'drains' | 'orders' | 'fences' | 'health' | 'probations' | 'slotOrders'
>

interface CacheEntry<Value> {
  value: Value | null
  /** Whether the znode has changed since it was read, or was never read. */
  isStale: boolean
}

const decoder = new TextDecoder()

/**
 * The manager's cached copy of the cluster's znodes. It is valid for one session only, because the watches
 * that keep it up to date end with the session.
 */
export class ClusterZnodeCache {
  readonly #client: CoordinatorClient
  readonly #onChange: () => void
  readonly #data = new Map<string, CacheEntry<Znode>>()
  readonly #children = new Map<string, CacheEntry<readonly string[]>>()
  /**
   * Cache of each znode's parsed content. It saves much work, because usually only one znode changes between
   * two refreshes.
   */
  readonly #parsed = new WeakMap<Znode, unknown>()
  /** The result of the last refresh. */
  #view: TreeView | null = null

  constructor(client: CoordinatorClient, onChange: () => void) {
    this.#client = client
    this.#onChange = onChange
  }

  /**
   * Brings the cache up to date.
   *
   * @throws {CoordinatorError} if the connection broke. The next call reads only what is still stale.
   */
  async refresh(): Promise<TreeView> {
    if (this.#view === null || this.isStale) {
      // Drop the old view first. If the read fails halfway, some znodes are already marked as up to date, and
      // the old view would lack their changes.
      this.#view = null
      this.#view = await this.#readTree()
    }
    return this.#view
  }

  /**
   * Whether any znode has changed since it was read. A missing znode without a watch also counts as
   * changed, because nothing would report its creation.
   */
  get isStale(): boolean {
    for (const { isStale } of this.#data.values()) if (isStale) return true
    for (const { isStale } of this.#children.values()) if (isStale) return true
    return false
  }

  async #readTree(): Promise<TreeView> {
    const chainIds = (await this.#listOrCreate(CLUSTER_ZNODE_PATHS.chains)).map(asChainId)
    const configViews = await Promise.all(chainIds.map((chain) => this.#readChain(chain)))
    const servers = await this.#readServers()
    const [fences, health, probations, drains, orders, slotOrders, ...reports] = await Promise.all([
      this.#readFences(),
      this.#readHealth(servers),
      this.#readProbations(),
      this.#readDrains(),
      this.#readOrders(),
      this.#readSlotOrders(),
      ...chainIds.map((chain) => this.#readReports(chain)),
    ])
    const chains = new Map<ChainId, ChainView>()
    for (const [i, chain] of chainIds.entries()) {
      const configView = configViews[i]
      if (configView) chains.set(chain, { ...configView, reports: reports[i] ?? [] })
    }
    this.#forgetExcept(chainIds, fences)
    return { chains, servers, drains, orders, fences, health, probations, slotOrders }
  }

  async #readChain(chain: ChainId): Promise<Omit<ChainView, 'reports'> | null> {
    const [configZnode, resetZnode] = await Promise.all([
      this.#read(chainConfigPath(chain)),
      this.#read(chainResetOrderPath(chain), 'also when missing'),
    ])
    if (!configZnode) return null // the chain was deleted after we listed the chains
    return {
      ...this.#parse(configZnode, (json) => ({
        config: chainConfigFromJson(chain, json),
        owner: clusterIdFromConfigJson(json),
      })),
      dataVersion: configZnode.stat.version,
      reset: resetZnode ? this.#parse(resetZnode, chainResetOrderFromJson) : null,
    }
  }

  async #readServers(): Promise<Map<ServerId, ServerRegistration>> {
    const ids = await this.#listOrCreate(CLUSTER_ZNODE_PATHS.servers)
    const znodes = await Promise.all(ids.map((id) => this.#read(serverRegistrationPath(id))))
    const servers = new Map<ServerId, ServerRegistration>()
    for (const [i, id] of ids.entries()) {
      const znode = znodes[i]
      const registration = znode ? this.#parse(znode, serverRegistrationFromJson) : null
      // Ignore a registration whose server id differs from the name of its znode. Otherwise the server with
      // that id would be counted twice.
      if (registration?.server !== id) continue
      servers.set(registration.server, registration)
    }
    return servers
  }

  async #readFences(): Promise<Map<ServerId, LeaseFenceView>> {
    const servers = (await this.#listOrCreate(CLUSTER_ZNODE_PATHS.fences)).map(asServerId)
    const fences = await Promise.all(servers.map((server) => this.#readFence(server)))
    return new Map(servers.flatMap((server, i) => (fences[i] ? [[server, fences[i]] as const] : [])))
  }

  /**
   * Reads a fence and then, if it is raised, the server's lease. A fenced server cannot renew, so that lease
   * is its last one. The leases of other servers are not watched, so a renewal does not wake the manager.
   */
  async #readFence(server: ServerId): Promise<LeaseFenceView | null> {
    const znode = await this.#read(leaseFencePath(server))
    if (znode === null) return null
    const { isRaised } = this.#parse(znode, leaseFenceFromJson)
    return {
      isRaised,
      version: znode.stat.version,
      leaseMs: isRaised ? await this.#readLease(server) : LEASE_MS_MAX,
    }
  }

  // Mutant: lease-read-before-fence
  async #readLease(server: ServerId): Promise<number> {
    const znode = await this.#read(leasePath(server), 'also when missing')
    return znode === null ? LEASE_MS_MAX : this.#parse(znode, leaseMsFromJson)
  }

  /** Reads the health reports, and leaves out those that are not from a registered incarnation. */
  async #readHealth(servers: TreeView['servers']): Promise<Map<ServerId, HealthReport>> {
    const ids = await this.#listOrCreate(CLUSTER_ZNODE_PATHS.health)
    const znodes = await Promise.all(ids.map((id) => this.#read(healthReportPath(id))))
    const health = new Map<ServerId, HealthReport>()
    for (const [i, id] of ids.entries()) {
      const znode = znodes[i]
      const report = znode ? this.#parse(znode, healthReportFromJson) : null
      if (report?.server === id && servers.get(report.server)?.incarnation === report.incarnation)
        health.set(report.server, report)
    }
    return health
  }

  async #readProbations(): Promise<ServerDemotionRecord[]> {
    const znode = await this.#read(CLUSTER_ZNODE_PATHS.probations, 'also when missing')
    return znode ? this.#parse(znode, serverProbationsFromJson) : []
  }

  async #readDrains(): Promise<Map<ServerId, ServerDrainMode>> {
    const ids = await this.#listOrCreate(CLUSTER_ZNODE_PATHS.drain)
    const znodes = await Promise.all(ids.map((id) => this.#read(drainOrderPath(id))))
    return new Map(
      ids.map((id, i) => {
        const znode = znodes[i]
        return [asServerId(id), znode ? this.#parse(znode, drainOrderFromZnodeData) : 'once-replaced']
      }),
    )
  }

  async #readSlotOrders(): Promise<SlotMoveOrder[]> {
    const names = await this.#listOrCreate(CLUSTER_ZNODE_PATHS.slotOrders)
    const znodes = await Promise.all(names.map((name) => this.#read(slotMoveOrderPath(name))))
    return names.flatMap((name, i) => {
      const znode = znodes[i]
      return (znode && this.#parse(znode, (json) => slotMoveOrderFromJson(name, json))) ?? []
    })
  }

  async #readOrders(): Promise<OperatorOrders> {
    const names = await this.#listOrCreate(CLUSTER_ZNODE_PATHS.orders)
    const znodes = await Promise.all(names.map((name) => this.#read(`${CLUSTER_ZNODE_PATHS.orders}/${name}`)))
    return parseOperatorOrders(
      new Map(names.map((name, i) => [name, decoder.decode(znodes[i]?.data)] as const)),
    )
  }

  async #readReports(chain: ChainId): Promise<ReplicaReport[]> {
    const path = replicaReportsParentPath(chain)
    const ids = await this.#listOrCreate(path)
    const znodes = await Promise.all(ids.map((id) => this.#read(`${path}/${id}`)))
    return znodes
      .map((znode) => (znode ? this.#parse(znode, replicaReportFromJson) : null))
      .filter((report) => report !== null)
  }

  /** Parses a znode and caches the result. All calls for one znode must use the same parser. */
  #parse<Value>(znode: Znode, parser: (json: string) => Value): Value {
    const cached = this.#parsed.get(znode)
    if (cached !== undefined) return cached as Value
    const parsed = parser(decoder.decode(znode.data))
    this.#parsed.set(znode, parsed)
    return parsed
  }

  /**
   * Returns the names of a znode's children, in byte order. If the znode is missing, it is created. If its
   * parent is missing too, the parent was deleted, and the result is empty.
   */
  async #listOrCreate(path: string): Promise<readonly string[]> {
    const entry = getOrAddEntry(this.#children, path)
    if (!entry.isStale) return entry.value ?? []
    const names = await this.#fill(entry, async (watch) => {
      for (;;) {
        try {
          return [...(await this.#client.getChildren(path, { watch }))].sort()
        } catch (error) {
          if (!isCoordinatorError(error, 'NO_NODE')) throw error
        }
        if (!(await this.#ensureExists(path))) {
          entry.isStale = true
          return null
        }
      }
    })
    return names ?? []
  }

  /** Creates the znode unless it exists. Returns false if its parent is missing. */
  async #ensureExists(path: string): Promise<boolean> {
    try {
      await this.#client.create(path, null)
    } catch (error) {
      if (isCoordinatorError(error, 'NO_NODE')) return false
      if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
    }
    return true
  }

  /**
   * Reads a znode and sets a watch on it. If the znode is missing, every call asks the coordinator again,
   * unless `watched` is `'also when missing'`.
   */
  async #read(
    path: string,
    watched: 'while present' | 'also when missing' = 'while present',
  ): Promise<Znode | null> {
    const entry = getOrAddEntry(this.#data, path)
    if (!entry.isStale) return entry.value
    return this.#fill(entry, async (watch) => {
      for (;;) {
        try {
          return await this.#client.getData(path, { watch })
        } catch (error) {
          if (!isCoordinatorError(error, 'NO_NODE')) throw error
        }
        if (watched === 'while present') {
          entry.isStale = true
          return null
        }
        if ((await this.#client.exists(path, { watch })) === null) return null
      }
    })
  }

  /** Reads a value into its entry. `read` must set the given watch, which marks the entry as stale again. */
  async #fill<Value>(
    entry: CacheEntry<Value>,
    read: (watch: () => void) => Promise<Value | null>,
  ): Promise<Value | null> {
    // Clear `isStale` before the request, not after it. A watch event may arrive together with the reply and
    // set the flag again. Clearing it afterwards would lose that event.
    entry.isStale = false
    try {
      entry.value = await read(() => {
        entry.isStale = true
        this.#onChange()
      })
      return entry.value
    } catch (error) {
      entry.isStale = true
      throw error
    }
  }

  /** Drops the entries of znodes that are no longer read. They would keep the cache stale for ever. */
  #forgetExcept(chains: readonly ChainId[], fences: TreeView['fences']): void {
    const keptChains = new Set<string>(chains)
    const isChildOf = (parent: string, name: string) =>
      this.#children.get(parent)?.value?.includes(name) === true
    const hasReport = (chain: string, server: string) =>
      getOrAddEntry(this.#children, replicaReportsParentPath(chain)).value?.includes(server) === true
    const isKept = (path: string) => {
      // A path begins with /catenary/<kind>/<id>. A replica's report is two levels below its chain.
      const [kind, id, , reporter] = path.slice(`${CLUSTER_ROOT_PATH}/`.length).split('/')
      if (!id) return true
      switch (kind) {
        // A listed znode is kept even if its content is invalid, so that its watch reports a correction.
        case 'servers':
        case 'slots':
        case 'orders':
        case 'health':
        case 'drain':
          return isChildOf(`${CLUSTER_ROOT_PATH}/${kind}`, id)
        case 'fences':
          return fences.has(asServerId(id))
        case 'leases':
          return fences.get(asServerId(id))?.isRaised === true
        case 'chains':
          return keptChains.has(id) && (reporter === undefined || hasReport(id, reporter))
        default:
          return true
      }
    }
    for (const entries of [this.#data, this.#children]) {
      for (const path of entries.keys()) if (!isKept(path)) entries.delete(path)
    }
  }
}

/**
 * Hides the configurations of another cluster, so that the manager leaves their znodes alone. Otherwise:
 * 1. Coordinators come back empty, and their manager creates a new cluster.
 * 2. An operator recovers the old cluster, which writes its chains first and its options last.
 * 3. In between, the manager changes those chains in the name of the new cluster. No server obeys them then,
 *    and a recovery that is repeated gives the same epoch to another configuration.
 */
export function withoutOtherClustersChains(
  tree: TreeView,
  { clusterId, replaced }: ClusterOptions,
): TreeView {
  const chains = new Map(tree.chains)
  for (const [chain, view] of chains) {
    const owner = view.owner ?? clusterId
    if (owner !== clusterId && owner !== replaced) chains.set(chain, { ...view, config: null })
  }
  return { ...tree, chains }
}

function getOrAddEntry<Value>(entries: Map<string, CacheEntry<Value>>, path: string): CacheEntry<Value> {
  const cached = entries.get(path)
  if (cached) return cached
  const entry: CacheEntry<Value> = { value: null, isStale: true }
  entries.set(path, entry)
  return entry
}
