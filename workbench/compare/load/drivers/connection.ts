/**
 * A connection to one member of a store. It does the handshake, sends the submitted operations once per
 * event-loop iteration, and matches replies to operations. If the connection breaks, it fails the pending
 * operations and reconnects.
 */

import { connect, type Socket } from 'node:net'
import { connect as connectWithTls } from 'node:tls'
import { parseHostPort } from '../../../../protocol/address.ts'
import { relaySocketPath } from '../../links/relay-dialing.ts'
import type { LoadOperationCallback, SingleRequestLoadOperation } from '../target.ts'
import { ByteQueue } from './byte-queue.ts'

/** A driver returns this instead of an offset if the end of a message has not arrived yet. */
export const INCOMPLETE = -1

const RECONNECT_MS = 100
const TICK_MS = 1000
/**
 * If a batch of answers causes as many new requests, either the driver or the server would always be idle. So
 * the first half of them is sent at once, if it has at least this many. Catenary's client does the same.
 */
const EARLY_SEND_REQUESTS = 32
/**
 * Timeouts for an operation or a handshake, in ticks of `TICK_MS`. A caller that measures failures sends new
 * operations after an error (`retries`), so it must learn of the error soon.
 */
const TIMEOUT_TICKS = { withoutRetries: 15, withRetries: 2 } as const

/** Speaks the protocol of one store on one new connection. */
export interface StoreProtocolDriver {
  /** Writes the handshake. Operations follow after the driver has called `DriverConnection.ready`. */
  begin(): void
  /** Writes a request. The ids of a connection's operations count up from 0. */
  request(operationId: number, operation: SingleRequestLoadOperation): void
  /**
   * Parses the message that begins at offset `at`.
   *
   * @returns the offset of the next message, or `INCOMPLETE` if this one is incomplete.
   * @throws {StoreProtocolError} the connection is then closed.
   */
  parse(bytes: Buffer, at: number): number
  /**
   * Cancels one request that has timed out. A driver omits this method if its protocol answers in request
   * order. Later requests would then be stuck behind the timed-out request, so the connection is closed
   * instead.
   */
  cancel?(operationId: number): void
  /** Whether the first half of a batch may leave before the iteration ends (`EARLY_SEND_REQUESTS`). */
  readonly sendsEarly?: boolean
  /** Called before the requests of one event-loop iteration are sent. */
  onFlush?(): void
  /** Called once a second, to keep the connection alive. */
  onTick?(): void
}

/** The interface through which a driver uses its connection. */
export interface DriverConnection {
  readonly out: ByteQueue
  /** Reports that the handshake is complete. */
  ready(): void
  /** Completes the operation with this id. It does nothing if the operation has timed out already. */
  answer(operationId: number, error: string | null): void
  /** Completes the oldest operation, for protocols that answer in order. */
  answerOldest(error: string | null): void
  operationOf(operationId: number): SingleRequestLoadOperation | undefined
  /** Sends the contents of `out` at the end of this event-loop iteration. */
  flushSoon(): void
}

/** The server violated the protocol, or announced that it will close the connection. */
export class StoreProtocolError extends Error {
  override readonly name = 'StoreProtocolError'
}

interface PendingOperation {
  readonly operation: SingleRequestLoadOperation
  readonly done: LoadOperationCallback
  readonly beganTick: number
}

interface ConnectionOptions {
  /** Whether the caller tries again after an error. It chooses one of `TIMEOUT_TICKS`. */
  readonly retries: boolean
  /** The path prefix of this client's sockets at the relay. Default: none. */
  readonly via?: string | undefined
  /** The CA of the server's certificate, in PEM. Default: the connection has no TLS. */
  readonly ca?: string | undefined
}

export class ThirdPartyStoreConnection implements DriverConnection {
  readonly endpoint: string
  readonly out = new ByteQueue()
  /** Why the connection was last lost, or null if it never was. */
  lastError: string | null = null
  readonly #createDriver: (connection: DriverConnection) => StoreProtocolDriver
  readonly #via: string | undefined
  readonly #ca: string | undefined
  readonly #timeoutTicks: number
  readonly #ticker = setInterval(() => this.#onTick(), TICK_MS).unref()
  readonly #pending = new Map<number, PendingOperation>()
  #socket: Socket | null = null
  #driver: StoreProtocolDriver | null = null
  /** The beginning of a message whose end has not arrived yet. */
  readonly #partialMessage = new ByteQueue()
  #isReady = false
  #isClosed = false
  #nextOperationId = 0
  /** The operation that `answerOldest` completes next. */
  #oldestOperationId = 0
  #tick = 0
  #dialledTick = 0
  #isFlushScheduled = false
  #unsentCount = 0

  /** @param endpoint - the server's address, as `host:port`. */
  constructor(
    endpoint: string,
    { retries, via, ca }: ConnectionOptions,
    createDriver: (connection: DriverConnection) => StoreProtocolDriver,
  ) {
    this.endpoint = endpoint
    this.#via = via
    this.#ca = ca
    this.#timeoutTicks = retries ? TIMEOUT_TICKS.withRetries : TIMEOUT_TICKS.withoutRetries
    this.#createDriver = createDriver
    this.#connect()
  }

