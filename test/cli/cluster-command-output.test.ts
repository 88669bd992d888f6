/**
 * Tests what the commands that show or change a cluster print, and what they wait for. No cluster runs: the
 * tests build the statuses and the metadata. A function that describes a wait returns null
 * when the wait is over.
 */
import { describe, expect, test } from 'vitest'
import { listClusterAlarms } from '../../cli/cluster/cluster-alarms.ts'
import { collectReportedChains, formatChainStatusLine } from '../../cli/cluster/cluster-status.ts'
import { formatReplicaTable } from '../../cli/cluster/replica-table.ts'
import { createPendingSlotMovesDescriber } from '../../cli/cluster/scale-chains.ts'
import { describeSessionTimeoutMismatches } from '../../cli/cluster/session-timeouts.ts'
import { clusterStatusToJson } from '../../cli/cluster/status-json.ts'
import { describePendingJoin } from '../../cli/commands/chain/add.ts'
import {
  describeResetRisk,
  formatChainResetCandidates,
  predictChainReset,
} from '../../cli/commands/chain/reset.ts'
import { formatRebalancePlan } from '../../cli/commands/rebalance.ts'
import { describePendingReplicaScaling, replicaCountChange } from '../../cli/commands/scale.ts'
import { describePendingDurabilityChange, formatClusterSettings } from '../../cli/commands/settings.ts'
import { ZnodeChildrenChangeDescriber, ZnodeDataChangeDescriber } from '../../cli/commands/znode/watch.ts'
import {
  describeWeakerDurability,
  refuseUnconfirmedWeakerDurability,
} from '../../cli/options/weaker-durability.ts'
import type { ServerStatus } from '../../client/index.ts'
import { NO_OPERATOR_ORDERS } from '../../coordinator/manager/view.ts'
import type { Member } from '../../protocol/chain-config.ts'
import type { ClusterOptions, ServerRegistration } from '../../protocol/cluster.ts'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../protocol/ids.ts'
import type { Stat } from '../../protocol/zookeeper/records.ts'
import {
  type ClusterMetadata,
  describeChainsLeftToDrain,
} from '../../server/node/cluster/cluster-metadata.ts'
import { CLUSTER } from '../support/cluster-options.ts'
import { type ReplicaFields, replicaFields, statusOfServer } from '../support/statuses.ts'

const member = (server: string, more: Partial<Member> = {}): Member => ({
  server: asServerId(server),
  incarnation: asIncarnation(1),
  serving: true,
  leaving: false,
  ...more,
})

