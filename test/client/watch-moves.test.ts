/** Tests watches in a cluster where chain c1 has given its slots to c0, at seq 20 of the log of c1. */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { Watch, watchWaitMs } from '../../client/watch.ts'
import { StoreError } from '../../protocol/errors.ts'
import { asChainId, asEpoch, asKey, asMillis, asSeq } from '../../protocol/ids.ts'

const [C0, C1] = [asChainId('c0'), asChainId('c1')]
const MOVE_SEQ = asSeq(20)
const at = (seq: number) => ({ epoch: asEpoch(1), seq: asSeq(seq) })
const CHANGE = { ...at(31), key: asKey('k'), value: Uint8Array.of(1), expiresAtWallMs: asMillis(0) }

/**
 * Creates a watch on the chains c0 and c1.
 * @param c1 - with `fromSeq`, the chain c1 has been removed, and the watch begins at that seq. With `pageAt`,
 * c1 still exists, and the watch reads a snapshot of it at that seq.
 */
function createWatch(c1: { fromSeq: number | null } | { pageAt: number }): Watch {
  const snapshot = 'pageAt' in c1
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
      // The log of c1 ends at seq 25. The log of c0 has the move up to seq 30, and a change at seq 31.
      if (chain === C1) return { type: 'changes', changes: [], next: at(25) }
      if (after?.seq === 0)
        return { type: 'changes', changes: [], next: at(30), move: { chain: C1, upTo: MOVE_SEQ } }
      return { type: 'changes', changes: [CHANGE], next: at(31) }
    },
    readPage: async () => ({
      type: 'page',
      keys: [],
      values: [],
      more: false,
      committed: true,
      at: asSeq(snapshot ? c1.pageAt : 0),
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
    expect(watch.positions).toEqual({ c0: 32, c0_1: 31, c1: MOVE_SEQ + 1 })
  },
)

test('a watch that has missed changes of a removed chain fails with POSITION_LOST', async () => {
  await expect(createWatch({ fromSeq: MOVE_SEQ - 1 }).next()).rejects.toMatchObject({ code: 'POSITION_LOST' })
})

test('a snapshot from after the move lacks the moved keys, and fails with POSITION_LOST', async () => {
  await expect(createWatch({ pageAt: MOVE_SEQ + 2 }).next()).rejects.toMatchObject({ code: 'POSITION_LOST' })
})

test('a watch goes on after a snapshot from before the move', async () => {
  expect((await createWatch({ pageAt: MOVE_SEQ - 1 }).next()).value?.key).toBe('k')
})

test('a chain that a running watch first sees after a refusal is read from its first entry', async () => {
  const map = { chains: [C0], lastMoveOf: () => 0, endOf: () => null }
  const watch = new Watch([{ chain: C0, fromSeq: 1, snapshot: false }], {
    prefix: asKey(''),
    waitMs: () => watchWaitMs(1),
    map,
    askChanges: async (chain, { after }) => {
      await nextIteration()
      if (chain === C1) return { type: 'changes', changes: after?.seq === 0 ? [CHANGE] : [], next: at(31) }
      // The chain c0 refuses the first request, and the client then learns of c1. Later c0 is idle.
      if (map.chains.length > 1) return { type: 'changes', changes: [], next: at(1) }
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
