import type { Millis } from '../../protocol/ids.ts'

interface Peer {
  /**
   * The peer's read latency, as a moving average over about eight answers. It is 0 before the first answer,
   * so that a new replica looks fastest and is tried soon.
   */
  latencyMs: number
  suspectUntilMs: number
}

/** Tracks each peer's latency, and which peers have failed recently. */
export class Health {
  readonly #suspectMs: number
  readonly #peers = new Map<string, Peer>()
  #nowMs: Millis | 0 = 0

  constructor(suspectMs: number) {
    this.#suspectMs = suspectMs
  }

  setNow(nowMs: Millis): void {
    this.#nowMs = nowMs
  }

  latencyMs(peer: string): number {
    return this.#peers.get(peer)?.latencyMs ?? 0
  }

  isSuspect(peer: string): boolean {
    return (this.#peers.get(peer)?.suspectUntilMs ?? 0) > this.#nowMs
  }

  /** Avoids this peer for a while, because its connection broke or a request to it timed out. */
  suspect(peer: string): void {
    this.#peer(peer).suspectUntilMs = this.#nowMs + this.#suspectMs
  }

  /** Notes an answer to a read, `latencyMs` after the read was sent. */
  answered(name: string, latencyMs: number): void {
    const peer = this.#peer(name)
    peer.suspectUntilMs = 0
    peer.latencyMs = peer.latencyMs === 0 ? latencyMs : peer.latencyMs + (latencyMs - peer.latencyMs) / 8
  }

  /** Records that the peer is alive, because it sent some reply. */
  heard(peer: string): void {
    const found = this.#peers.get(peer)
    if (found !== undefined) found.suspectUntilMs = 0
  }

  forget(peer: string): void {
    this.#peers.delete(peer)
  }

  #peer(name: string): Peer {
    let peer = this.#peers.get(name)
    if (peer === undefined) {
      peer = { latencyMs: 0, suspectUntilMs: 0 }
      this.#peers.set(name, peer)
    }
    return peer
  }
}
