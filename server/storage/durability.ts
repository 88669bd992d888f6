import { type ClusterOptions, DURABILITIES, type Durability } from '../../protocol/cluster.ts'
import type { FsyncPolicy } from '../../runtime/storage/wal/wal.ts'
import type { ServerWal } from '../ports.ts'

/** How the log of a server is synced, so that it keeps the promise of the cluster. */
export const FSYNC: Readonly<Record<Durability, FsyncPolicy>> = {
  sync: 'sync',
  interval: 'interval',
  memory: 'never',
}

/** What an acknowledged write rests on at one server. An operator may change it while the server runs. */
export class LogDurability {
  readonly #wal: Pick<ServerWal, 'policy' | 'usePolicy'>
  readonly #first: FsyncPolicy

  constructor(wal: Pick<ServerWal, 'policy' | 'usePolicy'>, first: FsyncPolicy) {
    this.#wal = wal
    this.#first = first
  }

  get policy(): FsyncPolicy {
    return this.#wal.policy ?? this.#first
  }

  /** The durability that applies to new writes now. */
  get present(): Durability {
    return DURABILITIES.find((durability) => FSYNC[durability] === this.policy) ?? 'memory'
  }

  /** Follows the options of the cluster as soon as everything before is synced. */
  follow({ durability }: ClusterOptions): void {
    this.#wal.usePolicy?.(FSYNC[durability])
  }
}
