import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import type { ChainId } from '../../protocol/ids.ts'

/**
 * The configurations that a data server remembers, as in server/membership/cluster-memory.ts but without
 * files. They survive restarts of its process.
 */
export class SimMemory {
  readonly #chains = new Map<ChainId, ChainConfig>()
  options: ClusterOptions | null = null
  delegated = false

  get configurations(): readonly ChainConfig[] {
    return [...this.#chains.values()]
  }

  learnOptions(options: ClusterOptions): void {
    this.options = options
  }

  learnDelegated(): void {
    this.delegated = true
  }

  learn(config: ChainConfig): void {
    if ((this.#chains.get(config.chain)?.epoch ?? -1) < config.epoch) this.#chains.set(config.chain, config)
  }
}
