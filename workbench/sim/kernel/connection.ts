import type {
  InFlightMessage,
  InFlightMessageAction,
  InFlightMessageView,
  NetworkWatcher,
  RandomDrawPurpose,
} from './in-flight-message.ts'
import type { NetworkTimingModel, TransmissionCostModel } from './network-model.ts'
import type { SimProcess } from './process.ts'
import type { Rng } from './rng.ts'
import type { VirtualTimeScheduler } from './scheduler.ts'

/** The share of crashes after which the reset cannot overtake the messages that the process has sent. */
const ORDERLY_RESET_SHARE = 0.5

/** The reason why a connection has ended, or was never opened. */
export type DisconnectReason = 'no answer' | 'refused' | 'timed out' | 'reset' | 'closed by the peer'

/**
 * The outcome of a user's action on a message. `not-found`: the message is not on this connection.
 * `not-deliverable`: it cannot leave its sender yet.
 */
type ManualActionOutcome = 'applied' | 'not-found' | 'not-deliverable'

/**
 * Handles the events of one end of a connection. If the connection opens, `onOpen` is the first event.
 * `onDown` is called at most once, as the last event, and never at an end that has closed the connection
 * itself.
 */
export interface ConnectionEndpointHandlers {
  onOpen?(): void
  onReceive(payload: unknown): void
  onDown(reason: DisconnectReason): void
}

/**
 * One end of a connection between two processes. Messages arrive in order. If the connection breaks, the
 * messages in flight are lost.
 */
export interface SimConnectionEndpoint {
  readonly peer: string
  readonly open: boolean
  /** Whether a firewall has forgotten this connection, so that nothing arrives any more. */
  readonly isForgotten: boolean
  send(payload: unknown): void
  close(): void
}

/** Decides on an incoming connection. It returns the handlers of its events, or null to refuse. */
export type ConnectionAcceptor = (
  endpoint: SimConnectionEndpoint,
  diallerName: string,
) => ConnectionEndpointHandlers | null

export interface SimListener {
  readonly process: SimProcess
  readonly accept: ConnectionAcceptor
}

/** The part of the network that a connection uses. */
interface ConnectionNetwork {
  readonly model: NetworkTimingModel
  readonly watcher: NetworkWatcher | null
  readonly costModel: TransmissionCostModel | null
  delivered: number
  isCut(a: string, b: string): boolean
  latencyUs(a: string, b: string, purpose: RandomDrawPurpose): number
  drawBreakAfterUs(a: string, b: string): number
  chooseRng(a: string, b: string, purpose: RandomDrawPurpose): Rng
  nextMessageId(): number
  remove(connection: SimConnection): void
}

/** The state of one end of a connection. Its process sees only the `SimConnectionEndpoint`. */
interface End {
  readonly process: SimProcess
  readonly incarnation: number
  handlers: ConnectionEndpointHandlers | null
  /** Whether the connection has opened, and the process has not handled that yet. */
  isOpening: boolean
  /** Arrival time of the newest message to this end. A message that is sent later never arrives earlier. */
  lastArrivalUs: number
  /** Messages from this end that wait for the connection to open or for a cut to heal, oldest first. */
  readonly unsent: InFlightMessage[]
  /** Messages in flight to this end, in the order of arrival. */
  readonly incoming: InFlightMessage[]
  /** Messages that have arrived and are not handled yet: the process may be busy or paused. */
  readonly arrived: InFlightMessage[]
  /** Number of the last message that this end has sent. */
  lastSentNumber: number
  /** Number of the last message that has arrived at this end in order. */
  lastReceivedNumber: number
  /** Messages that arrived out of order. They wait for an earlier message that is still missing. */
  readonly outOfOrder: Map<number, InFlightMessage>
  closed: boolean
  /**
   * Number of overdue messages at the front of `incoming`. They should have arrived already, but a user of
   * the teaching page was holding the first of them back.
   */
  overdueCount: number
  /** Number of scheduled arrivals to ignore, because their messages were already delivered early. */
  arrivalsToSkip: number
}

