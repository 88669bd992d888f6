import { SilenceDetector, silenceLimitMs } from '../../../transport/link-silence.ts'
import type { ConnectionEndpointHandlers, SimConnectionEndpoint } from './connection.ts'
import type { Network } from './network.ts'
import type { SimProcess } from './process.ts'

/** How long a sender waits on a silent connection before it closes it. The handshake counts as instant. */
const SILENCE_LIMIT_MS = silenceLimitMs(0)

/**
 * The events of a simulated transport. They are like `TransportEvents` in protocol/transport.ts, but a
 * payload may be any value.
 */
interface SimTransportEvents {
  onPayload(from: string, payload: unknown): void
  onDown(peer: string, reason: string, isRefused?: boolean): void
}

/**
 * The shares of messages that are lost, duplicated or reordered. TCP never does this, but Raft must tolerate
 * it.
 */
export interface MessageFaultRates {
  /** Share of messages that arrive a second time, up to `lateUs` later. */
  readonly duplicate: number
  /**
   * Share of messages that arrive up to `lateUs` late. They may arrive after later messages, or after their
   * connection has closed.
   */
  readonly late: number
  readonly lateUs: number
  /** Share of messages that never arrive. */
  readonly lose: number
  /**
   * A counter that `dropLate` increases. A delayed or duplicated message is dropped if the counter has
   * changed since the message was sent.
   */
  readonly dropLateCount?: number
}

/**
 * Rates of message loss, duplication and delay that can be changed while transports use them. With all rates
 * at 0, messages are not affected.
 */
export class AdjustableMessageFaultRates implements MessageFaultRates {
  duplicate = 0
  late = 0
  lateUs = 0
  lose = 0
  dropLateCount = 0

  /**
   * Drops all delayed and duplicated messages in flight. Call it when coordinators' disks are replaced,
   * because Raft tolerates such messages only if the coordinators keep their disks.
   */
  dropLate(): void {
    this.dropLateCount++
  }

  set(rates: MessageFaultRates | null): void {
    this.duplicate = rates?.duplicate ?? 0
    this.late = rates?.late ?? 0
    this.lateUs = rates?.lateUs ?? 0
    this.lose = rates?.lose ?? 0
  }
}

/**
 * Exchanges messages between named processes, as the real transport does. It connects when there is something
 * to send, and messages arrive in order while the connection lasts. A client accepts no connections, so
 * replies to it use the connection that it has opened.
 */
export class SimTransport {
  readonly #network: Network
  readonly #process: SimProcess
  readonly #listenerName: string
  /**
   * The name that peers see. A client has a new name in each incarnation, as in production, so that replies
   * to an earlier incarnation do not reach the next one.
   */
  readonly #self: string
  readonly #events: SimTransportEvents
  readonly #dialled = new Map<string, SimConnectionEndpoint>()
  readonly #accepted = new Map<string, SimConnectionEndpoint>()
  readonly #silenceDetectors = new WeakMap<SimConnectionEndpoint, SilenceDetector>()
  readonly #messageFaults: MessageFaultRates | null

  constructor(options: {
    network: Network
    process: SimProcess
    /** The name of the listener that this transport dials, and opens if it `listens`, such as `peer`. */
    listener: string
    /** Whether the process accepts connections. A client does not. */
    listens: boolean
    events: SimTransportEvents
    messageFaults?: MessageFaultRates | null
    /** The name that peers see. Default: the process's name, plus the incarnation number for a client. */
    self?: string
  }) {
    this.#network = options.network
    this.#process = options.process
    this.#listenerName = options.listener
    this.#events = options.events
    this.#messageFaults = options.messageFaults ?? null
    const { name, incarnation } = options.process
    this.#self = options.self ?? (options.listens ? name : `${name}.${incarnation}`)
    if (options.listens) this.#listen()
  }

  #listen(): void {
    this.#network.listen(this.#process, this.#listenerName, (connection, from) => {
      this.#accepted.set(from, connection)
      return {
        onReceive: (payload) => this.#events.onPayload(from, payload),
        onDown: (reason) => {
          if (this.#accepted.get(from) === connection) this.#accepted.delete(from)
          this.#events.onDown(from, reason)
        },
      }
    })
  }

  /** Sends a message to a process that listens, and connects to it if necessary. */
  send(to: string, payload: unknown): void {
    if (this.#messageFaults === null) this.#connectionTo(to).send(payload)
    else this.#sendWithFaults(this.#messageFaults, to, payload)
  }

  /** Sends a message over the connection that the client has opened. It is dropped if there is none. */
  sendToClient(to: string, payload: unknown): void {
    this.#accepted.get(to)?.send(payload)
  }

  /**
   * Closes the connection that this process has opened to `peer`. This process gets no event for the closing.
   */
  hangUp(peer: string): void {
    this.#dialled.get(peer)?.close()
    this.#dialled.delete(peer)
  }

  hangUpAll(): void {
    for (const peer of this.#dialled.keys()) this.hangUp(peer)
  }

  #sendWithFaults(messageFaults: MessageFaultRates, to: string, payload: unknown): void {
    const { rng } = this.#process
    if (rng.chance(messageFaults.lose)) return
    const late = rng.chance(messageFaults.late)
    if (!late) this.#connectionTo(to).send(payload)
    if (!late && !rng.chance(messageFaults.duplicate)) return
    // Send the late or duplicate message over a new connection, so that it can arrive out of order. This
    // imitates a message that was still in flight on an earlier connection.
    const { scheduler } = this.#process.kernel
    const { dropLateCount } = messageFaults
    scheduler.after(rng.fraction() * messageFaults.lateUs, () => {
      if (messageFaults.dropLateCount === dropLateCount && !this.#network.isCut(this.#process.name, to))
        this.#dial(to).send(payload)
    })
  }

  /** Returns the connection for a message that is sent now, and dials if there is none. */
  #connectionTo(to: string): SimConnectionEndpoint {
    let connection = this.#dialled.get(to)
    if (connection === undefined) {
      connection = this.#dial(to)
      this.#dialled.set(to, connection)
    }
    // Keep-alives are not simulated, so a healthy connection could look silent. Therefore only a connection
    // that a firewall has forgotten gets a silence detector.
    if (connection.isForgotten) this.#silenceDetectorOf(connection).onSent()
    return connection
  }

  /** Returns the detector that closes this connection if it stays silent. It is created on first use. */
  #silenceDetectorOf(connection: SimConnectionEndpoint): SilenceDetector {
    const loop = { timers: this.#process.timers, nextIteration: (run: () => void) => run() }
    const detector =
      this.#silenceDetectors.get(connection) ??
      new SilenceDetector(loop, SILENCE_LIMIT_MS, () => {
        if (this.#dialled.get(connection.peer) !== connection) return
        this.hangUp(connection.peer)
        this.#events.onDown(connection.peer, 'silent')
      })
    this.#silenceDetectors.set(connection, detector)
    return detector
  }

  #dial(to: string): SimConnectionEndpoint {
    const handlers: ConnectionEndpointHandlers = {
      onReceive: (payload) => this.#events.onPayload(to, payload),
      onDown: (reason) => {
        if (this.#dialled.get(to) !== connection) return
        this.#dialled.delete(to)
        this.#events.onDown(to, reason, reason === 'refused')
      },
    }
    const connection: SimConnectionEndpoint = this.#network.dial(
      this.#process,
      to,
      this.#listenerName,
      handlers,
      this.#self,
    )
    return connection
  }
}
