/**
 * The interface of the transports, which are implemented in transport/. Here, a *node* is any named endpoint,
 * also a client. A *link* is the path between two nodes.
 */

import type { Principal } from './access.ts'
import { StoreError } from './errors.ts'
import { isValidNodeId } from './ids.ts'
import { withoutUrlLogin } from './url-login.ts'

const MEBIBYTE = 1024 * 1024

export interface Address {
  readonly host: string
  readonly port: number
}

export interface TransportLimits {
  /** Largest payload. `send` refuses a longer one, and a receiver treats it as a protocol error. */
  readonly frameBytesMax: number
  /**
   * The most bytes that may be queued for one peer. If more are queued, the link is closed. So a peer that
   * never reads cannot use unlimited memory.
   */
  readonly queueBytesMax: number
}

/**
 * The default limits. A frame may be several times as large as the largest value (8 MiB), because messages to
 * one peer are sent in batches.
 */
export const TRANSPORT_LIMITS: TransportLimits = {
  frameBytesMax: 64 * MEBIBYTE,
  queueBytesMax: 64 * MEBIBYTE,
}

/**
 * Carries payloads between named nodes. While a link is up, payloads from one node to another arrive in
 * order. When it breaks, all payloads in flight may be lost. Nothing is ever reordered or duplicated.
 */
export interface Transport {
  /** The name of this node. */
  readonly self: string
  /**
   * Queues one payload, which the caller must not modify afterwards. Everything queued for one peer in one
   * iteration of the event loop is sent in one socket write, at the end of the iteration or at `flush`.
   *
   * @returns false, and drops the payload, if the peer is unknown, the payload is too long or the link's
   * queue is full. A full queue also breaks the link, so that a peer never sees a gap without an `onDown`.
   * True does not guarantee delivery: only a reply shows that a payload has arrived.
   */
  send(to: string, payload: Uint8Array): boolean
  /**
   * Returns how many bytes are queued for this peer. A sender uses it for backpressure, so that the link does
   * not break.
   */
  waitingBytes(to: string): number
  /**
   * Returns how many bytes have arrived over the current link from a peer that has dialled us,
   * including those of an incomplete payload. Absent if the transport cannot tell.
   */
  receivedBytes?(from: string): number
  /** Notes that long work keeps a peer from answering, so that its link does not count as dead. */
  excuseSilence?(peer: string): void
  /** Pauses or resumes reading from a peer that has dialled us. Absent if the transport cannot pause. */
  setPaused?(peer: string, isPaused: boolean): void
  /**
   * Closes the link from a peer that has sent a malformed payload. Use it if the error is found after
   * `onPayload` has returned. Unlike the other methods, this one may call the event handlers
   * (`onProtocolError`, `onDown`) before it returns.
   */
  refuse?(peer: string, reason: string): void
  /** Sends the queued payloads now, without waiting for the end of the iteration. */
  flush(): void
  /**
   * Sets the address of a peer; null removes the address and closes the link. The nats and memory transports
   * need no addresses. Over tcp, a peer named `@...` means any node at that address, so a client can reach a
   * server whose id it does not know yet.
   */
  setAddress(peer: string, address: Address | null): void
  /**
   * Ends the link to a peer named `@...` without an event, and keeps its address. If the node that has
   * answered there is known under its id at the same address, and was never dialled, the connection becomes
   * the link to that node. It may then still deliver answers to earlier payloads. It is closed if nothing is
   * sent to the node within a few seconds. Absent if the transport has no such peers.
   */
  release?(alias: string): void
  /** Returns the name under which a peer knows this node. It is `self`, except after `release`. */
  ownIdAt?(peer: string): string
  /**
   * Sends the queued payloads to the peers that are still reading, and then closes every link and socket. No
   * event is emitted afterwards.
   */
  close(): PromiseLike<void>
}

/** Says where an accepted connection comes from, and who has logged in on it. */
export interface PeerOrigin {
  /** The peer's address and port. */
  readonly remote: string
  readonly principal: Principal
}

/** Why two nodes refuse each other: authentication has failed, or they have no protocol version in common. */
export type HandshakeRefusal = 'UNAUTHENTICATED' | 'INCOMPATIBLE_VERSION'

/**
 * The events of a transport. Only the method `refuse` may emit an event before it returns, so a handler may
 * call all other methods freely.
 */
export interface TransportEvents {
  /**
   * Delivers a payload. It may be a view of a larger buffer: copy any part that you keep for long, and never
   * modify it.
   *
   * A handler throws `FrameError` if the payload is malformed. Only this link is then broken
   * (`onProtocolError`, `onDown`). Any other error is a bug and ends the process.
   *
   * `principal` is the authenticated sender, or `UNRESTRICTED_PRINCIPAL` if authentication is off.
   */
  onPayload(from: string, payload: Uint8Array, principal: Principal): void
  /**
   * True promises that nothing refers to a payload's memory once `onPayload` has returned. The transport may
   * then overwrite that memory. Default: false, and a payload never changes.
   */
  readonly borrowsPayloads?: boolean
  /**
   * A link to or from this peer broke, and everything in flight may be lost. The event repeats while messages
   * for the peer cannot be sent.
   *
   * `isRefused` is true if nobody listens at the peer's address or subject. Its process has then most likely
   * ended. This is not certain, because a firewall may refuse connections, too.
   */
  onDown(peer: string, reason: string, isRefused?: boolean): void
  /** A link to or from this peer is up. `origin` is given if the peer has dialled us over tcp. */
  onUp?(peer: string, origin?: PeerOrigin): void
  /**
   * A link to this peer was refused, and `onDown` follows. A retry succeeds only after a change of
   * configuration or version.
   *
   * `isProved` is true if the peer has first shown a certificate of the cluster's own CA. Otherwise the peer
   * may be anybody, and its refusal says nothing about the other peers.
   */
  onRefused?(peer: string, reason: string, code: HandshakeRefusal, isProved?: boolean): void
  /**
   * This peer has refused a user's password, and `onRefused` follows. None of the payloads that have waited
   * for the login was sent, and none will be.
   */
  onLoginRefused?(peer: string, reason: string): void
  /**
   * A peer has sent malformed bytes, or bytes meant for another node. The link was closed, so the
   * handler only needs to log it.
   */
  onProtocolError?(remote: string, reason: string): void
}

/** @throws {StoreError} `BAD_ARGUMENT` if the name is not valid in every transport. */
export function checkClusterNodeOrSiteName(what: 'cluster' | 'node' | 'site', name: string): void {
  if (isValidNodeId(name)) return
  throw new StoreError(
    'BAD_ARGUMENT',
    `${what} name ${JSON.stringify(withoutUrlLogin(name))}: use 1 to 64 letters, digits, "_" or "-"`,
  )
}
