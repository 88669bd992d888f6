import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import type { ChainId } from '../../protocol/ids.ts'
import type { SimDisk } from '../kernel/disk.ts'

/**
 * The configurations that a data server remembers, as in server/membership/saved-cluster-state.ts but without
 * files. They survive restarts of its process.
 */
export class SimConfigStorage {
  readonly #chains = new Map<ChainId, ChainConfig>()
  options: ClusterOptions | null = null
  readonly #disk: SimDisk
  /** The writes of the running incarnation. The first one is under way. */
  #writes: { readonly config: ChainConfig; readonly onStored: () => void }[] = []

  constructor(disk: SimDisk) {
    this.#disk = disk
  }

  get configurations(): readonly ChainConfig[] {
    return [...this.#chains.values()]
  }

  /** The newest stored epoch of a chain, or -1. */
  epochOf(chain: ChainId): number {
    return this.#chains.get(chain)?.epoch ?? -1
  }

  /** Returns another storage with what is on the disk now. */
  copy(): SimConfigStorage {
    const copy = new SimConfigStorage(this.#disk)
    for (const [chain, config] of this.#chains) copy.#chains.set(chain, config)
    copy.options = this.options
    return copy
  }

  learnOptions(options: ClusterOptions): void {
    this.options = options
  }

  /** Stores a configuration after one sync. A crash before that loses it. */
  learn(config: ChainConfig, onStored: () => void): void {
    if (this.#writes.push({ config, onStored }) > 1) return
    this.#disk.process.onCrash(() => {
      this.#writes = []
    })
    this.#writeFirst()
  }

  #writeFirst(): void {
    const { process } = this.#disk
    const writes = this.#writes
    this.#disk.afterSync(() => {
      const write = writes === this.#writes ? writes.shift() : undefined
      if (write === undefined) return
      const { config, onStored } = write
      if (this.epochOf(config.chain) < config.epoch) this.#chains.set(config.chain, config)
      if (writes.length > 0) this.#writeFirst()
      process.run(() => {
        process.kernel.scheduler.promised()
        onStored()
      })
    })
  }
}