/** Both ends of a connection, and the messages between them. */
export class SimConnection {
  /** The endpoint of the process that has dialled. */
  readonly dialler: SimConnectionEndpoint
  readonly #network: ConnectionNetwork
  readonly #scheduler: VirtualTimeScheduler
  /** The end that has dialled. */
  readonly #near: End
  /** The name of the process that was dialled. */
  readonly #to: string
  readonly #listenerName: string
  /** The end that has accepted the connection, or null until then. */
  #far: End | null = null
  // These are created once, so that a message allocates no closure. `#far` is set before any arrives.
  readonly #arriveNear = () => this.#arrive(this.#near)
  readonly #arriveFar = () => this.#arrive(this.#far as End)
  readonly #receiveNear = () => this.#receive(this.#near)
  readonly #receiveFar = () => this.#receive(this.#far as End)
  #opened = false
  #broken = false
  #isForgotten = false
  /**
   * Changes whenever a network cut begins or ends. The timeout of a cut does nothing if this number has
   * changed since the timeout was started.
   */
  #cutNumber = 0

  constructor(
    network: ConnectionNetwork,
    scheduler: VirtualTimeScheduler,
    {
      from,
      to,
      listenerName,
      handlers,
    }: { from: SimProcess; to: string; listenerName: string; handlers: ConnectionEndpointHandlers },
  ) {
    this.#network = network
    this.#scheduler = scheduler
    this.#to = to
    this.#listenerName = listenerName
    this.#near = newEnd(from, handlers)
    this.dialler = this.#createEndpoint(this.#near, to)
    from.onCrash(() => this.#onProcessCrash(this.#near))
  }

  #createEndpoint(end: End, peer: string): SimConnectionEndpoint {
    // A forgotten connection is broken, but its ends do not know that.
    const isOpen = () => this.#opened && (!this.#broken || this.#isForgotten) && !end.closed
    const isForgotten = () => this.#isForgotten
    return {
      peer,
      get isForgotten() {
        return isForgotten()
      },
      get open() {
        return isOpen()
      },
      send: (payload) => this.#send(end, payload),
      close: () => this.#close(end),
    }
  }

