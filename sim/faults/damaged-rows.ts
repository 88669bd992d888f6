/** Damages one row in the store of a data server, and follows it until the damage is gone. */
import { lastMembersOf } from '../../protocol/chain-config.ts'
import type { ChainId, Key } from '../../protocol/ids.ts'
import type { FaultInjectorClusterAccess } from '../cluster-faults.ts'
import type { Rng } from '../kernel/rng.ts'
import type { RowDamageKind } from '../server/damageable-store.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'

const LOOK_EVERY_US = 100_000
/** Half of the damage hits one of the newest keys, because clients still use those. */
const NEWEST_KEYS = 8

export class DamagedRows {
  /** Set when the faults are over. Damage that nobody has met is then found, as the next scrub would. */
  isHealing = false
  readonly #cluster: FaultInjectorClusterAccess

  constructor(cluster: FaultInjectorClusterAccess) {
    this.#cluster = cluster
  }

  /** Whether no server has a damaged row or a damage mark. */
  get areRepaired(): boolean {
    return this.#cluster.view.servers.every(({ name }) => {
      const server = this.#cluster.repairableServer(name)
      const stores = [...(server?.stores.values() ?? [])]
      return (server?.damage.marks().size ?? 0) === 0 && stores.every(({ damage }) => damage === null)
    })
  }

  /**
   * Damages a row of one of the server's stores. Unless it is met earlier, it is found after `hiddenMs`.
   *
   * @returns false if the server has no such row.
   */
  damage(server: SimDataServer, kind: RowDamageKind, hiddenMs: number, rng: Rng): boolean {
    if (server.stores.size === 0) return false
    const [chain, store] = rng.pick([...server.stores])
    const keys = store.keysToDamage(kind)
    if (keys.length === 0 || store.damage !== null) return false
    const key = rng.pick(rng.chance(0.5) ? keys.slice(0, NEWEST_KEYS) : keys)
    server.process.note('damaged row', () => `${chain} ${kind} ${JSON.stringify(key)}`)
    store.wasTamperedWith = true
    if (kind === 'session' || kind === 'position') store.damageRow(kind)
    else store.damageRow(kind, key)
    this.#follow(server, chain, key, this.#cluster.scheduler.nowUs + hiddenMs * 1000)
    return true
  }

  #follow(server: SimDataServer, chain: ChainId, key: Key, foundAtUs: number): void {
    const { scheduler, atlas } = this.#cluster
    const store = server.stores.get(chain)
    const config = this.#cluster.config(chain)
    const isMarked = server.damage.marks().has(chain)
    if (store === undefined || config === null || (store.damage === null && !isMarked)) return
    if (store.damage === 'skipped') atlas.onRowMissing(key, scheduler.nowUs + LOOK_EVERY_US)
    const isFound = this.isHealing || scheduler.nowUs >= foundAtUs
    if (isFound && !isMarked && server.process.alive)
      server.process.run(() => store.damage && server.server?.damage.report(chain, 'a row is damaged'))
    // Other faults may leave it as the only copy. An operator can then overwrite keys, but no missing row.
    if (lastMembersOf(config).join() === server.id) {
      if (server.replicas?.get(chain)?.lacksRows)
        atlas.suspension ??= `${server.name} lacks a row, and is the only last member of ${chain}`
      else if (isFound && store.damage !== 'session' && store.damage !== 'position') store.mend()
    }
    scheduler.after(LOOK_EVERY_US, () => this.#follow(server, chain, key, foundAtUs))
  }
}
