import { remoteText } from '../../protocol/address.ts'
import { joined } from '../../protocol/joined.ts'
import type { Timers } from '../../protocol/timers.ts'
import { FrameSplitter } from '../../protocol/zookeeper/frames.ts'
import { JuteError } from '../../protocol/zookeeper/jute.ts'
import type { Id } from '../../protocol/zookeeper/records.ts'
import type { HeldBytes } from '../../transport/held-bytes.ts'
import { unexpectedTlsIn } from '../../transport/tls-mistakes.ts'
import type { Identities } from '../znodes/identities.ts'
import { argumentBytes, isFourLetterWord } from './four-letter-words.ts'
import { ConnectionTraffic } from './traffic.ts'

/** While a connection has so many unsent bytes, no further requests of it are handled. */
const OUTPUT_PAUSE_BYTES = 1024 * 1024
/**
 * A connection with so many unsent bytes is closed. Only earlier requests and watch events can exceed the
 * pause above.
 */
const OUTPUT_BYTES_MAX = 32 * 1024 * 1024

/** Time for the requests of one connection before others have their turn. */
const TAKE_MS = 5

/** The part of a `net.Socket` that the listener uses. */
export interface ClientSocket {
  readonly remoteAddress?: string | undefined
  readonly remotePort?: number | undefined
  readonly localAddress?: string | undefined
  /** Whether the connection uses TLS. */
  readonly encrypted?: boolean
  /** Calls `taken` later, when the operating system has taken the bytes. */
  write(bytes: Uint8Array, taken: () => void): unknown
  pause(): unknown
  resume(): unknown
  isPaused(): boolean
  /** Sends the rest, then closes. */
  end(rest: Uint8Array): unknown
  destroy(): unknown
}

/** The parts of its process that a connection needs. */
export interface ListenerPorts {
  readonly timers: Timers
  /** Calls `run` after all input of this iteration has been handled. */
  atIterationEnd(run: () => void): void
}

/**
 * Events of a connection. They come from the socket's events, never from inside a method of the connection.
 */
export interface ConnectionEvents {
  /** A four-letter word; `argument` has the bytes that belong to it. */
  word(connection: ClientConnection, word: string, argument: Uint8Array): void
  /** A packet without its length. @throws {JuteError} the connection is then closed. */
  packet(connection: ClientConnection, packet: Uint8Array): void
  malformed(connection: ClientConnection, reason: string): void
  /** The socket is closed. */
  closed(connection: ClientConnection): void
}

/** The part of a connection's ConnectRequest that the listener keeps. */
interface Greeting {
  /** The connection's number within the coordinator. */
  readonly number: number
  /** Whether the request had a readOnly flag. The answer must then have one, too. */
  readonly readOnlyAware: boolean
  /** All identities that the client has shown. */
  identities: Identities
}

/** One client's connection. It divides bytes into packets, sends packets, and limits both. */
export class ClientConnection {
  readonly remote: string
  readonly address: string
  /** Whether the client, or its proxy, is on this machine. */
  readonly isLocal: boolean
  readonly openedMs: number
  readonly shown: readonly Id[]
  greeting: Greeting | null = null
  /** Whether the client has shown that it belongs to the cluster. */
  isTrusted = false
  /** Id of the session; 0n: none yet. */
  session = 0n
  timeoutMs = 0
  readonly traffic = new ConnectionTraffic()
  readonly #socket: ClientSocket
  readonly #ports: ListenerPorts
  readonly #events: ConnectionEvents
  readonly #splitter: FrameSplitter
  readonly #held: HeldBytes
  #head: Uint8Array | null = new Uint8Array(0)
  /** Packets that wait because of a pause. They come from one read of the socket at most. */
  #packets: Uint8Array[] = []
  #taking = false
  /** Whether the connection has more packets, but has to let others have their turn. */
  #resting = false
  #pausedByQueue = false
  #output: Uint8Array[] = []
  #outputBytes = 0
  /** Bytes that the socket has, and the operating system has not taken yet. */
  #writtenBytes = 0
  #progressMs = 0
  #ended = false

  constructor(options: {
    readonly socket: ClientSocket
    /** Identities that are known before the client sends anything. */
    readonly shown: readonly Id[]
    readonly ports: ListenerPorts
    readonly events: ConnectionEvents
    /** Longest packet of the client. */
    readonly packetBytesMax: number
    /** Counts the memory of this connection among others. */
    readonly held: HeldBytes
  }) {
    const { socket, ports, events } = options
    this.#socket = socket
    this.shown = options.shown
    this.#splitter = new FrameSplitter(options.packetBytesMax)
    this.#ports = ports
    this.#events = events
    this.#held = options.held
    this.address = (socket.remoteAddress ?? '').replace(/^::ffff:/, '')
    const { remoteAddress = '' } = socket
    this.isLocal = /^127\.|^::1$/.test(this.address) || remoteAddress === socket.localAddress
    this.remote = remoteText({ remoteAddress: this.address, remotePort: socket.remotePort })
    this.openedMs = ports.timers.nowMs()
  }

