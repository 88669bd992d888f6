import type { ChainConfig } from '../protocol/chain-config.ts'
import type { ChainId, Epoch } from '../protocol/ids.ts'
import type { ClusterView } from './cluster-view.ts'
import type { DataServerPorts } from './ports.ts'

/** The newest configuration of each chain that this server has heard of, now or in an earlier incarnation. */
export class KnownConfigurations {
  readonly #view: ClusterView
  readonly #memory: DataServerPorts['memory']

  constructor(view: ClusterView, memory: DataServerPorts['memory']) {
    this.#view = view
    this.#memory = memory
  }

  /**
   * Writes down a configuration that a replica obeys. This must happen before any message leaves that was
   * made under it: whoever asks all members of a chain then misses no configuration that counted.
   *
   * @throws where the disk refuses.
   */
  obey(config: ChainConfig): void {
    this.#memory?.learn(config)
  }

  /** Whether this server has written down that a chain was removed. It never hosts that chain again. */
  isRemoved(chain: ChainId): boolean {
    return this.#memory?.configurations.some((config) => config.chain === chain && config.removed) === true
  }

  get newest(): readonly ChainConfig[] {
    const newest = new Map(this.#memory?.configurations.map((config) => [config.chain, config]))
    for (const config of this.#view.chains)
      if (config.epoch >= (newest.get(config.chain)?.epoch ?? 0)) newest.set(config.chain, config)
    return [...newest.values()]
  }

  get epochs(): Readonly<Record<ChainId, Epoch>> {
    return Object.fromEntries(this.newest.map(({ chain, epoch }) => [chain, epoch]))
  }
}