describe('status', () => {
  /** A replica of c0, whose members are n2, n1 (not serving) and n3 (leaving). n4 is joining. */
  const replica = (more: ReplicaFields) =>
    replicaFields({
      chain: asChainId('c0'),
      role: 'middle',
      epoch: asEpoch(4),
      members: [member('n2'), member('n1', { serving: false }), member('n3', { leaving: true })],
      joining: { server: asServerId('n4'), incarnation: asIncarnation(1) },
      serving: true,
      leaving: false,
      last: 10,
      commit: 10,
      dirty: 0,
      keys: 7,
      leaseMs: 1500,
      receivingSnapshot: false,
      suspects: null,
      ...more,
    })
  const answering = (server: string, ...replicas: ReplicaFields[]): ServerStatus => ({
    server,
    status: statusOfServer(server, { replicas }),
    error: null,
  })
  const servers: ServerStatus[] = [
    answering('n1', replica({ role: 'member, not serving yet', serving: false, last: 6 })),
    answering('n2', replica({ role: 'head', suspects: asServerId('n3') })),
    { server: 'n3', status: null, error: new Error('no reply') },
    answering('n4', replica({ role: 'joining', epoch: asEpoch(3), receivingSnapshot: true })),
    answering('n5'),
  ]

  test('shows one line for each chain, from its newest epoch', () => {
    expect(collectReportedChains(servers).map(formatChainStatusLine)).toEqual([
      'c0, epoch 4: n2 -> n1 (not serving) -> n3 (leaving)  <- n4 joining',
    ])
  })

  test('shows how far a chain is from its wanted number of members', () => {
    const statusWith = (options: { replicationFactor: number; revision: number }): ServerStatus => {
      const cluster = { ...CLUSTER, ...options }
      return { server: 'n6', status: statusOfServer('n6', { replicas: [replica({})], cluster }), error: null }
    }
    const line = (...statuses: ServerStatus[]) =>
      collectReportedChains(statuses).map(formatChainStatusLine)[0]
    // If the servers report different options, those with the highest revision are used.
    const wantsFive = statusWith({ replicationFactor: 5, revision: 2 })
    const older = statusWith({ replicationFactor: 3, revision: 1 })
    const newer = statusWith({ replicationFactor: 1, revision: 3 })
    // Only n2 counts as serving, because n3 is leaving.
    expect(line(older, wantsFive)).toMatch(/<- n4 joining; 1 of 5 members serve$/)
    expect(line(newer, wantsFive)).toMatch(/<- n4 joining$/)
  })

  test('shows a row for every replica in chain order, and for every server without a replica', () => {
    const [header = [], ...body] = formatReplicaTable(collectReportedChains(servers), servers)
      .split('\n')
      .filter((line) => line.startsWith('│'))
      .map((line) => line.split('│').map((cell) => cell.trim()))
    const rows = body.map((cells) => ({
      server: cells[header.indexOf('server')],
      lag: cells[header.indexOf('lag')],
      remarks: cells[header.indexOf('remarks')],
    }))
    // n1 has 6 of the head's 10 entries.
    expect(rows).toEqual([
      { server: 'n2', lag: '0', remarks: 'suspects n3' },
      { server: 'n1', lag: '4', remarks: 'not serving' },
      { server: 'n4', lag: '0', remarks: 'joining, does not know the newest epoch yet, receives a snapshot' },
      { server: 'n3', lag: '', remarks: 'does not answer' },
      { server: 'n5', lag: '', remarks: 'in no chain' },
    ])
  })

  test('warns that a chain takes no writes while the coordinators and two of its members are down', () => {
    const n2With = (fields: { hearsCoordinators: boolean; leaseMs: number }): ServerStatus => ({
      server: 'n2',
      status: statusOfServer('n2', { ...fields, replicas: [replica({})] }),
      error: null,
    })
    const alarms = (...statuses: ServerStatus[]) =>
      listClusterAlarms(collectReportedChains(statuses), statuses)
    // Only n2 answers, so the members n1 and n3 count as down.
    expect(alarms(n2With({ hearsCoordinators: false, leaseMs: 0 }))).toEqual([
      expect.stringContaining('no server reaches a majority'),
      'c0 takes no writes until n1 and n3, or the coordinators, are back',
    ])
    expect(alarms(n2With({ hearsCoordinators: true, leaseMs: 900 }))).toEqual([])
  })

  test('warns of a full disk and of mixed versions', () => {
    const running = (
      server: string,
      { version, isFull }: { version: string; isFull: boolean },
    ): ServerStatus => ({
      server,
      status: statusOfServer(server, {
        version,
        isFull,
        space: { level: isFull ? 'full' : 'ample', roomBytes: 0, isShort: isFull },
      }),
      error: null,
    })
    expect(
      listClusterAlarms(
        [],
        [
          running('n1', { version: '1.0.0', isFull: false }),
          running('n2', { version: '1.1.0', isFull: true }),
        ],
      ),
    ).toEqual([
      'n2 is not ready: its disk is full: no chain can use it',
      expect.stringContaining('n2: its disk has room for 0 KiB more data'),
      'several versions are running: n1 1.0.0, n2 1.1.0',
    ])
  })

  test('lists chains, replicas and servers as JSON', () => {
    const json = JSON.parse(JSON.stringify(clusterStatusToJson(collectReportedChains(servers), servers)))
    expect(json.chains[0]).toMatchObject({ chain: 'c0', epoch: 4, joining: { server: 'n4' } })
    expect(json.chains[0].replicas).toMatchObject([
      { server: 'n2', lag: 0 },
      { server: 'n1', lag: 4 },
      { server: 'n4', lag: 0 },
    ])
    expect(json.servers).toContainEqual({ server: 'n3', answers: false, error: 'no reply', status: null })
  })

  test('sorts chains by number, so that c10 follows c2', () => {
    const chains = ['c10', 'c2'].map((chain) => replica({ chain: asChainId(chain) }))
    const sorted = collectReportedChains([answering('n1', ...chains)])
    expect(sorted.map(({ chain }) => chain)).toEqual(['c2', 'c10'])
  })
})

