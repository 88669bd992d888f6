/** All messages between data servers. */

import type { ChainMessage } from './chain-messages.ts'
import { asChainId, type Incarnation, type Millis, type ServerId } from './ids.ts'

export type PeerMessage = ReplicaMessage | PubSubMessage | HealthProbe | HealthProbeReply | WorkSign

/**
 * A message between two replicas of the same shard. The server delivers it to the replica without
 * interpreting it.
 */
export type ReplicaMessage = ChainMessage | OpaqueReplicationMessage

/**
 * A message of a replication protocol other than the chain's, such as Raft. The protocol encodes the bytes
 * itself, so that adding a protocol needs no change to the wire format. The bytes need not name the protocol,
 * because all servers of a cluster run the same one. The chain's messages are not wrapped like this, because
 * that would copy every value once more.
 */
export interface OpaqueReplicationMessage {
  readonly type: 'encoded'
  readonly payload: Uint8Array
}

/**
 * A message that has two uses. With `NO_CHAIN_ID`, it goes from one server's Redis listener to another's.
 * With the id of a chain, it carries what clients have published (`broadcast-messages.ts`).
 */
export interface PubSubMessage {
  readonly type: 'pubsub'
  readonly payload: Uint8Array
}

/**
 * Asks another server for a sign of life, and measures the round trip (docs/internals/health.md). It
 * belongs to no chain.
 */
export interface HealthProbe {
  readonly type: 'probe'
  /** The time on the clock of the server that sends the probe. The receiver only repeats it. */
  readonly sentAt: Millis
  /** Whether the probe had to wait behind bulk data. Its round trip then says nothing about the link. */
  readonly wasQueued: boolean
  /** Whether the sender has stopped hearing from the receiver. So both learn of a one-way failure. */
  readonly isUnheard: boolean
}

export interface HealthProbeReply {
  readonly type: 'probe-reply'
  /** The probe's own `sentAt`. */
  readonly sentAt: Millis
  /** Whether the probe or this reply had to wait behind bulk data. */
  readonly wasQueued: boolean
  /** The incarnation of the server that answers. */
  readonly incarnation: Incarnation
  /**
   * The wall clock of the server that answers. If absent, that server is left out when clocks are compared.
   */
  readonly clock?: WallClockReading
}

/**
 * A sign of life from a server whose event loop is blocked by long work, so that it answers no probes. It
 * belongs to no chain, and extends no lease. It names its sender, because it may come over a connection of
 * its own.
 */
export interface WorkSign {
  readonly type: 'work-sign'
  readonly server: ServerId
  /** The receiver ignores the sign unless this is the incarnation that it probes. */
  readonly incarnation: Incarnation
  /**
   * Set if the sender's event loop has run within the last second. The sender then answers on all its
   * connections, so the receiver may still close a connection that is silent.
   */
  readonly isResponsive?: true
}

export interface WallClockReading {
  readonly wallMs: Millis
  /**
   * The time since the clock last jumped or was outvoted. A clock is outvoted while most servers' clocks
   * disagree with it, and this time is then 0.
   */
  readonly trustedMs: Millis
}

/** The chain id of a message that belongs to no chain, such as `probe`. */
export const NO_CHAIN_ID = asChainId('')

export const isChainMessage = (message: PeerMessage): message is ChainMessage =>
  message.type !== 'encoded' &&
  message.type !== 'pubsub' &&
  message.type !== 'work-sign' &&
  !isHealthProbeOrReply(message)

export const isHealthProbeOrReply = (message: PeerMessage): message is HealthProbe | HealthProbeReply =>
  message.type === 'probe' || message.type === 'probe-reply'
