import { type ClusterOptions, DURABILITY_MODES, type Durability } from '../../protocol/cluster.ts'
import type { FsyncPolicy } from '../wal/wal.ts'
import type { ServerWal } from './chain-log.ts'

/** The log's fsync policy for each durability setting of the cluster. */
export const FSYNC_BY_DURABILITY: Readonly<Record<Durability, FsyncPolicy>> = {
  sync: 'sync',
  interval: 'interval',
  memory: 'never',
}

/** The durability setting of one server's log. An operator may change it while the server runs. */
export class WalDurabilitySetting {
  readonly #wal: Pick<ServerWal, 'policy' | 'usePolicy'>
  readonly #initialPolicy: FsyncPolicy

  constructor(wal: Pick<ServerWal, 'policy' | 'usePolicy'>, initialPolicy: FsyncPolicy) {
    this.#wal = wal
    this.#initialPolicy = initialPolicy
  }

  get policy(): FsyncPolicy {
    return this.#wal.policy ?? this.#initialPolicy
  }

  /** The durability that applies to new writes now. */
  get present(): Durability {
    return DURABILITY_MODES.find((durability) => FSYNC_BY_DURABILITY[durability] === this.policy) ?? 'memory'
  }

  /** Switches to the cluster's durability setting, as soon as all earlier records are synced. */
  follow({ durability }: ClusterOptions): void {
    this.#wal.usePolicy?.(FSYNC_BY_DURABILITY[durability])
  }
}