const registration = (server: string, holds: ServerRegistration['holds'] = {}): ServerRegistration => ({
  server: asServerId(server),
  incarnation: asIncarnation(1),
  host: '127.0.0.1',
  port: 7001,
  httpPort: 8001,
  zone: '',
  dataId: server,
  holds,
  draining: false,
})

/**
 * Builds the metadata of a cluster with these registered servers. Its only chain, c0, owns all slots, is in
 * epoch 5, and should have two members. Its settings are the durability `sync` and a session timeout of 2 s.
 */
function metadataOf(members: readonly Member[], servers: readonly ServerRegistration[]): ClusterMetadata {
  const slots = [[0, 16_383]] as const
  return {
    removed: [],
    slotOrders: [],
    options: {
      clusterId: 'x',
      chainCount: 1,
      replicationFactor: 2,
      durability: 'sync',
      replication: 'craq',
      sessionTimeoutMs: 2000,
    },
    chains: [
      {
        chain: 'c0',
        dataVersion: 3,
        config: { chain: asChainId('c0'), epoch: asEpoch(5), members, joining: null, slots: [...slots] },
      },
    ],
    servers: new Map(servers.map((server) => [server.server, server])),
    drains: [],
    orders: NO_OPERATOR_ORDERS,
    notes: [],
    probations: [],
  }
}

describe('what drain and add wait for', () => {
  test('drain waits until the server is in no chain, and shows the manager’s reason for a delay', () => {
    const both = metadataOf([member('n1'), member('n2')], [registration('n1'), registration('n2')])
    expect(describeChainsLeftToDrain(both, 'n1')).toBe('n1 is in c0: n1 -> n2')
    expect(describeChainsLeftToDrain(both, 'n3')).toBeNull()
    const notes = [{ chain: asChainId('c0'), reason: 'nobody else serves it' }]
    expect(describeChainsLeftToDrain({ ...both, notes }, 'n1')).toBe(
      'n1 is in c0: n1 -> n2; nobody else serves it',
    )
  })

  test('add waits until the server serves, or until no chain needs it', () => {
    const servers = ['n1', 'n2', 'n3'].map((server) => registration(server))
    const complete = metadataOf([member('n1'), member('n2')], servers)
    expect(describePendingJoin(complete, 'n2'), 'n2 serves').toBeNull()
    expect(describePendingJoin(complete, 'n3'), 'no chain needs n3').toBeNull()

    const withoutN2 = metadataOf([member('n1')], servers)
    const n2NotServing = metadataOf([member('n1'), member('n2', { serving: false })], servers)
    expect(describePendingJoin(withoutN2, 'n2')).toMatch(/members are missing in c0/)
    expect(describePendingJoin(n2NotServing, 'n2')).toMatch(/not serving/)
    expect(describePendingJoin(metadataOf([member('n1')], []), 'n2')).toMatch(/not registered/)
    const notes = [{ chain: asChainId('c0'), reason: 'n2 is on probation' }]
    expect(describePendingJoin({ ...withoutN2, notes }, 'n2')).toMatch(/; n2 is on probation$/)
  })
})

test('scale and rebalance wait until the slots have arrived, and fail if their orders are cancelled', () => {
  const withoutOrders = metadataOf([member('n1')], [])
  const waitingFor = (to: string) => {
    const describePending = createPendingSlotMovesDescriber()
    const slotOrders = [{ name: 'order-1', to: asChainId(to), slots: [[0, 99] as const] }]
    expect(describePending({ ...withoutOrders, slotOrders })).toBe(`${to} will get more slots`)
    return describePending
  }
  // The order has disappeared in both cases. c0 owns the ordered slots, but c1 has never got them.
  expect(waitingFor('c0')(withoutOrders)).toBeNull()
  expect(() => waitingFor('c1')(withoutOrders)).toThrow('the order was cancelled: c1 lacks slots 0-99')
})

