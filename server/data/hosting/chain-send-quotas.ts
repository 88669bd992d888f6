import type { ChainId, ServerId } from '../../../protocol/ids.ts'

interface Link {
  /** For each chain, the bytes of entries and snapshot pages that were sent and not yet confirmed. */
  readonly bytesInFlight: Map<ChainId, number>
  /** The sum of `bytesInFlight`. */
  bytes: number
  /** Chains that have more to send, the one that has waited longest first. */
  readonly waiting: Set<ChainId>
  /** The chain that `next` has just returned, or null. While chains are waiting, only this one may send. */
  nextSender: ChainId | null
}

/**
 * Shares the link between two servers fairly among their common chains. A link breaks when its queue is full,
 * so the chains have one common limit on the bytes in flight. While the total is below `bytesMax`, one more
 * message may be sent. Waiting chains are served round robin, one message each.
 */
export class ChainSendQuotas {
  readonly #bytesMax: number
  readonly #links = new Map<ServerId, Link>()
  /** The server to which each chain currently sends. */
  readonly #targets = new Map<ChainId, ServerId>()

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /**
   * Records how many unconfirmed bytes a chain has sent to server `to`. A chain sends entries to only one
   * server at a time, so its count for a previous target is dropped.
   */
  note(chain: ChainId, to: ServerId | null, bytes: number): void {
    const previousTarget = this.#targets.get(chain)
    if (previousTarget !== undefined && previousTarget !== to) this.#forget(previousTarget, chain)
    if (to === null) return
    const link = this.#link(to)
    this.#targets.set(chain, to)
    link.bytes += bytes - (link.bytesInFlight.get(chain) ?? 0)
    link.bytesInFlight.set(chain, bytes)
  }

  #forget(to: ServerId, chain: ChainId): void {
    const link = this.#link(to)
    this.#targets.delete(chain)
    link.bytes -= link.bytesInFlight.get(chain) ?? 0
    link.bytesInFlight.delete(chain)
    link.waiting.delete(chain)
  }

  #link(to: ServerId): Link {
    let link = this.#links.get(to)
    if (link === undefined) {
      link = { bytesInFlight: new Map(), bytes: 0, waiting: new Set(), nextSender: null }
      this.#links.set(to, link)
    }
    return link
  }

  /**
   * Whether a chain may send one more `append` with entries, or one more snapshot page. If not, the chain
   * waits until `next` returns it.
   */
  maySend(chain: ChainId, to: ServerId): boolean {
    const link = this.#link(to)
    const isNext = link.waiting.size === 0 || link.nextSender === chain
    link.nextSender = null
    if (isNext && link.bytes < this.#bytesMax) return true
    link.waiting.add(chain)
    return false
  }

  /** Ends the wait of a chain that may send now, and returns it. Returns null if there is none. */
  next(): ChainId | null {
    for (const link of this.#links.values()) {
      link.nextSender = null
      if (link.waiting.size === 0) continue
      const [chain] = link.waiting
      if (chain === undefined || link.bytes >= this.#bytesMax) continue
      link.waiting.delete(chain)
      link.nextSender = chain
      return chain
    }
    return null
  }
}
