import { ByteTable } from '../../../chain/store/byte-table/byte-table.ts'
import { isFillWorthwhile, TableFill } from '../../../chain/store/byte-table/table-fill.ts'
import type { TableMemory } from '../../../chain/store/byte-table/table-memory.ts'
import type { TimerHandle } from '../../../protocol/timers.ts'
import type { DeferredStore } from '../../../storage/deferred-store.ts'
import type { ServerContext } from '../context.ts'
import type { SystemMemory } from '../environment.ts'
import type { ClientWorkScheduler } from '../scheduler.ts'
import type { HostedReplicas } from './hosted-replicas.ts'

/** A step of a fill reads up to this share of a segment, and one row for so many bytes of that. */
const FILL_STEP = { segmentShare: 0.5, bytesPerRow: 64 }
/** A fill pauses for this multiple of each step's time, and longer while clients wait for the server. */
const FILL_PAUSE = { factor: 1, factorWhenBehind: 8, msMin: 1 }
/** A fill that has failed is repeated after this many times its duration, but no sooner than `msMin`. */
const FILL_RETRY = { factor: 50, msMin: 1000 }
/** One tick evicts at most this many segments, which takes about 10 ms. */
const EVICTIONS_PER_TICK_MAX = 32
const MEMORY_CHECK_MS = 1000
/** The tables shrink while less than the first share of the memory is available, and grow above the second. */
const AVAILABLE_SHARE = { shrinks: 1 / 10, grows: 1 / 8 }

interface DataServerForTables extends Pick<ServerContext, 'environment' | 'hasStorageFailed'> {
  readonly replicas: Pick<HostedReplicas, 'values'>
  readonly scheduler: Pick<ClientWorkScheduler, 'isBehind'>
}

/** Fills the tables of a server's stores in the background, and keeps them within their budget. */
export class TableKeeper {
  readonly #server: DataServerForTables
  readonly #memory: TableMemory | undefined
  #memoryCheckedAtMs = Number.NEGATIVE_INFINITY
  /** The next step of the one fill that runs, or null. */
  #nextStep: TimerHandle | null = null
  readonly #retryAtMs = new WeakMap<ByteTable, number>()

  constructor(server: DataServerForTables) {
    this.#server = server
    this.#memory = server.environment.tableMemory
  }

  /** Returns the table for a store that is about to be opened, unless this server has no tables. */
  createTable(): ByteTable | undefined {
    return this.#memory && new ByteTable(this.#memory)
  }

  onTick(): void {
    const memory = this.#memory
    if (memory === undefined) return
    const { clock, systemMemory } = this.#server.environment
    const nowMs = clock.nowMs()
    if (systemMemory !== undefined && nowMs - this.#memoryCheckedAtMs >= MEMORY_CHECK_MS) {
      this.#memoryCheckedAtMs = nowMs
      memory.bytesMax = Math.min(memory.budgetBytes, affordableBytes(memory, systemMemory()))
    }
    memory.trim(EVICTIONS_PER_TICK_MAX)
    if (this.#nextStep === null) this.#beginNextFill()
  }

  close(): void {
    this.#nextStep?.cancel()
  }

  #beginNextFill(): void {
    if (this.#server.hasStorageFailed()) return
    const nowMs = this.#server.environment.clock.nowMs()
    for (const { store } of this.#server.replicas.values()) {
      const table = store.incompleteTable
      if (table === undefined || store.isReceivingSnapshot || nowMs < (this.#retryAtMs.get(table) ?? 0))
        continue
      if (isFillWorthwhile(table, store)) return this.#fill(table, store)
    }
  }

  #fill(table: ByteTable, store: DeferredStore): void {
    const { environment, scheduler } = this.#server
    const { clock, timers } = environment
    const bytesMax = FILL_STEP.segmentShare * table.memory.geometry.segmentBytes
    const bounds = { bytesMax, limit: Math.ceil(bytesMax / FILL_STEP.bytesPerRow) }
    const fill = new TableFill(table, store)
    const beganMs = clock.nowMs()
    const step = (): void => {
      const stepBeganMs = clock.nowMs()
      if (store.incompleteTable !== undefined && !this.#server.hasStorageFailed() && fill.step(bounds)) {
        const factor = scheduler.isBehind ? FILL_PAUSE.factorWhenBehind : FILL_PAUSE.factor
        this.#nextStep = timers.after(
          Math.max(FILL_PAUSE.msMin, factor * (clock.nowMs() - stepBeganMs)),
          step,
        )
        return
      }
      this.#nextStep = null
      const nowMs = clock.nowMs()
      const pauseMs = Math.max(FILL_RETRY.msMin, FILL_RETRY.factor * (nowMs - beganMs))
      if (!table.isComplete) this.#retryAtMs.set(table, nowMs + pauseMs)
    }
    step()
  }
}

/**
 * Returns the size that the tables can have without crowding out other programs. They may always have one
 * chunk, because some systems count their file cache as used, and then seem to have no memory.
 */
function affordableBytes(
  { bytes, geometry }: TableMemory,
  { totalBytes, availableBytes }: SystemMemory,
): number {
  const lackingBytes = Math.max(0, AVAILABLE_SHARE.shrinks * totalBytes - availableBytes)
  const spareBytes = Math.max(0, availableBytes - AVAILABLE_SHARE.grows * totalBytes)
  return Math.max(geometry.chunkBytes, bytes - lackingBytes + spareBytes)
}
