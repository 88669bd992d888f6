/** Damages rows in the stores of data servers, and watches each row until the damage is gone. */
import { SLOT_HANDOVER_KEY, SLOT_MOVE_STATE_KEY } from '../../../chain/extensions/slots/slot-records.ts'
import { isRowLost } from '../../../chain/recovery/damage.ts'
import { type ChainConfig, findMember } from '../../../protocol/chain-config.ts'
import { type ChainId, isSessionRow, type RowId } from '../../../protocol/ids.ts'
import type { ClusterFaults } from '../cluster-faults.ts'
import type { Rng } from '../kernel/rng.ts'
import type { RowDamageKind } from '../server/damageable-store.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'
import type { SimStore } from '../server/sim-store.ts'
import { isOnlyLastMember } from './fault-atlas.ts'

/** Interval at which each damaged row is checked for its detection and its repair. */
const POLL_US = 100_000
/** This share of the damage hits a row that is in use: one of the newest rows, or a record of a slot move. */
const ROWS_IN_USE_SHARE = 0.5
/** This many of the newest rows count as in use. */
const ROWS_IN_USE_COUNT = 8
/** When the other members of a chain are damaged too, the chance for each that the same row is hit. */
const SAME_ROW_SHARE = 0.3

/** The damage that was done to one row. */
interface Damage {
  readonly server: SimDataServer
  readonly chain: ChainId
  /** `ROW_DAMAGE_KINDS` explains the kinds, such as `item` (a value) and `skipped` (a missing row). */
  readonly kind: RowDamageKind
  /** If the server has not detected the damage by this time, the damage is reported to it, as by a scrub. */
  readonly detectedByUs: number
}

export class DamagedRows {
  /** Set when the faults are over. Undetected damage is then reported, as the next scrub would do. */
  isHealing = false
  readonly #cluster: ClusterFaults

  constructor(cluster: ClusterFaults) {
    this.#cluster = cluster
  }

