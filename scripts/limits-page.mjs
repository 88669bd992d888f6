// Prints the text of docs/using/LIMITS.md, with the current value of each limit from the source code. `npm run
// docs` writes it to that file. A constant is searched by name in a whole folder, so it can move to
// another file of that folder without a change here.

import { filesBelow, readArguments, readSource } from './source-files.mjs'
import { syntaxOf } from './syntax.mjs'

/** The sections of the page. A row has a folder, the name of a constant or field in it, and its meaning. */
const SECTIONS = {
  'Keys, values and requests': [
    ['protocol', 'KEY_BYTES_MAX', 'a key'],
    [
      'protocol',
      'VALUE_BYTES_MAX',
      'a value; also all values that a transaction writes, and all that it reads',
    ],
    ['protocol', 'MULTI_GET_BYTES_MAX', 'all values of one `getMany`'],
    ['protocol', 'COMMAND_KEY_BYTES_MAX', 'all keys of one command or transaction'],
    ['protocol', 'KEY_COST_BYTES_MIN', 'the least size that each key counts towards that limit'],
    ['chain', 'writesPerEntryMax', 'items that one write may change'],
    ['chain', 'LAYOUT_BYTES_MAX', 'what one write may rewrite of its collections, besides its values'],
    ['protocol', 'PACKED_COLLECTION_MEMBERS_MAX', 'members of a collection that is stored as one value'],
    ['protocol', 'PACKED_COLLECTION_BYTES_MAX', 'the size of those members'],
    ['chain', 'scanLimitMax', 'keys in one page of a scan'],
    ['chain', 'changesPageBytes', 'the size at which a page of changes ends'],
    ['client', 'TIMEOUT_MS_MAX', 'the longest timeout of an operation, with its retries'],
  ],
  'Each chain': [
    ['chain', 'dirtyEntriesMax', 'uncommitted writes; further ones are answered `OVERLOADED` (backpressure)'],
    ['chain', 'dirtyBytesMax', 'the size of those writes'],
    [
      'chain',
      'largeWriteBytes',
      'the size from which writes take turns, so that small ones need not wait for them',
    ],
    ['chain', 'batchIntervalMsMax', 'how long the head of a busy chain collects writes (group commit)'],
    ['chain', 'waitingReadsMax', 'reads that wait at one replica'],
    ['chain', 'queriesInFlightMax', 'version queries that one replica has in flight'],
    ['chain', 'sessionsMax', 'client sessions'],
    ['chain', 'sessionResultsMax', 'results that are kept for one session'],
    ['chain', 'resultBytesMax', 'the results of all sessions'],
    ['chain', 'sessionIdleMs', 'the time after which an idle session ends'],
    ['chain', 'delegationsMax', 'delegations of keys to client caches, at one replica'],
    ['chain', 'delegationMs', 'the time for which a client may answer reads of a delegated key'],
    ['chain', 'stallMs', 'the silence after which a neighbour is reported as suspect'],
  ],
  'All chains of a server together': [
    ['chain', 'retainedBytesMax', 'committed entries that stay in memory for successors and the changefeed'],
    [
      'server/data',
      'BEHIND_OTHERS_MS_MAX',
      'the wait behind other clients after which [any port refuses a request](../internals/server.md#overload)',
    ],
    ['storage', 'RESERVE_BYTES_MAX', 'the reserve of a large disk; a small one keeps a quarter'],
    ['storage', 'LAG_BYTES', 'the growth of the log after which the records of an idle chain are moved'],
  ],
  'Each member of an ABD group (for comparison)': [
    ['workbench/protocols/abd', 'MEMBERS_MAX', 'members of the group'],
    ['workbench/protocols/abd', 'waitingMax', 'requests that wait; further ones are answered `OVERLOADED`'],
    ['workbench/protocols/abd', 'waitingBytesMax', 'the size of those requests'],
    ['workbench/protocols/abd', 'unsyncedBytesMax', 'writes that wait for the disk'],
    ['workbench/protocols/abd', 'inFlightBytesMax', 'unanswered requests to one other member'],
    ['workbench/protocols/abd', 'giveUpMs', 'the time for which an operation waits for a majority'],
  ],
  'A Hermes group (for comparison), beside the limits of a chain': [
    ['workbench/protocols/hermes', 'MEMBERS_MAX', 'members of the group'],
    ['workbench/protocols/hermes', 'RMWS_PER_ROUND_MAX', 'read-modify-writes of one key that share a round'],
  ],
  Leases: [
    ['protocol', 'BASE_LEASE_MS', 'the shortest lease'],
    ['protocol', 'HIGH_LATENCY_LEASE_MS_MAX', 'the longest lease if the coordinators are far away'],
    [
      'protocol',
      'CACHE_DELEGATION_MS_MAX',
      'what `--delegation-time` or a crowd of mirrors may add to a lease',
    ],
    [
      'chain',
      'mirrorPagesPerSecond',
      'pages a second beyond which a head with a whole core [paces its mirrors](../internals/mirrors.md#a-crowd-of-mirrors)',
    ],
    [
      'chain',
      'mirrorsMax',
      'mirrors with a lease from one head; [the largest crowd that we ran](../comparing/PERFORMANCE.md#a-crowd-of-mirrors) had 10,000',
    ],
    [
      'server/data',
      'KEEP_AFTER_READER_MS',
      'the time for which a server keeps its lease after its last reader',
    ],
  ],
  'The health of a server': [
    [
      'protocol',
      'DEFAULT_SERVER_SILENCE_TIMEOUT_MS',
      'the silence after which another server is reported, plus four round trips',
    ],
    ['server/data', 'hungMs', 'the age of a sync at which the disk counts as hung'],
  ],
  'Slow and unreachable members': [
    ['coordinator/manager', 'longerHearingMs', 'the extra wait for further reports if the evidence is weak'],
    ['coordinator/manager', 'slowMs', 'the least delay for which a member is demoted'],
    ['coordinator/manager', 'slowPatienceMaxMs', 'the time for which that delay is tolerated'],
    ['coordinator/manager', 'slowPatienceMinMs', 'the time for which any delay is tolerated'],
    ['coordinator/manager', 'probationMs', 'the first probation of a server that was unreachable or hung'],
    ['coordinator/manager', 'slowProbationMs', 'the first probation of a slow server'],
    ['coordinator/manager', 'probationMaxMs', 'the longest probation'],
    ['coordinator/manager', 'probationForgottenMs', 'the time after which an ended probation is forgotten'],
  ],
  'A move of slots': [
    ['coordinator', 'moveStalledMs', 'the time without progress after which it is reported as stalled'],
    ['coordinator', 'copyDeadlineMs', 'the time without progress in its copy after which it is undone'],
    ['coordinator', 'handoverDeadlineMs', 'the time for which writes wait before the move is undone'],
    ['coordinator', 'moveBackoffMs', 'the pause before its second attempt'],
  ],
  'Automatic compaction of a store': [
    [
      'server/data',
      'compactedFreeBytesMin',
      'the least free space in a file; more than half must be free, too',
    ],
    ['server/data', 'afterDeletionsMs', 'the wait after deletions'],
    ['server/data', 'afterOverwritesMs', 'the first wait if overwrites have freed the space'],
  ],
  'New connections': [
    ['transport', 'BACKLOG', 'connections of a port that wait in the kernel'],
    ['transport', 'backlogMin', 'the same at a port that accepts them very slowly'],
    [
      'transport',
      'WAITING_CONNECTIONS_MAX',
      'connections of a port that [wait for TLS](../internals/server.md#admission-of-connections); at most a sixteenth of `ulimit -n`',
    ],
    ['transport', 'FIRST_BYTE_TIMEOUT_MS', 'the time for the first byte at a port with TLS'],
    ['transport', 'handshakesMax', 'TLS handshakes that a process runs at a time'],
    ['transport', 'slowHandshakeMs', 'the time after which a handshake no longer counts as one of those'],
    ['runtime/security', 'HANDSHAKE_TIMEOUT_MS', 'the time for a handshake that has begun'],
    [
      'runtime/http',
      'KEPT_CONNECTIONS_MAX',
      'connections that an HTTP port with keys keeps open; [twice as many in a burst](HTTP.md#limits)',
    ],
    ['runtime/http', 'CONNECTIONS_MAX', 'connections of any other HTTP port'],
  ],
  'The native protocol': [
    ['protocol', 'frameBytesMax', 'the payload of a frame'],
    ['protocol', 'queueBytesMax', 'data that waits for one peer'],
    ['protocol', 'CLIENT_MESSAGES_PER_PAYLOAD_MAX', 'requests of a client in one payload'],
    [
      'server/data',
      'QUEUED_MS_MAX',
      'the time in a queue after which a read or write is answered `OVERLOADED`',
    ],
    ['protocol', 'PEER_MESSAGES_PER_PAYLOAD_MAX', 'messages of a server in one payload'],
    ['protocol', 'PAYLOAD_LIST_ITEMS_MAX', 'the items of all lists in one payload'],
    ['protocol', 'CHAIN_CONFIG_JSON_BYTES_MAX', 'the configuration of a chain'],
    [
      'protocol',
      'NATIVE_CONNECTIONS_MAX',
      'connections of a server, if it has enough [open files](../operating/CAPACITY.md#open-files); nine tenths of them for one user or address',
    ],
    ['transport', 'UNAUTHENTICATED_MAX', 'connections in their login; a further one closes the oldest'],
    ['transport', 'HELLO_TIMEOUT_MS', 'the time for the first message of a connection'],
    ['transport', 'FRAME_TIMEOUT_MS', 'the time in which a frame must end'],
  ],
  'The Redis listener': [
    ['server/redis', 'connectionsMax', 'connections'],
    ['server/redis', 'connectionsPerAddressMax', 'connections from one address'],
    ['server/redis', 'unauthenticatedMax', 'connections in their login; a further one closes the oldest'],
    ['server/redis', 'loginTimeoutMs', 'the time for a login'],
    ['server/redis', 'requestBytesMax', 'a request'],
    ['server/redis', 'inputBytesMax', 'the incomplete and waiting requests of all connections'],
    ['server/redis', 'outputPauseBytes', 'unread replies at which the requests of a connection wait'],
    [
      'server/redis',
      'pipelineBytesMax',
      'requests that are taken from a client that does not read its replies',
    ],
    ['server/redis', 'outputBytesMax', 'unread messages at which a subscriber is disconnected'],
    ['server/redis', 'SUBSCRIPTIONS_MAX', 'subscriptions of each kind on one connection'],
    ['server/redis', 'GLOB_PATTERN_BYTES_MAX', 'a pattern'],
    ['server/redis', 'PREFIXES_MAX', 'prefixes that one connection tracks'],
    ['server/redis', 'trackedBytesMax', 'the memory for tracked keys'],
    [
      'server/redis',
      'REPORTED_ITEMS_MAX',
      'items that are removed from a list at once; more are deleted in the background',
    ],
    ['server/redis', 'WORK_UNITS_MAX', 'the units of work of one request'],
    [
      'protocol',
      'SCRIPT_WORK_UNITS',
      'those of a request with a script; its Lua may do half as many again (`settings --script-work`)',
    ],
  ],
  'The coordinators': [
    ['coordinator', 'DEFAULT_SESSIONS_MAX', 'sessions of the ensemble'],
    ['protocol', 'CONFIGURABLE_PACKET_BYTES_MAX', 'the largest value of `jute.maxbuffer`'],
    ['coordinator', 'multiReadBytesMax', 'the answer to one `multiRead`'],
    ['coordinator', 'watchMemoryMax', 'the memory for the watches of all connections'],
    ['coordinator', 'pendingBytesPause', 'unanswered requests at which a connection is no longer read'],
    ['coordinator', 'OUTPUT_BYTES_MAX', 'unsent data at which a connection is closed'],
    ['coordinator', 'HANDSHAKE_MS', 'the time for the first packet of a connection'],
    ['coordinator', 'DEFAULT_SNAPSHOT_ENTRIES', 'log entries after which a snapshot is taken'],
    ['coordinator', 'DEFAULT_SNAPSHOT_BYTES', 'the size of log entries after which a snapshot is taken'],
  ],
  Nodes: [
    ['server/node', 'JOIN_TOKEN_TTL_MS', 'the time after which a join token expires'],
    ['server/node', 'JOINS_MAX', 'requests to join that one node works on'],
    ['server/node', 'NUMBER_MAX', 'the greatest number of a node that may run a coordinator'],
  ],
  Users: [
    ['runtime', 'USERS_MAX', 'users; `user add` refuses a further one'],
    ['runtime', 'GRANTS_PER_USER_MAX', 'grants of one user'],
    ['runtime', 'PENDING_PER_NETWORK_MAX', 'logins of one network that wait for their answer'],
    ['coordinator', 'DIGESTS_PER_NETWORK_MAX', 'distinct ZooKeeper logins of one network in a second'],
  ],
}

