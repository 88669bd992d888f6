/**
 * A minimal Redis (RESP2) client. Commands are buffered for one event-loop iteration; replies come in order.
 */
import { CR, CRLF_BYTES, LF } from '../../../../protocol/resp-bytes.ts'
import type { SingleRequestLoadOperation } from '../target.ts'
import {
  type DriverConnection,
  INCOMPLETE,
  type StoreProtocolDriver,
  StoreProtocolError,
} from './connection.ts'

const NULL_BULK_LENGTH = '-1'
/** An error message quotes at most this much of an unexpected reply. */
const QUOTED_BYTES_MAX = 100
/** Timeout of WAIT and WAITAOF. After it, Redis reports how many replicas have confirmed so far. */
const WAIT_TIMEOUT_MS = 5000

export class RedisDriver implements StoreProtocolDriver {
  readonly #connection: DriverConnection
  readonly #greeting: string
  readonly #requiredReplicas: number
  /** The number of writes that each unanswered WAITAOF covers, the oldest WAITAOF first. */
  readonly #writesPerWaitAof: number[] = []
  /** The number of writes that were sent after the last WAITAOF. */
  #writesSinceWaitAof = 0
  #isGreeted = false

  /**
   * @param requiredReplicas - how many replicas must have synced each write (WAITAOF). If above 0, the
   * connection takes only writes.
   * @param greeting - the first command. A replica of a cluster answers reads only after READONLY.
   */
  constructor(
    connection: DriverConnection,
    requiredReplicas: number,
    greeting: 'PING' | 'READONLY' = 'PING',
  ) {
    this.#connection = connection
    this.#greeting = greeting
    this.#requiredReplicas = requiredReplicas
  }

  /** With WAITAOF, a second batch would only wait behind the first. */
  get sendsEarly(): boolean {
    return this.#requiredReplicas === 0
  }

  begin(): void {
    this.#connection.out.text(encodeCommand(this.#greeting))
  }

  request(_operationId: number, operation: SingleRequestLoadOperation): void {
    const { out } = this.#connection
    const { key } = operation
    if (!('value' in operation)) return out.text(`*2\r\n$3\r\nGET\r\n$${key.length}\r\n${key}\r\n`)
    out.text(`*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${operation.value.length}\r\n`)
    out.put(operation.value)
    out.text('\r\n')
    if (this.#requiredReplicas > 0) this.#writesSinceWaitAof++
  }

  /**
   * Appends one WAITAOF, which confirms all earlier writes of this connection. If it directly followed the
   * writes, it would wait up to a second for the replicas' next report (test/third-party/redis-waitaof-second.sh). So
   * WAIT comes first. When WAIT has returned, the replicas have synced, and WAITAOF asks them again.
   */
  onFlush(): void {
    if (this.#writesSinceWaitAof === 0) return
    const limits = [String(this.#requiredReplicas), String(WAIT_TIMEOUT_MS)]
    // The first argument of WAITAOF, 1, asks that the master has synced too.
    this.#connection.out.text(encodeCommand('WAIT', ...limits) + encodeCommand('WAITAOF', '1', ...limits))
    this.#writesPerWaitAof.push(this.#writesSinceWaitAof)
    this.#writesSinceWaitAof = 0
  }

  parse(bytes: Buffer, at: number): number {
    const lineEnd = bytes.indexOf(LF, at) - 1
    if (lineEnd < 0) return INCOMPLETE
    if (bytes[lineEnd] !== CR) throw new StoreProtocolError('a line of RESP must end in CR LF')
    const line = bytes.toString('latin1', at + 1, lineEnd)
    const next = lineEnd + CRLF_BYTES
    switch (String.fromCharCode(bytes[at] ?? 0)) {
      case '+':
        this.#onSimpleString()
        return next
      case '-':
        // Reconnect if the greeting failed. Also reconnect if this connection uses WAITAOF, because after an
        // error its later replies could not be matched to their commands.
        if (!this.#isGreeted || this.#requiredReplicas > 0) throw new StoreProtocolError(line)
        this.#connection.answerOldest(line)
        return next
      case ':': // the reply to WAIT decides nothing
        return next
      case '*':
        return this.#parseWaitAofReply(bytes, next)
      case '$': {
        const end = line === NULL_BULK_LENGTH ? next : next + Number(line) + CRLF_BYTES
        if (end > bytes.length) return INCOMPLETE
        this.#connection.answerOldest(null)
        return end
      }
      default:
        throw new StoreProtocolError(
          `unexpected reply: ${bytes.toString('latin1', at, Math.min(lineEnd, at + QUOTED_BYTES_MAX))}`,
        )
    }
  }

  /** Parses WAITAOF's two numbers: 1 if the master has synced, and the number of replicas that have. */
  #parseWaitAofReply(bytes: Buffer, at: number): number {
    const firstNewline = bytes.indexOf(LF, at)
    if (firstNewline < 0) return INCOMPLETE
    const secondLineAt = firstNewline + 1
    const secondNewline = bytes.indexOf(LF, secondLineAt)
    if (secondNewline < 0) return INCOMPLETE
    const end = secondNewline + 1

    const master = Number(bytes.toString('latin1', at + ':'.length, secondLineAt))
    const replicas = Number(bytes.toString('latin1', secondLineAt + ':'.length, end))
    const isSynced = master === 1 && replicas >= this.#requiredReplicas
    const error = isSynced
      ? null
      : `WAITAOF: ${master + replicas} of ${1 + this.#requiredReplicas} servers have synced`
    const writeCount = this.#writesPerWaitAof.shift() ?? 0
    for (let i = 0; i < writeCount; i++) this.#connection.answerOldest(error)
    return end
  }

  /** Handles the reply to the greeting or to SET. If a WAITAOF follows, the SET is not yet complete. */
  #onSimpleString(): void {
    if (!this.#isGreeted) {
      this.#isGreeted = true
      this.#connection.ready()
    } else if (this.#requiredReplicas === 0) this.#connection.answerOldest(null)
  }
}

const encodeCommand = (...words: readonly string[]): string =>
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`
