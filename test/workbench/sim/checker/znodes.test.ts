import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ANY_VERSION } from '../../../../protocol/zookeeper/ops.ts'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import type {
  HistoryOperation,
  ZnodeInput,
  ZnodeOutput,
} from '../../../../workbench/sim/checker/operations.ts'
import {
  applyToZnodeModel,
  INITIAL_MODEL_ZNODE_TREE,
  type ModelZnodeTree,
  modelOutcomeMatchesAnswer,
} from '../../../../workbench/sim/checker/znodes/tree.ts'
import { historyOf, op } from './histories.ts'

type OperationWithoutId = Omit<HistoryOperation<ZnodeInput, ZnodeOutput>, 'id'>

const create = (path: string, data = ''): ZnodeInput => ({ f: 'create', path, data })
const createSequential = (path: string): ZnodeInput => ({ f: 'create', path, data: '', sequential: true })
const set = (path: string, data: string, { ifVersion }: { ifVersion?: number } = {}): ZnodeInput => ({
  f: 'set',
  path,
  data,
  version: ifVersion ?? ANY_VERSION,
})
const remove = (path: string): ZnodeInput => ({ f: 'remove', path, version: ANY_VERSION })
const read = (path: string): ZnodeInput => ({ f: 'read', path })
const children = (path: string): ZnodeInput => ({ f: 'children', path })

// Every answer has a zxid: that of the write, or that of the state which a read has seen.
const done = (zxid: number, more: object = {}): ZnodeOutput => ({ zxid, error: null, ...more })
const found = (data: string, { zxid, version }: { zxid: number; version: number }): ZnodeOutput =>
  done(zxid, { data, version })
const failed = (zxid: number, error: string): ZnodeOutput => ({ zxid, error })
const checkStory = (story: readonly OperationWithoutId[], { partition = true } = {}) =>
  checkLinearizability(historyOf(story), { model: 'znodes', partition })

// An operation is `op(session, call time, return time, input, output)`. Without an output, it stays open.
const CREATE_A = op('s1', 0, 1, create('/a', 'one'), done(5, { path: '/a' }))
const SET_A = op('s1', 2, 3, set('/a', 'two'), done(7, { version: 1 }))

describe('the znode checker accepts', () => {
  test.each<[string, readonly OperationWithoutId[]]>([
    [
      'a stale read in another session',
      [CREATE_A, SET_A, op('s2', 10, 11, read('/a'), found('one', { zxid: 5, version: 0 }))],
    ],
    [
      'a read of the state before the first write',
      [op('s2', 0, 9, read('/a'), failed(3, 'NO_NODE')), CREATE_A, SET_A],
    ],
    [
      'two reads that find the same data at one zxid',
      [
        CREATE_A,
        op('s2', 4, 5, read('/a'), found('one', { zxid: 6, version: 0 })),
        op('s3', 4, 5, read('/a'), found('one', { zxid: 6, version: 0 })),
      ],
    ],
    [
      'an open write that nobody sees',
      [
        CREATE_A,
        op('s2', 2, 3, set('/a', 'never')),
        SET_A,
        op('s3', 9, 10, read('/a'), found('two', { zxid: 9, version: 1 })),
      ],
    ],
    [
      'an open write that shows up later, between others',
      [
        CREATE_A,
        op('s2', 2, 3, set('/a', 'late')),
        op('s3', 4, 5, read('/a'), found('late', { zxid: 6, version: 1 })),
        op('s1', 6, 7, set('/a', 'three'), done(8, { version: 2 })),
      ],
    ],
    [
      'an open remove that explains a missing znode',
      [CREATE_A, op('s2', 2, 3, remove('/a')), op('s3', 4, 5, set('/a', 'x'), failed(9, 'NO_NODE'))],
    ],
    [
      // The model hides the built-in `/zookeeper`, but it must not hide other znodes of that name.
      'NOT_EMPTY for a znode whose only child is named zookeeper',
      [
        CREATE_A,
        op('s1', 2, 3, create('/a/zookeeper'), done(6, { path: '/a/zookeeper' })),
        op('s1', 4, 5, remove('/a'), failed(7, 'NOT_EMPTY')),
      ],
    ],
    [
      'a sequential name whose number also counts removed children',
      [
        CREATE_A,
        op('s1', 2, 3, createSequential('/a/n'), done(7, { path: '/a/n0000000000' })),
        op('s1', 4, 5, remove('/a/n0000000000'), done(8)),
        op('s1', 6, 7, createSequential('/a/n'), done(9, { path: '/a/n0000000001' })),
        op('s2', 8, 9, children('/a'), done(9, { children: ['n0000000001'] })),
        op('s2', 10, 11, remove('/a'), failed(10, 'NOT_EMPTY')),
      ],
    ],
  ])('%s', (_, story) => {
    const { conclusion, parts } = checkStory(story)
    expect(parts.flatMap(({ reason }) => reason ?? [])).toEqual([])
    expect(conclusion).toBe('linearizable')
    expect(checkStory(story, { partition: false }).conclusion).toBe('linearizable')
  })
})

