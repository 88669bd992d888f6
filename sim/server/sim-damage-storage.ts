import type { Entry } from '../../protocol/entry.ts'
import type { ChainId } from '../../protocol/ids.ts'
import type { FilesSetAside } from '../../protocol/status.ts'
import type { DamageStorage, SetAsideCause } from '../../server/environment.ts'
import type { SimDisk } from '../kernel/disk.ts'
import type { SimStore } from './sim-store.ts'

/**
 * The damage marks of a data server and the list of its stores that lie aside, as in
 * server/storage/damage-files.ts but without files. They survive restarts of its process.
 */
export class SimDamageStorage implements DamageStorage {
  readonly #disk: SimDisk
  readonly #stores: ReadonlyMap<ChainId, SimStore>
  readonly #marks = new Map<ChainId, string>()
  #aside: FilesSetAside[] = []

  constructor(disk: SimDisk, stores: ReadonlyMap<ChainId, SimStore>) {
    this.#disk = disk
    this.#stores = stores
  }

  marks(): ReadonlyMap<ChainId, string> {
    return this.#marks
  }

  mark(chain: ChainId, reason: string): void {
    this.#marks.set(chain, reason)
  }

  clear(chain: ChainId): void {
    this.#marks.delete(chain)
    this.#aside = this.#aside.filter((files) => files.chain !== chain || files.cause === 'diverged')
  }

  setAside(chain: ChainId, cause: SetAsideCause, _entries: readonly Entry[]): string | null {
    const hasRoom = !this.#disk.full
    if (!hasRoom && cause === 'diverged') return null
    this.#stores.get(chain)?.startOver()
    if (!hasRoom && cause === 'damaged') return null
    const path = `aside/${cause}.${chain}`
    this.#aside.push({ path, cause, chain, bytes: 0 })
    return path
  }

  listAside(): FilesSetAside[] {
    return [...this.#aside]
  }
}
