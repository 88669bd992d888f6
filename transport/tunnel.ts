/**
 * One end of a byte stream that passes through a link of a transport. A command reaches all processes of a
 * cluster in this way, if only one port is forwarded to it (docs/internals/wire.md).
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

export class Tunnel extends Duplex {
  readonly #send: (payload: Uint8Array) => void
  #unacked = 0
  /** The number of pieces that have arrived, and that we have not acknowledged. */
  #held = 0
  #hasEnded = false
  #write: { rest: Buffer; readonly done: () => void } | null = null

  constructor(send: (payload: Uint8Array) => void) {
    super()
    this.#send = send
  }

  /** @throws {FrameError} */
  onPayload(payload: Uint8Array): void {
    const type = payload[0]
    const body = Buffer.from(payload.subarray(1))
    if (this.#hasEnded && type !== TYPES.ack) return
    if (type === TYPES.data && body.length <= PIECE_BYTES && this.#held++ < UNACKED_PIECES_MAX) {
      if (this.push(body)) this._read()
    } else if (type === TYPES.ack && this.#unacked-- > 0) this.#sendPieces()
    else if (type === TYPES.end) {
      this.#hasEnded = true
      if (body.length === 0) this.push(null)
      else this.destroy(new Error(body.toString()))
    } else throw new FrameError('this is no valid payload of a tunnel')
  }

  override _read(): void {
    for (; this.#held > 0; this.#held--) this.#send(Uint8Array.of(TYPES.ack))
  }

  override _write(rest: Buffer, _: string, done: () => void): void {
    this.#write = { rest, done }
    this.#sendPieces()
  }

  #sendPieces(): void {
    const write = this.#write
    if (write === null) return
    for (; write.rest.length > 0 && this.#unacked < UNACKED_PIECES_MAX; this.#unacked++) {
      this.#send(Buffer.concat([Uint8Array.of(TYPES.data), write.rest.subarray(0, PIECE_BYTES)]))
      write.rest = write.rest.subarray(PIECE_BYTES)
    }
    if (write.rest.length > 0) return
    this.#write = null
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
