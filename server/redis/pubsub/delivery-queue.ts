/**
 * A queue of pub/sub messages. Delivering one message to all subscribers can take longer than one time slice
 * of the scheduler, so it is done in steps.
 */
import type { ClientWorkScheduler, WorkQueue } from '../../data/scheduler.ts'

/** The memory limit for all queued messages. If it is exceeded, all of them are dropped. */
const QUEUED_BYTES_MAX = 128 * 1024 * 1024
/** The estimated memory overhead of a queued message, in addition to its bytes. */
const MESSAGE_OVERHEAD_BYTES = 400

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
  readonly #workQueue: WorkQueue
  readonly #subscribers: Subscribers
  /** The queued messages, the oldest first. */
  readonly #queued = new Set<QueuedDelivery>()
  #bytes = 0

  constructor(scheduler: ClientWorkScheduler, subscribers: Subscribers) {
    this.#workQueue = scheduler.queue(() => this.#work())
    this.#subscribers = subscribers
  }

  get isEmpty(): boolean {
    return this.#queued.size === 0
  }

  /** @param onDelivered - gets the number of receivers, which is 0 if the message was dropped. */
  add(message: PublishedMessage, onDelivered?: (count: number) => void): void {
    this.#queued.add({ message, onDelivered, delivery: null })
    this.#bytes += bytesOf(message)
    if (this.#bytes <= QUEUED_BYTES_MAX) return this.#workQueue.wake()
    // The queue is full, so drop all its messages. Slowing down the publishers is not always an alternative:
    // it works only for clients of this server, and only outside transactions and scripts.
    const lost = [...this.#queued]
    for (const queued of lost) this.#end(queued, 0)
    this.#subscribers.onLost(lost.map(({ message }) => message))
  }

  /** Delivers messages until the time slice is over, and then asks for another one. */
  #work(): void {
    for (const queued of this.#queued) {
      queued.delivery ??= this.#subscribers.deliver(queued.message)
      for (;;) {
        const step: IteratorResult<void, number> = queued.delivery.next()
        if (step.done) this.#end(queued, step.value)
        if (this.#workQueue.isOver) return this.#workQueue.wake()
        if (step.done) break
      }
    }
  }

  #end(queued: QueuedDelivery, count: number): void {
    this.#queued.delete(queued)
    this.#bytes -= bytesOf(queued.message)
    queued.onDelivered?.(count)
  }
}

const bytesOf = ({ channel, payload }: PublishedMessage): number =>
  MESSAGE_OVERHEAD_BYTES + channel.length + payload.length