describe('scale', () => {
  const ALL_CHAINS = undefined
  const options: ClusterOptions = { ...CLUSTER, replicationFactor: 3 }

  test('changes all chains, or one', () => {
    expect(replicaCountChange(options, 5, ALL_CHAINS)).toEqual({ replicationFactor: 5, chainReplicas: {} })
    const onlyC2 = replicaCountChange(options, 5, 'c2')
    expect(onlyC2).toEqual({ chainReplicas: { c2: 5 } })
    expect(replicaCountChange({ ...options, ...onlyC2 }, 4, 'c1')).toEqual({
      chainReplicas: { c1: 4, c2: 5 },
    })
    // A chain that returns to the cluster's replication factor needs no number of its own.
    expect(replicaCountChange({ ...options, ...onlyC2 }, 3, 'c2')).toEqual({ chainReplicas: {} })
  })

  test('waits until each chain has exactly the wanted number of members', () => {
    const servers = ['n1', 'n2', 'n3'].map((server) => registration(server))
    const one = metadataOf([member('n1')], servers)
    const two = metadataOf([member('n1'), member('n2')], servers)
    const three = metadataOf([member('n1'), member('n2'), member('n3', { leaving: true })], servers)
    expect(describePendingReplicaScaling(two, ALL_CHAINS)).toBeNull()
    expect(describePendingReplicaScaling(one, ALL_CHAINS)).toBe('c0: n1 (2 are wanted)')
    expect(describePendingReplicaScaling(one, 'c1'), 'a wait for c1 ignores c0').toBeNull()
    expect(describePendingReplicaScaling(three, 'c0')).toMatch(/n3 \(leaving\) \(2 are wanted\)$/)
  })
})

describe('settings', () => {
  test('names the servers at which a change does not apply yet', () => {
    const servers = [
      { ...registration('n1'), durability: 'sync' as const, sessionTimeoutMs: 2000 },
      { ...registration('n2'), durability: 'memory' as const, sessionTimeoutMs: 5000 },
    ]
    const metadata = metadataOf([member('n1'), member('n2')], servers)
    expect(describePendingDurabilityChange(metadata)).toBe('n2 has memory, not sync yet')
    expect(formatClusterSettings(metadata)).toMatch(/session-timeout .*2000 ms .*n2 keeps its own 5000 ms/)
    expect(describePendingDurabilityChange(metadataOf([member('n1')], servers.slice(0, 1)))).toBeNull()
  })

  test('says why a server has another session timeout', () => {
    // `followedTimeoutMs` is the cluster's setting as the server last took it. n3 does not follow it at all.
    const metadata = metadataOf(
      [member('n1')],
      [
        { ...registration('n1'), sessionTimeoutMs: 4000, followedTimeoutMs: 2000 },
        { ...registration('n2'), sessionTimeoutMs: 5000, followedTimeoutMs: 5000 },
        { ...registration('n3'), sessionTimeoutMs: 6000 },
      ],
    )
    expect(describeSessionTimeoutMismatches(metadata)).toBe(
      'n1 was granted 4000 ms; n2 has 5000 ms until its next start; n3 keeps its own 6000 ms',
    )
  })

  test('asks for confirmation before it makes acknowledged writes less safe', () => {
    const options: ClusterOptions = { ...CLUSTER, replicationFactor: 3 }
    const weaker = (change: Partial<ClusterOptions>) =>
      describeWeakerDurability(options, { ...options, ...change })
    expect(weaker({ durability: 'memory' })).toMatch(/are lost if all machines lose power/)
    expect(weaker({ replicationFactor: 1 })).toMatch(/one copy/)
    expect(weaker({ chainReplicas: { [asChainId('c2')]: 1 } })).toMatch(/one copy/)
    expect(weaker({ replicationFactor: 2 })).toMatch(/takes writes while only one serves/)
    expect(weaker({ chainReplicas: { c0: 2 } })).toMatch(/takes writes while only one serves/)
    expect(describeWeakerDurability({ ...options, replicationFactor: 5 }, options)).toBeNull()
    expect(weaker({ aloneAfterMs: 300_000 })).toMatch(/resets itself to one member/)
    expect(weaker({ aloneAfterMs: 0, durability: 'memory' })).toMatch(/lose power; with alone-after 0/)
    expect(weaker({ aloneAfterMs: 'never', sessionTimeoutMs: 5 })).toBeNull()
    expect(describeWeakerDurability({ ...options, durability: 'memory' }, options)).toBeNull()
    const isConfirmed = false
    expect(() =>
      refuseUnconfirmedWeakerDurability(options, { ...options, durability: 'memory' }, isConfirmed),
    ).toThrow(/--yes/)
  })
})

