import { expect, test } from 'vitest'
import { collectReportedChains } from '../../cli/cluster/cluster-status.ts'
import { formatHealthReport } from '../../cli/commands/health.ts'
import type { CollectedClusterState, DetailedCoordinatorProbeResult } from '../../cli/health/cluster-state.ts'
import { describeHealthProblems, describeOngoingClusterChanges } from '../../cli/health/problems.ts'
import type { ServerStatus } from '../../client/index.ts'
import type { ServerRegistration } from '../../protocol/cluster.ts'
import type { RestorePart } from '../../server/data/backup/format.ts'
import { CLUSTER } from '../support/cluster-options.ts'
import { replicaFields, servingMembers, statusOfServer } from '../support/statuses.ts'

/** Gives a server one replica of c0. By default it has 9 log entries, and the members n1, n2 and n3. */
const withReplica = (fields: object = {}) => ({ replicas: [replicaFields({ epoch: 4, last: 9, ...fields })] })
/** Gives a server a newer configuration of c0, with these members. The cluster wants three. */
const withMembers = (...servers: string[]) => withReplica({ epoch: 5, members: servingMembers(...servers) })
const withManagerNote = (note: object) => ({ managerNotes: { zxid: 1, notes: [note] } })

/** Builds the status of a healthy server with 8,192 MiB of free disk and 128 MiB of memory. */
function serverStatus(server: string, more: object = {}): ServerStatus {
  const status = statusOfServer(server, {
    disk: { freeBytes: 2 ** 33, reserveBytes: 1 },
    residentBytes: 2 ** 27,
    cluster: CLUSTER,
    ...withReplica(),
    ...more,
  })
  return { server, status, error: null }
}

/** Builds the probe of a healthy coordinator. `client` is its address for clients, which identifies it. */
const coordinator = (more: Partial<DetailedCoordinatorProbeResult> = {}): DetailedCoordinatorProbeResult => ({
  client: 'a:2181',
  answers: true,
  serves: true,
  state: 'leader',
  version: '1.0.0',
  freeMiB: 9000,
  ...more,
})

const clusterState = (
  servers: readonly ServerStatus[],
  more: Partial<CollectedClusterState> = {},
): CollectedClusterState => ({
  chains: collectReportedChains(servers),
  servers,
  coordinators: [coordinator()],
  // Each value is the number of days until the certificate expires.
  certificates: new Map([['n1', 80]]),
  ...more,
})

const healthyServers = [serverStatus('n1'), serverStatus('n2'), serverStatus('n3')]

test('a healthy cluster has no problems', () => {
  expect(describeHealthProblems(clusterState(healthyServers))).toEqual([])
  const text = formatHealthReport(clusterState(healthyServers), [])
  expect(text).toMatch(/coordinator a:2181 .* leader .* 1\.0\.0/)
  expect(text).toMatch(/n1 .* connected .* 8192 .* 128 .* 80 days/)
  expect(text).toMatch(/all is well$/)
})

test('the client that has most often returned cached keys late is named', () => {
  const lateHolder = (name: string, lateCount: number) => ({
    lateHolder: { name, user: 'app', address: '10.0.0.9:4000', lateCount, longestWaitMs: 480 },
  })
  const servers = [
    serverStatus('n1', lateHolder('shop-1', 3)),
    serverStatus('n2', lateHolder('shop-2', 7)),
    serverStatus('n3'),
  ]
  expect(describeHealthProblems(clusterState(servers))).toEqual([
    expect.stringMatching(/^the client shop-2 of the user app at 10.0.0.9:4000 .* 7 times, for up to 480 ms/),
  ])
})

test('a limit that clients have reached is a problem for a minute, and then a remark for an hour', () => {
  const reportAfter = (agoMs: number) => {
    const reachedLimits = [{ limit: 'open-files', count: 7, agoMs, client: 'the user app' }]
    const state = clusterState([serverStatus('n1', { reachedLimits }), ...healthyServers.slice(1)])
    return formatHealthReport(state, describeHealthProblems(state))
  }
  expect(reportAfter(3000)).toMatch(
    /! n1 .* open files for clients 7 times, last 3 s ago for the user app: .*ulimit/,
  )
  expect(reportAfter(60_000)).toMatch(/open files.*\nall is well$/)
  expect(reportAfter(3_600_000)).not.toContain('open files')
})