  /**
   * Opens the connection.
   *
   * @param diallerName - the name under which the listener sees the process that dials.
   * @param findListener - returns the listener, or null if nobody listens. Pass null instead of a function
   * if the address is unknown. The dial then gets no answer.
   */
  dial(diallerName: string, findListener: (() => SimListener | null) | null): void {
    if (findListener === null || this.#isCut()) {
      this.#scheduler.after(this.#network.model.dialTimeoutUs, () => this.break('no answer'))
      return
    }
    this.#scheduler.after(this.#network.latencyUs(this.#near.process.name, this.#to, 'dial'), () => {
      if (!this.#broken) this.#onDialArrived(findListener(), diallerName)
    })
  }

  #onDialArrived(listener: SimListener | null, diallerName: string): void {
    const far = listener === null ? null : this.#offerTo(listener, diallerName)
    const returnUs = this.#network.latencyUs(this.#to, this.#near.process.name, 'accept')
    if (far === null) {
      this.#scheduler.after(returnUs, () => this.break('refused'))
      return
    }
    this.#far = far
    this.#announceOpening(far)
    far.lastArrivalUs = this.#scheduler.nowUs
    this.#near.lastArrivalUs = this.#scheduler.nowUs + returnUs
    this.#scheduler.after(returnUs, () => this.#open())
  }

  /** Returns the listener's end of the connection, or null if the listener refuses it. */
  #offerTo({ process, accept }: SimListener, diallerName: string): End | null {
    const far = newEnd(process, null)
    process.onCrash(() => this.#onProcessCrash(far))
    far.handlers = accept(this.#createEndpoint(far, this.#near.process.name), diallerName)
    return far.handlers === null ? null : far
  }

  #open(): void {
    if (this.#broken) return
    this.#opened = true
    this.#announceOpening(this.#near)
    if (this.#isCut()) this.#startCutTimeout()
    this.#transmitUnsent(this.#near)
  }

  #announceOpening(end: End): void {
    end.isOpening = true
    // No handler is needed here: `#notify` itself calls `onOpen` before any other event.
    this.#notify(end, () => {})
  }

  /**
   * Calls `onOpen` if that is still due. Every event of an end does this first, so that no event overtakes
   * `onOpen`: a process that is busy and then paused may run its waiting actions out of order.
   */
  #finishOpening(end: End): void {
    if (!end.isOpening) return
    end.isOpening = false
    end.handlers?.onOpen?.()
  }

  /** Whether this connection is between these two processes, whichever of them has dialled. */
  joins(a: string, b: string): boolean {
    const { name } = this.#near.process
    return (name === a && this.#to === b) || (name === b && this.#to === a)
  }

  /**
   * If the connection is open and `matches`, drops every message from now on, like a firewall that has
   * forgotten the connection. Neither end is told, not even when the other one closes.
   */
  forgetIf(matches: (ends: readonly string[], listenerName: string) => boolean): void {
    if (!this.#opened || !matches([this.#near.process.name, this.#to], this.#listenerName)) return
    this.#isForgotten = true
    this.#broken = true
    this.#network.remove(this)
  }

  #isCut(): boolean {
    const { name } = this.#near.process
    return this.#network.isCut(name, this.#to) || this.#network.isCut(this.#to, name)
  }

  cutBegan(a: string, b: string): void {
    if (!this.#broken && this.joins(a, b)) this.#startCutTimeout()
  }

  /**
   * Starts the timeout of a cut. TCP retransmits for a while and then closes the connection, even if
   * only the acknowledgements are blocked.
   */
  #startCutTimeout(): void {
    const cut = ++this.#cutNumber
    this.#scheduler.after(this.#network.drawBreakAfterUs(this.#near.process.name, this.#to), () => {
      if (this.#cutNumber === cut && this.#isCut()) this.break('timed out')
    })
  }

  cutEnded(a: string, b: string): void {
    if (this.#broken || !this.joins(a, b)) return
    this.#cutNumber++
    this.#transmitUnsent(this.#near)
    if (this.#far !== null) this.#transmitUnsent(this.#far)
    // If one end closed the connection during the cut, the other end could not be notified. Notify it now.
    for (const end of [this.#near, this.#far])
      if (end?.closed) this.#notifyPeerOfClose(end, 'reset', { afterSentMessages: true })
  }

  #send(from: End, payload: unknown): void {
    if (this.#broken || from.closed) return
    const to = this.#otherOf(from)
    const isConnecting = to === null || (from === this.#near && !this.#opened)
    const inFlight: InFlightMessage = {
      id: this.#network.nextMessageId(),
      number: ++from.lastSentNumber,
      payload,
      sentUs: this.#scheduler.nowUs,
      dueUs: -1, // it has not left yet
      manualChangeCount: 0,
      isHeldByUser: false,
      dropped: false,
      onHandled: null,
    }
    this.#network.watcher?.sent(this.#viewOf(from, inFlight, null))
    if (isConnecting || from.unsent.length > 0 || this.#network.isCut(from.process.name, to.process.name))
      from.unsent.push(inFlight)
    else this.#transmit(from, to, inFlight)
  }

  #transmitUnsent(from: End): void {
    const to = this.#otherOf(from)
    if (to === null || this.#network.isCut(from.process.name, to.process.name)) return
    for (const inFlight of from.unsent.splice(0)) this.#transmit(from, to, inFlight)
  }

  #transmit(from: End, to: End, inFlight: InFlightMessage): void {
    const { costModel } = this.#network
    if (costModel === null) this.#scheduleArrival(from, to, inFlight)
    else
      inFlight.onHandled = costModel.carry(this.#viewOf(from, inFlight, null), () =>
        this.#scheduleArrival(from, to, inFlight),
      )
  }

  #scheduleArrival(from: End, to: End, inFlight: InFlightMessage): void {
    const latencyUs = this.#network.latencyUs(from.process.name, to.process.name, inFlight.id)
    const arrivalUs = this.#scheduler.nowUs + latencyUs
    to.lastArrivalUs = Math.max(to.lastArrivalUs + 1, arrivalUs)
    to.incoming.push(inFlight)
    inFlight.dueUs = to.lastArrivalUs
    this.#scheduler.at(to.lastArrivalUs, to === this.#near ? this.#arriveNear : this.#arriveFar)
  }

  /** Called at the scheduled arrival time of each message to this end. */
  #arrive(to: End): void {
    if (this.#broken || to.closed) return
    if (to.arrivalsToSkip > 0) to.arrivalsToSkip--
    else if (to.incoming[0]?.isHeldByUser) to.overdueCount++
    else this.#takeOldest(to)
  }

  /** Takes the oldest message in flight to this end, and delivers it unless it must wait. */
  #takeOldest(to: End): void {
    const from = this.#otherOf(to)
    const inFlight = to.incoming.shift()
    if (inFlight === undefined || from === null) return
    // A message that hits a cut is retransmitted after the cut, before all later messages.
    if (this.#network.isCut(from.process.name, to.process.name)) {
      const later = from.unsent.findIndex(({ number }) => number > inFlight.number)
      from.unsent.splice(later < 0 ? from.unsent.length : later, 0, inFlight)
      return
    }
    // An earlier message may still be waiting for its retransmission after a cut. TCP keeps the order, so
    // this message waits too.
    if (inFlight.number !== to.lastReceivedNumber + 1) {
      to.outOfOrder.set(inFlight.number, inFlight)
      return
    }
    this.#deliver(to, inFlight)
    while (to.outOfOrder.size > 0) {
      const next = to.lastReceivedNumber + 1
      const message = to.outOfOrder.get(next)
      if (message === undefined) break
      to.outOfOrder.delete(next)
      this.#deliver(to, message)
    }
  }

  #deliver(to: End, inFlight: InFlightMessage): void {
    to.lastReceivedNumber++
    if (inFlight.dropped) return
    this.#network.delivered++
    if (!to.process.alive || to.process.incarnation !== to.incarnation) return
    to.arrived.push(inFlight)
    to.process.run(to === this.#near ? this.#receiveNear : this.#receiveFar)
  }

  /** Handles the next message that has arrived. */
  #receive(end: End): void {
    if (!end.closed) this.#finishOpening(end)
    const inFlight = end.arrived.shift()
    if (end.closed || inFlight === undefined) return
    inFlight.onHandled?.()
    const { watcher } = this.#network
    const from = this.#otherOf(end)
    const payload =
      watcher === null || from === null
        ? inFlight.payload
        : watcher.handles(this.#viewOf(from, inFlight, null))
    end.handlers?.onReceive(payload)
  }

  // Manual control, for the user of the teaching page.

  #viewOf(from: End, inFlight: InFlightMessage, held: InFlightMessageView['held']): InFlightMessageView {
    const { name } = this.#near.process
    const { id, payload, sentUs } = inFlight
    const byDialler = from === this.#near
    const [a, b] = byDialler ? [name, this.#to] : [this.#to, name]
    const dueUs = held === null ? inFlight.dueUs : null
    return { id, from: a, to: b, byDialler, listener: this.#listenerName, payload, sentUs, dueUs, held }
  }

  messagesInFlight(): InFlightMessageView[] {
    if (this.#broken) return []
    const views: InFlightMessageView[] = []
    for (const end of [this.#near, this.#far]) {
      if (end === null) continue
      const from = this.#otherOf(end)
      const isConnecting = !this.#opened && end === this.#near
      for (const inFlight of end.unsent)
        if (!inFlight.dropped) views.push(this.#viewOf(end, inFlight, isConnecting ? 'connecting' : 'cut'))
      if (from === null) continue
      let heldByEarlier: 'behind' | null = null
      for (const inFlight of end.incoming) {
        if (inFlight.dropped) continue
        views.push(this.#viewOf(from, inFlight, inFlight.isHeldByUser ? 'user' : heldByEarlier))
        if (inFlight.isHeldByUser) heldByEarlier = 'behind'
      }
    }
    return views
  }

  /** Applies a user's action to a message in flight. */
  applyManualAction(id: number, action: InFlightMessageAction): ManualActionOutcome {
    if (this.#broken) return 'not-found'
    for (const end of [this.#near, this.#far]) {
      if (end === null) continue
      const unsent = end.unsent.find((inFlight) => inFlight.id === id)
      if (unsent !== undefined && action.type === 'deliver') return 'not-deliverable'
      const index = end.incoming.findIndex((inFlight) => inFlight.id === id)
      const inFlight = unsent ?? end.incoming[index]
      if (inFlight === undefined || inFlight.dropped) continue
      inFlight.manualChangeCount++
      inFlight.isHeldByUser = action.type === 'hold' || action.type === 'delay'
      if (action.type === 'break') this.break('reset')
      else if (action.type === 'drop') this.#drop(inFlight)
      else if (action.type === 'deliver') this.#deliverUpTo(end, index)
      else if (action.type === 'delay') this.#delay(inFlight, action.byUs)
      this.#deliverOverdue()
      return 'applied'
    }
    return 'not-found'
  }

  #drop(inFlight: InFlightMessage): void {
    inFlight.dropped = true
    this.#network.watcher?.lost(inFlight.id)
  }

  #delay(inFlight: InFlightMessage, byUs: number): void {
    const { manualChangeCount } = inFlight
    const { nowUs } = this.#scheduler
    this.#scheduler.at(Math.max(inFlight.dueUs, nowUs) + byUs, () => {
      if (inFlight.manualChangeCount !== manualChangeCount) return
      inFlight.isHeldByUser = false
      this.#deliverOverdue()
    })
  }

  /** Delivers the message at `index` and all earlier ones, so that messages still arrive in order. */
  #deliverUpTo(to: End, index: number): void {
    for (let i = 0; i <= index && !this.#broken && !to.closed; i++) {
      const first = to.incoming[0]
      if (first === undefined) return
      first.isHeldByUser = false
      if (to.overdueCount > 0) to.overdueCount--
      else to.arrivalsToSkip++
      this.#takeOldest(to)
    }
  }

  /** Delivers the messages that are overdue because a user of the teaching page held them back. */
  #deliverOverdue(): void {
    for (const to of [this.#near, this.#far]) {
      if (to === null) continue
      while (to.overdueCount > 0 && to.incoming[0]?.isHeldByUser === false && !this.#broken && !to.closed) {
        to.overdueCount--
        this.#takeOldest(to)
      }
    }
  }

  // Notifying the ends, and closing.

  #otherOf(end: End): End | null {
    return end === this.#near ? this.#far : this.#near
  }

  #notify(end: End, callHandler: (handlers: ConnectionEndpointHandlers) => void): void {
    const { process, incarnation } = end
    if (!process.alive || process.incarnation !== incarnation) return
    process.run(() => {
      if (!end.closed) this.#finishOpening(end)
      if (!end.closed && end.handlers !== null) callHandler(end.handlers)
    })
  }

  /** Closes the connection gracefully. The other end is notified after all earlier messages have arrived. */
  #close(end: End): void {
    if (end.closed) return
    end.closed = true
    this.#notifyPeerOfClose(end, 'closed by the peer', { afterSentMessages: true })
  }

  /**
   * The operating system closes the sockets of a dead process, and messages in flight may be lost. If the
   * network is cut, the other end must detect the failure by itself.
   */
  #onProcessCrash(end: End): void {
    if (end.closed) return
    end.closed = true
    const rng = this.#network.chooseRng(this.#near.process.name, this.#to, 'crash')
    const afterSentMessages = rng.chance(ORDERLY_RESET_SHARE)
    this.#notifyPeerOfClose(end, 'reset', { afterSentMessages })
  }

  /**
   * Tells the other end that `end` has closed. During a cut, it starts the timeout of the cut instead.
   *
   * @param options.afterSentMessages - if false, the notification may overtake messages, which are then lost.
   */
  #notifyPeerOfClose(
    end: End,
    reason: DisconnectReason,
    { afterSentMessages }: { afterSentMessages: boolean },
  ): void {
    const other = this.#otherOf(end)
    if (other === null || this.#broken) {
      this.#broken = true
      this.#network.remove(this)
      return
    }
    const from = end.process.name
    const to = other.process.name
    const finish = () => {
      if (!this.#network.isCut(from, to)) this.break(reason)
    }
    if (this.#network.isCut(from, to)) this.#startCutTimeout()
    else if (afterSentMessages) {
      const arrivalUs = this.#scheduler.nowUs + this.#network.latencyUs(from, to, 'close')
      this.#scheduler.at(Math.max(other.lastArrivalUs + 1, arrivalUs), finish)
    } else this.#scheduler.after(this.#network.latencyUs(from, to, 'close'), finish)
  }

  /** Ends the connection, and tells each end that has not closed it. */
  break(reason: DisconnectReason): void {
    if (this.#broken) return
    if (this.#network.watcher !== null)
      for (const { id } of this.messagesInFlight()) this.#network.watcher.lost(id)
    this.#broken = true
    this.#network.remove(this)
    for (const end of [this.#near, this.#far]) {
      if (end === null || end.closed) continue
      this.#notify(end, (handlers) => {
        end.closed = true
        handlers.onDown(reason)
      })
    }
  }
}

const newEnd = (process: SimProcess, handlers: ConnectionEndpointHandlers | null): End => ({
  process,
  incarnation: process.incarnation,
  handlers,
  isOpening: false,
  lastArrivalUs: 0,
  unsent: [],
  incoming: [],
  arrived: [],
  lastSentNumber: 0,
  lastReceivedNumber: 0,
  outOfOrder: new Map(),
  closed: false,
  overdueCount: 0,
  arrivalsToSkip: 0,
})
