/** All messages between data servers. */
import type { ChainMessage } from './chain-messages.ts'
import { asChainId } from './ids.ts'

export type PeerMessage = ReplicaMessage | PubSubMessage

/** A message between two replicas of one group. A server passes it on without looking inside. */
export type ReplicaMessage = ChainMessage | EncodedMessage

/**
 * A message that its replication protocol has encoded itself, so that a new protocol needs no change to the
 * wire format. All servers of a cluster run the same protocol. The chain's messages are not wrapped like
 * this, because that would copy every value once more.
 */
export interface EncodedMessage {
  readonly type: 'encoded'
  readonly payload: Uint8Array
}

/** What a Redis client has published, for the subscribers at another server. No replica sees it. */
export interface PubSubMessage {
  readonly type: 'pubsub'
  readonly payload: Uint8Array
}

/** The chain id of a message that belongs to no chain, such as `pubsub`. */
export const NO_CHAIN = asChainId('')

export const isChainMessage = (message: PeerMessage): message is ChainMessage =>
  message.type !== 'encoded' && message.type !== 'pubsub'