test('the holders for which writes mostly wait are named', () => {
  const slowHolders = {
    count: 3,
    worst: [{ name: 'shop', user: 'app', address: '10.0.0.9:4000', waitMs: 70 }],
  }
  const servers = [serverStatus('n1', { slowHolders }), ...healthyServers.slice(1)]
  expect(describeHealthProblems(clusterState(servers))).toEqual([
    expect.stringMatching(
      /at n1 mostly wait for their holders: 70 ms for the client shop .*, and for 2 more/,
    ),
  ])
})

test('a crowd of mirrors is a remark while the head paces it, and a problem when some are refused', () => {
  const reportWith = (isRefusing: boolean) => {
    const crowd = { mirrors: 4000, paceMs: 1500, isRefusing }
    const replicas = serverStatus('n1').status?.replicas.map((replica) => ({ ...replica, crowd })) ?? []
    const state = clusterState([serverStatus('n1', { replicas }), ...healthyServers.slice(1)])
    return formatHealthReport(state, describeHealthProblems(state))
  }
  expect(reportWith(false)).toMatch(
    /n1, the head of c0, has a crowd of 4000 mirrors.* 1500 ms more\nall is well$/,
  )
  expect(reportWith(true)).toMatch(/! n1, the head of c0, has a crowd of 4000 mirrors, and cannot carry more/)
})

test('a server that was replaced is not a problem', () => {
  const replaced: ServerStatus = { server: 'n9', status: null, error: new Error('no reply') }
  expect(describeHealthProblems(clusterState([...healthyServers, replaced]))).toEqual([])
})

test('the session timeout of each server is shown, and may differ from the setting', () => {
  const n2 = { server: 'n2', sessionTimeoutMs: 7000, followedTimeoutMs: 7000 } as ServerRegistration
  const state = clusterState(healthyServers, {
    metadata: { options: CLUSTER, servers: new Map([['n2', n2]]), drains: [] },
  })
  // The timeout follows the 128 MiB of memory in the row of n2.
  expect(formatHealthReport(state, [])).toMatch(/n2 .* 128 .* 7000/)
  expect(describeHealthProblems(state)).toEqual([])
})

const dead: ServerStatus = { server: 'n3', status: null, error: new Error('no reply') }

test.each<[string, CollectedClusterState, RegExp]>([
  ['a dead server', clusterState([serverStatus('n1'), dead]), /^n3 does not answer: start it/],
  ['an empty list of servers', clusterState([]), /^no data server was asked/],
  ['a cluster in which no server answers', clusterState([dead]), /^no data server answers/],
  [
    'a dead coordinator',
    clusterState(healthyServers, {
      coordinators: [
        coordinator(),
        coordinator({ client: 'b:1', answers: false, serves: false, state: 'does not answer: refused' }),
      ],
    }),
    /^coordinator b:1 does not answer: refused: start it/,
  ],
  [
    // A learner has no vote. It reports its state with ZooKeeper's word, `observer`.
    'a second coordinator that stays a learner until there is a third',
    clusterState(healthyServers, {
      coordinators: [coordinator(), coordinator({ client: 'b:1', state: 'observer' })],
    }),
    /^the coordinators are not redundant: that needs 3 voting members, not 1/,
  ],
  [
    'a learner that is down',
    clusterState(healthyServers, {
      coordinators: [
        coordinator(),
        coordinator({ client: 'b:1', state: 'observer' }),
        coordinator({ client: 'c:1', answers: false, serves: false, state: 'silent', isLearner: true }),
      ],
    }),
    /needs 3 voting members, not 1/,
  ],
  [
    'an ensemble without a leader',
    clusterState(healthyServers, { coordinators: [coordinator({ serves: false })] }),
    /no leader: start a majority of them/,
  ],
  [
    'a coordinator that does not follow the leader',
    clusterState(healthyServers, {
      coordinators: [
        coordinator(),
        coordinator({ client: 'b:1' }),
        coordinator({ client: 'c:1', serves: false }),
      ],
    }),
    /^coordinator c:1 does not follow the leader/,
  ],
  [
    'a full disk of a coordinator',
    clusterState(healthyServers, { coordinators: [coordinator({ freeMiB: 3 })] }),
    /3 MiB free/,
  ],
  [
    'a mix of software versions',
    clusterState(healthyServers, { coordinators: [coordinator({ version: '0.9.0' })] }),
    /several versions are running: .*0\.9\.0/,
  ],
  [
    'a server that is cut off',
    clusterState([serverStatus('n1', { hearsCoordinators: false }), ...healthyServers.slice(1)]),
    /^n1 does not reach/,
  ],
  [
    'a replica that lags',
    clusterState([serverStatus('n1', withReplica({ last: 50_000 })), ...healthyServers.slice(1)]),
    new RegExp(`^n2 lacks ${50_000 - 9} entries of c0`),
  ],
  [
    'a certificate that expires',
    clusterState(healthyServers, { certificates: new Map([['n2', 3]]) }),
    /n2 expires in 3 days: replace/,
  ],
  [
    'a chain with too few members',
    clusterState([serverStatus('n1', withMembers('n1', 'n2'))]),
    /^c0 has fewer than 3 serving/,
  ],
  [
    'a note of the manager',
    clusterState([serverStatus('n1', withManagerNote({ chain: 'c0', reason: 'c0 is down' }))]),
    /^c0 is down$/,
  ],
])('%s is reported', (_, state, problem) => {
  expect(describeHealthProblems(state)).toContainEqual(expect.stringMatching(problem))
})

