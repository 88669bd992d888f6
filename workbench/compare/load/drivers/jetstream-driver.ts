/**
 * The text protocol of NATS, as far as a JetStream key-value bucket needs it: direct gets, and publishes with
 * their acknowledgement.
 */
import { CR, CRLF_BYTES, LF } from '../../../../protocol/resp-bytes.ts'
import type { SingleRequestLoadOperation } from '../target.ts'
import {
  type DriverConnection,
  INCOMPLETE,
  type StoreProtocolDriver,
  StoreProtocolError,
} from './connection.ts'

const SPACE = 32
const STATUS = { notFound: '404', noResponders: '503' }
/**
 * The headers of a reply begin with this. A status code follows only if the reply is not a stored message.
 */
const HEADER_VERSION = 'NATS/1.0'
/**
 * While a key-value bucket has no leader, its servers refuse requests immediately. The official clients wait
 * this long before they retry. Without this pause, the load generator would only count refusals.
 */
const NO_RESPONDERS_PAUSE_MS = 250
/** The acknowledgement of a successful publish begins with this text. Any other reply is an error. */
const PUB_ACK_PREFIX = '{"stream"'

export class JetStreamDriver implements StoreProtocolDriver {
  readonly #connection: DriverConnection
  readonly #getPrefix: string
  readonly #putPrefix: string
  readonly #inbox: string

  /** @param options.inbox - a unique subject for the replies. */
  constructor(connection: DriverConnection, options: { readonly bucket: string; readonly inbox: string }) {
    this.#connection = connection
    this.#putPrefix = `$KV.${options.bucket}.`
    this.#getPrefix = `$JS.API.DIRECT.GET.KV_${options.bucket}.${this.#putPrefix}`
    this.#inbox = `${options.inbox}.`
  }

  begin(): void {
    const options = { verbose: false, headers: true, no_responders: true, lang: 'catenary', version: '1' }
    this.#connection.out.text(`CONNECT ${JSON.stringify(options)}\r\nSUB ${this.#inbox}* 1\r\nPING\r\n`)
  }

  request(operationId: number, operation: SingleRequestLoadOperation): void {
    const { out } = this.#connection
    const token = keyToNatsSubjectToken(operation.key)
    if (!('value' in operation))
      return out.text(`PUB ${this.#getPrefix}${token} ${this.#inbox}${operationId} 0\r\n\r\n`)
    out.text(`PUB ${this.#putPrefix}${token} ${this.#inbox}${operationId} ${operation.value.length}\r\n`)
    out.put(operation.value)
    out.text('\r\n')
  }

  /** Sends nothing. A reply can be lost on a healthy connection, so a timeout must not close it. */
  cancel(): void {}

  parse(bytes: Buffer, at: number): number {
    const lineEnd = bytes.indexOf(LF, at) - 1
    if (lineEnd < 0) return INCOMPLETE
    if (bytes[lineEnd] !== CR) throw new StoreProtocolError('a line of NATS must end in CR LF')
    const next = lineEnd + CRLF_BYTES
    const line = bytes.toString('latin1', at, lineEnd)
    if (line.startsWith('MSG ') || line.startsWith('HMSG ')) return this.#parseMessage(bytes, next, line)
    if (line === 'PING') {
      this.#connection.out.text('PONG\r\n')
      this.#connection.flushSoon()
    } else if (line === 'PONG') this.#connection.ready()
    else if (line.startsWith('-ERR')) throw new StoreProtocolError(line)
    return next
  }

  /** Parses `MSG subject sid [reply] bytes` or `HMSG subject sid [reply] header-bytes bytes`. */
  #parseMessage(bytes: Buffer, from: number, line: string): number {
    const [kind, subject = '', ...words] = line.split(' ')
    const end = from + Number(words.at(-1))
    if (bytes.length < end + CRLF_BYTES) return INCOMPLETE
    const operationId = Number(subject.slice(this.#inbox.length))
    if (kind === 'HMSG') this.#onHeaders(operationId, bytes, from)
    else {
      const isAcknowledged = bytes.toString('latin1', from, from + PUB_ACK_PREFIX.length) === PUB_ACK_PREFIX
      this.#connection.answer(operationId, isAcknowledged ? null : bytes.toString('utf8', from, end))
    }
    return end + CRLF_BYTES
  }

  /** Handles a reply with headers: a stored value, or a status. A read of a missing key is a success. */
  #onHeaders(operationId: number, bytes: Buffer, from: number): void {
    const statusAt = from + HEADER_VERSION.length
    const hasStatus = bytes[statusAt] === SPACE
    const status = hasStatus ? bytes.toString('latin1', statusAt + 1, bytes.indexOf(CR, statusAt)) : ''
    if (!hasStatus || status.startsWith(STATUS.notFound)) this.#connection.answer(operationId, null)
    else if (!status.startsWith(STATUS.noResponders))
      this.#connection.answer(operationId, `jetstream answers ${status}`)
    else
      setTimeout(
        () => this.#connection.answer(operationId, 'jetstream has no responders (503)'),
        NO_RESPONDERS_PAUSE_MS,
      )
  }
}

const NEEDS_NO_ESCAPE = /^[\w/-]+$/

/**
 * Encodes a key as one token of a NATS subject. Forbidden characters and `=` are escaped as `=` and two
 * hexadecimal digits.
 */
export function keyToNatsSubjectToken(key: string): string {
  if (NEEDS_NO_ESCAPE.test(key)) return key
  return key.replace(/[^\w/-]/g, (char) => `=${char.charCodeAt(0).toString(16).padStart(2, '0')}`)
}
