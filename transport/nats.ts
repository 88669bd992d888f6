import { performance } from 'node:perf_hooks'
import { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } from 'node:timers'
import type { Msg, NatsConnection } from 'nats'
import { UNRESTRICTED_PRINCIPAL } from '../protocol/access.ts'
import { StoreError } from '../protocol/errors.ts'
import { isValidNodeId } from '../protocol/ids.ts'
import type { Transport, TransportEvents, TransportLimits } from '../protocol/transport.ts'
import { checkClusterNodeOrSiteName, TRANSPORT_LIMITS } from '../protocol/transport.ts'
import { withoutUrlLogin } from '../protocol/url-login.ts'
import {
  describeVersionMismatch,
  type ProtocolVersionRange,
  SUPPORTED_PROTOCOL_VERSIONS,
} from '../protocol/versions.ts'
import { IterationFlusher } from './iteration-flusher.ts'
import { runInMicrotask } from './microtask.ts'
import { connectNats } from './nats-connect.ts'
import { type Envelope, encodeByeEnvelope, splitIntoEnvelopes } from './nats-envelope.ts'
import { NatsInbox } from './nats-inbox.ts'

interface NatsOptions {
  /**
   * `nats://host:port`. Commas separate several brokers of one cluster. `parseNatsUrl` explains credentials
   * and TLS.
   */
  readonly url: string
  readonly self: string
  readonly cluster: string
  readonly events: TransportEvents
  /**
   * Size limits. Here `queueBytesMax` limits the bytes that we have sent and the broker has not confirmed
   * yet. It applies to all peers together, because they share one connection to the broker.
   */
  readonly limits?: Partial<TransportLimits>
  /** Timeout of each round trip that opens a connection. Default: 2000 ms. */
  readonly connectTimeoutMs?: number
  /**
   * The protocol versions that this process supports. Default: `SUPPORTED_PROTOCOL_VERSIONS`, those of this
   * build.
   */
  readonly versions?: ProtocolVersionRange
}

/** `close` waits at most this long for the broker to read our last messages. */
const CLOSE_GRACE_MS = 500
/**
 * When this many sent bytes are unconfirmed, a ping asks the broker to confirm them. At most one ping is in
 * flight.
 */
const CONFIRM_BYTES = 256 * 1024
const NO_RESPONDERS_CODE = 503
/** The pause after the broker has denied a subscription. */
const RESUBSCRIBE_MS = 2000
/** The interval at which idle streams, silent senders and stale fragments are dropped. */
const SWEEP_MS = 10_000
/**
 * If we send nothing to a peer for this long, we forget the numbering of our messages to it. The next message
 * starts a new stream, with a new id.
 */
const IDLE_MS = 10 * 60_000
/** Invalid messages that the broker delivers to us cause at most one log line in this interval. */
const ERROR_REPORT_MS = 1000
/** The limit on a message that we assume until the broker has announced its own. */
const DEFAULT_ENVELOPE_BYTES_MAX = 1024 * 1024

/** The sequence of messages from this process to one peer. */
interface Stream {
  readonly peer: string
  readonly subject: string
  readonly streamId: number
  nextMessageNumber: number
  usedMs: number
}

const drawStreamId = () => Math.floor(Math.random() * Number.MAX_SAFE_INTEGER)
/**
 * Throws an error from the event loop, outside any callback of the NATS library. That library swallows the
 * errors of its callbacks, but an invariant violation must stop the process.
 */
const throwFromEventLoop = (error: unknown) =>
  setImmediate(() => {
    throw error
  })

/**
 * Carries messages over plain NATS: each process has one subject, and nothing is stored. Messages from one
 * process to another arrive in order, because each publishes on one connection. The broker may lose messages
 * silently. We detect a loss in three ways, and report it as a broken link: by the numbers in the envelopes,
 * by the broker's "no responders" reply, and by the state of the connection.
 */
