/**
 * The limits that each page states, by the file that defines them. `{NAME}` stands for the value of that
 * constant, in the unit that follows. When a page states another limit, add a piece of its sentence here.
 */
export const STATED_LIMITS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  'README.md': {
    'protocol/limits.ts': [
      'key | 1 to {KEY_BYTES_MAX} bytes',
      'value | up to {VALUE_BYTES_MAX} MiB',
      '`transaction` | {COMMAND_KEY_BYTES_MAX} MiB, each counted as at least {COUNTED_KEY_BYTES_MIN} bytes',
    ],
    'chain/limits.ts': ['{dirtyEntriesMax} or {dirtyBytesMax} MiB, then `OVERLOADED`'],
    'client/arguments.ts': ['with retries | up to {TIMEOUT_MS_MAX} minutes'],
    'client/connect.ts': ['{TIMEOUT_MS} seconds by default'],
    'protocol/timers.ts': ['differ by less than {DRIFT_BOUND}%'],
  },
  'docs/CHANGEFEED.md': {
    'chain/limits.ts': ['changes or {changesPageBytes} MiB)', 'keeps the newest {retainedBytesMax} MiB'],
    'client/chain-feed.ts': ['a page ({PAGE_CHANGES} changes'],
  },
  'docs/COORDINATOR.md': {
    'coordinator/raft/limits.ts': [
      'chunks of {snapshotChunkBytesMax} KiB',
      'at most {retainedEntriesMax} entries or {retainedBytesMax} MiB',
    ],
    'coordinator/znodes/limits.ts': [
      'delete at most {reapedPerCheckMax} at a time',
      'bytes | {watchMemoryMax} MiB',
      'or {pendingBytesPause} MiB | its socket',
      'multiRead | {multiReadBytesMax} MiB',
    ],
    'coordinator/znodes/tree.ts': ['its data and {ZNODE_BYTES} bytes'],
    'coordinator/znodes/watches.ts': ['its path and {WATCH_BYTES} bytes'],
    'protocol/zookeeper/frames.ts': ['at most {PACKET_BYTES_MOST}, the same'],
    'coordinator/process/listener-limits.ts': [
      'sessions of the ensemble | {SESSIONS_MAX};',
      'after {SLOW_CLIENT_MS} s without progress',
      'ticks and at least {LONG_SESSION_MS} s',
    ],
    'coordinator/process/leader-duties.ts': ['given up after {RECONFIG_PATIENCE_MS} s'],
    'coordinator/process/snapshot-taker.ts': ['after {SNAPSHOT_ENTRIES} entries or {SNAPSHOT_BYTES} MiB'],
    'coordinator/zookeeper/client-connection.ts': [
      'has not read | {OUTPUT_PAUSE_BYTES} MiB | its socket is not read; at {OUTPUT_BYTES_MAX} MiB',
    ],
    'coordinator/zookeeper/service.ts': [
      'first packet | {GREETING_MS} s',
      'with a secret after {TRIAL_MS} s',
    ],
    'coordinator/zookeeper/places.ts': ['of all addresses | {UNAUTHENTICATED_MAX},'],
  },
  'docs/ERRORS.md': {
    'chain/limits.ts': ['for one session ({sessionResultsMax}', 'slower than {retainedBytesMax} MiB'],
    'client/connect.ts': ['{TIMEOUT_MS} seconds by default'],
    'protocol/limits.ts': [
      'key above {KEY_BYTES_MAX} KiB',
      'values above {VALUE_BYTES_MAX} MiB',
      'an answer above {READ_BYTES_MAX} MiB',
    ],
  },
  'docs/NATS.md': {
    'protocol/transport.ts': ['is bounded ({queueBytesMax} MiB)'],
    'cli/nats-gateway/gateway.ts': ['works on {AT_WORK_MAX} requests'],
    'cli/nats-gateway/requests.ts': ['wait, {WAIT_MS_MAX} seconds at most'],
  },
  'docs/OPERATIONS.md': {
    'chain/limits.ts': [
      'in memory ({retainedBytesMax} MiB per chain)',
      '{retainedBytesMax} MiB of recent entries, up to {dirtyBytesMax} MiB',
    ],
    'coordinator/manager/limits.ts': [
      'or after {gatherMs} seconds with those',
      'has registered for {quietMs} seconds',
    ],
    'coordinator/manager/placement.ts': ['mean is at least {WEIGHED_BYTES_MIN} MiB'],
    'coordinator/process/listener-limits.ts': ['coordinators grant 1000 to {LONG_SESSION_MS}'],
    'server/hosting/hosted-replicas.ts': ['at {OVERLAY_BYTES_MAX} MiB, the replica slows'],
    'runtime/storage/disk-space.ts': [
      'less than {RESERVE_BYTES} MiB of free space',
      'the reserve of {RESERVE_BYTES} MiB',
    ],
    'server/storage/lmdb/store-file.ts': ['maps {MAP_BYTES} GiB'],
    'runtime/storage/wal/wal.ts': ['synced every {intervalMs} ms', 'segments of {segmentBytesMax} MiB'],
  },
  'docs/PROTOCOL.md': {
    'chain/limits.ts': [
      'heartbeat every {heartbeatMs} ms',
      'a broken link; again every {retryMs} ms',
      'at most {snapshotPagesInFlight} unconfirmed',
      'The replica counts {delegationMs} ms',
      'does not help for {stallMs} seconds',
    ],
    'chain/link-upstream.ts': ['every {ACK_EVERY} entries'],
    'client/arguments.ts': ['may last {TIMEOUT_MS_MAX} minutes'],
    'coordinator/manager/limits.ts': [
      'another {suspicionMs} seconds, at most once in {demotionEveryMs} seconds',
    ],
    'protocol/frame.ts': ['a hello, at most {HELLO_BYTES_MAX} bytes'],
    'protocol/transport.ts': ['A payload has at most {frameBytesMax} MiB'],
    'coordinator/process/member.ts': ['were heard, every {HEARD_MS} ms'],
    'server/clients/delegations.ts': ['more than {PROMPT_MS} ms to return'],
    'transport/tcp.ts': [
      'The hello has {HELLO_TIMEOUT_MS} seconds',
      'there are at most {UNAUTHENTICATED_MAX}.',
    ],
  },
  'docs/REDIS.md': {
    'chain/limits.ts': ['changes at most {writesPerEntryMax} items'],
    'protocol/limits.ts': [
      'A key has 1 to {KEY_BYTES_MAX} bytes, any bytes, and a value at most {VALUE_BYTES_MAX} MiB',
      'have at most {COMMAND_KEY_BYTES_MAX} MiB together. Each counts as at least {COUNTED_KEY_BYTES_MIN} bytes',
    ],
    'redis/channels.ts': [
      'together may use {NAMES_BYTES_MAX} MiB, and patterns {PATTERNS_BYTES_MAX} MiB',
      'its name plus {SUBSCRIPTION_OVERHEAD_BYTES} bytes',
    ],
    'redis/change-follower.ts': ['wait up to {BEGIN_MS} s until'],
    'redis/keyspace-events.ts': ['are disconnected after {SILENCE_MS} s'],
    'redis/tracking.ts': ['forget everything after {SILENCE_MS} s'],
    'redis/commands/channels.ts': ['at most {SUBSCRIPTIONS_MAX} subscriptions'],
    'redis/commands/tracking.ts': ['at most {PREFIXES_MAX} prefixes'],
    'redis/lua/time-budget.ts': ['stopped after {SCRIPT_MS_MAX} ms of CPU time'],
    'redis/glob.ts': ['PUBSUB have at most {PATTERN_BYTES_MAX} bytes'],
    'redis/settings.ts': [
      'takes {connectionsMax} connections',
      'A request has at most {requestBytesMax} MiB, and all waiting requests together {inputBytesMax} MiB',
      'more than {outputPauseBytes} MiB of unread',
      'Up to {pipelineBytesMax} MiB of requests',
      'nothing for {deadlockMs} s is disconnected',
      'one value of up to {bytesBehindWriteMax} KiB',
      'remembers {trackedBytesMax} MiB',
    ],
    'server/scheduler.ts': ['runs for {SLICE_MS} ms'],
    'redis/space.ts': [
      'take at most {COPIED_MAX} members',
      'may use {SMALL_MS_MAX} ms',
      'pause after {PAUSE_MS} ms',
    ],
    'protocol/replication.ts': ['looks for such keys every {CHAIN_TICK_MS} ms'],
  },
  'docs/SECURITY.md': {
    'chain/limits.ts': ['{resultBytesMax} GiB in each chain'],
    'protocol/limits.ts': [
      'at most {PAYLOAD_ITEMS_MAX} items',
      'at most {CLIENT_MESSAGES_MAX} requests, or {CHAIN_MESSAGES_MAX} messages of replicas',
      'may have {CONFIG_BYTES_MAX} KiB',
    ],
    'protocol/scram.ts': ['for more than {ITERATIONS_MAX}, which'],
    'runtime/closed-lines.ts': ['At most {LINES_PER_SECOND} lines a second'],
    'runtime/http/listener.ts': [
      '{CONNECTIONS_MAX}: one more closes the one',
      '{UNANSWERED_MAX} answers; closed after {SILENCE_MS} s',
    ],
    'redis/request-reader.ts': [
      'at most {UNAUTHENTICATED_ARGUMENTS_MAX} arguments of {UNAUTHENTICATED_BULK_BYTES_MAX} KiB',
    ],
    'redis/settings.ts': [
      'has {loginTimeoutMs} s for its login. {unauthenticatedMax} may be',
      'connections` | {connectionsPerAddressMax} |',
      'closed at {outputBytesMax} MiB of messages',
    ],
    'runtime/security/logins.ts': ['At most {PENDING_PER_NETWORK_MAX} logins wait'],
    'runtime/security/user-znode.ts': ['up to {GRANTS_MAX} grants'],
    'transport/socket-server.ts': ['{HANDSHAKES_MAX} may be unfinished'],
    'transport/tcp-connection.ts': ['must end within {FRAME_TIMEOUT_MS} s |'],
    'transport/tcp.ts': [
      '| connections | {CONNECTIONS_MAX};',
      '{HELLO_TIMEOUT_MS} s for the first message',
      'together | {HELD_BYTES_MAX} MiB',
    ],
  },
}
