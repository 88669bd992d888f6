/**
 * Copies bytes between sockets as a network would: they first wait for bandwidth, and then for the delay.
 */
import type { Socket } from 'node:net'
import { findLinkConditions, type LinkConditions, type NetworkConditions } from '../description/network.ts'
import { PreciseTimer, preciseNowMs } from '../precise-timer.ts'
import { type BandwidthLimitedFlow, BandwidthLimiter } from './bandwidth.ts'

/** The sockets and the undelivered bytes of one flow, which is one direction of one connection. */
interface Stream {
  readonly source: Socket
  readonly sink: Socket
  readonly flow: BandwidthLimitedFlow<Piece>
  delayMs: number
  jitterMs: number
  /** The bandwidth of the flow while no other flow competes with it. */
  bytesPerMsMax: number
  /** The bytes that wait for bandwidth. */
  unsentBytes: number
  /** The pieces that wait for their delay to end, oldest first. */
  readonly inFlight: { readonly data: Buffer | null; readonly arrivalMs: number }[]
  inFlightBytes: number
}

/** Some bytes of a stream, or null for its end. */
interface Piece {
  readonly stream: Stream
  readonly data: Buffer | null
}

/**
 * The timer is set this much early, because it takes about this long to wake two threads. What is due
 * within this time is delivered at once.
 */
const EARLY_MS = 0.1
/**
 * Under a bandwidth limit, bytes are cut into pieces that take this long to send.
 * A piece may always hold at least `PACKET_BYTES`.
 */
const PIECE_MS = 1
const PACKET_BYTES = 1460
/** The sender is held back while its unsent bytes need longer than this to be sent. */
const UNSENT_MS_MAX = 20
/** The sender is held back while this many bytes are on their way, as by the window of TCP. */
const WINDOW_BYTES = 16 * 1024 * 1024

export class TrafficShaper {
  #network: NetworkConditions = { links: [], bandwidths: {}, sites: {} }
  readonly #streams = new Set<Stream>()
  /** The streams whose `inFlight` is not empty. */
  readonly #streamsInFlight = new Set<Stream>()
  readonly #limiter = new BandwidthLimiter<Piece>((piece, atMs) => this.#onSent(piece, atMs))
  readonly #timer = new PreciseTimer(() => this.#deliver())

  /** The new network also applies to open connections. Their bytes stay in order. */
  setNetwork(network: NetworkConditions): void {
    this.#network = network
    this.#limiter.setNetwork(network, preciseNowMs())
    for (const stream of this.#streams) this.#configure(stream)
    this.#deliver()
  }

  /**
   * Copies one direction of a connection.
   *
   * @returns a function that closes the sink, after the bytes that are on their way and the link's delay.
   */
  copy({
    source,
    sink,
    ...ends
  }: { source: Socket; sink: Socket } & Pick<LinkConditions, 'from' | 'to'>): () => void {
    const flow = this.#limiter.open(ends)
    const stream: Stream = {
      source,
      sink,
      flow,
      delayMs: 0,
      jitterMs: 0,
      bytesPerMsMax: 0,
      unsentBytes: 0,
      inFlight: [],
      inFlightBytes: 0,
    }
    this.#configure(stream)
    this.#streams.add(stream)
    source.on('data', (chunk: Buffer) => this.#onData(stream, chunk))
    sink.on('drain', () => applyBackpressure(stream))
    sink.on('close', () => applyBackpressure(stream))
    return () => {
      this.#limiter.send(flow, { item: { stream, data: null }, bytes: 0 }, preciseNowMs())
      this.#deliver()
    }
  }

  #configure(stream: Stream): void {
    const { delayMs, jitterMs = 0 } = findLinkConditions(this.#network, stream.flow.ends)
    stream.delayMs = delayMs
    stream.jitterMs = jitterMs
    stream.bytesPerMsMax = this.#limiter.bytesPerMsMax(stream.flow)
  }

  #onData(stream: Stream, chunk: Buffer): void {
    const nowMs = preciseNowMs()
    const pieceBytes = Math.max(PACKET_BYTES, Math.floor(stream.bytesPerMsMax * PIECE_MS))
    stream.unsentBytes += chunk.length
    for (let start = 0; start < chunk.length; start += pieceBytes) {
      const data = chunk.subarray(start, start + pieceBytes)
      this.#limiter.send(stream.flow, { item: { stream, data }, bytes: data.length }, nowMs)
    }
    this.#deliver()
    applyBackpressure(stream)
  }

  #onSent({ stream, data }: Piece, atMs: number): void {
    stream.unsentBytes -= data?.length ?? 0
    stream.inFlightBytes += data?.length ?? 0
    // As in TCP, a piece whose delay is shorter still waits for those before it.
    const delayMs = stream.delayMs + stream.jitterMs * (2 * Math.random() - 1)
    stream.inFlight.push({ data, arrivalMs: atMs + delayMs })
    this.#streamsInFlight.add(stream)
  }

  /** Writes what has arrived, and sets the timer for the rest. */
  #deliver(): void {
    const nowMs = preciseNowMs()
    this.#limiter.advance(nowMs)
    let nextMs = this.#limiter.nextSentAtMs
    for (const stream of this.#streamsInFlight) {
      this.#deliverUntil(stream, nowMs + EARLY_MS)
      const [next] = stream.inFlight
      if (next === undefined) this.#streamsInFlight.delete(stream)
      else nextMs = Math.min(nextMs, next.arrivalMs - EARLY_MS)
      applyBackpressure(stream)
    }
    this.#timer.fireBy(nextMs)
  }

  #deliverUntil(stream: Stream, untilMs: number): void {
    const { inFlight, sink } = stream
    const firstNotDue = inFlight.findIndex(({ arrivalMs }) => arrivalMs > untilMs)
    if (firstNotDue === 0) return
    const dueCount = firstNotDue === -1 ? inFlight.length : firstNotDue
    sink.cork()
    for (const { data } of inFlight.splice(0, dueCount)) {
      stream.inFlightBytes -= data?.length ?? 0
      if (data === null) {
        this.#streams.delete(stream)
        sink.end()
      } else if (sink.writable) sink.write(data)
    }
    sink.uncork()
  }
}

/**
 * Stops reading from a sender that is faster than its link or its receiver, and goes on when there is room.
 */
function applyBackpressure({ source, sink, unsentBytes, inFlightBytes, bytesPerMsMax }: Stream): void {
  const isFull =
    unsentBytes > bytesPerMsMax * UNSENT_MS_MAX ||
    unsentBytes + inFlightBytes > WINDOW_BYTES ||
    sink.writableNeedDrain
  if (isFull) source.pause()
  else source.resume()
}
