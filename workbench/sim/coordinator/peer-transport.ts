/**
 * Batches the messages of one event-loop iteration into one payload for each other coordinator, as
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

/**
 * The real encoding of payloads (coordinator/process/peer-messages.ts), for tests that want bytes on the
 * links.
 */
export interface RaftPeerMessageCodec {
  encode(payload: CoordinatorMessageBatch): Uint8Array
  decode(bytes: Uint8Array): CoordinatorMessageBatch
}

/** Sends messages by reference, which is cheap, or as bytes. */
export class SimRaftPeerTransport implements CoordinatorMessageSender {
  readonly #transport: SimTransport
  readonly #headerFor: (to: RaftMemberId) => CoordinatorPayloadHeader
  readonly #codec: RaftPeerMessageCodec | null
  readonly #batches = new Map<RaftMemberId, CoordinatorMessage[]>()

  constructor(
    transport: SimTransport,
    headerFor: (to: RaftMemberId) => CoordinatorPayloadHeader,
    codec: RaftPeerMessageCodec | null,
  ) {
    this.#transport = transport
    this.#headerFor = headerFor
    this.#codec = codec
  }

  send(to: RaftMemberId, message: CoordinatorMessage): void {
    const batch = this.#batches.get(to)
    if (batch === undefined) this.#batches.set(to, [message])
    else batch.push(message)
  }

  flush(): readonly RaftMemberId[] {
    for (const [to, messages] of this.#batches) {
      const payload: CoordinatorMessageBatch = { messages, ...this.#headerFor(to) }
      this.#transport.send(to, this.#codec === null ? payload : this.#codec.encode(payload))
    }
    this.#batches.clear()
    return NOBODY
  }
}

const NOBODY: readonly RaftMemberId[] = []

/**
 * Returns the messages in a received payload. The receiver gets its own copy of the commands, because a Raft
 * leader writes a timestamp into them, which must not change the sender's objects.
 */
export function unpackRaftPeerMessages(
  payload: unknown,
  codec: RaftPeerMessageCodec | null,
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
