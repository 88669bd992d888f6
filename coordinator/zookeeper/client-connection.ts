import { formatRemoteAddress } from '../../protocol/address.ts'
import { concatBytes } from '../../protocol/concat-bytes.ts'
import type { Timers } from '../../protocol/timers.ts'
import { JuteError } from '../../protocol/zookeeper/jute.ts'
import { PacketSplitter } from '../../protocol/zookeeper/packet-splitter.ts'
import type { AclIdentity } from '../../protocol/zookeeper/records.ts'
import type { BufferMemoryLimit } from '../../transport/buffer-memory-limit.ts'
import { adviceIfPeerUsesTls } from '../../transport/tls-mistakes.ts'
import { NO_SESSION } from '../znodes/command.ts'
import type { AuthIdentities } from '../znodes/identities.ts'
import { argumentBytesOfWord, isFourLetterWord } from './four-letter-words.ts'
import { ConnectionTrafficCounters } from './traffic.ts'

/**
 * While a connection has more unsent bytes than this, its further requests are not handled (backpressure).
 */
const OUTPUT_PAUSE_BYTES = 1024 * 1024
/**
 * A connection with more unsent bytes than this is closed. Pausing its requests is not always enough, because
 * watch events and replies to earlier requests still add bytes.
 */
const OUTPUT_BYTES_MAX = 32 * 1024 * 1024

/** How long we handle one connection's requests before we yield to other connections. */
const TIME_SLICE_MS = 5
/** The size of a four-letter word. */
const WORD_BYTES = 4

/** The part of a `net.Socket` that the listener uses. */
export interface ClientSocket {
  readonly remoteAddress?: string | undefined
  readonly remotePort?: number | undefined
  readonly localAddress?: string | undefined
  /** Whether the connection uses TLS. */
  readonly encrypted?: boolean
  /** Calls `onAccepted` later, when the operating system has accepted the bytes. */
  write(bytes: Uint8Array, onAccepted: () => void): unknown
  pause(): unknown
  resume(): unknown
  isPaused(): boolean
  /** Sends the rest, then closes. */
  end(rest: Uint8Array): unknown
  destroy(): unknown
}

/** The parts of its process that a connection needs. */
export interface ListenerEnvironment {
  readonly timers: Timers
  /** Calls `run` at the end of this event loop iteration, after all input that has arrived is handled. */
  atIterationEnd(run: () => void): void
}

/**
 * Callbacks of a connection. They run on the socket's events, at the end of an event loop iteration, or
 * inside `retry`. Other methods, such as `send` and `resume`, never run a callback before they return.
 */
export interface ClientConnectionEvents {
  /**
   * One of ZooKeeper's four-letter admin commands, such as `stat`, has arrived. `argument` holds the bytes
   * that follow it.
   */
  word(connection: ClientConnection, word: string, argument: Uint8Array): void
  /** Whether this packet may be handled now. If not, it and all later ones wait for a call of `retry`. */
  mayHandle(connection: ClientConnection, packet: Uint8Array): boolean
  /**
   * A packet has arrived, given without its length prefix.
   * @throws {JuteError} if the packet is malformed. The connection is then closed.
   */
  packet(connection: ClientConnection, packet: Uint8Array): void
  /** The connection must be closed, because it has sent invalid bytes or takes too much memory. */
  failed(connection: ClientConnection, reason: string): void
  /** The socket is closed. */
  closed(connection: ClientConnection): void
}

/** The fields that the listener keeps from a connection's ConnectRequest. */
interface Handshake {
  /** The connection's number within the coordinator. */
  readonly number: number
  /** Whether the request had a readOnly flag. The answer must then have one, too. */
  readonly readOnlyAware: boolean
  /** All identities that the client has authenticated with. */
  identities: AuthIdentities
}

/** One client's connection. It divides bytes into packets, sends packets, and limits both. */
export class ClientConnection {
  /** The client's `address:port`. */
  readonly remote: string
  /** The client's IP address. */
  readonly address: string
  /** Whether the client, or its proxy, is on this machine. */
  readonly isLocal: boolean
  readonly openedMs: number
  /** Identities that the client has without logging in, such as the one from its TLS certificate. */
  readonly initialIdentities: readonly AclIdentity[]
  /** Null until the client's ConnectRequest has been accepted. */
  handshake: Handshake | null = null
  /** Whether the client has authenticated as a process of the cluster, as an operator or as an admin. */
  isTrusted = false
  /** Whether the client has said that it is an operator's command. */
  isOperatorCommand = false
  /** The ticket with which an admin has logged in. It is checked periodically, because it may be revoked. */
  ticket: string | null = null
  session: bigint = NO_SESSION
  /** The session's timeout, or 0 while there is no session. */
  timeoutMs = 0
  readonly traffic = new ConnectionTrafficCounters()
  readonly #socket: ClientSocket
  readonly #environment: ListenerEnvironment
  readonly #events: ClientConnectionEvents
  readonly #splitter: PacketSplitter
  readonly #memoryLimit: BufferMemoryLimit
  /** The bytes so far, while they may still be a four-letter word. Null once we know what they are. */
  #firstBytes: Uint8Array | null = new Uint8Array(0)
  /**
   * Packets that were received but are not handled yet, because the connection is paused. The list stays
   * short, because it holds the data of at most one socket read.
   */
  #packets: Uint8Array[] = []
  #isHandlingPackets = false
  /** Whether the connection has more packets, but has yielded to other connections. */
  #hasYielded = false
  #isPausedByQueue = false
  /** Whether `mayHandle` has refused the next packet, which now waits for `retry`. */
  #isPostponed = false
  #output: Uint8Array[] = []
  #outputBytes = 0
  /** Bytes written to the socket that the operating system has not accepted yet. */
  #inFlightBytes = 0
  /** When the operating system last accepted bytes, or when the bytes in flight began to wait. */
  #progressMs = 0
  #isEnded = false

