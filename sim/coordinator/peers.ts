/**
 * Collects what a turn has to say to each other member: one body each, as in
 * coordinator/process/peer-links.ts.
 */

import type { PeerPort } from '../../coordinator/process/member-ports.ts'
import type { PeerBody, PeerMessage } from '../../coordinator/process/peer-messages.ts'
import type { MemberId } from '../../coordinator/raft/ids.ts'
import type { SimTransport } from '../kernel/transport.ts'

/**
 * The real encoding of bodies (coordinator/process/peer-messages.ts), for tests that want bytes on the links.
 */
export interface PeerCodec {
  encode(body: PeerBody): Uint8Array
  decode(bytes: Uint8Array): PeerBody
}

/** Sends messages by reference, which is cheap, or as bytes. */
export class SimPeers implements PeerPort {
  readonly #transport: SimTransport
  readonly #ensembleId: () => string
  readonly #codec: PeerCodec | null
  readonly #piles = new Map<MemberId, PeerMessage[]>()

  constructor(transport: SimTransport, ensembleId: () => string, codec: PeerCodec | null) {
    this.#transport = transport
    this.#ensembleId = ensembleId
    this.#codec = codec
  }

  send(to: MemberId, message: PeerMessage): void {
    const pile = this.#piles.get(to)
    if (pile === undefined) this.#piles.set(to, [message])
    else pile.push(message)
  }

  flush(): readonly MemberId[] {
    for (const [to, messages] of this.#piles) {
      const body: PeerBody = { ensembleId: this.#ensembleId(), messages }
      this.#transport.send(to, this.#codec === null ? body : this.#codec.encode(body))
    }
    this.#piles.clear()
    return NOBODY
  }
}

const NOBODY: readonly MemberId[] = []

/**
 * Returns what arrived. Each receiver gets a copy of the commands, because a leader writes its time into
 * them.
 */
export function receivedBody(body: unknown, codec: PeerCodec | null): PeerBody {
  if (codec !== null) return codec.decode(body as Uint8Array)
  const { ensembleId, messages } = body as PeerBody
  return {
    ensembleId,
    messages: messages.map((message) =>
      message.type === 'forward' ? { ...message, command: message.command.slice() } : message,
    ),
  }
}
