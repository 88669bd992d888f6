import { nextTick } from 'node:process'
import type { VersionedValue } from '../../../protocol/commands.ts'
import { OVERDUE_MESSAGE, StoreError } from '../../../protocol/errors.ts'
import type { Key } from '../../../protocol/ids.ts'
import { rangesContainSlot, slotOfKey } from '../../../protocol/slots.ts'
import type { LocalReader } from '../../http/call.ts'
import type { DataServer } from '../data-server.ts'
import { BEHIND_OTHERS_MS_MAX, type WorkQueue } from '../scheduler.ts'

/** If the oldest request has waited this long, the queue does not drain, and the newest is served first. */
const STANDING_QUEUE_MS = 250

interface WaitingRequest {
  /** The scheduler's `backlogMs` when the request began to wait. */
  readonly sinceMs: number
  serve(): void
  refuse(error: StoreError): void
}

/**
 * Gives the requests of the http listener their turns in the scheduler. They share one queue. A connection
 * has one request under way at a time, so the whole wait in that queue is a wait behind others.
 *
 * Under an overload, the newest request goes first (adaptive LIFO: Maurer, "Fail at Scale", 2015). In their
 * order, all requests would wait until they are nearly overdue. A client with a few connections would then
 * queue further ones itself, where they get neither an answer nor a refusal.
 */
export class HttpTurns {
  readonly #server: DataServer
  readonly #queue: WorkQueue
  /** The waiting requests, oldest first. The queue has one piece for each. */
  readonly #waiting: WaitingRequest[] = []
  /** The time that a request needed after its turn, when that was last measured. */
  #afterTurnMs = 0
  /** The number of turns whose requests have not gone on yet, if they are being measured. */
  #measuredCount = 0

  constructor(server: DataServer) {
    this.#server = server
    this.#queue = server.scheduler.queue(undefined, 'http')
  }

  /**
   * Reads on the fast path of this server's replicas. The read always takes a turn, because the scheduler
   * updates the replicas' clocks first. A lease must be checked against a time after the read has arrived.
   */
  readonly readLocally: LocalReader = (key) => this.#inTurn(() => readAtOnce(this.#server, key))

  /** Waits for a turn if the server is behind. */
  readonly awaitTurn = (): Promise<void> | undefined =>
    this.#server.scheduler.isBehind ? this.#inTurn(() => {}) : undefined

  #inTurn<Result>(work: () => Result): Promise<Result> {
    const sinceMs = this.#server.scheduler.backlogMs()
    return new Promise((resolve, refuse) => {
      this.#waiting.push({ sinceMs, serve: () => resolve(work()), refuse })
      this.#queue.add(this.#takeTurn)
    })
  }

  readonly #takeTurn = (): void => {
    const { scheduler } = this.#server
    if (scheduler.isBehind) this.#chargeWorkAfterTurn()
    const longestWaitMs = scheduler.backlogMs() - (this.#waiting[0]?.sinceMs ?? 0)
    if (longestWaitMs >= BEHIND_OTHERS_MS_MAX)
      this.#waiting.shift()?.refuse(new StoreError('OVERLOADED', OVERDUE_MESSAGE, { kind: 'overdue' }))
    else if (longestWaitMs >= STANDING_QUEUE_MS) this.#waiting.pop()?.serve()
    else this.#waiting.shift()?.serve()
  }

  /**
   * Charges a request for the work that follows its turn, such as writing the response. That work runs in
   * microtasks, after the scheduler has returned. So each batch is measured, and sets the price for the next.
   */
  #chargeWorkAfterTurn(): void {
    const { scheduler, activity } = this.#server
    scheduler.spendMs(this.#afterTurnMs)
    if (this.#measuredCount++ > 0) return
    queueMicrotask(() => {
      const beganMs = activity.nowMs()
      // A callback that a microtask gives to `nextTick` runs after all other microtasks.
      nextTick(() => {
        this.#afterTurnMs = (activity.nowMs() - beganMs) / this.#measuredCount
        this.#measuredCount = 0
      })
    })
  }
}

/** @returns the value, null if the key is absent, or undefined if the read must be forwarded. */
function readAtOnce(server: DataServer, key: Key): VersionedValue | null | undefined {
  const { view, local, native, scheduler } = server
  const slot = slotOfKey(key)
  const owner = view.map.chains.find(({ slots }) => rangesContainSlot(slots, slot))
  // A forwarded http read reaches its replica through the native listener. Record this read there too, so
  // that the metrics count all http reads in the same way.
  const found = owner && local.readAtOnce(owner.chain, key, native.times)
  if (found) scheduler.spendBytes(found.value.length)
  return found
}