describe('rebalance', () => {
  const servers = ['n1', 'n2', 'n3'].map((server) => registration(server))
  /** n1 and n2 are in zone a, and n3 is in zone b. */
  const serversInZones = servers.map((server, i) => ({ ...server, zone: i < 2 ? 'a' : 'b' }))

  test('shows no move in a balanced cluster', () => {
    expect(formatRebalancePlan(metadataOf([member('n1'), member('n2')], servers))).toMatch(/^nothing to move/)
  })

  test('shows a move that spreads a chain over more zones', () => {
    const plan = formatRebalancePlan(metadataOf([member('n1'), member('n2')], serversInZones))
    expect(plan).toBe('1. n3 joins c0, and n1 leaves it: then its members use more zones')
  })

  test('shows no move while a chain lacks members', () => {
    const plan = formatRebalancePlan(metadataOf([member('n1')], [registration('n1')]))
    expect(plan).toMatch(/^nothing is moved until all chains are healthy: c0: n1 \(2 are wanted\)/)
  })

  test('shows no move to a server that is on probation', () => {
    const demotion = { chain: asChainId('c0'), server: asServerId('n3'), why: '', lengthMs: 10_000 }
    const planOf = ({ isOver }: { isOver: boolean }) =>
      formatRebalancePlan({
        ...metadataOf([member('n1'), member('n2')], serversInZones),
        probations: [{ ...demotion, cause: 'slow', isOver }],
      })
    expect(planOf({ isOver: false })).toMatch(/^nothing to move/)
    expect(planOf({ isOver: true })).toMatch(/^1\. n3 joins c0/)
  })

  test('shows a change of the head, which needs no spare', () => {
    // Each argument lists the members of one chain, the head first.
    const planOf = (...chains: string[][]) => {
      const { options, ...rest } = metadataOf([], servers)
      return formatRebalancePlan({
        ...rest,
        options: { ...options, chainCount: chains.length, replicationFactor: chains[0]?.length ?? 0 },
        chains: chains.map((names, i) => {
          const [chain, members] = [asChainId(`c${i}`), names.map((name) => member(name))]
          return {
            chain,
            dataVersion: 1,
            config: { chain, epoch: asEpoch(1), members, joining: null, slots: [] },
          }
        }),
      })
    }
    expect(planOf(['n1', 'n2', 'n3'], ['n1', 'n2', 'n3'])).toBe(
      '1. n2 becomes the head of c0: then heads are spread more evenly over the servers',
    )
  })
})

