/**
 * Names the function that handles each message, its file, and what the papers say about it. A test checks
 * that the functions exist.
 */
import type { DisplayedMessagePlane } from './view.ts'

interface Handler {
  readonly handler: string
  readonly file: string
  readonly paper: string | null
}

const of = (handler: string, file: string, paper: string | null = null): Handler => ({ handler, file, paper })

const DOWN = 'chain/link-downstream.ts'
const UP = 'chain/link-upstream.ts'
const READS = 'chain/read-path.ts'
const BARRIER = 'chain/barrier.ts'
const ELECTION = 'coordinator/raft/election.ts'

export const MESSAGE_HANDLER_CAPTIONS: Readonly<
  Record<DisplayedMessagePlane, Readonly<Record<string, Handler>>>
> = {
  chain: {
    'link-request': of('onLinkRequest', DOWN, 'CRAQ §2.2, Chain Replication §3.3'),
    'link-accept': of('onLinkAccept', UP, 'Chain Replication §3.3'),
    append: of('onAppend', UP, 'CRAQ §2.3'),
    ack: of('onAck', DOWN, 'CRAQ §2.3'),
    'snapshot-page': of('onSnapshotPage', UP, 'CRAQ §5.2'),
    'snapshot-range': of('onSnapshotReply', 'chain/recovery/snapshot-outgoing.ts', 'CRAQ §5.2'),
    'snapshot-ack': of('onSnapshotReply', 'chain/recovery/snapshot-outgoing.ts', 'CRAQ §5.2'),
    'version-query': of('onVersionQuery', READS, 'CRAQ §2.3'),
    'version-reply': of('onVersionReply', READS, 'CRAQ §2.3'),
    barrier: of('onReadBarrier', BARRIER, 'docs/internals/leases.md'),
    'barrier-reply': of('onReadBarrierReply', BARRIER, 'docs/internals/leases.md'),
    config: of('onConfig', 'chain/configuration.ts', 'Chain Replication §3'),
    'abd-query': of('onQuery', 'workbench/protocols/abd/core/replica.ts'),
    'abd-store': of('onStoreRequest', 'workbench/protocols/abd/core/replica.ts'),
    'abd-answer': of('onQueryAnswer', 'workbench/protocols/abd/core/operations.ts'),
    'abd-ack': of('onStoreAck', 'workbench/protocols/abd/core/operations.ts'),
    'config-request': of('passesEpochFence', 'chain/step.ts', 'docs/internals/failover.md'),
  },
  client: {
    write: of('onWrite', 'chain/write-path.ts', 'CRAQ §2.3'),
    read: of('onRead', READS, 'CRAQ §2.3'),
    'map-request': of('onMessage', 'server/data/clients/native-listener.ts'),
    'status-request': of('onMessage', 'server/data/clients/native-listener.ts'),
    'write-reply': of('completeRequest', 'client/core/attempts.ts'),
    'read-reply': of('completeRequest', 'client/core/attempts.ts'),
    failed: of('backOffBeforeRetry', 'client/core/attempts.ts'),
    'map-reply': of('mergeClusterMap', 'client/core/map-refresh.ts'),
    'status-reply': of('completeRequest', 'client/core/attempts.ts'),
  },
  raft: {
    'pre-vote-request': of('onPreVoteRequest', ELECTION, 'Raft thesis §9.6'),
    'pre-vote-reply': of('onPreVoteReply', ELECTION, 'Raft thesis §9.6'),
    'vote-request': of('onVoteRequest', ELECTION, 'Raft §5.2, §5.4.1'),
    'vote-reply': of('onVoteReply', ELECTION, 'Raft §5.2'),
    'append-entries': of('onAppendEntries', 'coordinator/raft/acceptance.ts', 'Raft §5.3'),
    'append-reply': of('onAppendReply', 'coordinator/raft/replication.ts', 'Raft §5.3'),
    'snapshot-chunk': of('onSnapshotChunk', 'coordinator/raft/snapshot.ts', 'Raft §7'),
    'snapshot-reply': of('onSnapshotReply', 'coordinator/raft/snapshot.ts', 'Raft §7'),
    'read-index-request': of('onReadIndexRequest', 'coordinator/raft/read-index.ts', 'Raft §8'),
    'read-index-reply': of('onReadIndexReply', 'coordinator/raft/read-index.ts', 'Raft §8'),
    'timeout-now': of('onTimeoutNow', ELECTION, 'Raft thesis §3.10'),
    forward: of('onPropose', 'coordinator/raft/replication.ts', 'Raft §5.3'),
    rejected: of('onPayload', 'coordinator/process/member.ts'),
    heard: of('onPayload', 'coordinator/process/member.ts', 'ZooKeeper §2.3'),
  },
  zookeeper: {
    request: of('onData', 'coordinator/zookeeper/client-connection.ts', 'ZooKeeper §4'),
    reply: of('#onPacket', 'client/coordinator/session.ts', 'ZooKeeper §2.3'),
  },
}

const REPLIES = ['connected', 'reply', 'pong', 'watch-event']

/**
 * The functions that the caption names when an event comes from a timer or a disk, and not from a message.
 */
export const TIMER_AND_DISK_HANDLER_CAPTIONS = {
  disk: of('recordDurablePosition', 'chain/commit.ts', 'CRAQ §2.3, docs/internals/chain.md'),
  server: of('onTick', 'chain/step.ts', 'docs/internals/chain.md'),
  coordinator: of('onElectionTick', ELECTION, 'Raft §5.2'),
} as const

export function findHandlerCaption(plane: DisplayedMessagePlane, kind: string): Handler | null {
  if (plane === 'zookeeper')
    return MESSAGE_HANDLER_CAPTIONS.zookeeper[REPLIES.includes(kind) ? 'reply' : 'request'] ?? null
  return MESSAGE_HANDLER_CAPTIONS[plane][kind] ?? null
}
