/**
 * A stale backup is for a cluster that has lost so many servers that no member can confirm its data. These
 * tests check from which servers it copies, and which slots.
 */
import { expect, test } from 'vitest'
import { assignSlots, listStaleSources } from '../../cli/backup/stale-copies.ts'
import type { ChainConfig, SlotMove } from '../../protocol/chain-config.ts'
import { asChainId, asEpoch, type ChainId } from '../../protocol/ids.ts'
import { SLOT_COUNT, type SlotRange } from '../../protocol/slots.ts'
import { replicaFields, statusOfServer } from '../support/statuses.ts'

const [C0, C1] = [asChainId('c0'), asChainId('c1')]
const LAST_SLOT = SLOT_COUNT - 1

test('only complete copies are listed: the newest first, and in a tie the healthy before the damaged', () => {
  /** Returns the status of a server with one replica, which belongs to c0. */
  const server = (name: string, replica: object, more = {}) =>
    statusOfServer(name, { replicas: [replicaFields({ holdsData: true, ...replica })], ...more })
  const damage = {
    marks: [{ chain: C0, reason: 'a row' }],
    found: 1,
    repairs: 0,
    lastRepair: null,
    aside: [],
  }
  // A copy is newer if its epoch is higher. Within one epoch, the seq of its `last` entry decides.
  const statuses = [
    server('older-epoch', { heldEpoch: 3, last: 90 }),
    server('incomplete', { holdsData: false, heldEpoch: 0, last: 99 }),
    server('fewer-entries', { heldEpoch: 4, last: 70 }),
    server('damaged', { heldEpoch: 4, last: 80 }, { damage }),
    server('healthy', { heldEpoch: 4, last: 80 }),
  ]
  expect(listStaleSources(statuses, C0).map(({ name }) => name)).toEqual([
    'healthy',
    'damaged',
    'fewer-entries',
    'older-epoch',
  ])
  expect(listStaleSources(statuses, C1)).toEqual([])
})

// Slots 100 to 199 move from c0 to c1. Each chain's copy may be from during the move or after it.
const moving: SlotMove = { number: 1, from: C0, to: C1, slots: [[100, 199]] }
const chainWith = (chain: ChainId, slots: SlotRange, more: Partial<ChainConfig>) => ({
  chain,
  config: { chain, epoch: asEpoch(1), members: [], joining: null, slots: [slots], ...more },
})
const c0DuringMove = chainWith(C0, [0, 199], { moving })
const c1DuringMove = chainWith(C1, [200, LAST_SLOT], { moving })
const c0AfterMove = chainWith(C0, [0, 99], { moved: { number: 1, with: C1 } })
const c1AfterMove = chainWith(C1, [100, LAST_SLOT], { moved: { number: 1, with: C0 } })
/** A chain whose configuration is lost. */
const unknownChain = (chain: string) => ({ chain, config: null })

test.each([
  { when: 'the move has not ended', chains: [c0DuringMove, c1DuringMove], firstSlotOfC1: 200 },
  {
    when: 'only c0 knows that the move has ended, and nothing is known of a third chain',
    chains: [c0AfterMove, c1DuringMove, unknownChain('c2')],
    firstSlotOfC1: 100,
  },
  {
    when: 'only c1 knows that the move has ended',
    chains: [c0DuringMove, c1AfterMove],
    firstSlotOfC1: 100,
  },
  {
    when: 'c0 knows that the move has ended, and nothing is known of c1',
    chains: [c0AfterMove, unknownChain(C1)],
    firstSlotOfC1: 100,
  },
])('each slot has one owner if $when', ({ chains, firstSlotOfC1 }) => {
  const assigned = assignSlots(chains)
  expect(assigned.get(C0)).toEqual([[0, firstSlotOfC1 - 1]])
  expect(assigned.get(C1)).toEqual([[firstSlotOfC1, LAST_SLOT]])
})