class NatsTransport implements Transport {
  readonly self: string
  readonly #options: NatsOptions
  readonly #limits: TransportLimits
  readonly #versions: ProtocolVersionRange
  readonly #connection: NatsConnection
  readonly #inbox: NatsInbox
  readonly #flusher = new IterationFlusher()
  readonly #sweeper: NodeJS.Timeout
  readonly #streams = new Map<string, Stream>()
  readonly #streamsById = new Map<number, Stream>()
  #queue: { readonly stream: Stream; readonly payload: Uint8Array }[] = []
  #queueBytes = 0
  #unconfirmedBytes = 0
  #confirming = false
  #connected = true
  /**
   * Peers to which we could not send messages, because no broker was connected. They are reported as down at
   * the next attempt to reconnect.
   */
  #unreachable = new Set<string>()
  #errorReportedMs = Number.NEGATIVE_INFINITY
  #closed = false

  constructor(options: NatsOptions, connection: NatsConnection) {
    this.self = options.self
    this.#options = options
    this.#connection = connection
    this.#limits = { ...TRANSPORT_LIMITS, ...options.limits }
    this.#versions = options.versions ?? SUPPORTED_PROTOCOL_VERSIONS
    const { events } = options
    this.#inbox = new NatsInbox(this.#limits.frameBytesMax, this.#versions, {
      onPayload: (from, payload) => events.onPayload(from, payload, UNRESTRICTED_PRINCIPAL),
      onUp: (from) => events.onUp?.(from),
      onDown: (from, reason, left) => {
        if (left) this.#endStream(from)
        events.onDown(from, reason)
      },
      onProtocolError: (reason) => this.#onProtocolError(reason),
      onIncompatible: (envelope) => this.#onIncompatible(envelope),
    })
    this.#sweeper = setInterval(() => this.#sweep(), SWEEP_MS)
    void this.#watchConnection().catch(throwFromEventLoop)
  }

  async subscribe(): Promise<void> {
    this.#keepSubscribed(this.#subjectOf(this.self), ({ data }) =>
      this.#inbox.accept(data, performance.now()),
    )
    this.#keepSubscribed(this.#noRespondersSubject('*'), (message) => this.#onNoResponders(message))
    await this.#connection.flush() // from here on, messages of peers reach us
  }

  /**
   * The library drops a subscription that the broker denies, and does not renew it when it reconnects. So this
   * asks again until the permission is back.
   */
  #keepSubscribed(subject: string, onMessage: (message: Msg) => void): void {
    if (this.#closed || this.#connection.isClosed()) return
    const onDenied = (error: Error) => {
      this.#onProtocolError(error.message)
      setTimeout(() => this.#keepSubscribed(subject, onMessage), RESUBSCRIBE_MS).unref()
    }
    this.#connection.subscribe(subject, {
      callback: (error, message) =>
        this.#runCallback(() => (error === null ? onMessage(message) : onDenied(error))),
    })
  }

  get #envelopeBytesMax(): number {
    return this.#connection.info?.max_payload ?? DEFAULT_ENVELOPE_BYTES_MAX
  }

  #runCallback(run: () => void): void {
    try {
      if (!this.#closed) run()
    } catch (error) {
      throwFromEventLoop(error)
    }
  }

  /**
   * Handles the broker's "no responders" reply, which means that a peer is not subscribed. Our messages to it
   * are lost, so the stream to that peer is ended and the peer is reported as down.
   */
  #onNoResponders(message: Msg): void {
    const stream = this.#streamsById.get(Number(message.subject.split('.').at(-1)))
    // Ignore a "no responders" reply if our stream of messages to that peer has already ended. The
    // loss was reported when the stream ended.
    if (stream === undefined || message.headers?.code !== NO_RESPONDERS_CODE) return
    this.#endStream(stream.peer)
    const isRefused = true
    this.#options.events.onDown(stream.peer, 'nobody listens on its subject', isRefused)
  }

  /**
   * Handles a peer that has no protocol version in common with us. We reply with a `bye` message,
   * from which the peer learns our versions. We never reply to a `bye`, because the two peers would then
   * reply to each other forever.
   */
  #onIncompatible({ from, versions, bye }: Envelope): void {
    const reason = describeVersionMismatch(this.#versions, from, versions)
    this.#onProtocolError(reason)
    if (!bye) {
      const header = { from: this.self, versions: this.#versions, streamId: 0, messageNumber: 0 }
      return this.#connection.publish(this.#subjectOf(from), encodeByeEnvelope(header))
    }
    this.#endStream(from)
    this.#options.events.onRefused?.(from, reason, 'INCOMPATIBLE_VERSION')
    this.#options.events.onDown(from, reason)
  }

  #subjectOf(name: string): string {
    return `catenary.${this.#options.cluster}.node.${name}`
  }

  /** Returns the reply subject of a stream's messages, to which the broker sends "no responders". */
  #noRespondersSubject(streamId: number | '*'): string {
    return `catenary.${this.#options.cluster}.gone.${this.self}.${streamId}`
  }

  /**
   * Returns the number of bytes that wait to be sent to any peer. There is no count for each peer, because
   * all peers share one connection to the broker.
   */
  waitingBytes(): number {
    return this.#queueBytes + this.#unconfirmedBytes
  }

  send(to: string, payload: Uint8Array): boolean {
    if (this.#closed || payload.length > this.#limits.frameBytesMax) return false
    const stream = this.#streams.get(to) ?? this.#startStream(to)
    if (stream === null) return false
    const waiting = this.waitingBytes()
    if (waiting > 0 && waiting + payload.length > this.#limits.queueBytesMax) {
      this.#endStream(to)
      this.#reportDown(to, `the broker reads too slowly: more than ${this.#limits.queueBytesMax} bytes wait`)
      return false
    }
    if (this.#queue.length === 0) this.#flusher.add({ flush: () => this.#publishQueue() })
    this.#queue.push({ stream, payload })
    this.#queueBytes += payload.length
    return true
  }

  #startStream(peer: string): Stream | null {
    if (!isValidNodeId(peer)) return null
    const subject = this.#subjectOf(peer)
    const stream: Stream = {
      peer,
      subject,
      streamId: drawStreamId(),
      nextMessageNumber: 0,
      usedMs: performance.now(),
    }
    this.#streams.set(peer, stream)
    this.#streamsById.set(stream.streamId, stream)
    return stream
  }

  /**
   * Ends our stream of messages to this peer, and drops those that are still queued. The next `send` starts a
   * new stream with a new id, by which the peer notices the gap.
   */
  #endStream(peer: string): void {
    const stream = this.#streams.get(peer)
    if (stream === undefined) return
    this.#streams.delete(peer)
    this.#streamsById.delete(stream.streamId)
  }

  flush(): void {
    this.#flusher.flush()
  }

  #publishQueue(): void {
    const queue = this.#queue
    this.#queue = []
    this.#queueBytes = 0
    if (this.#closed) return
    const usable = this.#connected && !this.#connection.isClosed()
    const nowMs = performance.now()
    for (const { stream, payload } of queue) {
      if (this.#streams.get(stream.peer) !== stream) continue // the stream has ended meanwhile
      stream.usedMs = nowMs
      if (usable) this.#publish(stream, payload)
      else {
        this.#endStream(stream.peer)
        this.#unreachable.add(stream.peer)
      }
    }
    this.#confirm()
  }

  #publish(stream: Stream, payload: Uint8Array): void {
    const reply = this.#noRespondersSubject(stream.streamId)
    const header = {
      from: this.self,
      versions: this.#versions,
      streamId: stream.streamId,
      messageNumber: stream.nextMessageNumber++,
    }
    for (const envelope of splitIntoEnvelopes(header, payload, this.#envelopeBytesMax)) {
      this.#unconfirmedBytes += envelope.length
      this.#connection.publish(stream.subject, envelope, { reply })
    }
  }

  /**
   * Pings the broker once `CONFIRM_BYTES` were sent. The broker's reply confirms that it has read all bytes
   * before the ping. So we know how much output may still be buffered in this process, and can limit it.
   */
  #confirm(): void {
    const threshold = Math.min(CONFIRM_BYTES, this.#limits.queueBytesMax / 4)
    if (this.#confirming || !this.#connected || this.#unconfirmedBytes < threshold) return
    this.#confirming = true
    const asked = this.#unconfirmedBytes
    const onConfirmed = (confirmed: number) => {
      this.#confirming = false
      this.#unconfirmedBytes = Math.max(0, this.#unconfirmedBytes - confirmed)
      if (!this.#closed) this.#confirm()
    }
    // If the connection breaks, the ping fails. Subtract nothing then, because `#onBrokerLost` has already
    // reset `#unconfirmedBytes` to zero.
    this.#connection.flush().then(
      () => onConfirmed(asked),
      () => onConfirmed(0),
    )
  }

  async #watchConnection(): Promise<void> {
    for await (const { type, data } of this.#connection.status()) {
      if (this.#closed) return
      if (type === 'reconnecting' || type === 'reconnect') this.#reportUnreachable()
      if (type === 'disconnect') this.#onBrokerLost()
      else if (type === 'reconnect') this.#connected = true
      else if (type === 'error') this.#onProtocolError(`the broker says: ${data}`)
    }
  }

  #onBrokerLost(): void {
    this.#connected = false
    this.#unconfirmedBytes = 0
    const peers = new Set([...this.#streams.keys(), ...this.#inbox.interrupt()])
    this.#streams.clear()
    this.#streamsById.clear()
    for (const peer of [...peers].sort())
      this.#options.events.onDown(peer, 'the connection to the broker broke')
  }

  #reportUnreachable(): void {
    const peers = [...this.#unreachable].sort()
    this.#unreachable = new Set()
    for (const peer of peers) this.#options.events.onDown(peer, 'there is no connection to the broker')
  }

  #reportDown(peer: string, reason: string): void {
    runInMicrotask(() => {
      if (!this.#closed) this.#options.events.onDown(peer, reason)
    })
  }

  #onProtocolError(reason: string): void {
    const nowMs = performance.now()
    if (nowMs - this.#errorReportedMs < ERROR_REPORT_MS) return
    this.#errorReportedMs = nowMs
    this.#options.events.onProtocolError?.(withoutUrlLogin(this.#options.url), reason)
  }

  #sweep(): void {
    const nowMs = performance.now()
    this.#inbox.sweep(nowMs)
    for (const { peer, usedMs } of this.#streams.values()) if (nowMs - usedMs > IDLE_MS) this.#endStream(peer)
  }

  refuse(peer: string, reason: string): void {
    this.#inbox.refuse(peer, reason)
  }

  /** Does nothing, because the broker routes messages by the peer's name and needs no addresses. */
  setAddress(): void {}

  async close(): Promise<void> {
    if (this.#closed) return
    this.flush()
    this.#closed = true
    clearInterval(this.#sweeper)
    if (this.#connected && !this.#connection.isClosed()) await this.#sayBye()
    await this.#connection.close()
  }

  async #sayBye(): Promise<void> {
    for (const { subject, streamId, nextMessageNumber } of this.#streams.values()) {
      const header = { from: this.self, versions: this.#versions, streamId, messageNumber: nextMessageNumber }
      this.#connection.publish(subject, encodeByeEnvelope(header))
    }
    let timer: NodeJS.Timeout | undefined
    const grace = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, CLOSE_GRACE_MS)
    })
    await Promise.race([this.#connection.flush().catch(() => {}), grace])
    clearTimeout(timer)
  }
}

/**
 * Opens the transport of a server or a client over a NATS broker. Peers need no address. After the first
 * connection, it reconnects without limit. When the connection to the broker is lost, every peer that has
 * sent or received a message is reported down.
 *
 * @throws {StoreError} `BAD_ARGUMENT`: a bad URL, or a name that cannot be a subject. `CONNECTION_LOST`: no
 * broker answers there.
 *
 * @example
 * const transport = await openNatsTransport({ url: 'nats://127.0.0.1:4222', self: 'n1', cluster: 'main', events })
 */
export async function openNatsTransport(options: NatsOptions): Promise<Transport> {
  checkClusterNodeOrSiteName('cluster', options.cluster)
  checkClusterNodeOrSiteName('node', options.self)
  const connection = await connectNats({
    url: options.url,
    name: `catenary ${options.cluster} ${options.self}`,
    ...(options.connectTimeoutMs === undefined ? {} : { timeoutMs: options.connectTimeoutMs }),
  })
  const transport = new NatsTransport(options, connection)
  try {
    await transport.subscribe()
  } catch (cause) {
    await transport.close()
    throw new StoreError(
      'CONNECTION_LOST',
      `transport ${withoutUrlLogin(options.url)}: the broker was lost at once`,
      {
        cause,
      },
    )
  }
  return transport
}
