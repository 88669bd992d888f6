import type { OperationStream } from '../workload/operation-stream.ts'
import type { Done, OperationType, Target, WireOperation } from './target.ts'

/**
 * The state of one operation in flight. The object and its callback are reused for later operations, so that
 * an operation allocates no closure.
 */
export class Slot {
  type: OperationType = 'read'
  /**
   * When the operation was sent. In a load with a fixed rate (an open loop), when it should have been sent.
   */
  startedMs = 0
  /** During the read of a read-modify-write, the write that will follow it. Otherwise null. */
  update: WireOperation | null = null
  isBusy = false
  readonly done: Done

  constructor(onDone: (slot: Slot, error: string | null) => void) {
    this.done = (error) => onDone(this, error)
  }
}

/**
 * Sends operations to the store under test (the target). A read-modify-write ends when both its read and its
 * write have ended.
 */
export class Flight {
  readonly #target: Target
  readonly #stream: OperationStream
  readonly #onEnd: (slot: Slot, error: string | null) => void
  readonly #slots: Slot[] = []
  readonly #free: Slot[] = []

  constructor(target: Target, stream: OperationStream, onEnd: (slot: Slot, error: string | null) => void) {
    this.#target = target
    this.#stream = stream
    this.#onEnd = onEnd
  }

  get inFlight(): number {
    return this.#slots.length - this.#free.length
  }

  get busySlots(): readonly Slot[] {
    return this.#slots.filter(({ isBusy }) => isBusy)
  }

  release(slot: Slot): void {
    this.#free.push(slot)
  }

  /** Sends the workload's next operation. A free `Slot` object holds its state while it is in flight. */
  issue(startedMs: number, slot: Slot = this.#free.pop() ?? this.#newSlot()): void {
    const operation = this.#stream.next()
    slot.type = operation.type
    slot.startedMs = startedMs
    slot.isBusy = true
    if (operation.type === 'read-modify-write') {
      const { key, value } = operation
      slot.update = { type: 'update', key, value }
      this.#target.submit({ type: 'read', key }, slot.done)
    } else this.#target.submit(operation, slot.done)
  }

  #newSlot(): Slot {
    const slot = new Slot((ended, error) => this.#onDone(ended, error))
    this.#slots.push(slot)
    return slot
  }

  #onDone(slot: Slot, error: string | null): void {
    const { update } = slot
    slot.update = null
    if (update !== null && error === null) return this.#target.submit(update, slot.done)
    slot.isBusy = false
    if (slot.type === 'insert' && error === null) this.#stream.inserted()
    this.#onEnd(slot, error)
  }
}
