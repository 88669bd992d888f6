/** Tests watches while slots move. In all tests but the last, chain c1 has given its slots to c0. */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { Watch, watchWaitMs } from '../../client/watch.ts'
import { StoreError } from '../../protocol/errors.ts'
import { asChainId, asEpoch, asKey, asMillis, asSeq, asStamp, asVersion } from '../../protocol/ids.ts'

const [C0, C1] = [asChainId('c0'), asChainId('c1')]
/** The entry of c1's log at which its slots left. */
const MOVE_SEQ = asSeq(20)
/** The last entry of c1's log. */
const C1_LAST_SEQ = 25
/** The entry of c0's log at which the slots arrived. */
const ARRIVAL_SEQ = 30
/** The entry of the only change, a put of the key `k`. */
const CHANGE_SEQ = ARRIVAL_SEQ + 1
const positionAt = (seq: number) => ({ stamp: asStamp(1), version: asVersion(seq) })
const CHANGE = {
  epoch: asEpoch(1),
  seq: asVersion(CHANGE_SEQ),
  key: asKey('k'),
  value: Uint8Array.of(1),
  expiresAtWallMs: asMillis(0),
}

/**
 * Creates a watch on the chains c0 and c1.
 * @param c1 - with `fromSeq`, the chain c1 has been removed, and the watch begins at that seq (null: now).
 * With `snapshotAtSeq`, c1 still exists, and the watch reads a snapshot of it at that seq.
 */
function createWatch(c1: { fromSeq: number | null } | { snapshotAtSeq: number }): Watch {
  const snapshot = 'snapshotAtSeq' in c1
  const starts = [
    { chain: C0, fromSeq: 1, snapshot: false },
    { chain: C1, fromSeq: snapshot ? null : c1.fromSeq, snapshot },
  ]
  return new Watch(starts, {
    prefix: asKey(''),
    waitMs: () => watchWaitMs(1),
    map: {
      chains: [C0, C1],
      lastMoveOf: () => 1,
      endOf: (chain) => (chain === C1 && !snapshot ? MOVE_SEQ : null),
    },
    askChanges: async (chain, { after }) => {
      await nextIteration()
      if (chain === C1) return { type: 'changes', changes: [], next: positionAt(C1_LAST_SEQ) }
      // The first page of c0 reports the move, and its second page has the change.
      const move = { chain: C1, upTo: MOVE_SEQ }
      if (after?.version === 0) return { type: 'changes', changes: [], next: positionAt(ARRIVAL_SEQ), move }
      return { type: 'changes', changes: [CHANGE], next: positionAt(CHANGE_SEQ) }
    },
    readPage: async () => ({
      type: 'page',
      keys: [],
      values: [],
      more: false,
      committed: true,
      at: asSeq(snapshot ? c1.snapshotAtSeq : 0),
    }),
    readMembers: async function* () {},
    pause: () => nextIteration(),
  })
}

test.each([
  { start: 'after the move', fromSeq: MOVE_SEQ + 1 },
  { start: 'now', fromSeq: null },
])(
  'a watch that begins $start goes on without the removed chain, and keeps a position in it',
  async ({ fromSeq }) => {
    const watch = createWatch({ fromSeq })
    expect((await watch.nextPage()).map(({ key }) => key)).toEqual(['k'])
    // `c0` and `c1` are the seqs at which to resume. `c0_1` is the last seq of c0 seen in epoch 1.
    expect(watch.positions).toEqual({ c0: CHANGE_SEQ + 1, c0_1: CHANGE_SEQ, c1: MOVE_SEQ + 1 })
  },
)

test('a watch that has missed changes of a removed chain fails with POSITION_LOST', async () => {
  await expect(createWatch({ fromSeq: MOVE_SEQ - 1 }).next()).rejects.toMatchObject({ code: 'POSITION_LOST' })
})

test('a snapshot from after the move lacks the moved keys, and fails with POSITION_LOST', async () => {
  const watch = createWatch({ snapshotAtSeq: MOVE_SEQ + 2 })
  await expect(watch.next()).rejects.toMatchObject({ code: 'POSITION_LOST' })
})

test('a watch goes on after a snapshot from before the move', async () => {
  expect((await createWatch({ snapshotAtSeq: MOVE_SEQ - 1 }).next()).value?.key).toBe('k')
})

test('a chain that a running watch first sees after a refusal is read from its first entry', async () => {
  const map = { chains: [C0], lastMoveOf: () => 0, endOf: () => null }
  const watch = new Watch([{ chain: C0, fromSeq: 1, snapshot: false }], {
    prefix: asKey(''),
    waitMs: () => watchWaitMs(1),
    map,
    askChanges: async (chain, { after }) => {
      await nextIteration()
      // Here c1 is a new chain. Only a request that begins at its first entry gets the change.
      if (chain === C1)
        return {
          type: 'changes',
          changes: after?.version === 0 ? [CHANGE] : [],
          next: positionAt(CHANGE_SEQ),
        }
      // The chain c0 refuses the first request, and the client then learns of c1. Later c0 is idle.
      if (map.chains.length > 1) return { type: 'changes', changes: [], next: positionAt(1) }
      map.chains = [C0, C1]
      throw new StoreError('WRONG_CHAIN', 'no replica of c0 is here')
    },
    readPage: () => expect.fail('there is no snapshot'),
    readMembers: async function* () {},
    pause: () => nextIteration(),
  })
  onTestFinished(() => watch.close())
  expect((await watch.next()).value?.key).toBe('k')
})
