/**
 * One end of a byte stream that passes through a link of a transport. With tunnels, a `catenary` command
 * reaches all processes of a cluster through a single forwarded port (docs/internals/PROTOCOL.md).
 */
import { Duplex } from 'node:stream'
import { FrameError } from '../protocol/frame.ts'

/**
 * The prefix of the id of a peer whose connection carries a tunnel. The first payload of such a connection is
 * the tunnel's target, `host:port`.
 */
export const TUNNEL_ID_PREFIX = 'tunnel-'

/**
 * The first byte of each payload after the target. An `ack` here is flow control: it confirms one `data`
 * payload. The rest of an `end` is an error's text, or is empty.
 */
const TYPES = { data: 0, ack: 1, end: 2 } as const
/** The stream is sent in pieces of at most this size. Each piece is one `data` payload. */
const PIECE_BYTES_MAX = 64 * 1024
/** The number of pieces that may be unacknowledged in each direction. */
const UNACKED_PIECES_MAX = 16

export class Tunnel extends Duplex {
  readonly #send: (payload: Uint8Array) => void
  /** The number of pieces that we have sent, and that the other end has not acknowledged. */
  #unackedPieces = 0
  /** The number of pieces that have arrived, and that we have not acknowledged. */
  #acksOwed = 0
  #hasOtherEndFinished = false
  #pendingWrite: { rest: Buffer; readonly done: () => void } | null = null

  constructor(send: (payload: Uint8Array) => void) {
    super()
    this.#send = send
  }

  /** @throws {FrameError} the payload has an unknown type, is too large, or violates the flow control. */
  onPayload(payload: Uint8Array): void {
    const type = payload[0]
    const content = Buffer.from(payload.subarray(1))
    // After its `end`, the other end still acknowledges the pieces that we send.
    if (this.#hasOtherEndFinished && type !== TYPES.ack) return
    if (type === TYPES.data) this.#onData(content)
    else if (type === TYPES.ack) this.#onAck()
    else if (type === TYPES.end) this.#onEnd(content)
    else throw new FrameError(`a tunnel payload has the unknown type ${type}`)
  }

  #onData(piece: Buffer): void {
    if (piece.length > PIECE_BYTES_MAX) throw new FrameError('a tunnel payload is too large')
    this.#acksOwed++
    if (this.#acksOwed > UNACKED_PIECES_MAX)
      throw new FrameError('a tunnel has too many unacknowledged pieces')
    const readerHasRoom = this.push(piece)
    if (readerHasRoom) this._read()
  }

  #onAck(): void {
    this.#unackedPieces--
    if (this.#unackedPieces < 0) throw new FrameError('a tunnel got an ack for a piece that it has not sent')
    this.#sendPieces()
  }

  #onEnd(errorText: Buffer): void {
    this.#hasOtherEndFinished = true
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

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#pendingWrite = { rest: chunk, done }
    this.#sendPieces()
  }

  #sendPieces(): void {
    const write = this.#pendingWrite
    if (write === null) return
    while (write.rest.length > 0 && this.#unackedPieces < UNACKED_PIECES_MAX) {
      this.#send(Buffer.concat([Uint8Array.of(TYPES.data), write.rest.subarray(0, PIECE_BYTES_MAX)]))
      write.rest = write.rest.subarray(PIECE_BYTES_MAX)
      this.#unackedPieces++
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
