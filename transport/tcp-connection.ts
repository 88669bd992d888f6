import type { Socket } from 'node:net'
import { performance } from 'node:perf_hooks'
import { clearTimeout, setImmediate, setTimeout } from 'node:timers'
import { type Principal, UNRESTRICTED_PRINCIPAL } from '../protocol/access.ts'
import { escapeLine } from '../protocol/escape-text.ts'
import {
  decodeHello,
  encodeFrame,
  encodeHello,
  FRAME_HEADER_BYTES,
  FrameError,
  FrameSplitter,
  HANDSHAKE_FRAME_BYTES_MAX,
  type Hello,
  SIGN_OF_LIFE,
  writeFrameHeader,
} from '../protocol/frame.ts'
import type { TransportEvents, TransportLimits } from '../protocol/transport.ts'
import type { BufferMemoryLimit } from './buffer-memory-limit.ts'
import type { IterationFlusher } from './iteration-flusher.ts'
import { type LinkActivityObserver, SignOfLifeSender, SilenceDetector } from './link-silence.ts'
import { runInMicrotask } from './microtask.ts'
import { nodeEventLoop } from './node-timers.ts'
import { sharedFrameBuffers } from './receive-buffers.ts'
import { adviceIfPeerUsesTls, outboundTlsFailureText } from './tls-mistakes.ts'

/**
 * Payloads up to this size are copied into the staging buffer, and written together. That is cheaper than
 * passing each of them to the socket as a separate buffer.
 */
const COPY_BYTES_MAX = 32 * 1024
/**
 * One write has at most this many bytes of copied payloads, so that many small payloads need no huge buffer.
 */
const STAGING_BYTES_MAX = 256 * 1024
/** The kernel probes an idle socket after this long, in case its other end has vanished. */
const KEEP_ALIVE_MS = 10_000
/** A refused peer has this long to read our last frames before the socket is destroyed. */
const REFUSE_GRACE_MS = 500
/**
 * A frame must be complete this long after its first byte. That is enough for the largest frame at 10 Mbit/s.
 */
const FRAME_TIMEOUT_MS = 60_000

/**
 * After reading this many bytes from one connection, we let other connections and the timers run. Otherwise
 * Node.js reads two megabytes without a pause. That can be tens of thousands of small entries, and a server
 * that is catching up would send its heartbeats late.
 */
const READ_ITERATION_BYTES = 128 * 1024
/**
 * A connection from another server yields to the other connections less often: only after both
 * `READ_ITERATION_BYTES` and this much processing time. With the byte limit alone, replication would be too
 * slow, because each yield may last 100 ms under client load.
 */
const SERVER_ITERATION_MS = 20

/**
 * The staging buffer that all connections share. The kernel nearly always accepts a write immediately, so the
 * next write can reuse the buffer.
 */
let staging = Buffer.allocUnsafeSlow(2 * STAGING_BYTES_MAX)
/** The number of bytes at the start of `staging` that sockets may still need. */
let stagingKept = 0

/** Returns free bytes of the staging buffer. The next call reuses them, unless `keepStaging` is called. */
function takeStaging(bytes: number): Buffer {
  if (staging.length - stagingKept < bytes) {
    staging = Buffer.allocUnsafeSlow(2 * STAGING_BYTES_MAX)
    stagingKept = 0
  }
  return staging.subarray(stagingKept, stagingKept + bytes)
}

/** Protects bytes of the staging buffer from reuse, because the kernel has not accepted them yet. */
function keepStaging(bytes: number): void {
  stagingKept += bytes
}

export interface TcpConnectionEvents {
  /**
   * The peer's first frame, the hello, has arrived. Until the connection is accepted, later frames count as
   * login messages and go to `onLoginMessage`.
   */
  onHello(hello: Hello): void
  /** A login message has arrived. Its bytes are valid only during this call. */
  onLoginMessage(payload: Uint8Array): void
  /** The peer broke the protocol. `onClosed` follows. */
  onProtocolError(reason: string): void
  /**
   * The connection has closed. Called once, and as the last event, unless this side called `drop` or `close`.
   */
  onClosed(reason: string): void
}