describe('reset', () => {
  const chain = asChainId('c0')
  const holding = (server: string, { epoch, last }: { epoch: number; last: number }) =>
    registration(server, { [chain]: { epoch: asEpoch(epoch), last, commit: last - 1 } })
  const n3 = holding('n3', { epoch: 5, last: 80 })
  /** The only member, n1, is gone. n2 has a longer log than n3, but from an older epoch. */
  const lost = metadataOf([member('n1')], [registration('n4'), holding('n2', { epoch: 4, last: 90 }), n3])
  const znode = lost.chains[0] ?? expect.fail('there is no chain')
  const resetToN3 = { server: asServerId('n3'), incarnation: asIncarnation(1) }

  test('lists the copies of the servers, newest first, and the members that are not registered', () => {
    const text = formatChainResetCandidates(lost, znode)
    const firstColumn = text.match(/(?<=^│ )n\d/gm)
    expect(firstColumn).toEqual(['n3', 'n2', 'n4', 'n1'])
    expect(text).toMatch(/n4 .*has no data of this chain/)
    expect(text).toMatch(/n1 .*not registered: its data is unknown/)
  })

  test('predicts the configuration that the manager will publish', () => {
    expect(predictChainReset(lost, znode, resetToN3)).toMatchObject({
      config: { epoch: 6, members: [{ server: 'n3' }] },
    })
  })

  test('says that nothing is lost only if the server is the lone member, and has not restarted', () => {
    const lone = { server: 'n1', since: 5, partners: ['n3'] }
    const alone = { ...znode, config: { ...znode.config, needsTwoCopies: true, lone } }
    const riskOf = (server, incarnation) => describeResetRisk(alone, { server, incarnation })
    expect(riskOf('n1', 1)).toMatch(/^Nothing is lost.* ONLY ON THE DISK OF n1/)
    expect(riskOf('n1', 2)).toMatch(/MAY BE LOST/)
    expect(riskOf('n2', 1)).toBe('ACKNOWLEDGED WRITES MAY BE LOST.')
    expect(riskOf('n3', 1)).toMatch(/MAY BE LOST\. n3 had all of them/)
    const running = metadataOf([member('n1')], [holding('n1', { epoch: 5, last: 100 })])
    expect(predictChainReset(running, alone, { server: 'n1', incarnation: 1 }).reason).toBe(
      'OPERATOR RESET of c0: n1 takes writes, although no second member serves',
    )
    expect(formatChainResetCandidates(lost, alone)).toMatch(/n3 .*a last member/)
  })

  test('predicts that the manager refuses while a member is alive', () => {
    const alive = metadataOf([member('n1')], [holding('n1', { epoch: 5, last: 100 }), n3])
    expect(predictChainReset(alive, znode, resetToN3)).toMatchObject({
      refused: expect.stringContaining('n1 is alive'),
    })
  })
})

describe('znode watch', () => {
  // `czxid` is the zxid of the znode's creation, and `mzxid` is that of its last change.
  const znode = (zxids: { czxid: number; mzxid: number }) => ({
    data: new Uint8Array(),
    stat: { ...zxids, version: zxids.mzxid } as Stat,
  })

  test('reports changes of the data', () => {
    const describer = new ZnodeDataChangeDescriber()
    const changesAt = (next: ReturnType<typeof znode> | null) => describer.next(next).map(({ type }) => type)
    expect(changesAt(null)).toEqual(['absent'])
    expect(changesAt(null)).toEqual([])
    expect(changesAt(znode({ czxid: 1, mzxid: 1 }))).toEqual(['created'])
    expect(changesAt(znode({ czxid: 1, mzxid: 1 }))).toEqual([])
    expect(changesAt(znode({ czxid: 1, mzxid: 2 }))).toEqual(['data-changed'])
    // Another `czxid` shows that the znode was deleted and created again between two reads.
    expect(changesAt(znode({ czxid: 5, mzxid: 5 }))).toEqual(['deleted', 'created'])
    expect(changesAt(null)).toEqual(['deleted'])
  })

  test('reports changes of the children', () => {
    const describer = new ZnodeChildrenChangeDescriber()
    expect(describer.next(['a', 'b'])).toEqual([{ type: 'children', children: ['a', 'b'] }])
    expect(describer.next(['b', 'c'])).toEqual([
      { type: 'child-deleted', child: 'a' },
      { type: 'child-created', child: 'c' },
    ])
    expect(describer.next(null)).toEqual([
      { type: 'child-deleted', child: 'b' },
      { type: 'child-deleted', child: 'c' },
    ])
  })
})
