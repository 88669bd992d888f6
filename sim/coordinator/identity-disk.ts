import { asIncarnation, type Incarnation } from '../../protocol/ids.ts'
import type { SimDisk } from '../kernel/disk.ts'

/**
 * Simulates the file `identity.json` of a data directory. Every write is durable immediately, and survives
 * restarts of the process.
 */
export class SimCoordinatorIdentityFile {
  readonly #disk: SimDisk
  #clusterId: string | null = null
  #incarnation = 0
  /** Counts the directories that this disk has had, and says which of them it has now. */
  #directories = 1
  #directory = 1

  constructor(disk: SimDisk) {
    this.#disk = disk
  }

  get dataId(): string {
    return `${this.#disk.process.name}/${this.#directory}`
  }

  get clusterId(): string | null {
    return this.#clusterId
  }

  adoptCluster(clusterId: string): void {
    if (this.#clusterId === clusterId) return
    if (this.#clusterId !== null) throw new Error(`this is data of ${this.#clusterId}, not of ${clusterId}`)
    this.#needRoom()
    this.#clusterId = clusterId
  }

  /** The simulator has only one release, so its directories have no format. */
  raiseFormatFor(): void {}

  nextIncarnation(): Incarnation {
    this.#needRoom()
    this.#incarnation = Math.max(this.#disk.process.wallMs(), this.#incarnation + 1)
    return asIncarnation(this.#incarnation)
  }

  #needRoom(): void {
    if (this.#disk.full) throw new Error('no space left on device')
  }

  copy(): () => void {
    const [clusterId, incarnation, directory] = [this.#clusterId, this.#incarnation, this.#directory]
    return () => {
      this.#clusterId = clusterId
      this.#incarnation = incarnation
      this.#directory = directory
    }
  }

  wipe(): void {
    this.#clusterId = null
    this.#incarnation = 0
    this.#directory = ++this.#directories
  }
}
