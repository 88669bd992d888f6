import {
  type ConnectionAcceptor,
  type ConnectionEndpointHandlers,
  SimConnection,
  type SimConnectionEndpoint,
  type SimListener,
} from './connection.ts'
import type {
  InFlightMessageAction,
  InFlightMessageView,
  NetworkWatcher,
  RandomDrawPurpose,
} from './in-flight-message.ts'
import { LAN_TIMING_MODEL, type NetworkTimingModel, type TransmissionCostModel } from './network-model.ts'
import type { SimProcess } from './process.ts'
import type { Rng } from './rng.ts'
import type { VirtualTimeScheduler } from './scheduler.ts'

/** The factor of `Network.slow` raises a latency to at most this value. */
const LATENCY_US_MAX = 5_000_000
/** A slow message takes up to this many times the usual latency. */
export const SLOW_MESSAGE_FACTOR_MAX = 10

/**
 * All connections between processes. A *link* is the path from one process to another, which all their
 * connections share. Cuts and delays belong to links: messages from `a` to `b` may be cut off while those
 * from `b` to `a` arrive.
 */
export class Network {
  model: NetworkTimingModel
  readonly #scheduler: VirtualTimeScheduler
  readonly #rng: Rng
  readonly #listeners = new Map<string, SimListener>()
  readonly #cuts = new Set<string>()
  readonly #slowFactors = new Map<string, number>()
  readonly #delays = new Map<string, { readonly extraUs: number; readonly jitterUs: number }>()
  /** The processes whose names cannot be looked up, because DNS does not answer. */
  readonly deadNames = new Set<string>()
  /** The names whose addresses each incarnation of a process knows, as keys made by `lookupKey`. */
  readonly #knownAddresses = new Set<string>()
  readonly #connections = new Set<SimConnection>()
  /** Number of messages that have arrived. */
  delivered = 0
  /** Observes every message, for runs that are displayed to a user. */
  watcher: NetworkWatcher | null = null
  /** If null, messages cost nothing but their latency. */
  costModel: TransmissionCostModel | null = null
  /** Chooses the generator for a draw on the link from `a` to `b`. By default, all links share one. */
  chooseRng: (a: string, b: string, purpose: RandomDrawPurpose) => Rng = () => this.#rng
  #lastMessageId = 0

  constructor(scheduler: VirtualTimeScheduler, rng: Rng, model: NetworkTimingModel = LAN_TIMING_MODEL) {
    this.#scheduler = scheduler
    this.#rng = rng
    this.model = model
  }

