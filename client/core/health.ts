import type { Millis } from '../../protocol/ids.ts'
import { NO_CALL } from './events.ts'

/**
 * The state of the client's connection to a peer.
 * - `none`: the peer has not answered since the connection last broke, or has never answered.
 * - `doubted`: it has answered on this connection, but not since it was last suspected.
 * - `good`: it has answered on this connection, and has not been suspected since.
 */
type Contact = 'none' | 'doubted' | 'good'

interface Peer {
  contact: Contact
  /**
   * The peer's read latency, as a moving average over about eight answers. It is 0 before the first answer,
   * so that a new peer looks fastest and is tried soon.
   */
  latencyMs: number
  /** How much the latency varies, as TCP estimates it (RFC 6298). */
  deviationMs: number
  /** When the peer last replied to a request. */
  heardAtMs: number
  /** The id of the newest attempt that the peer has answered. */
  answeredCall: number
  /** When the peer last got a hedged read. */
  hedgedToAtMs: number
  suspectUntilMs: number
  /** Reads prefer other replicas until this time, even if the peer answers. */
  slowUntilMs: number
  /** For how long the peer was last avoided because it was slow, or 0. */
  slowPauseMs: number
}

/** A peer that was slow once is avoided for this fraction of `suspectMs`. */
const SLOW_PAUSE_FACTOR_MIN = 1 / 8
/** A peer that is slow again and again is avoided for up to this multiple of `suspectMs`. */
const SLOW_PAUSE_FACTOR_MAX = 4

/** Each moving average covers about this many answers. */
const OVERALL_LATENCY_SAMPLES = 64
const PEER_LATENCY_SAMPLES = 8
const DEVIATION_SAMPLES = 4

/** `latencyBoundMs` is this many times the latency, plus this many times its deviation (RFC 6298 uses 4). */
const BOUND_FACTORS = { latency: 3, deviation: 4 } as const

/**
 * Tracks each peer's latency, and which peers have failed or been slow recently. A *peer* is a server, named
 * by its id or by an address that was given to `connect`.
 */
export class ServerHealthTracker {
  /** The latency of reads at all peers together, as a moving average over about 64 answers, or 0. */
  readLatencyMs = 0
  readonly #suspectMs: number
  readonly #peers = new Map<string, Peer>()
  #nowMs: Millis | 0 = 0

  constructor(suspectMs: number) {
    this.#suspectMs = suspectMs
  }

  setNow(nowMs: Millis): void {
    this.#nowMs = nowMs
  }

  latencyMs(name: string): number {
    return this.#peers.get(name)?.latencyMs ?? 0
  }

  /** Returns the time within which this peer answers nearly every read, or 0 before its first answer. */
  latencyBoundMs(name: string): number {
    const peer = this.#peers.get(name)
    if (peer === undefined) return 0
    return BOUND_FACTORS.latency * peer.latencyMs + BOUND_FACTORS.deviation * peer.deviationMs
  }

  heardAtMs(name: string): number {
    return this.#peers.get(name)?.heardAtMs ?? Number.NEGATIVE_INFINITY
  }

  answeredCall(name: string): number {
    return this.#peers.get(name)?.answeredCall ?? NO_CALL
  }

  isSuspect(name: string): boolean {
    return (this.#peers.get(name)?.suspectUntilMs ?? 0) > this.#nowMs
  }

  /** Whether reads should go to another replica, because this one is suspect or has been slow. */
  isAvoided(name: string): boolean {
    const peer = this.#peers.get(name)
    return peer !== undefined && (peer.suspectUntilMs > this.#nowMs || peer.slowUntilMs > this.#nowMs)
  }

  /** Avoids this peer until it replies, or for a while, because its connection broke or it is silent. */
  suspect(name: string): void {
    const peer = this.#peer(name)
    peer.suspectUntilMs = this.#nowMs + this.#suspectMs
    if (peer.contact === 'good') peer.contact = 'doubted'
  }

  onDisconnected(name: string): void {
    this.suspect(name)
    this.#peer(name).contact = 'none'
  }

  contact(name: string): Contact {
    return this.#peers.get(name)?.contact ?? 'none'
  }

  /** Records that the peer has sent a map. So it is reachable, but it may still be unable to serve. */
  onMapReply(name: string): void {
    const peer = this.#peer(name)
    peer.suspectUntilMs = 0
    peer.contact = 'good'
  }

  /**
   * Avoids this peer for a while, because another replica has answered a hedged read first. The pause
   * doubles if the peer is slow again soon after the last pause.
   */
  markSlow(name: string): void {
    const peer = this.#peer(name)
    if (peer.slowUntilMs > this.#nowMs) return
    const isSlowAgain = peer.slowPauseMs > 0 && this.#nowMs < peer.slowUntilMs + 2 * this.#suspectMs
    peer.slowPauseMs = isSlowAgain
      ? Math.min(peer.slowPauseMs * 2, this.#suspectMs * SLOW_PAUSE_FACTOR_MAX)
      : this.#suspectMs * SLOW_PAUSE_FACTOR_MIN
    peer.slowUntilMs = this.#nowMs + peer.slowPauseMs
  }

  /**
   * Whether a hedged read may go to this peer. If so, the time is recorded. A suspect peer gets only one such
   * read per `pauseMs`. That shows whether it answers again, and adds little load if all replicas stall.
   */
  tryStartHedge(name: string, pauseMs: number): boolean {
    const peer = this.#peer(name)
    if (this.isSuspect(name) && this.#nowMs - peer.hedgedToAtMs < pauseMs) return false
    peer.hedgedToAtMs = this.#nowMs
    return true
  }

  /** Notes an answer to a read, `latencyMs` after the read was sent. */
  onReadReply(name: string, latencyMs: number, call = NO_CALL): void {
    const peer = this.#peer(name)
    this.#noteReply(peer, call)
    this.readLatencyMs += (latencyMs - this.readLatencyMs) / OVERALL_LATENCY_SAMPLES
    const errorMs = peer.latencyMs === 0 ? 0 : latencyMs - peer.latencyMs
    peer.deviationMs += (Math.abs(errorMs) - peer.deviationMs) / DEVIATION_SAMPLES
    peer.latencyMs = peer.latencyMs === 0 ? latencyMs : peer.latencyMs + errorMs / PEER_LATENCY_SAMPLES
  }

  /** Records that the peer is alive, because it sent some reply. `call` names the attempt, if it is known. */
  onReply(name: string, call = NO_CALL): void {
    this.#noteReply(this.#peer(name), call)
  }

  #noteReply(peer: Peer, call: number): void {
    if (call > peer.answeredCall) peer.answeredCall = call
    peer.suspectUntilMs = 0
    peer.contact = 'good'
    peer.heardAtMs = this.#nowMs
  }

  forget(name: string): void {
    this.#peers.delete(name)
  }

  #peer(name: string): Peer {
    let peer = this.#peers.get(name)
    if (peer === undefined) {
      peer = {
        contact: 'none',
        latencyMs: 0,
        deviationMs: 0,
        heardAtMs: Number.NEGATIVE_INFINITY,
        answeredCall: NO_CALL,
        hedgedToAtMs: Number.NEGATIVE_INFINITY,
        suspectUntilMs: 0,
        slowUntilMs: 0,
        slowPauseMs: 0,
      }
      this.#peers.set(name, peer)
    }
    return peer
  }
}
