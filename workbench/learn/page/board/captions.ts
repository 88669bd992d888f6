/**
 * Names the function that handles each message, its file, and what the papers say about it. A test checks
 * that the functions exist.
 */
import type { DisplayedMessagePlane } from './view.ts'

interface HandlerCaption {
  readonly handler: string
  readonly file: string
  /** The sections of papers, or the file of our docs, that explain the handler. */
  readonly paper: string | null
}

const caption = (handler: string, file: string, paper: string | null = null): HandlerCaption => ({
  handler,
  file,
  paper,
})

const DOWNSTREAM_FILE = 'chain/link-downstream.ts'
const UPSTREAM_FILE = 'chain/link-upstream.ts'
const READ_PATH_FILE = 'chain/read-path.ts'
const BARRIER_FILE = 'chain/barrier.ts'
const ELECTION_FILE = 'coordinator/raft/election.ts'

export const MESSAGE_HANDLER_CAPTIONS: Readonly<
  Record<DisplayedMessagePlane, Readonly<Record<string, HandlerCaption>>>
> = {
  chain: {
    'link-request': caption('onLinkRequest', DOWNSTREAM_FILE, 'CRAQ §2.2, Chain Replication §3.3'),
    'link-accept': caption('onLinkAccept', UPSTREAM_FILE, 'Chain Replication §3.3'),
    append: caption('onAppend', UPSTREAM_FILE, 'CRAQ §2.3'),
    ack: caption('onAck', DOWNSTREAM_FILE, 'CRAQ §2.3'),
    'snapshot-page': caption('onSnapshotPage', UPSTREAM_FILE, 'CRAQ §5.2'),
    'snapshot-range': caption('onSnapshotReply', 'chain/recovery/snapshot-outgoing.ts', 'CRAQ §5.2'),
    'snapshot-ack': caption('onSnapshotReply', 'chain/recovery/snapshot-outgoing.ts', 'CRAQ §5.2'),
    'version-query': caption('onVersionQuery', READ_PATH_FILE, 'CRAQ §2.3'),
    'version-reply': caption('onVersionReply', READ_PATH_FILE, 'CRAQ §2.3'),
    barrier: caption('onReadBarrier', BARRIER_FILE, 'docs/internals/leases.md'),
    'barrier-reply': caption('onReadBarrierReply', BARRIER_FILE, 'docs/internals/leases.md'),
    config: caption('onConfig', 'chain/configuration.ts', 'Chain Replication §3'),
    'abd-query': caption('onQuery', 'workbench/protocols/abd/core/replica.ts'),
    'abd-store': caption('onStoreRequest', 'workbench/protocols/abd/core/replica.ts'),
    'abd-answer': caption('onQueryAnswer', 'workbench/protocols/abd/core/operations.ts'),
    'abd-ack': caption('onStoreAck', 'workbench/protocols/abd/core/operations.ts'),
    'config-request': caption('passesEpochFence', 'chain/step.ts', 'docs/internals/failover.md'),
  },
  client: {
    write: caption('onWrite', 'chain/write-path.ts', 'CRAQ §2.3'),
    read: caption('onRead', READ_PATH_FILE, 'CRAQ §2.3'),
    'map-request': caption('onMessage', 'server/data/clients/native-listener.ts'),
    'status-request': caption('onMessage', 'server/data/clients/native-listener.ts'),
    'write-reply': caption('completeRequest', 'client/core/attempts.ts'),
    'read-reply': caption('completeRequest', 'client/core/attempts.ts'),
    failed: caption('backOffBeforeRetry', 'client/core/attempts.ts'),
    'map-reply': caption('mergeClusterMap', 'client/core/map-refresh.ts'),
    'status-reply': caption('completeRequest', 'client/core/attempts.ts'),
  },
  raft: {
    'pre-vote-request': caption('onPreVoteRequest', ELECTION_FILE, 'Raft thesis §9.6'),
    'pre-vote-reply': caption('onPreVoteReply', ELECTION_FILE, 'Raft thesis §9.6'),
    'vote-request': caption('onVoteRequest', ELECTION_FILE, 'Raft §5.2, §5.4.1'),
    'vote-reply': caption('onVoteReply', ELECTION_FILE, 'Raft §5.2'),
    'append-entries': caption('onAppendEntries', 'coordinator/raft/acceptance.ts', 'Raft §5.3'),
    'append-reply': caption('onAppendReply', 'coordinator/raft/replication.ts', 'Raft §5.3'),
    'snapshot-chunk': caption('onSnapshotChunk', 'coordinator/raft/snapshot.ts', 'Raft §7'),
    'snapshot-reply': caption('onSnapshotReply', 'coordinator/raft/snapshot.ts', 'Raft §7'),
    'read-index-request': caption('onReadIndexRequest', 'coordinator/raft/read-index.ts', 'Raft §8'),
    'read-index-reply': caption('onReadIndexReply', 'coordinator/raft/read-index.ts', 'Raft §8'),
    'timeout-now': caption('onTimeoutNow', ELECTION_FILE, 'Raft thesis §3.10'),
    forward: caption('onPropose', 'coordinator/raft/replication.ts', 'Raft §5.3'),
    rejected: caption('onPayload', 'coordinator/process/member.ts'),
    heard: caption('onPayload', 'coordinator/process/member.ts', 'ZooKeeper §2.3'),
  },
  zookeeper: {
    request: caption('onData', 'coordinator/zookeeper/client-connection.ts', 'ZooKeeper §4'),
    reply: caption('#onPacket', 'client/coordinator/session.ts', 'ZooKeeper §2.3'),
  },
}

const ZOOKEEPER_REPLY_KINDS = ['connected', 'reply', 'pong', 'watch-event']

/**
 * The functions that the caption names when an event comes from a timer or a disk, and not from a message.
 */
export const TIMER_AND_DISK_HANDLER_CAPTIONS = {
  disk: caption('recordDurablePosition', 'chain/commit.ts', 'CRAQ §2.3, docs/internals/chain.md'),
  server: caption('onTick', 'chain/step.ts', 'docs/internals/chain.md'),
  coordinator: caption('onElectionTick', ELECTION_FILE, 'Raft §5.2'),
} as const

export function findHandlerCaption(plane: DisplayedMessagePlane, kind: string): HandlerCaption | null {
  if (plane === 'zookeeper')
    return (
      MESSAGE_HANDLER_CAPTIONS.zookeeper[ZOOKEEPER_REPLY_KINDS.includes(kind) ? 'reply' : 'request'] ?? null
    )
  return MESSAGE_HANDLER_CAPTIONS[plane][kind] ?? null
}
