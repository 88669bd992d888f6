/** Runs one hostile connection (a visit), and checks how it ends. */
import { connect, type Socket } from 'node:net'
import { decodeServerToClientBatch } from '../../protocol/codec/client-codec.ts'
import { FrameSplitter } from '../../protocol/frame.ts'
import { TRANSPORT_LIMITS } from '../../protocol/transport.ts'
import { FuzzError } from './target.ts'
import type { Visit } from './visit-maker.ts'

const WAIT_TIMEOUT_MS = 20_000
/** A client that reads nothing disconnects after this time. */
const DEAF_MS = 500
/**
 * Number of source addresses that the client uses. One would not be enough, because a source port cannot be
 * reused right after its connection closes.
 */
const ADDRESSES = 100

export interface Visited {
  /** This client's address as the server sees it. */
  readonly remote: string
  /** Whether the other side closed the connection. */
  readonly closed: boolean
}

/** @throws {FuzzError} the connection ended in a wrong way, or not at all. */
export function visit(of: Visit, port: number, number: number): Promise<Visited> {
  return new HostileClient(of, port, number).ended
}

class HostileClient {
  readonly ended: Promise<Visited>
  readonly #visit: Visit
  readonly #socket: Socket
  readonly #replies = new FrameSplitter(TRANSPORT_LIMITS.frameBytesMax)
  readonly #timer: NodeJS.Timeout
  #greeted = false
  #hasHeard = false
  #remote = ''
  #isOver = false
  #resolve: (visited: Visited) => void = () => {}
  #reject: (error: Error) => void = () => {}

  constructor(of: Visit, port: number, number: number) {
    this.#visit = of
    this.ended = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.#timer = setTimeout(() => this.#fail('nothing more happens'), WAIT_TIMEOUT_MS)
    const localAddress = `127.0.0.${2 + (number % ADDRESSES)}`
    const socket = connect({ port, host: '127.0.0.1', localAddress, noDelay: true })
    this.#socket = socket
    socket.on('connect', () => void this.#say())
    socket.on('data', (chunk: Uint8Array) => this.#onData(chunk))
    socket.on('error', (error: NodeJS.ErrnoException) => {
      // A reset also counts as a close. It happens when the server has not read the bytes after the invalid
      // input.
      if (!['ECONNRESET', 'EPIPE'].includes(error.code ?? '')) this.#fail(error.message)
    })
    socket.on('close', () => this.#onClosed())
  }

  async #say(): Promise<void> {
    this.#remote = `${this.#socket.localAddress}:${this.#socket.localPort}`
    const { pieces, ending } = this.#visit
    if (ending.type === 'deaf') {
      this.#socket.pause()
      setTimeout(() => this.#end(false), DEAF_MS)
    }
    for (const [i, piece] of pieces.entries()) {
      if (i > 0) await new Promise((resolve) => setImmediate(resolve))
      if (this.#socket.destroyed) return
      this.#socket.write(piece)
    }
    if (ending.type === 'over') this.#socket.end()
    // Bytes that the kernel has accepted arrive before the connection closes.
    if (ending.type === 'leaves') this.#socket.end(() => setImmediate(() => this.#end(false)))
  }

  #onData(chunk: Uint8Array): void {
    const { ending } = this.#visit
    if (ending.type === 'over' && !this.#hasHeard) {
      this.#hasHeard = true
      if (!ending.hears(chunk))
        this.#fail(`the first answer was ${JSON.stringify(Buffer.from(chunk).toString('latin1', 0, 20))}`)
    }
    if (ending.type !== 'answered' && ending.type !== 'replaced') return
    this.#replies.push(chunk)
    for (let payload = this.#replies.next(); payload !== null; payload = this.#replies.next()) {
      if (!this.#greeted) this.#greeted = true
      else if (decodeServerToClientBatch(payload).some(({ call }) => call === ending.call)) this.#end(false)
    }
  }

  #onClosed(): void {
    const { type } = this.#visit.ending
    if (type === 'answered')
      return this.#fail('the connection was closed, though nothing was wrong with what it brought')
    this.#end(true)
  }

  #end(closed: boolean): void {
    if (this.#isOver) return
    this.#isOver = true
    clearTimeout(this.#timer)
    this.#socket.destroy()
    this.#resolve({ remote: this.#remote, closed })
  }

  #fail(what: string): void {
    if (this.#isOver) return
    this.#isOver = true
    clearTimeout(this.#timer)
    this.#socket.destroy()
    const { listener, ending } = this.#visit
    this.#reject(new FuzzError(`${listener} port, ${this.#remote}, must end "${ending.type}": ${what}`))
  }
}