  get isReady(): boolean {
    return this.#isReady
  }

  get pendingCount(): number {
    return this.#pending.size
  }

  /** Whether something will be sent at the end of this event-loop iteration. */
  get hasUnsentBytes(): boolean {
    return this.out.length > 0
  }

  /** Submits an operation. Call it only while the connection is ready. */
  submit(operation: SingleRequestLoadOperation, done: LoadOperationCallback): void {
    const operationId = this.#nextOperationId++
    this.#pending.set(operationId, { operation, done, beganTick: this.#tick })
    this.#driver?.request(operationId, operation)
    this.flushSoon()
    const count = ++this.#unsentCount
    // The other half is still pending, because each answer causes its request before the next is parsed.
    const isHalf = count >= EARLY_SEND_REQUESTS && count === Math.floor(this.#pending.size / 2)
    if (isHalf && this.#driver?.sendsEarly) this.#send()
  }

  close(): void {
    this.#isClosed = true
    clearInterval(this.#ticker)
    this.#dropConnection(this.#socket, 'the client is closing')
  }

  ready(): void {
    this.#isReady = true
  }

  answer(operationId: number, error: string | null): void {
    const pending = this.#pending.get(operationId)
    if (pending === undefined) return
    this.#pending.delete(operationId)
    pending.done(error)
  }

  answerOldest(error: string | null): void {
    if (this.#oldestOperationId === this.#nextOperationId)
      throw new StoreProtocolError('a reply without a request')
    this.answer(this.#oldestOperationId++, error)
  }

  operationOf(operationId: number): SingleRequestLoadOperation | undefined {
    return this.#pending.get(operationId)?.operation
  }

  /**
   * Schedules one socket write for the end of this event-loop iteration. By then the replies on all sockets
   * have been handled, so the new requests that follow those replies are sent in a single write.
   */
  flushSoon(): void {
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    setImmediate(() => {
      this.#isFlushScheduled = false
      this.#send()
    })
  }

  #send(): void {
    this.#unsentCount = 0
    this.#driver?.onFlush?.()
    if (this.out.length > 0) this.#socket?.write(this.out.take())
  }

  #dial(): Socket {
    const address = parseHostPort(this.endpoint)
    if (address === null) throw new RangeError(`${this.endpoint} is not host:port`)
    if (this.#via !== undefined) return connect(relaySocketPath(this.#via, address.port))
    const socket = this.#ca === undefined ? connect(address) : connectWithTls({ ...address, ca: this.#ca })
    return socket.setNoDelay(true)
  }

  #connect(): void {
    if (this.#isClosed) return
    const socket = this.#dial()
    const driver = this.#createDriver(this)
    this.#socket = socket
    this.#driver = driver
    this.#partialMessage.drop()
    this.#dialledTick = this.#tick
    driver.begin() // the socket buffers the handshake until it is connected
    this.flushSoon()
    socket.on('data', (chunk: Buffer) => this.#onData(socket, driver, chunk))
    socket.on('error', (error) => this.#dropConnection(socket, error.message))
    socket.on('close', () => this.#dropConnection(socket, 'the server closed the connection'))
  }

  #onData(socket: Socket, driver: StoreProtocolDriver, chunk: Buffer): void {
    const startsAtMessage = this.#partialMessage.length === 0
    if (!startsAtMessage) this.#partialMessage.put(chunk)
    const bytes = startsAtMessage ? chunk : this.#partialMessage.peek()
    let at = 0
    try {
      for (;;) {
        const next = driver.parse(bytes, at)
        if (next === INCOMPLETE) break
        at = next
      }
    } catch (error) {
      if (!(error instanceof StoreProtocolError)) throw error
      return this.#dropConnection(socket, error.message)
    }
    if (!startsAtMessage) this.#partialMessage.drop(at)
    else if (at < chunk.length) this.#partialMessage.put(chunk.subarray(at))
  }

  #onTick(): void {
    this.#tick++
    const overdueTick = this.#tick - this.#timeoutTicks
    if (!this.#isReady && this.#dialledTick < overdueTick)
      this.#dropConnection(this.#socket, 'no handshake in time')
    for (const [operationId, { beganTick }] of this.#pending) {
      if (beganTick > overdueTick) break
      if (this.#driver?.cancel === undefined) return this.#dropConnection(this.#socket, 'no answer in time')
      this.#driver.cancel(operationId)
      this.answer(operationId, `${this.endpoint}: no answer in time`)
    }
    if (this.#isReady) this.#driver?.onTick?.()
    this.flushSoon()
  }

  #dropConnection(socket: Socket | null, reason: string): void {
    if (socket === null || this.#socket !== socket) return
    this.#isReady = false
    this.#driver = null
    this.#socket = null
    this.lastError = reason
    this.#oldestOperationId = this.#nextOperationId
    this.out.drop()
    socket.destroy()
    if (!this.#isClosed) setTimeout(() => this.#connect(), RECONNECT_MS).unref()
    const failed = [...this.#pending.values()]
    this.#pending.clear()
    for (const { done } of failed) done(`${this.endpoint}: ${reason}`)
  }
}