test('a move of slots that goes well is shown, and is not a problem', () => {
  const note = { chain: 'c1', reason: 'c1 has copied 4096 bytes', isProgress: true }
  const state = clusterState([serverStatus('n1', withManagerNote(note))])
  expect(describeOngoingClusterChanges(state)).toEqual(['c1 has copied 4096 bytes'])
  expect(describeHealthProblems(state).join('\n')).not.toContain('c1 has copied 4096 bytes')
})

test('a node that is down is reported as one problem, in lines of at most 100 columns', () => {
  const twoMembers = withMembers('n1', 'n2')
  const note = { chain: 'c0', reason: 'c0 is 1 short of 3 members; there is no spare', isShortage: true }
  const state = clusterState(
    [serverStatus('n1', { ...twoMembers, ...withManagerNote(note) }), serverStatus('n2', twoMembers), dead],
    {
      coordinators: [
        coordinator(),
        coordinator(),
        coordinator({ client: 'c:1', answers: false, state: 'does not answer: refused' }),
      ],
      nodes: [{ name: 'n3', number: 3, host: '192.168.100.103', coordinator: 'c:1', isRemoved: false }],
    },
  )
  const problems = describeHealthProblems(state)
  expect(problems).toEqual([expect.stringMatching(/^n3 at .* is down or cut off.* catenary node remove n3$/)])
  for (const line of formatHealthReport(state, problems).split('\n'))
    expect(line.length).toBeLessThanOrEqual(100)
})

test('a chain that lacks members is one problem, with the reason of the manager', () => {
  const note = {
    chain: 'c0',
    reason: 'c0 is 2 short of 3 members; there is no spare server',
    isShortage: true,
  }
  const n1 = serverStatus('n1', { ...withMembers('n1'), ...withManagerNote(note) })
  expect(describeHealthProblems(clusterState([n1]))).toEqual([
    `${note.reason}. It is not redundant: if this lasts, start another server`,
  ])
})

/** Returns the problems of a cluster in which n1 is the lone member of c0. */
function problemsOfLoneMember({ replica = {}, config = {}, ...more } = {}) {
  const members = servingMembers('n1')
  const lone = { server: 'n1', since: 5, partners: ['n2'] }
  const configurations = [
    { chain: 'c0', epoch: 5, members, slots: [], needsTwoCopies: true, lone, ...config },
  ]
  const n1 = serverStatus('n1', {
    ...withReplica({ epoch: 5, members, ...replica }),
    configurations,
    ...more,
  })
  return describeHealthProblems(clusterState([n1])).join('\n')
}

test('a lone member is reported with the ways out, unless its chain is down', () => {
  expect(problemsOfLoneMember()).toMatch(
    /c0 takes no writes.*Start another node.*chain reset c0 --to n1.*scale --replicas 2 --yes/,
  )
  expect(problemsOfLoneMember()).not.toContain('new member')
  expect(problemsOfLoneMember({ config: { lastMembers: ['n1', 'n2'] } })).not.toContain('takes no writes')
})

