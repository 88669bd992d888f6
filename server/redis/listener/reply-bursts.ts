import type { EventLoop } from '../../../protocol/timers.ts'

/** A burst is sent as soon as it has this many connections. A larger one would only keep clients waiting. */
const CONNECTIONS_MAX = 32

interface ConnectionWithReplies {
  sendBurst(): void
}

/**
 * Collects connections that have pub/sub messages or the replies of short reads to send. It lets them all
 * send in one burst, as Redis does. If each reply were sent at once, the process of a client with many
 * connections would block between two replies. Waking that process costs the server more than the read does.
 */
export class ReplyBursts {
  readonly #loop: Pick<EventLoop, 'nextIteration'>
  #connections: ConnectionWithReplies[] = []
  #isScheduled = false

  constructor(loop: Pick<EventLoop, 'nextIteration'>) {
    this.#loop = loop
  }

  /** Lets a connection send its replies, at the latest when this iteration of the event loop ends. */
  add(connection: ConnectionWithReplies): void {
    this.#connections.push(connection)
    if (this.#connections.length >= CONNECTIONS_MAX) return this.#send()
    if (!this.#isScheduled) this.#loop.nextIteration(this.#endIteration)
    this.#isScheduled = true
  }

  readonly #endIteration = (): void => {
    this.#isScheduled = false
    this.#send()
  }

  #send(): void {
    const connections = this.#connections
    this.#connections = []
    for (const connection of connections) connection.sendBurst()
  }
}
