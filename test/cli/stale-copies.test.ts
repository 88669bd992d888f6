/** Tests which slots a stale backup copies, and from which servers. */
import { expect, test } from 'vitest'
import { assignSlots, listStaleSources } from '../../cli/backup/stale-copies.ts'
import type { ChainConfig, SlotMove } from '../../protocol/chain-config.ts'
import { asChainId, asEpoch, type ChainId } from '../../protocol/ids.ts'
import type { SlotRange } from '../../protocol/slots.ts'
import { replicaFields, statusOfServer } from '../support/statuses.ts'

const [C0, C1] = [asChainId('c0'), asChainId('c1')]

test('only complete copies are listed: the newest first, and in a tie the healthy before the damaged', () => {
  const server = (name: string, replica: object, more = {}) =>
    statusOfServer(name, { replicas: [replicaFields({ holdsData: true, ...replica })], ...more })
  const damage = {
    marks: [{ chain: C0, reason: 'a row' }],
    found: 1,
    repairs: 0,
    lastRepair: null,
    aside: [],
  }
  const statuses = [
    server('former', { heldEpoch: 3, last: 90 }),
    server('joiner', { holdsData: false, heldEpoch: 0, last: 99 }),
    server('tail', { heldEpoch: 4, last: 70 }),
    server('damaged', { heldEpoch: 4, last: 80 }, { damage }),
    server('head', { heldEpoch: 4, last: 80 }),
  ]
  expect(listStaleSources(statuses, C0).map(({ name }) => name)).toEqual([
    'head',
    'damaged',
    'tail',
    'former',
  ])
  expect(listStaleSources(statuses, C1)).toEqual([])
})

// Slots 100 to 199 move from c0 to c1. Each chain's copy may be from before or after the end of the move.
const moving: SlotMove = { number: 1, from: C0, to: C1, slots: [[100, 199]] }
const chainWith = (chain: ChainId, slots: SlotRange, more: Partial<ChainConfig>) => ({
  chain,
  config: { chain, epoch: asEpoch(1), members: [], joining: null, slots: [slots], ...more },
})
const source = chainWith(C0, [0, 199], { moving })
const target = chainWith(C1, [200, 16_383], { moving })
const sourceAfter = chainWith(C0, [0, 99], { moved: { number: 1, with: C1 } })
const targetAfter = chainWith(C1, [100, 16_383], { moved: { number: 1, with: C0 } })
const bystander = { chain: 'c2', config: null }

test.each([
  { when: 'the move has not ended', chains: [source, target], firstOfTarget: 200 },
  {
    when: 'only the source knows that the move has ended',
    chains: [sourceAfter, target, bystander],
    firstOfTarget: 100,
  },
  {
    when: 'only the target knows that the move has ended',
    chains: [source, targetAfter],
    firstOfTarget: 100,
  },
  {
    when: 'nothing is known of the target',
    chains: [sourceAfter, { chain: C1, config: null }],
    firstOfTarget: 100,
  },
])('each slot has one owner if $when', ({ chains, firstOfTarget }) => {
  const assigned = assignSlots(chains)
  expect(assigned.get(C0)).toEqual([[0, firstOfTarget - 1]])
  expect(assigned.get(C1)).toEqual([[firstOfTarget, 16_383]])
})
