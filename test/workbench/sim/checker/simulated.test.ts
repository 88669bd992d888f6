/** Checks the checker on a history that the simulator has recorded. */
import { beforeAll, expect, test } from 'vitest'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import type { HistoryOperation, KvInput, KvOutput } from '../../../../workbench/sim/checker/operations.ts'
import { eventsToOperations } from '../../../../workbench/sim/client/history-recorder.ts'
import { simulate } from '../../../../workbench/sim/simulate.ts'

/** The number of pairs of reads whose answers are exchanged, one pair at a time. */
const PAIR_COUNT = 10

let history: readonly HistoryOperation<KvInput, KvOutput>[]

beforeAll(async () => {
  const run = await simulate({ seed: 1, faultSeconds: 5, faults: ['crash'], redis: false })
  history = eventsToOperations(run.history) as typeof history
})

const conclusionFor = (operations: typeof history) =>
  checkLinearizability(operations, { model: 'transactions' }).conclusion

test('the history of a cluster with crashes is linearizable', () => {
  expect(history.length).toBeGreaterThan(100)
  expect(conclusionFor(history)).toBe('linearizable')
})

test('the history is not linearizable if an earlier and a later read of a key exchange their answers', () => {
  const reads = history.flatMap((operation) => {
    const { input, output } = operation
    const version = output?.found?.version
    return input.f === 'get' && version !== undefined ? [{ operation, key: input.key, version }] : []
  })
  // In a pair, the later read began after the earlier one had ended, and found a newer version.
  const pairs = reads.flatMap(({ operation: earlier, key, version }) => {
    const later = reads.find(
      (read) => read.key === key && read.operation.call > earlier.return && read.version > version,
    )
    return later === undefined ? [] : [[earlier, later.operation] as const]
  })
  expect(pairs.length).toBeGreaterThanOrEqual(PAIR_COUNT)
  for (const [earlier, later] of pairs.slice(0, PAIR_COUNT)) {
    const exchanged = history
      .with(history.indexOf(earlier), { ...earlier, output: later.output })
      .with(history.indexOf(later), { ...later, output: earlier.output })
    expect(conclusionFor(exchanged)).toBe('not-linearizable')
  }
})
