import { MemoryStore } from '../../chain/store/memory-store.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import { CrashableStore, type DeferredStoreWrite } from '../../workbench/sim/server/crashable-store.ts'

/**
 * A store that writes one batch at the end of each iteration of the event loop. It remembers its state after
 * every batch, so that a simulated crash can return to an earlier one.
 */
export class IterationStore extends CrashableStore {
  #writes: DeferredStoreWrite[] = []
  /** The length of `#writes` at the end of each iteration of the event loop. */
  #states: number[] = [0]

  protected override wrote(write: DeferredStoreWrite): void {
    this.#writes.push(write)
    super.wrote(write)
  }

  endIteration(): void {
    if (this.#writes.length === this.#states.at(-1)) return
    this.seal()
    this.#states.push(this.#writes.length)
  }

  get stateCount(): number {
    return this.#states.length
  }

  /** Returns a copy of this store as it was after the batch with the number `state`. */
  copyOf(state: number): MemoryStore {
    const copy = new MemoryStore()
    for (const write of this.#writes.slice(0, this.#states[state])) write(copy)
    return copy
  }

  /** Everything written so far survives any crash from now on. */
  flush(): void {
    this.endIteration()
    this.flushSealed()
  }

  /** Simulates a crash, which loses a random number of the newest unflushed batches. */
  crash(rng: Rng): void {
    const iterations = this.sealed.length
    const kept = rng.chance(0.3) ? iterations : rng.below(iterations + 1)
    this.#states.length -= iterations - kept
    this.#writes.length = this.#states.at(-1) ?? 0
    this.forget(kept)
  }
}
