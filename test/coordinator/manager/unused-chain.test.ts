/**
 * Tests a newly added chain whose first members die before they have stored the chain on their disks
 * (docs/internals/failover.md). A chain is *unused* as long as it has never owned a slot.
 */
import { expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { C0, config, formatMembers, server, view } from './sketch.ts'

/** The first configuration of the chain: the members n1 and n2 in epoch 1, without slots. */
const ADDED: ChainConfig = { ...config(1, 'n1 n2'), slots: [] }
/** The members after a restart, with empty disks. */
const [N1, N2] = [server('n1', { incarnation: 2 }), server('n2', { incarnation: 2 })]
/** Returns the members of each proposed configuration. `n1@2` is n1 in its second incarnation. */
const proposedMembers = (chain: ChainConfig, servers = [N1, N2]) =>
  planClusterChanges(view({ chain, servers })).proposals.map((proposal) => formatMembers(proposal.config))

test('an unused chain starts again from one member, once all its members are back without its data', () => {
  expect(proposedMembers(ADDED, [N1]), 'n2 is still away').toEqual([])
  expect(proposedMembers(ADDED)).toEqual(['n1@2'])
})

test('a member that has the data of an unused chain is preferred', () => {
  const n2WithData = server('n2', { incarnation: 2, holds: { c0: { epoch: 1, last: 3 } } })
  expect(proposedMembers(ADDED, [N1, n2WithData])).toEqual(['n2@2'])
})

test.each([{ damage: 'a corrupt log', mayLackWrites: true }, { unreadable: 1 }])(
  'an unused chain starts again from its empty member, if the other one has %j',
  (flaw) => {
    const damaged = (epoch) => server('n1', { incarnation: 2, holds: { c0: { epoch, last: 1, ...flaw } } })
    expect(proposedMembers(ADDED, [damaged(1), N2])).toEqual(['n2@2'])
    expect(proposedMembers({ ...ADDED, slots: [[0, 0]] }, [damaged(1), N2]), 'it has a slot').toEqual([])
    expect(proposedMembers(ADDED, [damaged(5), N2]), 'the configuration is old').toEqual([])
  },
)

test('a chain that has or had slots does not start again without its data', () => {
  expect(proposedMembers({ ...ADDED, slots: [[0, 0]] })).toEqual([])
  // `moved` records any finished move, even a cancelled one. Only `givenUpTo`, the version of the entry that
  // gave slots away, shows that the chain had some.
  expect(proposedMembers({ ...ADDED, moved: { number: 1, with: C0 }, givenUpTo: 7 })).toEqual([])
})

test('a cancelled move to a chain does not count as that chain having had slots', () => {
  expect(proposedMembers({ ...ADDED, moved: { number: 1, with: C0 } })).toEqual(['n1@2'])
})
