import type { NatsConnection } from 'nats'
import { encodeMessage } from './nats-envelope.ts'
import { NatsInbox } from './nats-inbox.ts'

interface NatsGroupsOptions {
  readonly connection: NatsConnection
  readonly self: string
  readonly cluster: string
  readonly frameBytesMax: number
  readonly onPayload: (from: string, payload: Uint8Array) => void
  readonly onProtocolError: (reason: string) => void
}

interface OwnStream {
  readonly incarnation: number
  nextId: number
}

/**
 * Sends one message to many: each group has a subject, and the broker multiplies. Such messages may overtake
 * those to single nodes, and may be lost unnoticed, so each must make sense by itself.
 */
export class NatsGroups {
  readonly #options: NatsGroupsOptions
  readonly #inboxes = new Map<string, NatsInbox>()
  readonly #own = new Map<string, OwnStream>()

  constructor(options: NatsGroupsOptions) {
    this.#options = options
  }

  /** Begins to hear a group, but not the messages of this node itself. */
  join(group: string, guard: (run: () => void) => void): void {
    if (this.#inboxes.has(group)) return
    const { connection, self, frameBytesMax, onPayload, onProtocolError } = this.#options
    const inbox = new NatsInbox(frameBytesMax, {
      onPayload: (from, payload) => {
        if (from !== self) onPayload(from, payload)
      },
      onUp: () => {},
      onDown: () => {},
      onProtocolError,
    })
    this.#inboxes.set(group, inbox)
    connection.subscribe(this.#subjectOf(group), {
      callback: (error, message) =>
        guard(() => {
          if (error !== null) onProtocolError(error.message)
          else inbox.accept(message.data, performance.now())
        }),
    })
  }

  /** @returns the number of bytes given to the broker. */
  publish(group: string, payload: Uint8Array, payloadBytesMax: number): number {
    const own = this.#own.get(group) ?? {
      incarnation: Math.floor(Math.random() * Number.MAX_SAFE_INTEGER),
      nextId: 0,
    }
    this.#own.set(group, own)
    const head = { from: this.#options.self, incarnation: own.incarnation, id: own.nextId++ }
    let bytes = 0
    for (const envelope of encodeMessage(head, payload, payloadBytesMax)) {
      bytes += envelope.length
      this.#options.connection.publish(this.#subjectOf(group), envelope)
    }
    return bytes
  }

  sweep(nowMs: number): void {
    for (const inbox of this.#inboxes.values()) inbox.sweep(nowMs)
  }

  #subjectOf(group: string): string {
    return `catenary.${this.#options.cluster}.group.${group}`
  }
}
