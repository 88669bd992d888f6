/**
 * Batches the messages of one event-loop iteration into one payload for each other coordinator, as
 * coordinator/process/peer-links.ts does.
 */

import type { PeerSender } from '../../coordinator/process/member-environment.ts'
import type { CoordinatorMessage, CoordinatorPayload } from '../../coordinator/process/peer-messages.ts'
import type { MemberId } from '../../coordinator/raft/ids.ts'
import type { SimTransport } from '../kernel/transport.ts'

/**
 * The real encoding of payloads (coordinator/process/peer-messages.ts), for tests that want bytes on the
 * links.
 */
export interface PeerCodec {
  encode(payload: CoordinatorPayload): Uint8Array
  decode(bytes: Uint8Array): CoordinatorPayload
}

/** Sends messages by reference, which is cheap, or as bytes. */
export class SimPeers implements PeerSender {
  readonly #transport: SimTransport
  readonly #ensembleId: () => string
  readonly #codec: PeerCodec | null
  readonly #batches = new Map<MemberId, CoordinatorMessage[]>()

  constructor(transport: SimTransport, ensembleId: () => string, codec: PeerCodec | null) {
    this.#transport = transport
    this.#ensembleId = ensembleId
    this.#codec = codec
  }

  send(to: MemberId, message: CoordinatorMessage): void {
    const batch = this.#batches.get(to)
    if (batch === undefined) this.#batches.set(to, [message])
    else batch.push(message)
  }

  flush(): readonly MemberId[] {
    for (const [to, messages] of this.#batches) {
      const payload: CoordinatorPayload = { ensembleId: this.#ensembleId(), messages }
      this.#transport.send(to, this.#codec === null ? payload : this.#codec.encode(payload))
    }
    this.#batches.clear()
    return NOBODY
  }
}

const NOBODY: readonly MemberId[] = []

/**
 * Returns the messages in a received payload. The receiver gets its own copy of the commands, because a Raft
 * leader writes a timestamp into them, which must not change the sender's objects.
 */
export function unpackPeerPayload(payload: unknown, codec: PeerCodec | null): CoordinatorPayload {
  if (codec !== null) return codec.decode(payload as Uint8Array)
  const { ensembleId, messages } = payload as CoordinatorPayload
  return {
    ensembleId,
    messages: messages.map((message) =>
      message.type === 'forward' ? { ...message, command: message.command.slice() } : message,
    ),
  }
}
