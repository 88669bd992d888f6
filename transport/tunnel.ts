/**
 * One end of a byte stream that passes through a link of a transport. With tunnels, a `catenary` command
 * reaches all processes of a cluster through a single forwarded port (docs/internals/wire.md).
 */
import { Duplex } from 'node:stream'
import { FrameError } from '../protocol/frame.ts'

/**
 * A connection under an id with this prefix carries a tunnel. Its first payload is the target, `host:port`.
 */
export const TUNNEL_ID_PREFIX = 'tunnel-'

/** The first byte of each later payload. An `end` is followed by the text of an error, or by nothing. */
const TYPES = { data: 0, ack: 1, end: 2 } as const
const PIECE_BYTES = 64 * 1024
/** The number of pieces that may be unacknowledged in each direction. */
const UNACKED_PIECES_MAX = 16
const INVALID_PAYLOAD = 'this is no valid payload of a tunnel'

export class Tunnel extends Duplex {
  readonly #send: (payload: Uint8Array) => void
  /** The number of pieces that we have sent, and that the other end has not acknowledged. */
  #piecesInFlight = 0
  /** The number of pieces that have arrived, and that we have not acknowledged. */
  #acksOwed = 0
  #hasEnded = false
  #pendingWrite: { rest: Buffer; readonly done: () => void } | null = null

  constructor(send: (payload: Uint8Array) => void) {
    super()
    this.#send = send
  }

  /** @throws {FrameError} the payload has an unknown type, is too large, or violates the flow control. */
  onPayload(payload: Uint8Array): void {
    const type = payload[0]
    const content = Buffer.from(payload.subarray(1))
    if (this.#hasEnded && type !== TYPES.ack) return
    if (type === TYPES.data) this.#onData(content)
    else if (type === TYPES.ack) this.#onAck()
    else if (type === TYPES.end) this.#onEnd(content)
    else throw new FrameError(INVALID_PAYLOAD)
  }

  #onData(piece: Buffer): void {
    if (piece.length > PIECE_BYTES) throw new FrameError(INVALID_PAYLOAD)
    this.#acksOwed++
    if (this.#acksOwed > UNACKED_PIECES_MAX) throw new FrameError(INVALID_PAYLOAD)
    const readerHasRoom = this.push(piece)
    if (readerHasRoom) this._read()
  }

  #onAck(): void {
    this.#piecesInFlight--
    if (this.#piecesInFlight < 0) throw new FrameError(INVALID_PAYLOAD)
    this.#sendPieces()
  }

  #onEnd(errorText: Buffer): void {
    this.#hasEnded = true
    if (errorText.length === 0) this.push(null)
    else this.destroy(new Error(errorText.toString()))
  }

  /** Acknowledges the received pieces once the reader has room, which lets the other end send more. */
  override _read(): void {
    while (this.#acksOwed > 0) {
      this.#send(Uint8Array.of(TYPES.ack))
      this.#acksOwed--
    }
  }

  override _write(rest: Buffer, _: string, done: () => void): void {
    this.#pendingWrite = { rest, done }
    this.#sendPieces()
  }

  #sendPieces(): void {
    const write = this.#pendingWrite
    if (write === null) return
    while (write.rest.length > 0 && this.#piecesInFlight < UNACKED_PIECES_MAX) {
      this.#send(Buffer.concat([Uint8Array.of(TYPES.data), write.rest.subarray(0, PIECE_BYTES)]))
      write.rest = write.rest.subarray(PIECE_BYTES)
      this.#piecesInFlight++
    }
    if (write.rest.length > 0) return
    this.#pendingWrite = null
    write.done()
  }

  override _final(done: () => void): void {
    this.#send(Uint8Array.of(TYPES.end))
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (error !== null)
      this.#send(Buffer.concat([Uint8Array.of(TYPES.end), Buffer.from(error.message || 'closed')]))
    done(error)
  }
}
