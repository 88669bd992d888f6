import { expect, test } from 'vitest'
import { parseProcessStatus } from '../../../workbench/console/parse-status.ts'
import type { LiveClusterSnapshot } from '../../../workbench/console/snapshot.ts'
import { liveSnapshotToClusterView, missingStatusReason } from '../../../workbench/console/ui/cluster-view.ts'
import { formatCompactNumber } from '../../../workbench/console/ui/compact-number.ts'
import {
  computeLinkTraffic,
  replicaCounterRatePerSecond,
} from '../../../workbench/console/ui/link-traffic.ts'
import { coordinatorStatus, serverStatus } from './fake-cluster.ts'

/** Without a chosen chain, the view shows the first one. */
const NO_CHOSEN_CHAIN = null
const LEASE_TIMING = { atMs: 10_000, leaseLengthMs: 2000 }

/**
 * Builds a snapshot of the chain n1 -> n2 -> n3 at epoch 3, in which n3 is not polled. At first, n1 and n2
 * have 9 entries, of which 8 are committed. Each added entry raises both numbers by one, and comes with two
 * version queries.
 */
function snapshot({ atMs = 1, addedEntries = 0, incarnation = 1 } = {}): LiveClusterSnapshot {
  const servers = ['n1', 'n2'].map((name) => {
    const status = serverStatus(name)
    const replicas = status.replicas.map((replica) => ({
      ...replica,
      last: 9 + addedEntries,
      commit: 8 + addedEntries,
      counters: { writes: 0, versionQueries: 2 * addedEntries },
      successor: name === 'n1' ? { server: 'n2', lag: 3, hopMs: 1.5 } : null,
    }))
    return parseProcessStatus(JSON.stringify({ ...status, incarnation, replicas }), `${name}:1`)
  })
  const coordinator = parseProcessStatus(
    JSON.stringify({
      ...coordinatorStatus('coordinator-1'),
      votedFor: 'coordinator-1',
      recentTerms: [{ index: 7, term: 2 }],
    }),
    'c:1',
  )
  return {
    atMs,
    servers: servers.flatMap((each) => (each?.type === 'server' ? [{ ...each.server, rates: null }] : [])),
    coordinators: coordinator?.type === 'coordinator' ? [coordinator.coordinator] : [],
    unidentified: [],
    chains: servers.flatMap((each) => (each?.type === 'server' ? each.chains : [])).slice(0, 1),
    rates: null,
  }
}

test('a live snapshot becomes a view that the board can draw', () => {
  const polled = snapshot()
  const { servers, coordinators, configs } = liveSnapshotToClusterView(polled, NO_CHOSEN_CHAIN, LEASE_TIMING)
  expect(configs[0]?.members.map(({ server }) => server)).toEqual(['n1', 'n2', 'n3'])
  expect(servers.map(({ name, state }) => `${name} ${state}`)).toEqual(['n1 up', 'n2 up', 'n3 silent'])
  expect(servers[0]).toMatchObject({
    // The fake server reports that 1,500 ms of its lease are left.
    lease: { untilMs: 11_500, lengthMs: 2000 },
    replicas: [{ role: 'head', epoch: 3, last: 9, commit: 8 }],
  })
  const log = servers[0]?.replicas[0]?.log ?? []
  expect(log.map(({ seq, state }) => `${seq} ${state}`)).toEqual([
    ...[1, 2, 3, 4, 5, 6, 7, 8].map((seq) => `${seq} clean`),
    '9 dirty',
  ])
  expect(coordinators[0]).toMatchObject({
    manages: true,
    raft: { role: 'leader', log: [{ index: 7, term: 2 }] },
  })
  expect(missingStatusReason(polled, 'n1')).toBeNull()
  expect(missingStatusReason(polled, 'n3')).toContain('does not know its address')
})

test('servers that are only in other chains are left out', () => {
  const polled = snapshot()
  const other = {
    chain: 'c1',
    epoch: 1,
    members: [{ server: 'n2', serving: true, leaving: false }],
    joining: null,
    slots: [],
    moving: null,
  }
  const { servers } = liveSnapshotToClusterView(
    { ...polled, chains: [...polled.chains, other] },
    'c1',
    LEASE_TIMING,
  )
  expect(servers.map(({ name }) => name)).toEqual(['n2'])
})

test('a process that is silent has no role', () => {
  const polled = snapshot()
  const silent = {
    ...polled,
    servers: polled.servers.map((each) => ({
      ...each,
      answers: false,
      error: 'refused',
      hearsCoordinators: false,
      leaseMs: 0,
      replicas: [],
    })),
    coordinators: polled.coordinators.map((each) => ({ ...each, answers: false, role: 'silent' as const })),
  }
  const { servers, coordinators } = liveSnapshotToClusterView(silent, NO_CHOSEN_CHAIN, LEASE_TIMING)
  expect(servers[0]).toMatchObject({ state: 'silent', lease: null, replicas: [] })
  expect(coordinators[0]).toMatchObject({ state: 'silent', raft: null, manages: false })
  expect(missingStatusReason(silent, 'n1')).toBe('refused')
})

test('the traffic of each link is computed from two snapshots', () => {
  const [before, now] = [snapshot({ atMs: 1000 }), snapshot({ atMs: 3000, addedEntries: 50 })]
  const [chain] = now.chains
  if (chain === undefined) throw new Error('no chain')
  // 50 entries in 2 seconds are 25 a second. Nothing is known about what n3 receives.
  expect(computeLinkTraffic(before, now, chain)).toEqual([
    { from: 'n1', to: 'n2', entriesPerSecond: 25, acksPerSecond: 25, hopMs: 1.5, lag: 3 },
    { from: 'n2', to: 'n3', entriesPerSecond: null, acksPerSecond: 25, hopMs: null, lag: null },
  ])
  expect(computeLinkTraffic(null, now, chain)[0]?.entriesPerSecond).toBeNull()

  const queriesPerSecond = (later: LiveClusterSnapshot) =>
    replicaCounterRatePerSecond(
      before,
      later,
      { server: 'n1', chain },
      ({ versionQueries }) => versionQueries,
    )
  expect(queriesPerSecond(now), '100 version queries in 2 seconds').toBe(50)
  expect(
    queriesPerSecond(snapshot({ atMs: 3000, addedEntries: 50, incarnation: 2 })),
    'a restarted server counts from zero',
  ).toBeNull()
})

test.each([
  [0, '0'],
  [0.44, '0.4'],
  [9.96, '10'],
  [999.4, '999'],
  [999.6, '1.0k'],
  [1234, '1.2k'],
  [34_000, '34k'],
  [5.61e6, '5.6M'],
])('the compact form of %d is %s', (number, text) => {
  expect(formatCompactNumber(number)).toBe(text)
})