  /** Whether no server has a damaged row, or has marked its data of a chain as damaged. */
  get areRepaired(): boolean {
    return this.#cluster.view.servers.every(({ name }) => {
      const server = this.#cluster.repairableServer(name)
      const stores = [...(server?.stores.values() ?? [])]
      return (server?.damage.marks().size ?? 0) === 0 && stores.every(({ damage }) => damage === null)
    })
  }

  /**
   * Damages a row in one of the server's stores. The server detects it when it reads the row, or after
   * `hiddenMs` at the latest. If the chain repairs single rows, half of the calls also damage a row at every
   * other member. Sometimes they hit the same row there.
   *
   * @returns false if the server has no such row, or its store has damage that cannot be combined with this.
   */
  damage(server: SimDataServer, kind: RowDamageKind, hiddenMs: number, rng: Rng): boolean {
    if (server.stores.size === 0) return false
    const { atlas, scheduler } = this.#cluster
    const chain = rng.pick([...server.stores.keys()])
    const damage = { server, chain, kind, detectedByUs: scheduler.nowUs + hiddenMs * 1000 }
    const row = this.#damageOne(damage, null, rng)
    if (row === null) return false
    if (!atlas.isRepairedInPlace(kind) || rng.chance(0.5)) return true
    for (const { server: name } of this.#cluster.config(chain)?.members ?? []) {
      const other = this.#cluster.repairableServer(name)
      if (other === undefined || other === server || !atlas.mayDamage(other, kind)) continue
      this.#damageOne({ ...damage, server: other }, rng.chance(SAME_ROW_SHARE) ? row : null, rng)
    }
    return true
  }

  /** Damages the row `wanted`, or a random one if that is null or absent. @returns the row, if any. */
  #damageOne(damage: Damage, wanted: RowId | null, rng: Rng): RowId | null {
    const { server, chain, kind } = damage
    const store = server.stores.get(chain)
    if (store === undefined) return null
    // Both lists have the newest row first.
    const rows: RowId[] = kind === 'session' ? store.sessionsToDamage.reverse() : store.keysToDamage(kind)
    const mayAddDamage = store.damage === 'item' && this.#cluster.atlas.isRepairedInPlace(kind)
    if (rows.length === 0 || (store.damage !== null && !mayAddDamage)) return null
    const rowsInUse = drawRowsInUse(rows, kind, rng)
    const row =
      rows.find((one) => one === wanted) ?? rng.pick(rng.chance(ROWS_IN_USE_SHARE) ? rowsInUse : rows)
    server.process.note('damaged row', () => `${chain} ${kind} ${JSON.stringify(row)}`)
    store.wasTamperedWith = true
    if (kind === 'position') store.damageRow(kind)
    else store.damageRow(kind, row)
    this.#pollUntilRepaired(damage, row)
    return row
  }

  /**
   * Reports the damage to its server when that is due, and tells the atlas while the row is missing. If no
   * member can repair the damage, it acts as the operator, or suspends the guarantee.
   */
  #pollUntilRepaired(damage: Damage, row: RowId): void {
    const { server, chain, detectedByUs } = damage
    const { scheduler, atlas } = this.#cluster
    const store = server.stores.get(chain)
    const config = this.#cluster.config(chain)
    const isMarkedDamaged = server.damage.marks().has(chain)
    if (store === undefined || config === null) return
    // A crash may bring the damage back, as long as its repair is not on the disk.
    if (store.damage === null && !isMarkedDamaged && !store.hasUnflushedRepairs) return
    if (store.damage === 'skipped' && !isSessionRow(row)) atlas.onRowMissing(row, scheduler.nowUs + POLL_US)

    const isDetectionDue = this.isHealing || scheduler.nowUs >= detectedByUs
    if (isDetectionDue && !isMarkedDamaged && server.process.alive) reportIfUndetected(damage, store, row)

    // An operator can overwrite a key of which no intact copy is left, but cannot restore a missing row.
    if (isOnlyLastMember(config, server) && server.replicas?.get(chain)?.lacksRows)
      atlas.suspension ??= `${server.name} lacks a row, and is the only last member of ${chain}`
    else if (isDetectionDue) overwriteIfLost(damage, store, config, row)
    scheduler.after(POLL_US, () => this.#pollUntilRepaired(damage, row))
  }
}

/** Returns the newest rows, or sometimes the records of a slot move. `rows` are sorted, newest first. */
function drawRowsInUse(rows: readonly RowId[], kind: RowDamageKind, rng: Rng): RowId[] {
  const slotMoveRecords = rows.filter((one) => one === SLOT_HANDOVER_KEY || one === SLOT_MOVE_STATE_KEY)
  if (kind === 'item' && slotMoveRecords.length > 0 && rng.chance(0.5)) return slotMoveRecords
  return rows.slice(0, ROWS_IN_USE_COUNT)
}

/** Tells the server about the damage, as a scrub would, unless the damage is known or gone. */
function reportIfUndetected({ server, chain }: Damage, store: SimStore, row: RowId): void {
  const isValueDamaged = store.damagedValues.has(row)
  const hasOtherDamage = store.damage !== null && store.damage !== 'item'
  const isKnownToReplica = server.replicas?.get(chain)?.damagedRows.has(row) === true
  const isUndetected = isValueDamaged ? !isKnownToReplica : hasOtherDamage
  if (!isUndetected) return
  server.process.run(() =>
    store.onDamage('a row is damaged', { key: null, row: isValueDamaged ? row : null }),
  )
}

/** Undoes the damage, as an operator's write would, if no other member has an intact copy. */
function overwriteIfLost({ server, chain }: Damage, store: SimStore, config: ChainConfig, row: RowId): void {
  if (isOnlyLastMember(config, server)) {
    if (store.damage !== 'position') store.mend()
    return
  }
  const replica = server.replicas?.get(chain)
  // A member that waits for a second one takes no write, so the operator first resets the chain to it.
  if (!(replica?.serving || replica?.standsBy) || findMember(config, server.id) === null) return
  if (!isSessionRow(row) && isRowLost(replica, row)) store.damagedValues.delete(row)
}
