import { expect, test } from 'vitest'
import { describeServer } from '../../cli/commands/node/list.ts'
import type { ClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { checkTwoMembersStay } from '../../server/node/cluster/second-member.ts'
import { redundancyText } from '../../server/node/redundancy-text.ts'
import { checkOtherCopies } from '../../server/node/remove-node.ts'
import { CLUSTER } from '../support/cluster-options.ts'
import { servingMembers, statusOfServer } from '../support/statuses.ts'

const EMPTY_ENSEMBLE = { rows: [], roster: [] }

test('the only member is not removed: the advice is a new node if it runs, or else a reset', () => {
  const config = { chain: 'c0', members: [{ server: 'n1', incarnation: 1, serving: true }], joining: null }
  // `running` is the only server that is registered.
  const removeN1 = ({ running }: { running: string }) =>
    checkOtherCopies(
      { servers: new Map([[running, {}]]), chains: [{ chain: 'c0', config }] } as unknown as ClusterMetadata,
      'n1',
    )
  expect(() => removeN1({ running: 'n1' })).toThrow('start another node')
  expect(() => removeN1({ running: 'n2' })).toThrow('catenary chain reset')
})

/** Checks whether n1 may leave a chain that needs two copies. By default, n1, n2 and n3 run and serve. */
function leaveN1({ running = { n1: 1, n2: 1, n3: 1 }, drains = [], replicationFactor = 3, ...more } = {}) {
  const config = { chain: 'c0', members: servingMembers('n1', 'n2', 'n3'), needsTwoCopies: true, ...more }
  const servers = new Map(Object.entries(running).map(([name, incarnation]) => [name, { incarnation }]))
  checkTwoMembersStay(
    { chains: [{ config }], servers, drains, options: { ...CLUSTER, replicationFactor } },
    'n1',
  )
}

const [N1, N2, N3] = servingMembers('n1', 'n2', 'n3')

test.each([
  ['is out', { members: [N1, N2] }],
  ['is dead', { running: { n1: 1, n2: 1 } }],
  ['has restarted', { running: { n1: 1, n2: 1, n3: 2 } }],
  ['is drained', { drains: ['n3'] }],
  ['is leaving', { members: [N1, N2, { ...N3, leaving: true }] }],
  ['does not serve yet', { members: [N1, N2, { ...N3, serving: false }] }],
  ['is out, and n1 has the second copy', { members: [N2], lone: { server: 'n2', partners: ['n1'] } }],
])('n1 may not leave its chain to n2 while n3 %s', (_, cluster) => {
  expect(() => leaveN1(cluster)).toThrow('without n1, only n2 would serve c0')
})

test.each([
  ['two others stay', {}],
  ['it is down', { members: [N1, N2], running: { n2: 1 } }],
  ['it is a spare', { members: [N2, N3], running: { n1: 1, n2: 1 } }],
  ['the chain is to have two members', { members: [N1, N2], replicationFactor: 2 }],
])('n1 may leave if %s', (_, cluster) => {
  expect(() => leaveN1(cluster)).not.toThrow()
})

test('a node says when writes stop', () => {
  const textOf = (servers, more = {}) => {
    const config = {
      chain: 'c0',
      epoch: 2,
      members: servingMembers(...servers),
      slots: [],
      needsTwoCopies: true,
    }
    const status = statusOfServer('n1', { cluster: CLUSTER, configurations: [{ ...config, ...more }] })
    return redundancyText(status, EMPTY_ENSEMBLE, servers)
  }
  expect(textOf(['n1', 'n2'])).toContain('Writes stop if either copy fails')
  expect(textOf(['n1'], { lone: { server: 'n1', since: 2, partners: ['n2'] } })).toContain(
    'c0 takes no writes',
  )
})

test('node list does not say that a restarted server serves a chain that has not taken it back', () => {
  const config = { chain: 'c0', members: [{ server: 'n1', incarnation: 1, serving: true }], joining: null }
  // The chain lists incarnation 1 of n1. The argument is the incarnation that is registered now.
  const metadataWith = ({ incarnation }: { incarnation: number }) =>
    ({ servers: new Map([['n1', { incarnation }]]), chains: [{ config }] }) as unknown as ClusterMetadata
  expect(describeServer(metadataWith({ incarnation: 1 }), 'n1')).toBe('serves c0')
  expect(describeServer(metadataWith({ incarnation: 2 }), 'n1')).toBe('restarted, not serving yet')
})

test('a node that is not redundant asks for three running nodes only if fewer run', () => {
  const text = (...registered: string[]) =>
    redundancyText(statusOfServer('n1', { cluster: CLUSTER }), EMPTY_ENSEMBLE, registered)
  expect(text('n1', 'n2')).toContain('it needs three running nodes')
  expect(text('n1', 'n2', 'n3')).toContain('see `catenary health`')
})

test('a node does not count the copies of a removed chain', () => {
  const servers = ['n1', 'n2', 'n3']
  const members = servers.map((server) => ({ server, incarnation: 1, serving: true }))
  const configurations = [
    { chain: 'c0', epoch: 1, members, joining: null, slots: [] },
    { chain: 'c1', epoch: 2, members: [], joining: null, slots: [], removed: true as const },
  ]
  const status = statusOfServer('n1', { cluster: CLUSTER, configurations })
  expect(redundancyText(status, EMPTY_ENSEMBLE, servers)).toContain('3 of 3 copies')
})

test('a node says so if the cluster is set to keep one copy', () => {
  const single = statusOfServer('n1', { cluster: { ...CLUSTER, replicationFactor: 1 } })
  expect(redundancyText(single, EMPTY_ENSEMBLE, ['n1'])).toContain('is set to keep one copy')
})