// The pattern must match the checker's reason. There, the right answer follows the words "the tree says".
describe('the znode checker rejects', () => {
  test.each<[string, RegExp, readonly OperationWithoutId[]]>([
    [
      'a session that goes back in time',
      /its session had seen zxid 7/,
      [CREATE_A, SET_A, op('s1', 4, 5, read('/a'), found('one', { zxid: 5, version: 0 }))],
    ],
    [
      'a session that does not see its own write',
      /its session had seen zxid 5/,
      [CREATE_A, op('s1', 2, 3, read('/a'), failed(4, 'NO_NODE'))],
    ],
    [
      'a sync that does not catch up',
      /zxid 7 had been seen before it began/,
      [
        CREATE_A,
        SET_A,
        op('s2', 4, 5, { f: 'sync' }, done(6)),
        op('s2', 6, 7, read('/a'), found('one', { zxid: 6, version: 0 })),
      ],
    ],
    [
      'a write with a lower zxid than a write that had ended before',
      /has zxid 6, although zxid 7/,
      [CREATE_A, SET_A, op('s2', 4, 5, create('/b'), done(6, { path: '/b' }))],
    ],
    [
      'two writes with one zxid',
      /the same zxid 7/,
      [CREATE_A, SET_A, op('s2', 2, 3, create('/b'), done(7, { path: '/b' }))],
    ],
    [
      'a read that sees a write which has not begun yet',
      /set .a.* had been seen before it began, by read/,
      [CREATE_A, op('s2', 1.2, 1.8, read('/a'), found('two', { zxid: 7, version: 1 })), SET_A],
    ],
    [
      'a read that is not the state of its zxid',
      /tree says data "two"/,
      [CREATE_A, SET_A, op('s2', 4, 5, read('/a'), found('one', { zxid: 8, version: 0 }))],
    ],
    [
      'a value that nobody wrote',
      /data "ghost"/,
      [CREATE_A, SET_A, op('s2', 4, 5, read('/a'), found('ghost', { zxid: 7, version: 1 }))],
    ],
    [
      'a lost update: two sets over one version',
      /tree says BAD_VERSION/,
      [
        CREATE_A,
        op('s1', 2, 3, set('/a', 'x', { ifVersion: 0 }), done(6, { version: 1 })),
        op('s2', 2, 4, set('/a', 'y', { ifVersion: 0 }), done(8, { version: 1 })),
      ],
    ],
    [
      'a znode that is created twice',
      /tree says NODE_EXISTS/,
      [CREATE_A, op('s2', 2, 3, create('/a'), done(7, { path: '/a' }))],
    ],
    [
      'an error without a cause',
      /NO_NODE.*tree says/,
      [CREATE_A, op('s2', 2, 3, set('/a', 'x'), failed(6, 'NO_NODE'))],
    ],
    [
      'two reads that find different data at one zxid',
      /tree says/,
      [
        CREATE_A,
        op('s2', 2, 3, set('/a', 'maybe')),
        op('s3', 4, 5, read('/a'), found('maybe', { zxid: 6, version: 1 })),
        op('s4', 4, 5, read('/a'), found('one', { zxid: 6, version: 0 })),
      ],
    ],
    [
      // The open write would need a zxid above 5 and at most 6, but the create of `/a/b` has 6.
      'a value of an open write for which no zxid is free',
      /tree says/,
      [
        CREATE_A,
        op('s2', 2, 3, set('/a', 'maybe')),
        op('s1', 2, 4, create('/a/b'), done(6, { path: '/a/b' })),
        op('s3', 5, 6, read('/a'), found('maybe', { zxid: 6, version: 1 })),
      ],
    ],
    [
      'an open write that is seen and then undone',
      /tree says/,
      [
        CREATE_A,
        op('s2', 2, 3, set('/a', 'maybe')),
        op('s3', 4, 5, read('/a'), found('maybe', { zxid: 6, version: 1 })),
        op('s3', 6, 7, read('/a'), found('one', { zxid: 7, version: 0 })),
      ],
    ],
    [
      'a child that is not listed',
      /tree says children \["b"\]/,
      [
        CREATE_A,
        op('s1', 2, 3, create('/a/b'), done(6, { path: '/a/b' })),
        op('s2', 4, 5, children('/a'), done(6, { children: [] })),
      ],
    ],
  ])('%s', (_, says, story) => {
    const verdict = checkStory(story)
    expect(verdict.conclusion).toBe('not-linearizable')
    const wrong = verdict.parts.find(({ conclusion }) => conclusion === 'not-linearizable')
    expect(wrong?.reason).toMatch(says)
    expect(wrong?.smallest?.length).toBeGreaterThan(0)
    expect(checkStory(story, { partition: false }).conclusion).toBe('not-linearizable')
  })
})

