/**
 * Collects the messages of one event-loop iteration into one batch for each peer, as
 * coordinator/process/peer-links.ts does.
 */

import type { CoordinatorMessageSender } from '../../../coordinator/process/member-environment.ts'
import type {
  CoordinatorMessage,
  CoordinatorMessageBatch,
  CoordinatorPayloadHeader,
} from '../../../coordinator/process/peer-messages.ts'
import type { RaftMemberId } from '../../../coordinator/raft/ids.ts'
import type { SimTransport } from '../kernel/transport.ts'

/** The real encoding of batches (coordinator/process/peer-messages.ts), for tests that send bytes. */
export interface CoordinatorMessageCodec {
  encode(batch: CoordinatorMessageBatch): Uint8Array
  decode(bytes: Uint8Array): CoordinatorMessageBatch
}

/** Sends each batch as bytes if it has a codec, and otherwise by reference, which is cheaper. */
export class SimCoordinatorMessageSender implements CoordinatorMessageSender {
  readonly #transport: SimTransport
  readonly #headerFor: (to: RaftMemberId) => CoordinatorPayloadHeader
  readonly #codec: CoordinatorMessageCodec | null
  readonly #pendingMessages = new Map<RaftMemberId, CoordinatorMessage[]>()

  constructor(
    transport: SimTransport,
    headerFor: (to: RaftMemberId) => CoordinatorPayloadHeader,
    codec: CoordinatorMessageCodec | null,
  ) {
    this.#transport = transport
    this.#headerFor = headerFor
    this.#codec = codec
  }

  send(to: RaftMemberId, message: CoordinatorMessage): void {
    const pending = this.#pendingMessages.get(to)
    if (pending === undefined) this.#pendingMessages.set(to, [message])
    else pending.push(message)
  }

  /** Sends the batches. The returned list of peers is empty, because this sender reports no lost messages. */
  flush(): readonly RaftMemberId[] {
    for (const [to, messages] of this.#pendingMessages) {
      const batch: CoordinatorMessageBatch = { messages, ...this.#headerFor(to) }
      this.#transport.send(to, this.#codec === null ? batch : this.#codec.encode(batch))
    }
    this.#pendingMessages.clear()
    return []
  }
}

/**
 * Returns the batch in a received payload. The receiver gets its own copy of the commands, because a Raft
 * leader writes a timestamp into them, which must not change the sender's objects.
 *
 * @param codec - must be the same as the sender's, because it decides whether `payload` is bytes or a batch.
 */
export function unpackCoordinatorMessageBatch(
  payload: unknown,
  codec: CoordinatorMessageCodec | null,
): CoordinatorMessageBatch {
  if (codec !== null) return codec.decode(payload as Uint8Array)
  const { messages, ...header } = payload as CoordinatorMessageBatch
  return {
    messages: messages.map((message) =>
      message.type === 'forward' ? { ...message, command: message.command.slice() } : message,
    ),
    ...header,
  }
}
