/**
 * A minimal Redis (RESP2) client. Commands are buffered for one event-loop iteration; replies come in order.
 */
import type { WireOperation } from '../target.ts'
import { type Driver, ProtocolError, type Wire } from './connection.ts'

const CR = 13
const LF = 10
/** Timeout of the WAIT command. After it, Redis reports how many replicas have confirmed so far. */
const WAIT_TIMEOUT_MS = 5000

export class RedisDriver implements Driver {
  readonly #wire: Wire
  readonly #greeting: string
  readonly #replicas: number
  readonly #afterWrite: string
  #isGreeted = false

  /**
   * @param replicas - how many replicas must confirm each write (WAIT). If above 0, the connection takes only
   * writes.
   * @param greeting - the first command. A replica of a cluster answers reads only after READONLY.
   */
  constructor(wire: Wire, replicas: number, greeting: 'PING' | 'READONLY' = 'PING') {
    this.#wire = wire
    this.#greeting = greeting
    this.#replicas = replicas
    const wait = command('WAIT', String(replicas), String(WAIT_TIMEOUT_MS))
    this.#afterWrite = replicas === 0 ? '\r\n' : `\r\n${wait}`
  }

  begin(): void {
    this.#wire.out.text(command(this.#greeting))
  }

  request(_: number, operation: WireOperation): void {
    const { out } = this.#wire
    const { key } = operation
    if (!('value' in operation)) return out.text(`*2\r\n$3\r\nGET\r\n$${key.length}\r\n${key}\r\n`)
    out.text(`*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${operation.value.length}\r\n`)
    out.put(operation.value)
    out.text(this.#afterWrite)
  }

  take(bytes: Buffer, at: number): number {
    const lineEnd = bytes.indexOf(LF, at) - 1
    if (lineEnd < 0) return -1
    if (bytes[lineEnd] !== CR) throw new ProtocolError('a line of RESP must end in CR LF')
    const line = bytes.toString('latin1', at + 1, lineEnd)
    const next = lineEnd + 2
    switch (String.fromCharCode(bytes[at] ?? 0)) {
      case '+':
        this.#onSimple()
        return next
      case '-':
        // Reconnect if the greeting failed, or if this connection sends WAIT after each SET. In that case,
        // later replies could no longer be matched to their commands.
        if (!this.#isGreeted || this.#replicas > 0) throw new ProtocolError(line)
        this.#wire.answerOldest(line)
        return next
      case ':': {
        const isConfirmed = Number(line) >= this.#replicas
        this.#wire.answerOldest(isConfirmed ? null : `WAIT: ${line} of ${this.#replicas} replicas confirmed`)
        return next
      }
      case '$': {
        const end = line === '-1' ? next : next + Number(line) + 2
        if (end > bytes.length) return -1
        this.#wire.answerOldest(null)
        return end
      }
      default:
        throw new ProtocolError(
          `unexpected reply: ${bytes.toString('latin1', at, Math.min(lineEnd, at + 100))}`,
        )
    }
  }

  /**
   * Handles the reply to the greeting or to SET. If WAIT follows the SET, the reply to WAIT decides the
   * result.
   */
  #onSimple(): void {
    if (!this.#isGreeted) {
      this.#isGreeted = true
      this.#wire.ready()
    } else if (this.#replicas === 0) this.#wire.answerOldest(null)
  }
}

const command = (...words: readonly string[]): string =>
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`
