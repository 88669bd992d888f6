import { expect, test } from 'vitest'
import { describeServer } from '../../cli/commands/node/list.ts'
import type { ClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { redundancyText } from '../../server/node/redundancy-text.ts'
import { checkOtherCopies } from '../../server/node/remove-node.ts'
import { CLUSTER } from '../support/cluster-options.ts'
import { statusOfServer } from '../support/statuses.ts'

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