/** For each pattern of a constant's name: its units and their sizes, the largest first. */
const UNITS = [
  [/bytes|memory/i, { GiB: 1024 ** 3, MiB: 1024 ** 2, KiB: 1024, bytes: 1 }],
  [/_MS(_|$)|Ms([A-Z]|$)/, { min: 60_000, s: 1000, ms: 1 }],
]

const { root } = readArguments()
/** The files of each folder that has been read. */
const filesByFolder = new Map()

const sections = Object.entries(SECTIONS).map(([title, rows]) => {
  const lines = rows.map(
    ([folder, name, what]) => `| ${what} | ${formatValue(name, valueIn(folder, name))} | \`${name}\` |`,
  )
  return [`## ${title}`, '', '| What | Limit | Name in the code |', '| --- | --- | --- |', ...lines].join(
    '\n',
  )
})
console.log(`# Limits

\`npm run docs\` writes this page from the code. Where an option changes a limit, this is its default.
[ERRORS](ERRORS.md), [REDIS-COMMANDS](REDIS-COMMANDS.md#limits), [COORDINATOR](COORDINATOR.md) and [SECURITY](../operating/SECURITY.md) say what happens at a limit.

- A key has at least one byte. Keys and values may hold any bytes.
- The keys of a transaction or script must be in one chain: give them a common \`{tag}\`.
- \`increment\` works on decimal integers within ±(2^53 - 1).
- An operation may take 10 seconds by default, with its retries.
- Recovery from a restart, a partition and an overload was tested with [up to 1,000 clients](../comparing/PERFORMANCE.md#a-thousand-clients).
- A cluster has three or five coordinators, or one for a trial. Coordinators, servers and chains can be added and removed while it serves.
- [GUARANTEES](GUARANTEES.md#what-they-assume) says what the store assumes of clocks.

${sections.join('\n\n')}`)

