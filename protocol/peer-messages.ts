/** All messages between data servers. */
import type { ChainMessage } from './chain-messages.ts'
import { asChainId } from './ids.ts'

export type PeerMessage = ReplicaMessage | PubSubMessage

/**
 * A message between two replicas of the same shard. The server delivers it to the replica without
 * interpreting it.
 */
export type ReplicaMessage = ChainMessage | EncodedMessage

/**
 * A message of a replication protocol other than the chain's, such as Raft. The protocol encodes the bytes
 * itself, so that adding a protocol needs no change to the wire format. The bytes need not name the protocol,
 * because all servers of a cluster run the same one. The chain's messages are not wrapped like this, because
 * that would copy every value once more.
 */
export interface EncodedMessage {
  readonly type: 'encoded'
  readonly payload: Uint8Array
}

/**
 * Carries what a Redis client has sent with PUBLISH to the subscribers at another server. It is not
 * replicated, and belongs to no chain.
 */
export interface PubSubMessage {
  readonly type: 'pubsub'
  readonly payload: Uint8Array
}

/** The chain id of a message that belongs to no chain, such as `pubsub`. */
export const NO_CHAIN = asChainId('')

export const isChainMessage = (message: PeerMessage): message is ChainMessage =>
  message.type !== 'encoded' && message.type !== 'pubsub'