  /**
   * Accepts connections at this listener (`peer`, `client`...) from now on, until the incarnation of the
   * process ends.
   */
  listen(process: SimProcess, listenerName: string, accept: ConnectionAcceptor): void {
    const key = `${process.name}/${listenerName}`
    const listener = { process, accept }
    this.#listeners.set(key, listener)
    process.onCrash(() => {
      if (this.#listeners.get(key) === listener) this.#listeners.delete(key)
    })
  }

  /**
   * Returns the process that answers when `from` dials the address of `to`. A fault can reassign an address
   * to another process. `dial` does not call this function: a caller that such a fault should hit does.
   */
  resolveAddress: (from: string, to: string) => string = (_, to) => to

  /**
   * Connects to a listener of another process. That process sees `from` as `diallerName`. Messages
   * that are sent before the connection is open wait until it is. If `to` is in `deadNames`, the dial gets no
   * answer, unless this incarnation of `from` already knows the address.
   */
  dial(
    from: SimProcess,
    to: string,
    listenerName: string,
    handlers: ConnectionEndpointHandlers,
    diallerName = from.name,
  ): SimConnectionEndpoint {
    const connection = new SimConnection(this, this.#scheduler, { from, to, listenerName, handlers })
    this.#connections.add(connection)
    if (!this.deadNames.has(to)) this.tellAddress(from, to)
    const find = () => {
      const listener = this.#listeners.get(`${to}/${listenerName}`)
      return listener?.process.alive ? listener : null
    }
    connection.dial(diallerName, this.#knownAddresses.has(lookupKey(from, to)) ? find : null)
    return connection.dialler
  }

  /** Gives this incarnation of `process` the address of `name`. It can then dial `name` without DNS. */
  tellAddress(process: SimProcess, name: string): void {
    this.#knownAddresses.add(lookupKey(process, name))
  }

  // Faults.

  /** Cuts the link from `a` to `b`. Messages in the other direction still arrive. */
  cut(a: string, b: string): void {
    this.#cuts.add(linkKey(a, b))
    for (const connection of this.#connections) connection.cutBegan(a, b)
  }

  heal(a: string, b: string): void {
    if (!this.#cuts.delete(linkKey(a, b))) return
    for (const connection of this.#connections) connection.cutEnded(a, b)
  }

  /** Ends all cuts, slowdowns, delays and DNS faults. */
  healAll(): void {
    for (const link of [...this.#cuts]) {
      const [a, b] = parseLinkKey(link)
      this.heal(a, b)
    }
    this.deadNames.clear()
    this.#slowFactors.clear()
    this.#delays.clear()
  }

  /** Makes messages from `a` to `b` take this many times as long. A factor of 1 ends the fault. */
  slow(a: string, b: string, factor: number): void {
    if (factor === 1) this.#slowFactors.delete(linkKey(a, b))
    else this.#slowFactors.set(linkKey(a, b), factor)
  }

  /** Makes messages from `a` to `b` take this much longer, give or take `jitterUs`. A delay of 0 ends the fault. */
  delay(a: string, b: string, extraUs: number, { jitterUs = 0 } = {}): void {
    if (extraUs === 0) this.#delays.delete(linkKey(a, b))
    else this.#delays.set(linkKey(a, b), { extraUs, jitterUs })
  }

  /** Whether messages between `a` and `b` arrive in both directions, and in the usual time. */
  isHealthy(a: string, b: string): boolean {
    if (this.deadNames.has(a) || this.deadNames.has(b)) return false
    const faults = [this.#cuts, this.#slowFactors, this.#delays]
    return faults.every((links) => !links.has(linkKey(a, b)) && !links.has(linkKey(b, a)))
  }

  /** Breaks every connection between the processes `a` and `b`. They can reconnect immediately. */
  break(a: string, b: string): void {
    for (const connection of [...this.#connections]) if (connection.joins(a, b)) connection.break('reset')
  }

  /** Makes the matching open connections drop all messages from now on. New connections still work. */
  forgetConnections(matches: (ends: readonly string[], listenerName: string) => boolean): void {
    for (const connection of [...this.#connections]) connection.forgetIf(matches)
  }

  // Inspection and manual control, for the teaching page.

  /** All messages in flight, in no particular order. */
  messagesInFlight(): InFlightMessageView[] {
    return [...this.#connections].flatMap((connection) => connection.messagesInFlight())
  }

  /** Lists the links that `cut` or `slow` has affected, with the factor of `slow`. It ignores `delay`. */
  faults(): { from: string; to: string; cut: boolean; slow: number }[] {
    return [...new Set([...this.#cuts, ...this.#slowFactors.keys()])].sort().map((link) => {
      const [from, to] = parseLinkKey(link)
      return { from, to, cut: this.#cuts.has(link), slow: this.#slowFactors.get(link) ?? 1 }
    })
  }

  /** Applies a user's action to a message in flight. Returns why that is impossible, or null on success. */
  applyManualAction(id: number, action: InFlightMessageAction): string | null {
    for (const connection of this.#connections) {
      const outcome = connection.applyManualAction(id, action)
      if (outcome === 'applied') return null
      if (outcome === 'not-deliverable') return 'its link is cut, or its connection is not yet open'
    }
    return 'it is no longer on its way'
  }

  // Connections use the following methods.

  isCut(a: string, b: string): boolean {
    return this.#cuts.size > 0 && this.#cuts.has(linkKey(a, b))
  }

  /** Draws the latency of one message from `a` to `b`. */
  latencyUs(a: string, b: string, purpose: RandomDrawPurpose): number {
    return this.#localLatencyUs(a, b, this.chooseRng(a, b, purpose)) + (this.model.distanceUs?.(a, b) ?? 0)
  }

  #localLatencyUs(a: string, b: string, rng: Rng): number {
    const [from, to] = this.model.latencyUs
    let us = from + rng.fraction() * (to - from)
    if (rng.chance(this.model.slowShare)) us *= 1 + (SLOW_MESSAGE_FACTOR_MAX - 1) * rng.fraction()
    const delay = this.#delays.size === 0 ? undefined : this.#delays.get(linkKey(a, b))
    // A link without jitter draws no number, so that it shifts no other draw.
    const extraUs = (delay?.extraUs ?? 0) + (delay?.jitterUs ? delay.jitterUs * (2 * rng.fraction() - 1) : 0)
    if (this.#slowFactors.size === 0) return us + extraUs
    // Limit the latency of a slowed link. A message in flight keeps its arrival time when the link becomes
    // fast again, so one very slow message would block all later ones long after the fault.
    return extraUs + Math.max(us, Math.min(us * (this.#slowFactors.get(linkKey(a, b)) ?? 1), LATENCY_US_MAX))
  }

  /** Draws how long a cut or a silence must last before an end closes the connection. */
  drawBreakAfterUs(a: string, b: string): number {
    const [from, to] = this.model.breakAfterUs
    return this.chooseRng(a, b, 'cut').scale(from, to)
  }

  nextMessageId(): number {
    return ++this.#lastMessageId
  }

  remove(connection: SimConnection): void {
    this.#connections.delete(connection)
  }
}

const lookupKey = (from: SimProcess, to: string): string => `${from.name}.${from.incarnation}>${to}`

/** Identifies a link, as a key of a map or a set. */
export const linkKey = (from: string, to: string): string => `${from}>${to}`

function parseLinkKey(key: string): [from: string, to: string] {
  const [from = '', to = ''] = key.split('>')
  return [from, to]
}