/**
 * Returns the value of the constant or field with this name.
 * @throws unless the folder gives this name exactly one value.
 */
function valueIn(folder, name) {
  if (!filesByFolder.has(folder)) {
    const paths = filesBelow({ root, folder, matches: /\.ts$/ })
    filesByFolder.set(
      folder,
      paths.map((path) => ({ path, source: readSource(root, path) })),
    )
  }
  const values = new Set()
  for (const { path, source } of filesByFolder.get(folder)) {
    if (!source.includes(name)) continue
    const constants = new Map()
    const found = []
    syntaxOf(path, source).visit({
      VariableDeclarator: ({ id, init }) => constants.set(id.name, init),
      Property: ({ key, value }) => key.name === name && found.push(value),
    })
    for (const node of [constants.get(name), ...found]) values.add(evaluate(node, constants))
  }
  values.delete(Number.NaN)
  if (values.size === 1) return [...values][0]
  throw new Error(`${folder}/ has ${values.size} values for ${name}: mend its row in scripts/limits-page.mjs`)
}

/** Computes an expression such as `64 * MiB`. @returns NaN if it is not a product or power of constants. */
function evaluate(node, constants) {
  if (typeof node?.value === 'number') return node.value
  if (node?.type === 'Identifier') return evaluate(constants.get(node.name), constants)
  if (node?.type !== 'BinaryExpression') return Number.NaN
  const [left, right] = [evaluate(node.left, constants), evaluate(node.right, constants)]
  return { '*': left * right, '**': left ** right }[node.operator] ?? Number.NaN
}

/**
 * Formats a value in the largest unit that divides it. The constant's name shows whether the value is a size,
 * a time or a count.
 */
function formatValue(name, value) {
  const units = UNITS.find(([pattern]) => pattern.test(name))?.[1] ?? { '': 1 }
  const [unit, size] = Object.entries(units).find(([, size]) => value % size === 0)
  return `${(value / size).toLocaleString('en')} ${unit}`.trim()
}