/**
 * One socket that carries length-prefixed frames: first a hello, then the login if one is required, then
 * payloads. All payloads of one iteration of the event loop are sent in one write. This class never
 * reconnects: its owner does.
 */
export class TcpConnection {
  readonly #socket: Socket
  readonly #limits: TransportLimits
  readonly #events: TcpConnectionEvents
  readonly #receiver: Pick<TransportEvents, 'onPayload'>
  readonly #flusher: IterationFlusher
  readonly #splitter: FrameSplitter
  readonly #helloTimeoutMs: number
  /** The timeout of the present step of the handshake. */
  #handshakeTimer: NodeJS.Timeout | undefined
  readonly #frameTimeoutMs: number
  /** The timeout for the frame that is being received. */
  #frameTimer: NodeJS.Timeout | null = null
  readonly #memoryLimit: BufferMemoryLimit | null
  /** Bytes read since this connection last yielded to the others. */
  #readBytes = 0
  /** The time spent on handling payloads since this connection last yielded to the others. */
  #readMs = 0
  /** Whether `setPaused` has stopped the reading. A yield does not count. */
  #isPaused = false
  #hello: Hello | null = null
  /** The name of the peer, or null until the connection is accepted. */
  #peer: string | null = null
  #principal = UNRESTRICTED_PRINCIPAL
  /** Null until the connection is accepted. */
  #activity: LinkActivityObserver | null = null
  #isClosed = false
  /**
   * Why this side has destroyed the socket, or null if it has not. It is reported when the socket emits
   * `close`.
   */
  #failure: string | null = null
  #queue: Uint8Array[] = []
  #queueBytes = 0

