/** The requests of one native client, which wait in their order until the scheduler gives it time. */

import type { Principal } from '../../protocol/access.ts'
import type { ClientMessage } from '../../protocol/client-messages.ts'
import type { Batch } from '../../protocol/codec/batch.ts'
import { FrameError } from '../../protocol/frame.ts'
import type { Holder } from '../../transport/held-bytes.ts'
import type { ServerContext } from '../context.ts'
import type { WorkQueue } from '../scheduler.ts'

/** A connection is not read further while so many bytes of its requests wait. */
const PAUSE_BYTES = 256 * 1024
/** Memory for a payload besides its bytes; an estimate. */
const PAYLOAD_OVERHEAD_BYTES = 256
/** Reads of single keys in a row that run without a look at the clock, which would slow them down. */
const SHORT_READS_MAX = 16

/** A payload as it has arrived, or its messages if it is decoded already. */
export type Payload = Uint8Array | Batch

interface Waiting {
  readonly payload: Payload
  readonly principal: Principal
  readonly bytes: number
  /** Null until the payload is decoded. */
  messages: readonly ClientMessage[] | null
  handled: number
}

export class ClientInput implements Holder {
  readonly queue: WorkQueue
  heldBytes = 0
  readonly #client: string
  readonly #server: ServerContext
  #waiting: Waiting[] = []
  /** The index of the first payload that has not been handled completely. */
  #first = 0
  #isPaused = false

  constructor(client: string, server: ServerContext) {
    this.#client = client
    this.#server = server
    this.queue = server.scheduler.queue(() => this.#work())
  }

  push(payload: Payload, principal: Principal): void {
    const bytes = PAYLOAD_OVERHEAD_BYTES + (payload instanceof Uint8Array ? payload.length : 0)
    this.#waiting.push({ payload, principal, bytes, messages: null, handled: 0 })
    this.heldBytes += bytes
    this.queue.run()
    if (this.heldBytes > 0) this.#balance()
  }

  /** Forgets the requests that wait. They are lost like those that were on the way when the link broke. */
  clear(): void {
    this.#waiting = []
    this.#first = 0
    this.heldBytes = 0
    this.#server.incoming.held.forget(this)
  }

  giveUp(reason: string): void {
    this.clear()
    this.#server.outgoing.carrier.refuse?.(this.#client, reason)
  }

  #work(): void {
    try {
      this.#handlePayloads()
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      return this.giveUp(error.message)
    }
    if (2 * this.#first >= this.#waiting.length) {
      if (this.#waiting.length === 1)
        this.#waiting.pop() // the usual case, which allocates nothing
      else this.#waiting = this.#waiting.slice(this.#first)
      this.#first = 0
    }
    if (this.#waiting.length > 0) this.queue.wake()
    this.#balance()
  }

  #handlePayloads(): void {
    for (let next = this.#waiting[this.#first]; next !== undefined; next = this.#waiting[this.#first]) {
      if (!this.#handleMessages(next)) return
      this.#first++
      this.heldBytes -= next.bytes
      if (this.heldBytes === 0 || this.queue.isOver) return
    }
  }

  /** @returns false if the slice is over before the last message. */
  #handleMessages(waiting: Waiting): boolean {
    const { payload, principal } = waiting
    waiting.messages ??= this.#server.incoming.requestsIn(this.#client, payload, principal)
    const { messages } = waiting
    for (let shortReads = 0; waiting.handled < messages.length; ) {
      const message = messages[waiting.handled++] as ClientMessage
      this.#server.native.onMessage(this.#client, message, principal)
      if (isShortRead(message) && ++shortReads % SHORT_READS_MAX !== 0) continue
      if (waiting.handled < messages.length && this.queue.isOver) return false
    }
    return true
  }

  #balance(): void {
    const { incoming, outgoing } = this.#server
    incoming.held.look(this)
    const isFull = this.heldBytes > PAUSE_BYTES
    if (isFull !== this.#isPaused) outgoing.carrier.setPaused?.(this.#client, isFull)
    this.#isPaused = isFull
  }
}

const isShortRead = (message: ClientMessage): boolean =>
  message.type === 'read' && message.command.type === 'get' && message.command.keys.length === 1