const inputs: fc.Arbitrary<ZnodeInput> = fc.oneof(
  fc.constantFrom(create('/a', '1'), create('/a/b', '2'), create('/c', '3'), remove('/a'), remove('/a/b')),
  fc.constantFrom(set('/a', 'x'), set('/a', 'y', { ifVersion: 1 }), set('/c', 'z'), { f: 'sync' as const }),
  fc.constantFrom<ZnodeInput>(read('/a'), read('/a/b'), children('/a'), children('/'), read('/c')),
  fc.constant(createSequential('/a/q')),
)
const calls = fc.array(
  fc.record({
    session: fc.constantFrom('s1', 's2', 's3'),
    input: inputs,
    lag: fc.nat(4),
    mayLoseAnswer: fc.boolean(),
    takesEffectIfLost: fc.boolean(),
  }),
  { maxLength: 40 },
)

interface Call {
  readonly session: string
  readonly input: ZnodeInput
  /** The number of writes by which the coordinator that serves a read is behind. */
  readonly lag: number
  /** Whether the answer to a write may be lost. */
  readonly mayLoseAnswer: boolean
  /** Whether a write takes effect if its answer is lost. */
  readonly takesEffectIfLost: boolean
}

/** Runs the calls on the model, one after the other. Each write that reaches it gets the next zxid. */
function recordCorrectHistory(drawnCalls: readonly Call[]): OperationWithoutId[] {
  const treesByZxid: ModelZnodeTree[] = [INITIAL_MODEL_ZNODE_TREE]
  const seenZxids = new Map<string, number>()
  return drawnCalls.map((call, i): OperationWithoutId => {
    const { session, input, lag, mayLoseAnswer, takesEffectIfLost } = call
    const callTime = 2 * i
    const isWrite = input.f === 'create' || input.f === 'set' || input.f === 'remove'
    // Only every third call may lose its answer, so that few writes stay open.
    const isLost = isWrite && mayLoseAnswer && i % 3 === 0
    const unanswered = (): OperationWithoutId =>
      op(`${session}-${i}`, callTime, Number.POSITIVE_INFINITY, input)
    if (isLost && !takesEffectIfLost) return unanswered()

    const newestZxid = treesByZxid.length - 1
    const laggingZxid = Math.max(seenZxids.get(session) ?? 0, newestZxid - lag)
    const baseZxid = isWrite || input.f === 'sync' ? newestZxid : laggingZxid
    const { tree, errors, answer } = applyToZnodeModel(
      treesByZxid[baseZxid] ?? INITIAL_MODEL_ZNODE_TREE,
      input,
    )
    if (isWrite) treesByZxid.push(tree)
    if (isLost) return unanswered()

    const zxid = isWrite ? newestZxid + 1 : baseZxid
    seenZxids.set(session, zxid)
    const output = errors[0] === undefined ? done(zxid, answer) : failed(zxid, errors[0])
    return op(session, callTime, callTime + 1, input, output)
  })
}

test('the histories of a correct ensemble are accepted, with lagging coordinators and lost answers', async () => {
  await fc.assert(
    fc.property(calls, fc.boolean(), (drawnCalls, partition) => {
      const verdict = checkStory(recordCorrectHistory(drawnCalls), { partition })
      expect(verdict.parts.flatMap(({ reason }) => reason ?? [])).toEqual([])
      expect(verdict.conclusion).toBe('linearizable')
    }),
    { numRuns: 400 },
  )
})

test('the model accepts an error that it does not simulate, such as NO_AUTH', () => {
  expect(
    modelOutcomeMatchesAnswer(
      applyToZnodeModel(INITIAL_MODEL_ZNODE_TREE, create('/a')),
      failed(3, 'NO_AUTH'),
    ),
  ).toBe(true)
})
