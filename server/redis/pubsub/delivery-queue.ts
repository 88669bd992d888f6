/**
 * A queue of pub/sub messages. Delivering one message to all subscribers can take longer than one time slice
 * of the scheduler, so it is done in steps.
 */
import type { ClientWorkScheduler, WorkQueue } from '../../data/scheduler.ts'

/** The memory limit for all queued messages. If it is exceeded, all of them are dropped. */
const WAITING_BYTES_MAX = 128 * 1024 * 1024
/** The estimated memory overhead of a waiting message, in addition to its bytes. */
const MESSAGE_BYTES = 400

export interface PublishedMessage {
  readonly kind: 'channels' | 'shardChannels'
  readonly channel: string
  readonly payload: Uint8Array
}

/**
 * A delivery in progress. Each step matches one pattern or sends to one subscriber. It returns the number of
 * receivers.
 */
export type PubSubDelivery = Generator<void, number>

interface QueuedDelivery {
  readonly message: PublishedMessage
  readonly onDelivered: ((count: number) => void) | undefined
  delivery: PubSubDelivery | null
}

interface Subscribers {
  deliver(message: PublishedMessage): PubSubDelivery
  /** Called with the messages that were dropped. */
  onLost(messages: readonly PublishedMessage[]): void
}

export class PubSubDeliveryQueue {
  readonly #queue: WorkQueue
  readonly #subscribers: Subscribers
  /** The waiting messages, the oldest first. */
  readonly #waiting = new Set<QueuedDelivery>()
  #bytes = 0

  constructor(scheduler: ClientWorkScheduler, subscribers: Subscribers) {
    this.#queue = scheduler.queue(() => this.#work())
    this.#subscribers = subscribers
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0
  }

  add(message: PublishedMessage, onDelivered?: (count: number) => void): void {
    this.#waiting.add({ message, onDelivered, delivery: null })
    this.#bytes += bytesOf(message)
    if (this.#bytes <= WAITING_BYTES_MAX) return this.#queue.wake()
    // The queue is full, so drop all its messages. Slowing down the publishers is not always an alternative:
    // it works only for clients of this server, and only outside transactions and scripts.
    const lost = [...this.#waiting]
    for (const waiting of lost) this.#end(waiting, 0)
    this.#subscribers.onLost(lost.map(({ message }) => message))
  }

  #work(): void {
    for (const waiting of this.#waiting) {
      waiting.delivery ??= this.#subscribers.deliver(waiting.message)
      for (;;) {
        const step: IteratorResult<void, number> = waiting.delivery.next()
        if (step.done) this.#end(waiting, step.value)
        if (this.#queue.isOver) return this.#queue.wake()
        if (step.done) break
      }
    }
  }

  #end(waiting: QueuedDelivery, count: number): void {
    this.#waiting.delete(waiting)
    this.#bytes -= bytesOf(waiting.message)
    waiting.onDelivered?.(count)
  }
}

const bytesOf = ({ channel, payload }: PublishedMessage): number =>
  MESSAGE_BYTES + channel.length + payload.length
