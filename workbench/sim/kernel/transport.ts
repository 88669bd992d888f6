import { SilenceDetector, silenceLimitMs } from '../../../transport/link-silence.ts'
import type { ConnectionEndpointHandlers, SimConnectionEndpoint } from './connection.ts'
import type { Network } from './network.ts'
import type { SimProcess } from './process.ts'

/**
 * Events of a node's transport. They are `TransportEvents` of protocol/transport.ts, with any value as a
 * payload.
 */
interface MessageEvents {
  onPayload(from: string, payload: unknown): void
  onDown(peer: string, reason: string, isRefused?: boolean): void
}

/**
 * The shares of messages that are lost, duplicated or reordered. TCP never does this, but Raft must tolerate
 * it.
 */
export interface MessageFaultRates {
  readonly duplicate: number
  /**
   * Share of messages that arrive up to `lateUs` late. They may arrive after later messages, or after their
   * link has closed.
   */
  readonly late: number
  readonly lateUs: number
  readonly lose: number
  /**
   * A counter that `dropLate` increases. A delayed or duplicated message is dropped if the counter has
   * changed since it was sent.
   */
  readonly era?: number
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
  era = 0

  /**
   * Drops all delayed and duplicated messages in flight. Call it when coordinators' disks are replaced,
   * because Raft tolerates such messages only if its members keep their disks.
   */
  dropLate(): void {
    this.era++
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
  readonly #listener: string
  /**
   * A client has a new name in each incarnation, as in production, so that replies to an earlier incarnation
   * do not reach the next one.
   */
  readonly #self: string
  readonly #events: MessageEvents
  readonly #dialled = new Map<string, SimConnectionEndpoint>()
  readonly #accepted = new Map<string, SimConnectionEndpoint>()
  readonly #silenceDetectors = new WeakMap<SimConnectionEndpoint, SilenceDetector>()
  readonly #messageFaults: MessageFaultRates | null

  constructor(options: {
    network: Network
    process: SimProcess
    /** Name of the listener that all nodes of this kind have, `peer` for example. */
    listener: string
    /** True for servers, false for clients. */
    listens: boolean
    events: MessageEvents
    messageFaults?: MessageFaultRates | null
    /** The name that peers see. Default: the process's name, plus the incarnation number for a client. */
    self?: string
  }) {
    this.#network = options.network
    this.#process = options.process
    this.#listener = options.listener
    this.#events = options.events
    this.#messageFaults = options.messageFaults ?? null
    const { name, incarnation } = options.process
    this.#self = options.self ?? (options.listens ? name : `${name}.${incarnation}`)
    if (options.listens) this.#listen()
  }

  #listen(): void {
    this.#network.listen(this.#process, this.#listener, (link, from) => {
      this.#accepted.set(from, link)
      return {
        onReceive: (payload) => this.#events.onPayload(from, payload),
        onDown: (reason) => {
          if (this.#accepted.get(from) === link) this.#accepted.delete(from)
          this.#events.onDown(from, reason)
        },
      }
    })
  }

  /** Sends a message to a process that listens, and connects to it if necessary. */
  send(to: string, payload: unknown): void {
    if (this.#messageFaults === null) this.#linkTo(to).send(payload)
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
    if (!late) this.#linkTo(to).send(payload)
    if (!late && !rng.chance(messageFaults.duplicate)) return
    // Send the late or duplicate message over a new connection, so that it can arrive out of order. This
    // imitates a message that was still in flight on an earlier connection.
    const { scheduler } = this.#process.kernel
    const { era } = messageFaults
    scheduler.after(rng.fraction() * messageFaults.lateUs, () => {
      if (messageFaults.era === era && !this.#network.isCut(this.#process.name, to))
        this.#newLinkTo(to).send(payload)
    })
  }

  #linkTo(to: string): SimConnectionEndpoint {
    let link = this.#dialled.get(to)
    if (link === undefined) {
      link = this.#newLinkTo(to)
      this.#dialled.set(to, link)
    }
    // Keep-alives are not simulated. So a connection is watched only if none could arrive on it.
    if (link.isForgotten) this.#silenceDetectorOf(link).onSent()
    return link
  }

  #silenceDetectorOf(link: SimConnectionEndpoint): SilenceDetector {
    const loop = { timers: this.#process.timers, nextIteration: (run: () => void) => run() }
    const detector =
      this.#silenceDetectors.get(link) ??
      new SilenceDetector(loop, silenceLimitMs(0), () => {
        if (this.#dialled.get(link.peer) !== link) return
        this.hangUp(link.peer)
        this.#events.onDown(link.peer, 'silent')
      })
    this.#silenceDetectors.set(link, detector)
    return detector
  }

  #newLinkTo(to: string): SimConnectionEndpoint {
    const events: ConnectionEndpointHandlers = {
      onReceive: (payload) => this.#events.onPayload(to, payload),
      onDown: (reason) => {
        if (this.#dialled.get(to) !== link) return
        this.#dialled.delete(to)
        this.#events.onDown(to, reason, reason === 'refused')
      },
    }
    const link: SimConnectionEndpoint = this.#network.dial(
      this.#process,
      to,
      this.#listener,
      events,
      this.#self,
    )
    return link
  }
}
