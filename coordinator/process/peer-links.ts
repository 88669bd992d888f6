/**
 * Batches the messages to other coordinators. At the end of an event loop iteration, each peer gets one
 * payload, or several if one would be too large.
 */

import type { Transport } from '../../protocol/transport.ts'
import { raftEntryBytes } from '../raft/entry.ts'
import type { RaftMemberId } from '../raft/ids.ts'
import {
  type CoordinatorMessage,
  type CoordinatorPayloadHeader,
  coordinatorMessageToArray,
  encodeCoordinatorMessageBatch,
} from './peer-messages.ts'

/**
 * A batch is sent at once when it reaches this size. Its last message may take it beyond this size, but even
 * the largest message leaves it below the transport's limit.
 */
const FULL_BATCH_BYTES = 4 * 1024 * 1024

// Rough sizes of the fields around a command or a chunk. They only decide when a batch is full.
const MESSAGE_OVERHEAD_BYTES = 64
const FORWARD_OVERHEAD_BYTES = 16
const ENTRY_OVERHEAD_BYTES = 24

/** The messages that are queued for one peer. */
interface Batch {
  /** Each message, as `coordinatorMessageToArray` encodes it. */
  arrays: unknown[][]
  estimatedBytes: number
}

export class CoordinatorPeerLinks {
  readonly #transport: Transport
  readonly #headerFor: (to: RaftMemberId) => CoordinatorPayloadHeader
  readonly #batches = new Map<RaftMemberId, Batch>()
  /** Peers whose link was down when we sent to them, so that the transport dropped the payload. */
  readonly #unreachedPeers = new Set<RaftMemberId>()

  constructor(transport: Transport, headerFor: (to: RaftMemberId) => CoordinatorPayloadHeader) {
    this.#transport = transport
    this.#headerFor = headerFor
  }

  /** Queues a message. It is sent by the next `flush`, or earlier if its batch is full. */
  send(to: RaftMemberId, message: CoordinatorMessage): void {
    let batch = this.#batches.get(to)
    if (batch === undefined) {
      batch = { arrays: [], estimatedBytes: 0 }
      this.#batches.set(to, batch)
    }
    batch.arrays.push(coordinatorMessageToArray(message))
    batch.estimatedBytes += estimateMessageBytes(message)
    if (batch.estimatedBytes >= FULL_BATCH_BYTES) this.#sendBatch(to, batch)
  }

  /**
   * Sends all queued messages.
   * @returns the peers for which a message was dropped since the last flush.
   */
  flush(): RaftMemberId[] {
    for (const [to, batch] of this.#batches) if (batch.arrays.length > 0) this.#sendBatch(to, batch)
    this.#transport.flush()
    const unreached = [...this.#unreachedPeers]
    this.#unreachedPeers.clear()
    return unreached
  }

  #sendBatch(to: RaftMemberId, batch: Batch): void {
    const { ensembleId, directories } = this.#headerFor(to)
    if (!this.#transport.send(to, encodeCoordinatorMessageBatch(ensembleId, batch.arrays, directories)))
      this.#unreachedPeers.add(to)
    batch.arrays = []
    batch.estimatedBytes = 0
  }
}

function estimateMessageBytes(peerMessage: CoordinatorMessage): number {
  if (peerMessage.type === 'forward') return FORWARD_OVERHEAD_BYTES + peerMessage.command.length
  if (peerMessage.type !== 'raft') return MESSAGE_OVERHEAD_BYTES
  const { message } = peerMessage
  if (message.type === 'snapshot-chunk') return MESSAGE_OVERHEAD_BYTES + message.bytes.length
  if (message.type !== 'append-entries') return MESSAGE_OVERHEAD_BYTES
  return message.entries.reduce(
    (bytes, entry) => bytes + ENTRY_OVERHEAD_BYTES + raftEntryBytes(entry),
    MESSAGE_OVERHEAD_BYTES,
  )
}
