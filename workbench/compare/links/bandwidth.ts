/**
 * Decides when bytes have been sent through a network. A flow is one direction of one connection. It
 * uses the bandwidth of its sender, of its link and of its receiver. The flows that have something to send
 * share each of these max-min fairly, which is what TCP approaches. So a heartbeat waits behind the bytes of
 * its own connection, but not behind those of another.
 *
 * The model is a fluid: it has no packets, headers, losses or slow start. It reads no clock.
 */
import { findLinkConditions, type LinkConditions, type NetworkConditions } from '../description/network.ts'

type Ends = Pick<LinkConditions, 'from' | 'to'>

export interface BandwidthLimitedFlow<Item> {
  readonly ends: Ends
  readonly queue: { readonly item: Item; bytesLeft: number }[]
  /** The flow's current share of the bandwidth. */
  bytesPerMs: number
}

/** One direction of a host or of a link that has a bandwidth limit. */
interface Bottleneck {
  readonly bytesPerMs: number
}

/** The bandwidth of a bottleneck that is not given out yet, and the flows that still compete for it. */
interface BottleneckUse<Item> {
  freeBytesPerMs: number
  readonly flows: Set<BandwidthLimitedFlow<Item>>
}

const BYTES_PER_MS_PER_MEGABIT = 125

export class BandwidthLimiter<Item> {
  readonly #onSent: (item: Item, atMs: number) => void
  #network: NetworkConditions = { links: [], bandwidths: {}, sites: {} }
  readonly #bottlenecks = new Map<string, Bottleneck>()
  /** Caches the bottlenecks that each flow passes through. */
  readonly #paths = new Map<Ends, readonly Bottleneck[]>()
  /** The flows that have something to send. */
  readonly #busyFlows = new Set<BandwidthLimitedFlow<Item>>()
  #nowMs = 0

  /** @param onSent - is called when the last byte of an item is sent. It must not call this object. */
  constructor(onSent: (item: Item, atMs: number) => void) {
    this.#onSent = onSent
  }

  /** The time at which the next item will have been sent, or Infinity if none waits. */
  get nextSentAtMs(): number {
    let waitMs = Number.POSITIVE_INFINITY
    for (const flow of this.#busyFlows) waitMs = Math.min(waitMs, waitMsOf(flow))
    return this.#nowMs + waitMs
  }

  /** Changes the bandwidths, also for the bytes that wait already. */
  setNetwork(network: NetworkConditions, nowMs: number): void {
    this.advance(nowMs)
    this.#network = network
    this.#bottlenecks.clear()
    this.#paths.clear()
    this.#assignShares()
  }

  open(ends: Ends): BandwidthLimitedFlow<Item> {
    return { ends, queue: [], bytesPerMs: 0 }
  }

  /** Returns the bandwidth that a flow gets while it is alone, or Infinity if nothing limits it. */
  bytesPerMsMax({ ends }: BandwidthLimitedFlow<Item>): number {
    return Math.min(...this.#pathOf(ends).map(({ bytesPerMs }) => bytesPerMs))
  }

  /** Queues an item behind the earlier ones of its flow. If nothing limits the flow, it is sent at once. */
  send(
    flow: BandwidthLimitedFlow<Item>,
    { item, bytes }: { item: Item; bytes: number },
    nowMs: number,
  ): void {
    this.advance(nowMs)
    if (this.#pathOf(flow.ends).length === 0) {
      this.#onSent(item, nowMs)
      return
    }
    flow.queue.push({ item, bytesLeft: bytes })
    if (this.#busyFlows.has(flow)) return
    this.#busyFlows.add(flow)
    this.#assignShares()
  }

  /** Advances the time to `nowMs`, and reports the items that have been sent by then, in order. */
  advance(nowMs: number): void {
    while (this.#busyFlows.size > 0) {
      let first: BandwidthLimitedFlow<Item> | null = null
      for (const flow of this.#busyFlows) if (first === null || waitMsOf(flow) < waitMsOf(first)) first = flow
      if (first === null || this.#nowMs + waitMsOf(first) > nowMs) break
      this.#drainUntil(this.#nowMs + waitMsOf(first))
      const sent = first.queue.shift()
      if (first.queue.length === 0) {
        this.#busyFlows.delete(first)
        this.#assignShares()
      }
      if (sent !== undefined) this.#onSent(sent.item, this.#nowMs)
    }
    this.#drainUntil(nowMs)
  }

  #drainUntil(atMs: number): void {
    const elapsedMs = atMs - this.#nowMs
    if (elapsedMs <= 0) return
    for (const { queue, bytesPerMs } of this.#busyFlows) {
      const [oldest] = queue
      if (oldest !== undefined) oldest.bytesLeft = Math.max(0, oldest.bytesLeft - elapsedMs * bytesPerMs)
    }
    this.#nowMs = atMs
  }

  /**
   * Gives each busy flow its share. The bottleneck that offers its flows the least decides their share. What
   * they leave of their other bottlenecks goes to the remaining flows in the same way.
   */
  #assignShares(): void {
    const uses = new Map<Bottleneck, BottleneckUse<Item>>()
    for (const flow of this.#busyFlows) {
      flow.bytesPerMs = Number.POSITIVE_INFINITY
      for (const bottleneck of this.#pathOf(flow.ends)) {
        const use = uses.get(bottleneck) ?? { freeBytesPerMs: bottleneck.bytesPerMs, flows: new Set() }
        uses.set(bottleneck, use)
        use.flows.add(flow)
      }
    }
    while (uses.size > 0) {
      const narrowest = [...uses.values()].reduce((a, b) => (equalShareOf(a) <= equalShareOf(b) ? a : b))
      const share = equalShareOf(narrowest)
      for (const flow of [...narrowest.flows]) {
        flow.bytesPerMs = share
        for (const bottleneck of this.#pathOf(flow.ends)) {
          const use = uses.get(bottleneck)
          if (use === undefined) continue
          use.freeBytesPerMs -= share
          use.flows.delete(flow)
          if (use.flows.size === 0) uses.delete(bottleneck)
        }
      }
    }
  }

  #pathOf(ends: Ends): readonly Bottleneck[] {
    const cached = this.#paths.get(ends)
    if (cached !== undefined) return cached
    const { from, to } = ends
    const { bandwidths } = this.#network
    const path = [
      this.#bottleneck(`out of ${from}`, bandwidths[from] ?? null),
      this.#bottleneck(`link ${from} to ${to}`, findLinkConditions(this.#network, ends).megabits),
      this.#bottleneck(`into ${to}`, bandwidths[to] ?? null),
    ].filter((bottleneck) => bottleneck !== null)
    this.#paths.set(ends, path)
    return path
  }

  #bottleneck(name: string, megabits: number | null): Bottleneck | null {
    if (megabits === null) return null
    const bottleneck = this.#bottlenecks.get(name) ?? { bytesPerMs: megabits * BYTES_PER_MS_PER_MEGABIT }
    this.#bottlenecks.set(name, bottleneck)
    return bottleneck
  }
}

const equalShareOf = <Item>({ freeBytesPerMs, flows }: BottleneckUse<Item>): number =>
  freeBytesPerMs / flows.size

/** Returns how long a flow still needs for its oldest item, at its current share. */
const waitMsOf = ({ queue, bytesPerMs }: BandwidthLimitedFlow<unknown>): number =>
  (queue[0]?.bytesLeft ?? 0) / bytesPerMs