  get #blocked(): boolean {
    return this.#ended || this.#pausedByQueue || this.#outputBytes + this.#writtenBytes > OUTPUT_PAUSE_BYTES
  }

  get isReading(): boolean {
    return !this.#blocked
  }

  /** Whether nothing more can be sent. */
  get isEnded(): boolean {
    return this.#ended
  }

  get isOverfull(): boolean {
    return this.#outputBytes + this.#writtenBytes > OUTPUT_BYTES_MAX
  }

  /** Time since which no waiting byte has left; `null` if none waits. */
  get stuckSinceMs(): number | null {
    return this.#writtenBytes > 0 ? this.#progressMs : null
  }

  onData(chunk: Uint8Array): void {
    if (this.#ended) return
    try {
      const bytes = this.#head === null ? chunk : this.#takeHead(joined([this.#head, chunk]))
      if (bytes === null) return
      for (const packet of this.#splitter.push(bytes)) this.#packets.push(packet)
      this.#take()
      this.#held.look(this)
    } catch (error) {
      this.#onError(error, chunk)
    }
  }

  /** Size of the incomplete packet, and of unread replies. */
  get heldBytes(): number {
    return this.#splitter.heldBytes + this.#outputBytes + this.#writtenBytes
  }

  /** Closes the connection in a later iteration, because the caller may be in the middle of its work. */
  giveUp(reason: string): void {
    this.#ports.atIterationEnd(() => {
      if (!this.#ended) this.#events.malformed(this, reason)
    })
  }

  /** Called exactly once, as the last event. */
  onClosed(): void {
    this.#ended = true
    this.#held.forget(this)
    this.#events.closed(this)
  }

  #onError(error: unknown, chunk?: Uint8Array): void {
    if (!(error instanceof JuteError)) throw error
    this.#events.malformed(this, (chunk === undefined ? null : unexpectedTlsIn(chunk)) ?? error.message)
  }

  /** Reads the first four bytes, which may be a word. As a length, a word would be far too long. */
  #takeHead(head: Uint8Array): Uint8Array | null {
    this.#head = head
    if (head.length < 4) return null
    const word = String.fromCharCode(...head.subarray(0, 4))
    if (!isFourLetterWord(word)) {
      this.#head = null
      return head
    }
    const end = 4 + argumentBytes(word)
    if (head.length < end) return null
    this.#head = null
    this.#events.word(this, word, head.subarray(4, end))
    return null
  }

  #take(): void {
    if (this.#taking || this.#resting) return // a reply to what is being taken has ended a pause
    this.#taking = true
    let taken = 0
    const endMs = this.#ports.timers.nowMs() + TAKE_MS
    try {
      for (const packet of this.#packets) {
        if (this.#blocked) break
        taken += 1
        this.#events.packet(this, packet)
        if (this.#ports.timers.nowMs() >= endMs) break
      }
    } finally {
      this.#taking = false
      this.#packets.splice(0, taken)
    }
    if (this.#packets.length > 0 && !this.#blocked) this.#rest()
    this.#readOrWait()
  }

  #rest(): void {
    this.#resting = true
    this.#ports.atIterationEnd(() => {
      this.#resting = false
      this.#goOn()
    })
  }

  #readOrWait(): void {
    if (this.#ended) return
    if (this.#blocked || this.#resting) this.#socket.pause()
    else if (this.#socket.isPaused()) this.#socket.resume()
  }

  /** Stops handling requests, because the queue of requests is full. */
  pause(): void {
    this.#pausedByQueue = true
    this.#socket.pause()
  }

  /** Goes on in a later iteration, because the queue has room again. */
  resume(): void {
    this.#pausedByQueue = false
    this.#ports.atIterationEnd(() => this.#goOn())
  }

  #goOn(): void {
    if (this.#ended || this.#blocked) return
    try {
      this.#take()
    } catch (error) {
      this.#onError(error)
    }
  }

  /** Sends a packet together with all others of this iteration. */
  send(packet: Uint8Array): void {
    if (this.#ended) return
    this.#output.push(packet)
    this.#outputBytes += packet.length
  }

  /**
   * Sends the packets of this iteration. Some clients (kazoo) only wait for the socket, although OpenSSL may
   * still hold a packet that came in the same TLS record as the one before. ZooKeeper therefore writes a
   * record for each packet. A record of its own for the last packet is enough: until the client has read all
   * others, the socket has something to read. So at most two writes are under way, because Node.js would join
   * the third with the second.
   */
  flush(): void {
    const isSecure = this.#socket.encrypted === true
    if (this.#outputBytes === 0 || this.#ended || (isSecure && this.#writtenBytes > 0)) return
    if (this.#writtenBytes === 0) this.#progressMs = this.#ports.timers.nowMs()
    const last = isSecure && this.#output.length > 1 ? this.#output.pop() : undefined
    this.#write(this.#takeOutput())
    if (last !== undefined) this.#write(last)
    this.#held.look(this)
    this.#readOrWait()
  }

  #write(bytes: Uint8Array): void {
    this.#writtenBytes += bytes.length
    this.#socket.write(bytes, () => {
      this.#writtenBytes -= bytes.length
      this.#progressMs = this.#ports.timers.nowMs()
      if (this.#socket.encrypted === true) this.flush()
      if (this.#packets.length > 0 || this.#socket.isPaused()) this.#goOn()
    })
  }

  #takeOutput(): Uint8Array {
    const [only] = this.#output
    const bytes = this.#output.length === 1 && only !== undefined ? only : joined(this.#output)
    this.#output = []
    this.#outputBytes = 0
    return bytes
  }

  /** Sends what is left, and then closes. Further input is ignored. */
  end(lastWords?: string): void {
    if (this.#ended) return
    if (lastWords !== undefined) this.send(new TextEncoder().encode(lastWords))
    const rest = this.#takeOutput()
    this.#ended = true
    this.#packets = []
    this.#splitter.forget() // it may be a while until the socket is gone
    this.#socket.resume() // what the client still sends is thrown away, so that its end is seen
    this.#socket.end(rest)
  }

  destroy(): void {
    this.#ended = true
    this.#held.forget(this)
    this.#packets = []
    this.#output = []
    this.#outputBytes = 0
    this.#socket.destroy()
  }
}