  constructor(options: {
    readonly socket: ClientSocket
    /** Identities that the client has without logging in, such as the one from its TLS certificate. */
    readonly initialIdentities: readonly AclIdentity[]
    readonly environment: ListenerEnvironment
    readonly events: ClientConnectionEvents
    /** Maximum size of a packet from the client. */
    readonly packetBytesMax: number
    /** Tracks the buffer memory of all connections together. */
    readonly memoryLimit: BufferMemoryLimit
  }) {
    const { socket, environment, events } = options
    this.#socket = socket
    this.initialIdentities = options.initialIdentities
    this.#splitter = new PacketSplitter(options.packetBytesMax)
    this.#environment = environment
    this.#events = events
    this.#memoryLimit = options.memoryLimit
    this.address = (socket.remoteAddress ?? '').replace(/^::ffff:/, '')
    const { remoteAddress = '' } = socket
    this.isLocal = /^127\.|^::1$/.test(this.address) || remoteAddress === socket.localAddress
    this.remote = formatRemoteAddress({ remoteAddress: this.address, remotePort: socket.remotePort })
    this.openedMs = environment.timers.nowMs()
  }

  get #isBlocked(): boolean {
    return (
      this.#isEnded ||
      this.#isPausedByQueue ||
      this.#isPostponed ||
      this.#outputBytes + this.#inFlightBytes > OUTPUT_PAUSE_BYTES
    )
  }

  get isEncrypted(): boolean {
    return this.#socket.encrypted === true
  }

  get isReading(): boolean {
    return !this.#isBlocked
  }

  /** Whether nothing more can be sent. */
  get isEnded(): boolean {
    return this.#isEnded
  }

  get isOverfull(): boolean {
    return this.#outputBytes + this.#inFlightBytes > OUTPUT_BYTES_MAX
  }

  /**
   * The time since which the client has not read any of the bytes that we want to send, or `null` if we have
   * nothing to send.
   */
  get stuckSinceMs(): number | null {
    return this.#inFlightBytes > 0 ? this.#progressMs : null
  }

  onData(chunk: Uint8Array): void {
    if (this.#isEnded) return
    try {
      const bytes =
        this.#firstBytes === null
          ? chunk
          : this.#checkForFourLetterWord(concatBytes([this.#firstBytes, chunk]))
      if (bytes === null) return
      for (const packet of this.#splitter.push(bytes)) this.#packets.push(packet)
      this.#handlePackets()
      this.#memoryLimit.measure(this)
    } catch (error) {
      this.#onError(error, chunk)
    }
  }

  /** Bytes buffered for this connection: its incomplete packet and its unsent replies. */
  get heldBytes(): number {
    return this.#splitter.heldBytes + this.#outputBytes + this.#inFlightBytes
  }

  /**
   * Closes the connection, but only at the end of this event loop iteration, because the caller may still be
   * using it.
   */
  giveUp(reason: string): void {
    this.#environment.atIterationEnd(() => {
      if (!this.#isEnded) this.#events.failed(this, reason)
    })
  }

  /** Called exactly once, as the last event. */
  onClosed(): void {
    this.#isEnded = true
    this.#memoryLimit.forget(this)
    this.#events.closed(this)
  }

  /** Reports malformed input, with advice if `chunk` looks like TLS. Rethrows any other error. */
  #onError(error: unknown, chunk?: Uint8Array): void {
    if (!(error instanceof JuteError)) throw error
    const tlsAdvice = chunk === undefined ? null : adviceIfPeerUsesTls(chunk)
    // Any plain text shows a TLS client its mistake. A bare close would look like an outage.
    if (tlsAdvice !== null) this.#write(new TextEncoder().encode('this port has no TLS\n'))
    this.#events.failed(this, tlsAdvice ?? error.message)
  }

  /**
   * Checks whether the first four bytes are a four-letter word, and if so calls `events.word`. This is
   * unambiguous: as a packet length, four letters would be far too large.
   *
   * @returns the bytes if they begin a packet. Null if they were a word, or if more bytes are needed.
   */
  #checkForFourLetterWord(received: Uint8Array): Uint8Array | null {
    this.#firstBytes = received
    if (received.length < WORD_BYTES) return null
    const word = String.fromCharCode(...received.subarray(0, WORD_BYTES))
    if (!isFourLetterWord(word)) {
      this.#firstBytes = null
      return received
    }
    const end = WORD_BYTES + argumentBytesOfWord(word)
    if (received.length < end) return null
    this.#firstBytes = null
    this.#events.word(this, word, received.subarray(WORD_BYTES, end))
    return null
  }

  #handlePackets(): void {
    // A reply can end a pause and re-enter this method.
    if (this.#isHandlingPackets || this.#hasYielded) return
    this.#isHandlingPackets = true
    let handledCount = 0
    const endMs = this.#environment.timers.nowMs() + TIME_SLICE_MS
    try {
      for (const packet of this.#packets) {
        if (this.#isBlocked) break
        this.#isPostponed = !this.#events.mayHandle(this, packet)
        if (this.#isPostponed) break
        handledCount += 1
        this.#events.packet(this, packet)
        if (this.#environment.timers.nowMs() >= endMs) break
      }
    } finally {
      this.#isHandlingPackets = false
      this.#packets.splice(0, handledCount)
    }
    if (this.#packets.length > 0 && !this.#isBlocked) this.#yieldToOthers()
    this.#pauseOrResumeSocket()
  }

  #yieldToOthers(): void {
    this.#hasYielded = true
    this.#environment.atIterationEnd(() => {
      this.#hasYielded = false
      this.#continueHandling()
    })
  }

  #pauseOrResumeSocket(): void {
    if (this.#isEnded) return
    if (this.#isBlocked || this.#hasYielded) this.#socket.pause()
    else if (this.#socket.isPaused()) this.#socket.resume()
  }

  /** Stops handling requests, because the queue of requests is full. */
  pause(): void {
    this.#isPausedByQueue = true
    this.#socket.pause()
  }

  /**
   * Resumes handling requests, because the request queue has room again. The handling starts at the end of
   * this event loop iteration.
   */
  resume(): void {
    this.#isPausedByQueue = false
    this.#environment.atIterationEnd(() => this.#continueHandling())
  }

  /** Tries again to handle the packet that `mayHandle` has refused. */
  retry(): void {
    if (!this.#isPostponed) return
    this.#isPostponed = false
    this.#continueHandling()
  }

  #continueHandling(): void {
    if (this.#isEnded || this.#isBlocked) return
    try {
      this.#handlePackets()
    } catch (error) {
      this.#onError(error)
    }
  }

  /** Queues a packet. All packets of one event loop iteration are sent together, by `flush`. */
  send(packet: Uint8Array): void {
    if (this.#isEnded) return
    this.#output.push(packet)
    this.#outputBytes += packet.length
  }

  /**
   * Sends the queued packets.
   *
   * With TLS, the last packet gets its own TLS record. The reason is that some clients (kazoo) wait until the
   * socket is readable before each packet. If two packets share a record, OpenSSL has already buffered the
   * second one, and such a client misses it. ZooKeeper therefore writes one record per packet. A separate
   * last record is enough: it keeps the socket readable until the client has read all other packets.
   *
   * At most two writes are in flight, because Node.js would merge a third with the second.
   */
  flush(): void {
    const { isEncrypted } = this
    if (this.#outputBytes === 0 || this.#isEnded || (isEncrypted && this.#inFlightBytes > 0)) return
    if (this.#inFlightBytes === 0) this.#progressMs = this.#environment.timers.nowMs()
    const last = isEncrypted && this.#output.length > 1 ? this.#output.pop() : undefined
    this.#write(this.#takeOutput())
    if (last !== undefined) this.#write(last)
    this.#memoryLimit.measure(this)
    this.#pauseOrResumeSocket()
  }

  #write(bytes: Uint8Array): void {
    this.#inFlightBytes += bytes.length
    this.#socket.write(bytes, () => {
      this.#inFlightBytes -= bytes.length
      this.#progressMs = this.#environment.timers.nowMs()
      if (this.isEncrypted) this.flush()
      if (this.#packets.length > 0 || this.#socket.isPaused()) this.#continueHandling()
    })
  }

  #takeOutput(): Uint8Array {
    const [only] = this.#output
    const bytes = this.#output.length === 1 && only !== undefined ? only : concatBytes(this.#output)
    this.#output = []
    this.#outputBytes = 0
    return bytes
  }

  /** Sends what is left, and then closes. Further input is ignored. */
  end(finalText?: string): void {
    if (this.#isEnded) return
    if (finalText !== undefined) this.send(new TextEncoder().encode(finalText))
    const rest = this.#takeOutput()
    this.#isEnded = true
    this.#packets = []
    this.#splitter.forget() // free the buffer now: closing the socket may take a while
    this.#socket.resume() // read and discard further input, or we would not notice the client closing
    this.#socket.end(rest)
  }

  /** Closes at once, and discards the unsent replies. */
  destroy(): void {
    this.#isEnded = true
    this.#memoryLimit.forget(this)
    this.#packets = []
    this.#output = []
    this.#outputBytes = 0
    this.#socket.destroy()
  }
}
