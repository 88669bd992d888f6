import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainId, ServerId } from '../../protocol/ids.ts'
import type { ManagerClusterView } from './view.ts'

/** If the chains are smaller than this on average, their sizes are ignored in balancing. */
const MEAN_CHAIN_BYTES_MIN = 16 * 1024 * 1024

/** The number of chains in which a server has each role, and how much data it stores. */
interface ServerLoad {
  /** The number of chains of which it is a member, or which it joins. */
  replicas: number
  joins: number
  heads: number
  tails: number
  /** The sum of the weights (see `weightsOf`) of the chains of which it is a member. */
  stored: number
}

/**
 * Counts the load of each server. Heads handle writes, tails handle version queries, and all members handle
 * reads, so each role is balanced separately (docs/internals/shards.md).
 */
export class ServerLoads {
  readonly #configs = new Map<ServerId, Map<ChainId, ChainConfig>>()
  readonly #weights: ReadonlyMap<ChainId, number>

  constructor(view: ManagerClusterView) {
    this.#weights = weightsOf(view)
    for (const { config } of view.chains.values()) if (config) this.add(config)
  }

  /**
   * Counts a stored or proposed configuration. It replaces the chain's earlier configuration for the servers
   * that it lists. A dropped server keeps its load from the earlier configuration.
   */
  add(config: ChainConfig): void {
    for (const { server } of [...config.members, ...(config.joining ? [config.joining] : [])])
      this.#configs.set(server, (this.#configs.get(server) ?? new Map()).set(config.chain, config))
  }

  /** Returns a chain's relative size (see `weightsOf`), or 0 if it is unknown or sizes are ignored. */
  weight = (chain: ChainId): number => this.#weights.get(chain) ?? 0

  /** Returns the load that all chains but `except` put on a server. */
  of(server: ServerId, except?: ChainId): ServerLoad {
    const load = { replicas: 0, joins: 0, stored: 0, heads: 0, tails: 0 }
    for (const { chain, members, joining } of this.#configs.get(server)?.values() ?? []) {
      if (chain === except) continue
      load.replicas += 1
      if (joining?.server === server) load.joins += 1
      else load.stored += this.weight(chain)
      if (members[0]?.server === server) load.heads += 1
      if (members.at(-1)?.server === server) load.tails += 1
    }
    return load
  }
}

/**
 * Returns the weight of each chain: its size in units of half the mean size, rounded. The unit is coarse, so
 * that chains of similar size weigh the same and ordinary writes do not move members back and forth.
 */
function weightsOf({ chains, servers }: ManagerClusterView): Map<ChainId, number> {
  const sizes = [...chains].flatMap(([chain, { config }]) => {
    const reportedBytes =
      config?.members.flatMap(({ server }) => servers.get(server)?.bytes?.[chain] ?? []) ?? []
    return reportedBytes.length === 0 ? [] : [{ chain, bytes: Math.max(...reportedBytes) }]
  })
  const mean = sizes.reduce((sum, { bytes }) => sum + bytes, 0) / sizes.length
  if (mean < MEAN_CHAIN_BYTES_MIN) return new Map()
  return new Map(sizes.map(({ chain, bytes }) => [chain, Math.round((2 * bytes) / mean)]))
}
