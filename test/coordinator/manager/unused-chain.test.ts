/**
 * Tests a newly added chain whose first members die before they have stored the chain on their disks
 * (docs/internals/failover.md).
 */
import { expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { C0, config, formatMembers, server, view } from './sketch.ts'

const ADDED: ChainConfig = { ...config(1, 'n1 n2'), slots: [] }
const [N1, N2] = [server('n1', { incarnation: 2 }), server('n2', { incarnation: 2 })]
/** Returns the members of each proposed configuration. `n1@2` is n1 in its second incarnation. */
const proposedMembers = (chain: ChainConfig, servers = [N1, N2]) =>
  planClusterChanges(view({ chain, servers })).proposals.map((proposal) => formatMembers(proposal.config))

test('an unused chain is created again once all its members are back without its data', () => {
  expect(proposedMembers(ADDED, [N1])).toEqual([])
  expect(proposedMembers(ADDED)).toEqual(['n1@2'])
})

test('a member that has the data of an unused chain is preferred', () => {
  expect(
    proposedMembers(ADDED, [N1, server('n2', { incarnation: 2, holds: { c0: { epoch: 1, last: 3 } } })]),
  ).toEqual(['n2@2'])
})

test('a chain that has or had slots waits for the operator', () => {
  expect(proposedMembers({ ...ADDED, slots: [[0, 0]] })).toEqual([])
  expect(proposedMembers({ ...ADDED, moved: { number: 1, with: C0 }, givenUpTo: 7 })).toEqual([])
})

test('a cancelled move to a chain does not count as that chain having had slots', () => {
  expect(proposedMembers({ ...ADDED, moved: { number: 1, with: C0 } })).toEqual(['n1@2'])
})
