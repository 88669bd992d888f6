import type { ChainId, ServerId } from '../../protocol/ids.ts'

interface Link {
  /** Entries and pages that this chain has sent and the other end has not confirmed. */
  readonly onWay: Map<ChainId, number>
  bytes: number
  /** Chains that have more to send, the one that has waited longest first. */
  readonly waiting: Set<ChainId>
  /** The only chain that may send while others wait. */
  entitled: ChainId | null
}

/**
 * Lets all chains that two servers share use one link fairly. The link breaks when its queue is full, so the
 * chains share a bound on what is on the way. Below `bytesMax`, one more message may follow, and chains that
 * have something to send take turns, one message each.
 */
export class LinkShares {
  readonly #bytesMax: number
  readonly #links = new Map<ServerId, Link>()
  /** The server to which each chain has sent what is on the way. */
  readonly #targets = new Map<ChainId, ServerId>()

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Notes how much of this chain is on the way to this server. Nothing is on the way to any other one. */
  note(chain: ChainId, to: ServerId | null, bytes: number): void {
    const before = this.#targets.get(chain)
    if (before !== undefined && before !== to) this.#forget(before, chain)
    if (to === null) return
    const link = this.#link(to)
    this.#targets.set(chain, to)
    link.bytes += bytes - (link.onWay.get(chain) ?? 0)
    link.onWay.set(chain, bytes)
  }

  #forget(to: ServerId, chain: ChainId): void {
    const link = this.#link(to)
    this.#targets.delete(chain)
    link.bytes -= link.onWay.get(chain) ?? 0
    link.onWay.delete(chain)
    link.waiting.delete(chain)
  }

  #link(to: ServerId): Link {
    let link = this.#links.get(to)
    if (link === undefined) {
      link = { onWay: new Map(), bytes: 0, waiting: new Set(), entitled: null }
      this.#links.set(to, link)
    }
    return link
  }

  /**
   * Whether a chain may send one more message with entries, or one more page. If not, `next` names the chain
   * once it may.
   */
  maySend(chain: ChainId, to: ServerId): boolean {
    const link = this.#link(to)
    const isNext = link.waiting.size === 0 || link.entitled === chain
    link.entitled = null
    if (isNext && link.bytes < this.#bytesMax) return true
    link.waiting.add(chain)
    return false
  }

  /** Returns a chain that has waited and may send now; null if there is none, or no room. */
  next(): ChainId | null {
    for (const link of this.#links.values()) {
      link.entitled = null
      if (link.waiting.size === 0) continue
      const [chain] = link.waiting
      if (chain === undefined || link.bytes >= this.#bytesMax) continue
      link.waiting.delete(chain)
      link.entitled = chain
      return chain
    }
    return null
  }
}
