/** The interface of the transports that carry payloads between nodes. Their sockets are in transport/. */

import type { Principal } from './access.ts'
import { StoreError } from './errors.ts'
import { isNodeId } from './ids.ts'

const MEBIBYTE = 1024 * 1024

export interface Address {
  readonly host: string
  readonly port: number
}

export interface TransportLimits {
  /** Largest payload. `send` refuses a longer one, and a receiver treats it as a protocol error. */
  readonly frameBytesMax: number
  /**
   * Bytes that may wait for one peer. Above it the link breaks, so that a peer that never reads costs no
   * more.
   */
  readonly queueBytesMax: number
}

/**
 * A frame can hold the largest value (8 MiB) several times, because it carries the messages of a whole iteration.
 */
export const TRANSPORT_LIMITS: TransportLimits = {
  frameBytesMax: 64 * MEBIBYTE,
  queueBytesMax: 64 * MEBIBYTE,
}

/**
 * Carries payloads between named nodes. While a link is up, it is FIFO for each ordered pair. A break may
 * lose everything. Nothing is ever reordered or duplicated.
 */
export interface Transport {
  readonly self: string
  /**
   * Queues one frame payload, which the caller must not write to again. Everything queued for one peer in one
   * iteration of the event loop leaves in one socket write, at the end of the iteration or at `flush`.
   *
   * @returns false, and drops the payload, if the peer is unknown, the payload is too long or the link's
   * queue is full. A full queue also breaks the link, so that a peer never sees a gap without an `onDown`.
   * True promises nothing: only a reply tells that a payload has arrived.
   */
  send(to: string, payload: Uint8Array): boolean
  /** Returns how many bytes wait for this peer. A sender can hold back, so that the link does not break. */
  waitingBytes(to: string): number
  /**
   * Returns the version of the protocol that was agreed with a peer. Until the peer has been heard, it is the
   * oldest version of this build.
   */
  versionOf(peer: string): number
  /** Stops or resumes reading from a peer that has dialled us. Absent: this network cannot do that. */
  setPaused?(peer: string, isPaused: boolean): void
  /**
   * Breaks the link from a peer, as a `FrameError` from `onPayload` would: for a payload that is handled
   * later. Unlike other methods, it may call `onProtocolError` and `onDown` before it returns.
   */
  refuse?(peer: string, reason: string): void
  /** Writes what this iteration has queued now, for a runtime that drains its outbox once per iteration. */
  flush(): void
  /**
   * Sets where a peer can be dialled; null forgets it and closes the link. nats and memory need no addresses.
   * Over tcp, a peer named `@...` stands for whoever listens there. So a client reaches a server whose id it
   * does not know yet.
   */
  setAddress(peer: string, address: Address | null): void
  /** Writes what is queued if the peers still read, and closes every link and handle. No event follows. */
  close(): PromiseLike<void>
}

/** Why two nodes refuse each other: one has not proved who it is, or they have no version in common. */
export type Refusal = 'UNAUTHENTICATED' | 'INCOMPATIBLE_VERSION'

/**
 * Events of a transport. They never come from inside one of its own methods, so a handler may use the
 * transport freely.
 */
export interface TransportEvents {
  /**
   * `payload` may be a view of a larger buffer: copy any part that you keep for long. Nobody writes to it.
   *
   * A handler throws `FrameError` if the payload is malformed. The link is then broken (`onProtocolError`,
   * `onDown`), and nothing else suffers. Any other error is a bug and ends the process.
   *
   * `principal` has proved to be the sender. It is `ANYBODY` if no proof is asked for.
   */
  onPayload(from: string, payload: Uint8Array, principal: Principal): void
  /**
   * A link to or from this peer broke, and everything in flight may be lost. It is repeated while messages
   * for the peer cannot leave.
   */
  onDown(peer: string, reason: string): void
  /** A link to or from this peer is up. */
  onUp?(peer: string): void
  /**
   * A link to this peer cannot be made. `onDown` follows. Another try helps only after somebody has changed
   * something.
   */
  onRefused?(peer: string, reason: string, code: Refusal): void
  /**
   * Somebody has sent bytes that are not ours, or not for us. The connection was closed. One line in the log
   * is enough.
   */
  onProtocolError?(remote: string, reason: string): void
}

/** @throws {StoreError} `BAD_ARGUMENT`: a name that some transport could not carry. */
export function checkNodeName(what: 'cluster' | 'node', name: string): void {
  if (isNodeId(name)) return
  throw new StoreError(
    'BAD_ARGUMENT',
    `${what} name ${JSON.stringify(name)}: use 1 to 64 letters, digits, "_" or "-"`,
  )
}
