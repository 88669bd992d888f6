import { UNRESTRICTED_PRINCIPAL } from '../../protocol/access.ts'
import { FrameError } from '../../protocol/frame.ts'
import type { Transport, TransportEvents, TransportLimits } from '../../protocol/transport.ts'
import { checkClusterNodeOrSiteName, TRANSPORT_LIMITS } from '../../protocol/transport.ts'

/**
 * After this many consecutive rounds of message delivery, the next round waits for a timer, so that two busy
 * nodes cannot starve the event loop.
 */
const ROUNDS_MAX = 256

interface MemoryNetworkOptions {
  /** `microtask` (the default) delivers automatically. `manual` delivers only when `pump` is called. */
  readonly delivery?: 'microtask' | 'manual'
  readonly limits?: Partial<TransportLimits>
}

/** Joins nodes of one process without sockets, for tests and for a whole cluster in one page. */
export interface MemoryNetwork {
  /** Adds a node. An open node of the same name is cut off first, as if its process had been replaced. */
  open(self: string, events: TransportEvents): Transport
  /**
   * Cuts the link in both directions. Messages in flight are lost, both ends get `onDown`, and new messages
   * are lost until `heal`.
   */
  break(a: string, b: string): void
  heal(a: string, b: string): void
  /**
   * Delivers what is queued now, but not what the handlers send meanwhile. @returns the number of items that
   * were queued: payloads, and reports that a link went up or down.
   */
  pump(): number
}

interface Node {
  readonly events: TransportEvents
  open: boolean
}

/** A payload in flight, or a report that a link went up or down. */
interface Delivery {
  readonly to: Node
  readonly run: () => void
}

/** The state that two nodes share. */
interface Pair {
  readonly ends: readonly [string, string]
  broken: boolean
  /**
   * Whether the nodes have exchanged a payload since the link was last down. If they have not, they are not
   * notified when the link breaks.
   */
  linked: boolean
  /** How often this link has broken. A payload that was sent before the latest break is lost. */
  incarnation: number
  /** Bytes in flight, by sender. */
  readonly queuedBytes: Map<string, number>
}

class Network implements MemoryNetwork {
  readonly #limits: TransportLimits
  readonly #manual: boolean
  readonly #nodes = new Map<string, Node>()
  readonly #pairs = new Map<string, Pair>()
  #queue: Delivery[] = []
  #scheduled = false
  #rounds = 0

  constructor(options: MemoryNetworkOptions) {
    this.#limits = { ...TRANSPORT_LIMITS, ...options.limits }
    this.#manual = options.delivery === 'manual'
  }

  open(self: string, events: TransportEvents): Transport {
    checkClusterNodeOrSiteName('node', self)
    this.#remove(self, 'was replaced')
    const node: Node = { events, open: true }
    this.#nodes.set(self, node)
    return {
      self,
      send: (to, payload) => node.open && this.#send(self, to, payload),
      waitingBytes: (to) => this.#pair(self, to).queuedBytes.get(self) ?? 0,
      flush: () => {},
      setAddress: () => {},
      close: async () => {
        if (node.open) this.#remove(self, 'has closed')
      },
    }
  }

  #pair(a: string, b: string): Pair {
    const ends = a < b ? ([a, b] as const) : ([b, a] as const)
    const name = ends.join(' ')
    const old = this.#pairs.get(name)
    if (old !== undefined) return old
    const pair: Pair = { ends, broken: false, linked: false, incarnation: 0, queuedBytes: new Map() }
    this.#pairs.set(name, pair)
    return pair
  }

  #send(from: string, to: string, payload: Uint8Array): boolean {
    const target = this.#nodes.get(to)
    if (target === undefined || payload.length > this.#limits.frameBytesMax) return false
    const pair = this.#pair(from, to)
    if (!pair.linked) {
      pair.linked = true
      if (!pair.broken) this.#tellBoth(pair, (node, peer) => node.events.onUp?.(peer))
    }
    if (pair.broken) {
      this.#cut(pair, 'the link is broken')
      return true
    }
    const queued = pair.queuedBytes.get(from) ?? 0
    if (queued > 0 && queued + payload.length > this.#limits.queueBytesMax) {
      this.#cut(pair, `more than ${this.#limits.queueBytesMax} bytes wait`)
      return false
    }
    pair.queuedBytes.set(from, queued + payload.length)
    // a copy, as on any network: neither end can change the other's data
    this.#carry(pair, from, target, payload.slice())
    return true
  }

  #carry(pair: Pair, from: string, to: Node, payload: Uint8Array): void {
    const { incarnation } = pair
    this.#enqueue(to, () => {
      if (pair.incarnation !== incarnation) return
      pair.queuedBytes.set(from, (pair.queuedBytes.get(from) ?? 0) - payload.length)
      try {
        to.events.onPayload(from, payload, UNRESTRICTED_PRINCIPAL)
      } catch (error) {
        if (!(error instanceof FrameError)) throw error
        to.events.onProtocolError?.(from, error.message)
        this.#cut(pair, 'a payload was malformed')
      }
    })
  }

  break(a: string, b: string): void {
    const pair = this.#pair(a, b)
    pair.broken = true
    this.#cut(pair, 'the link was broken')
  }

  heal(a: string, b: string): void {
    this.#pair(a, b).broken = false
  }

  /** Drops the payloads in flight between two nodes, and notifies each node that is still open. */
  #cut(pair: Pair, reason: string): void {
    pair.incarnation++
    pair.queuedBytes.clear()
    if (!pair.linked) return
    pair.linked = false
    this.#tellBoth(pair, (node, peer) => node.events.onDown(peer, reason))
  }

  #tellBoth(pair: Pair, tell: (node: Node, peer: string) => void): void {
    const [a, b] = pair.ends
    for (const [self, peer] of [
      [a, b],
      [b, a],
    ] as const) {
      const node = this.#nodes.get(self)
      if (node !== undefined) this.#enqueue(node, () => tell(node, peer))
    }
  }

  #remove(self: string, reason: string): void {
    const node = this.#nodes.get(self)
    if (node === undefined) return
    node.open = false
    this.#nodes.delete(self)
    for (const pair of this.#pairs.values())
      if (pair.ends.includes(self)) this.#cut(pair, `${self} ${reason}`)
  }

  #enqueue(to: Node, run: () => void): void {
    this.#queue.push({ to, run })
    if (this.#manual || this.#scheduled) return
    this.#scheduled = true
    const round = () => {
      this.#scheduled = false
      this.pump()
    }
    this.#rounds = (this.#rounds + 1) % ROUNDS_MAX
    if (this.#rounds === 0) setTimeout(round, 0)
    else queueMicrotask(round)
  }

  pump(): number {
    const queue = this.#queue
    this.#queue = []
    for (const { to, run } of queue) if (to.open) run()
    return queue.length
  }
}

/**
 * Creates an in-memory network with the guarantees of a real one. A test can break its links.
 *
 * @example
 * const network = createMemoryNetwork()
 * const n1 = network.open('n1', { onPayload: (from, payload) => n1.send(from, payload), onDown: () => {} })
 */
export function createMemoryNetwork(options: MemoryNetworkOptions = {}): MemoryNetwork {
  return new Network(options)
}