test('whatever keeps a second member from joining a lone one is named', () => {
  for (const replica of [{ damagedRows: 1, lostRows: 1 }, { refusedKeys: 1 }])
    expect(problemsOfLoneMember({ replica })).toMatch(/no new member can finish.*delete` without a condition/)
  const damage = {
    marks: [{ chain: 'c0', reason: 'a bad page' }],
    aside: [],
    found: 1,
    repairs: 0,
    lastRepair: null,
  }
  expect(problemsOfLoneMember({ damage })).toMatch(/from the damaged store of n1\. Start n2/)
  const reason = 'c0 is 2 short of 3 members; n2 has no room on its disk'
  expect(problemsOfLoneMember(withManagerNote({ chain: 'c0', reason, isShortage: true }))).toContain(reason)
})

/** Builds metadata in which n3 is registered with these fields, and so has a session. */
const metadataWithN3 = (registration: object = {}, { drains = [] }: { drains?: string[] } = {}) => ({
  options: CLUSTER,
  servers: new Map([['n3', registration as ServerRegistration]]),
  drains,
})
/** The node that runs the server n3 and the default coordinator, on a host named `old`. */
const N3 = { name: 'n3', number: 3, host: 'old', coordinator: 'a:2181', isRemoved: false }

test('a drained node is a problem only if a chain lacks members', () => {
  const more = { metadata: metadataWithN3({}, { drains: ['n3'] }), nodes: [N3] }
  const twoMembers = withMembers('n1', 'n2')
  expect(
    describeHealthProblems(
      clusterState([serverStatus('n1', twoMembers), serverStatus('n2', twoMembers)], more),
    ),
  ).toEqual(['n3 is drained: undo that by `catenary chain add n3`, or finish by `catenary node remove n3`'])
  const threeMembers = withMembers('n1', 'n2', 'n4')
  expect(describeHealthProblems(clusterState([serverStatus('n1', threeMembers)], more))).toEqual([])
})

test('a single coordinator is a problem if other nodes run none', () => {
  const nodes = [N3, { ...N3, name: 'n2', coordinator: null }]
  expect(describeHealthProblems(clusterState(healthyServers, { nodes }))).toEqual([
    expect.stringContaining('needs 3 voting members, not 1'),
    expect.stringMatching(/^n2 runs no coordinator/),
  ])
  expect(describeHealthProblems(clusterState(healthyServers, { nodes: [N3] }))).toEqual([])
})

test('the remedy for the silent coordinator of a running node is a restart of the node', () => {
  const silent = coordinator({ answers: false, serves: false, state: 'does not answer: nothing in 2 s' })
  const coordinators = [coordinator({ client: 'b:1' }), coordinator({ client: 'c:1' }), silent]
  expect(describeHealthProblems(clusterState(healthyServers, { coordinators, nodes: [N3] }))).toEqual([
    'coordinator n3 does not answer, although its node runs: if this lasts, see the node’s log, and restart it',
  ])
})

test('a timeout of the command does not report any process as down', () => {
  const timedOut: ServerStatus = { server: 'n3', status: null, error: new Error('no answer') }
  // `isLate` says that the probe has timed out.
  const silent = coordinator({ answers: false, serves: false, state: 'does not answer', isLate: true })
  const more = { metadata: metadataWithN3(), nodes: [N3], coordinators: [silent] }
  const servers = [serverStatus('n1'), serverStatus('n2'), timedOut]
  expect(describeHealthProblems(clusterState(servers, more))).toEqual([
    expect.stringMatching(/^the coordinators do not answer this command.* longer --timeout/),
    expect.stringMatching(/^n3 does not answer this command, but still has its session.* longer --timeout/),
  ])
})

test('the report says first that a server is cut off, and says it only once', () => {
  const cutOff = 'n1 is cut off: it hears nobody'
  const problems = describeHealthProblems(
    clusterState([serverStatus('n1', { cutOff })], { coordinators: [coordinator({ serves: false })] }),
  )
  expect(problems.slice(0, 2)).toEqual([cutOff, expect.stringContaining('check the network')])
  expect(problems.filter((problem) => problem === cutOff)).toHaveLength(1)
})

test('a refused clone is not reported once the server has moved to its machine', () => {
  // A clone of n3 was started on the host `new`, and was refused because the original still ran. The
  // original registers with the `copyId` `first`, and the clone with `second`.
  const clones = [{ server: 'n3', host: 'new', original: 'first', atWallMs: Date.now() }]
  const problemsWith = (more: Partial<CollectedClusterState>) =>
    describeHealthProblems(clusterState(healthyServers, { clones, ...more }))
  const reported = [expect.stringMatching(/^a clone of n3 at new was refused/)]

  // The original is still registered, on its old host or at the clone's address.
  expect(problemsWith({ metadata: metadataWithN3({ host: 'old', copyId: 'first' }) })).toEqual(reported)
  expect(problemsWith({ metadata: metadataWithN3({ host: 'new', copyId: 'first' }) })).toEqual(reported)
  // The clone has taken over, or is restarting on its host.
  expect(problemsWith({ metadata: metadataWithN3({ host: 'new', copyId: 'second' }) })).toEqual([])
  expect(problemsWith({ nodes: [{ ...N3, host: 'new' }] })).toEqual([])
})

test('a clock that disagrees with the others is named', () => {
  /** Returns the problems if the wall clocks of n1, n2 and so on show these times, in ms. */
  const problemsWithClocks = (...times: number[]) =>
    describeHealthProblems(clusterState(times.map((wallMs, i) => serverStatus(`n${i + 1}`, { wallMs }))))
  const yearMs = 365 * 86_400_000
  // A few seconds of difference are tolerated.
  expect(problemsWithClocks(0, 5000, 1000)).toEqual([])
  expect(problemsWithClocks(yearMs, 0, 0)).toEqual([
    expect.stringMatching(/^the clock of n1 is 365 days ahead/),
  ])
  // Two servers have no majority, so the clock that is nearer to this machine's counts as right.
  const nowMs = Date.now()
  expect(problemsWithClocks(nowMs - 60_000, nowMs)).toEqual([
    expect.stringMatching(/^the clock of n1 is 60 s behind/),
  ])
})

test('an unfinished protocol upgrade is not a problem, but the report names the older processes', () => {
  // `versions` holds the protocol versions of the servers, of the coordinator, and of the cluster's options.
  const report = (versions: { server: number; coordinator: number; cluster: number }) => {
    const servers = new Map(
      healthyServers.map(({ server }) => [
        server,
        { server, protocolVersion: versions.server } as ServerRegistration,
      ]),
    )
    const state = clusterState(healthyServers, {
      coordinators: [coordinator({ protocolVersion: versions.coordinator })],
      metadata: { options: { ...CLUSTER, protocolVersion: versions.cluster }, servers, drains: [] },
    })
    return formatHealthReport(state, describeHealthProblems(state))
  }
  expect(report({ server: 9, coordinator: 9, cluster: 9 })).not.toContain('upgrade')
  expect(report({ server: 10, coordinator: 9, cluster: 9 })).toMatch(
    /Upgrade coordinator a:2181\. Then.*upgrade finish.*\nall is well$/,
  )
  expect(report({ server: 10, coordinator: 10, cluster: 9 })).toMatch(
    /proved itself.*upgrade finish.*\nall is well$/,
  )
  expect(report({ server: 10, coordinator: 10, cluster: 10 })).not.toContain('upgrade')
  // This build has started on the directories of a release with which it cannot work.
  expect(report({ server: 12, coordinator: 12, cluster: 9 })).toMatch(/no node can go back.*upgrade finish/)
})

test('an unfinished restore is one problem, which names the options that finish it', () => {
  // Each part of the backup `monday` has an unfinished restore. Other problems are left out.
  const restoreProblems = (...parts: RestorePart[]) => {
    const restores = parts.map((part) => ({ backup: 'monday', takenAt: '2030-01-01', part }))
    return describeHealthProblems(clusterState([serverStatus('n1')], { restores })).filter((text) =>
      text.includes('restore'),
    )
  }
  const keys = { type: 'keys', prefix: null } as const
  const tree = { type: 'tree', replaces: true } as const
  expect(restoreProblems(keys, tree, keys)).toEqual([
    expect.stringMatching(/monday .* has not ended.* with --overwrite$/),
  ])
  expect(restoreProblems(tree)).toEqual([expect.stringMatching(/users, .* with --tree --overwrite$/)])
  expect(restoreProblems({ ...keys, prefix: 'a b' })).toEqual([
    expect.stringContaining("--prefix 'a b' --overwrite"),
  ])
})