  /**
   * @param options.helloTimeoutMs - the peer's whole hello must arrive within this time after the socket has
   * connected. The connection must then be accepted within the same time again.
   * @param options.connectTimeoutMs - the socket must connect within this time. Default: `helloTimeoutMs`.
   * @param options.frameTimeoutMs - each later frame must end within this time after its first byte. Default:
   * 60,000.
   * @param options.receiver - the user of the transport, which gets the payloads directly.
   * @param options.memoryLimit - the memory limit that this connection shares with others. Default: none.
   */
  constructor(
    socket: Socket,
    options: {
      limits: TransportLimits
      helloTimeoutMs: number
      connectTimeoutMs?: number
      frameTimeoutMs?: number
      memoryLimit?: BufferMemoryLimit
      flusher: IterationFlusher
      events: TcpConnectionEvents
      receiver: Pick<TransportEvents, 'onPayload' | 'borrowsPayloads'>
    },
  ) {
    this.#socket = socket
    this.#limits = options.limits
    this.#events = options.events
    this.#receiver = options.receiver
    const pool = options.receiver.borrowsPayloads ? sharedFrameBuffers : null
    this.#splitter = new FrameSplitter(HANDSHAKE_FRAME_BYTES_MAX, pool)
    this.#flusher = options.flusher
    this.#frameTimeoutMs = options.frameTimeoutMs ?? FRAME_TIMEOUT_MS
    this.#memoryLimit = options.memoryLimit ?? null
    this.#helloTimeoutMs = options.helloTimeoutMs
    this.restartHandshakeTimer(socket.connecting ? options.connectTimeoutMs : options.helloTimeoutMs)
    // Each step of dialling takes a round trip, so each step gets the whole timeout. Otherwise a distant peer
    // could never be reached.
    for (const step of ['connect', 'secureConnect']) socket.once(step, () => this.restartHandshakeTimer())
    socket.setNoDelay(true)
    socket.setKeepAlive(true, KEEP_ALIVE_MS)
    socket.on('data', (chunk: Uint8Array) => this.#onData(chunk))
    // If the peer aborts a TLS handshake, the `error` event comes only after `end`. So read the error here.
    socket.on('end', () =>
      this.#fail(socket.errored === null ? 'closed by the peer' : outboundTlsFailureText(socket.errored)),
    )
    socket.on('error', (error) => this.#fail(outboundTlsFailureText(error)))
    socket.on('close', () => this.#fail('closed'))
  }

  /** The peer's first frame, with its name and protocol versions, or null until that has arrived. */
  get hello(): Hello | null {
    return this.#hello
  }

  /** Sends the hello immediately, without queueing it. The hello must be the connection's first frame. */
  sendHello(hello: Hello): void {
    this.#socket.write(encodeFrame(encodeHello(hello)))
  }

  /** Sends a login (SCRAM) message immediately, without queueing it. */
  sendLoginMessage(text: string): void {
    if (!this.#isClosed) this.#socket.write(encodeFrame(new TextEncoder().encode(text)))
  }

  /** Sends a sign of life, unless other bytes still wait for the peer. */
  sendSignOfLife(): void {
    if (this.#failure === null && this.waitingBytes === 0) this.#socket.write(SIGN_OF_LIFE)
  }

  /** Notes that the peer is known to be busy, so that its silence does not close the connection yet. */
  excuseSilence(): void {
    if (this.#activity instanceof SilenceDetector) this.#activity.excuse()
  }

  /** Gives the next step of the handshake a timeout of its own. */
  restartHandshakeTimer(ms = this.#helloTimeoutMs): void {
    if (this.#isClosed) return
    clearTimeout(this.#handshakeTimer)
    const failIfStuck = () => {
      if (this.#handshakeTimer === timer && this.#peer === null)
        this.#fail(`no ${this.#hello === null ? 'hello' : 'proof'} within ${ms} ms`)
    }
    // Let the event loop read the socket first. If this process was stalled, the answer may wait there.
    const timer: NodeJS.Timeout = setTimeout(() => setImmediate(failIfStuck), ms)
    // The socket decides whether the process stays alive.
    this.#handshakeTimer = timer.unref()
  }

  /** Ends the handshake at the listener. From now on, it sends a sign of life if it has no other answer. */
  acceptAsListener(peer: string, principal: Principal): void {
    this.#accept(peer, principal, new SignOfLifeSender(nodeEventLoop, this))
  }

  /** Ends the handshake at the dialler. A write that gets no answer for `silenceMs` closes the connection. */
  acceptAsDialler(peer: string, principal: Principal, silenceMs: number): void {
    const onSilent = () => this.#fail(`silent for ${silenceMs} ms`)
    this.#accept(peer, principal, new SilenceDetector(nodeEventLoop, silenceMs, onSilent))
  }

  /** Delivers the later payloads of an accepted connection under another name. */
  renamePeer(peer: string): void {
    this.#peer = peer
  }

  /** Delivers all later frames as payloads of this peer. */
  #accept(peer: string, principal: Principal, activity: LinkActivityObserver): void {
    if (this.#isClosed) return
    this.#activity = activity
    this.#peer = peer
    this.#principal = principal
    clearTimeout(this.#handshakeTimer)
    this.#splitter.frameBytesMax = this.#limits.frameBytesMax
  }

  /**
   * Queues a payload, which is written at the end of this iteration of the event loop. If the queue is full,
   * the connection is closed.
   * @returns false if the payload was dropped.
   */
  send(payload: Uint8Array): boolean {
    if (this.#isClosed || this.#failure !== null) return false
    const waiting = this.waitingBytes
    // An empty queue accepts a payload of any size. Otherwise a large payload could never be sent.
    if (waiting > 0 && waiting + payload.length > this.#limits.queueBytesMax) {
      this.#failLater(`reads too slowly: more than ${this.#limits.queueBytesMax} bytes wait for it`)
      return false
    }
    if (this.#queue.length === 0) this.#flusher.add(this)
    this.#queue.push(payload)
    this.#queueBytes += payload.length + FRAME_HEADER_BYTES
    this.#memoryLimit?.measure(this)
    return this.#failure === null
  }

  /** Bytes that the kernel has not taken yet. */
  get waitingBytes(): number {
    return this.#queueBytes + this.#socket.writableLength
  }

  /**
   * Bytes that this process buffers for the connection: an incomplete incoming payload, and unsent output.
   */
  get heldBytes(): number {
    return this.#splitter.partialBytes + this.waitingBytes
  }

  /**
   * Closes the connection because it uses too much memory, and reports that as a protocol error. The events
   * are emitted later, not from inside this call.
   */
  giveUp(reason: string): void {
    if (this.#isClosed || this.#failure !== null) return
    this.#failLater(reason)
    runInMicrotask(() => {
      if (!this.#isClosed) this.#events.onProtocolError(reason)
    })
  }

  /**
   * Writes all queued payloads to the socket together. Small payloads are first copied into one buffer; large
   * ones are passed without copying.
   */
  flush(): void {
    const queue = this.#queue
    if (queue.length === 0) return
    this.#queue = []
    this.#queueBytes = 0
    this.#activity?.onSent()
    let at = this.#writeRun(queue, 0)
    if (at === queue.length) return
    this.#socket.cork()
    while (at < queue.length) at = this.#writeRun(queue, at)
    this.#socket.uncork()
  }

  /**
   * Writes a run of queued payloads, beginning at index `start`. The run ends when it has `STAGING_BYTES_MAX`
   * bytes, or after the first payload that is too large to be copied into the staging buffer.
   * @returns the index of the first payload that was not written.
   */
  #writeRun(queue: readonly Uint8Array[], start: number): number {
    let bytes = 0
    let end = start
    let large: Uint8Array | null = null
    while (end < queue.length && bytes < STAGING_BYTES_MAX && large === null) {
      const payload = queue[end++] as Uint8Array
      bytes += FRAME_HEADER_BYTES
      if (payload.length > COPY_BYTES_MAX) large = payload
      else bytes += payload.length
    }
    const buffer = takeStaging(bytes)
    let at = 0
    for (let index = start; index < end; index++) {
      const payload = queue[index] as Uint8Array
      writeFrameHeader(buffer, at, payload.length)
      at += FRAME_HEADER_BYTES
      if (payload === large) break
      buffer.set(payload, at)
      at += payload.length
    }
    if (large === null) {
      this.#socket.write(buffer)
      if (this.#socket.writableLength > 0) keepStaging(bytes)
      return end
    }
    keepStaging(bytes)
    this.#socket.cork()
    this.#socket.write(buffer)
    this.#socket.write(large)
    this.#socket.uncork()
    return end
  }

  /** Closes the connection immediately, and discards the queued payloads. No event is emitted afterwards. */
  drop(): void {
    this.#finish()
    this.#socket.destroy()
  }

  /**
   * Writes what is queued, for at most `graceMs`, then closes. No event follows. Resolves when the socket is
   * closed.
   */
  close(graceMs: number): Promise<void> {
    this.flush()
    this.#finish()
    const socket = this.#socket
    return new Promise((resolve) => {
      if (socket.closed) return resolve()
      const timer = setTimeout(() => socket.destroy(), graceMs)
      socket.once('close', () => {
        clearTimeout(timer)
        resolve()
      })
      if (socket.connecting || socket.writableLength === 0) socket.destroy()
      else socket.end(() => socket.destroy())
    })
  }

  #onData(chunk: Uint8Array): void {
    if (this.#isClosed || this.#failure !== null) return
    const beganMs = performance.now()
    const { partialBytes } = this.#splitter
    this.#activity?.onReceived()
    let payloads = 0
    try {
      this.#splitter.push(chunk)
      for (let payload = this.#splitter.next(); payload !== null; payload = this.#splitter.next()) {
        payloads++
        if (this.#peer !== null) this.#receiver.onPayload(this.#peer, payload, this.#principal)
        else if (this.#hello !== null) this.#events.onLoginMessage(payload)
        else this.#onHello(decodeHello(payload))
        if (this.#isClosed) return // the handler may have closed this connection
      }
      this.#yieldIfReadEnough(chunk.length, performance.now() - beganMs)
      this.#updateFrameTimer(payloads > 0)
      if (this.#splitter.partialBytes !== partialBytes) this.#memoryLimit?.measure(this)
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      const tlsAdvice = this.#hello === null ? adviceIfPeerUsesTls(chunk) : null
      this.refuse(tlsAdvice ?? error.message)
    }
  }

  #yieldIfReadEnough(bytes: number, tookMs: number): void {
    this.#readBytes += bytes
    this.#readMs += tookMs
    if (this.#readBytes < READ_ITERATION_BYTES) return
    const isPeerServer = this.#hello?.listens === true
    if (isPeerServer && this.#readMs < SERVER_ITERATION_MS) return
    this.#readBytes = 0
    this.#readMs = 0
    this.#socket.pause()
    setImmediate(() => {
      if (!this.#isPaused) this.#socket.resume()
    })
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  /** Stops or resumes reading. Payloads that have arrived are still delivered. */
  setPaused(isPaused: boolean): void {
    if (this.#isClosed) return
    this.#isPaused = isPaused
    if (isPaused) {
      this.#socket.pause()
      // We no longer see bytes arrive. Act as if some had, so that their sender still gets signs of life.
      this.#activity?.onReceived()
    } else this.#socket.resume()
    this.#updateFrameTimer(false)
  }

  /**
   * Starts, restarts or stops the frame timeout. Without it, a peer that sends a byte now and then could keep
   * an incomplete frame in our memory forever.
   */
  #updateFrameTimer(hasFrameEnded: boolean): void {
    if (this.#peer === null) return // the hello and the login have their own timeout
    if (!this.#splitter.hasPartialFrame || this.#isPaused) {
      if (this.#frameTimer !== null) clearTimeout(this.#frameTimer)
      this.#frameTimer = null
    } else if (this.#frameTimer === null) {
      const ms = this.#frameTimeoutMs
      this.#frameTimer = setTimeout(() => this.refuse(`a frame did not end within ${ms} ms`), ms)
    } else if (hasFrameEnded) {
      this.#frameTimer.refresh()
    }
  }

  #onHello(hello: Hello): void {
    this.#hello = hello
    this.restartHandshakeTimer()
    this.#events.onHello(hello)
  }

  /**
   * Reports a protocol error of the peer, and closes. Frames written before, such as our hello, are still
   * sent.
   */
  refuse(text: string): void {
    if (this.#isClosed) return
    const reason = escapeLine(text) // it may quote the peer
    this.#events.onProtocolError(reason)
    this.closeGracefully(reason)
  }

  /**
   * Closes the connection once the frames that were already written have been sent. It differs from `refuse`
   * only in that it reports no protocol error. The caller has already reported one.
   */
  closeGracefully(reason: string): void {
    if (this.#isClosed) return
    void this.close(REFUSE_GRACE_MS)
    this.#events.onClosed(reason)
  }

  #fail(reason: string): void {
    if (this.#isClosed) return
    this.#finish()
    this.#socket.destroy()
    this.#events.onClosed(this.#failure ?? reason)
  }

  /**
   * Destroys the socket now, and reports the failure later, so that `onClosed` is not called from inside
   * `send`.
   */
  #failLater(reason: string): void {
    this.#failure = reason
    this.#queue = []
    this.#queueBytes = 0
    this.#socket.destroy() // this emits `close` later
  }

  #finish(): void {
    this.#isClosed = true
    this.#queue = []
    this.#queueBytes = 0
    clearTimeout(this.#handshakeTimer)
    if (this.#frameTimer !== null) clearTimeout(this.#frameTimer)
    this.#activity?.stop()
    this.#memoryLimit?.forget(this)
  }
}
