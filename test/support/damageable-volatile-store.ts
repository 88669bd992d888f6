import type { LogPosition } from '../../protocol/ids.ts'
import { DamageableStore } from '../../workbench/sim/server/damageable-store.ts'

/** A store for `startSoloServer` that needs no disk, and whose rows a test can damage. */
export class DamageableVolatileStore extends DamageableStore {
  readonly overlayBytes = 0
  readonly waitingBatchCount = 0
  flush = (): Promise<LogPosition> => Promise.resolve(this.meta.applied)
  close = (): Promise<void> => Promise.resolve()
}
