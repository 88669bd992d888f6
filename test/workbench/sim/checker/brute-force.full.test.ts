import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import { WriteDependentsFinder } from '../../../../workbench/sim/checker/explain/dependence.ts'
import { extractOperationFacts } from '../../../../workbench/sim/checker/explain/facts.ts'
import type { HistoryOperation, KvInput, KvOutput } from '../../../../workbench/sim/checker/operations.ts'
import { isLinearizable } from './brute-force.ts'
import { historyOf, op } from './histories.ts'
import { type Call, callsOf, record } from './workload.ts'

/** Chooses the operation whose answer `record` falsifies. With null, the history stays correct. */
const falsifiedIndexes = fc.option(fc.nat(20), { nil: null })
/** With `partition`, the checker treats independent keys separately. That must not change its conclusion. */
const conclusionFor = (operations: readonly HistoryOperation[], { partition = true } = {}) =>
  checkLinearizability(operations, { model: 'transactions', partition }).conclusion

/**
 * Removes the calls that have a condition on a key's version. Such a condition cannot be checked in a history
 * that records no versions.
 */
const withoutVersions = (calls: readonly Call[]) =>
  calls.filter(({ input }) => !JSON.stringify(input).includes('"version"'))

/**
 * True for a transaction that wrote several keys, if no answer revealed the version that it gave them. The
 * checker does not remember that these keys share one version, so it may accept a wrong history.
 */
const leavesVersionsOpen = ({ input, output }: HistoryOperation) =>
  typeof input === 'object' &&
  input !== null &&
  'writes' in input &&
  new Set((input as Extract<KvInput, { f: 'txn' }>).writes.map(({ key }) => key)).size > 1 &&
  !(output !== null && 'version' in (output as KvOutput))

/** Compares the checker with the brute-force `isLinearizable` on random histories, some of them wrong. */
async function expectAgreement({
  severalKeys,
  isVersioned,
}: {
  severalKeys: boolean
  isVersioned: boolean
}): Promise<void> {
  const runs = isVersioned ? 300 : 800 // fewer runs, because guessing the versions is slow
  const count = { linearizable: 0, 'not-linearizable': 0 }
  await fc.assert(
    fc.property(
      callsOf({ severalKeys, maxLength: isVersioned ? 5 : 7 }),
      falsifiedIndexes,
      (calls, falsifiedIndex) => {
        const operations = record(isVersioned ? calls : withoutVersions(calls), {
          isVersioned,
          falsifiedIndex,
        })
        const expected = isLinearizable(operations, /* initial */ null) ? 'linearizable' : 'not-linearizable'
        const mayBeMissed =
          isVersioned && expected === 'not-linearizable' && operations.some(leavesVersionsOpen)
        if (mayBeMissed) return
        count[expected]++
        expect(conclusionFor(operations)).toBe(expected)
        expect(conclusionFor(operations, { partition: false })).toBe(expected)
      },
    ),
    { numRuns: runs },
  )
  // Both conclusions must be common among the compared histories, or the comparison would prove little.
  expect(count.linearizable).toBeGreaterThan(runs / 5)
  expect(count['not-linearizable']).toBeGreaterThan(runs / 20)
}

describe('the checker agrees with a search of every order', () => {
  test('for keys without versions', () => expectAgreement({ severalKeys: false, isVersioned: false }))
  test('for keys with versions', () => expectAgreement({ severalKeys: false, isVersioned: true }))
  test('for transactions without versions', () => expectAgreement({ severalKeys: true, isVersioned: false }))
  test('for transactions with versions', () => expectAgreement({ severalKeys: true, isVersioned: true }))

  test('a transaction without an answer has a higher version than each key that it replaces', () => {
    const writes = [
      { key: 'x', value: null },
      { key: 'y', value: '5' },
    ]
    // An operation is `op(client, call time, return time, input, output)`. The transaction gets no answer.
    const history = ({ versionOfY }: { versionOfY: number }) => {
      const found = { values: [null, { value: '5', version: versionOfY }] }
      return historyOf([
        op('b', 0, 1, { f: 'append', key: 'x', value: '1' }, { version: 2 }),
        op('a', 1, Number.POSITIVE_INFINITY, { f: 'txn', compares: [], reads: [], writes }),
        op('c', 2, 3, { f: 'multi-get', keys: ['x', 'y'] }, found),
      ])
    }
    // The transaction deleted x, which had version 2. So the version that it gave y must be higher.
    expect(conclusionFor(history({ versionOfY: 3 }))).toBe('linearizable')
    expect(conclusionFor(history({ versionOfY: 2 }))).toBe('not-linearizable')
  })
})

describe('explanations', () => {
  test('a history stays linearizable without some operations and all that may have seen their writes', async () => {
    await fc.assert(
      fc.property(
        callsOf({ severalKeys: true, maxLength: 9 }),
        fc.boolean(),
        fc.array(fc.nat(8), { minLength: 1, maxLength: 3 }),
        (calls, isVersioned, chosenIndexes) => {
          const operations = record(isVersioned ? calls : withoutVersions(calls), { isVersioned })
          const finder = new WriteDependentsFinder(operations.map(extractOperationFacts))
          const removed = finder.closure(chosenIndexes, /* isPresent */ () => true)
          const rest = operations.filter((_, i) => !removed.has(i))
          expect(conclusionFor(rest)).toBe('linearizable')
        },
      ),
      { numRuns: 1500 },
    )
  })

  test('a violation is shrunk to a part of the history that is not linearizable, and has a reason', async () => {
    const runs = 600
    let violationCount = 0
    await fc.assert(
      fc.property(callsOf({ severalKeys: false, maxLength: 12 }), fc.nat(20), (calls, falsifiedIndex) => {
        const operations = record(withoutVersions(calls), { isVersioned: false, falsifiedIndex })
        for (const part of checkLinearizability(operations, { model: 'key-value' }).parts) {
          if (part.conclusion !== 'not-linearizable') continue
          violationCount++
          const smallest = (part.smallest ?? []) as readonly HistoryOperation<KvInput, KvOutput>[]
          expect(smallest.every((operation) => operations.includes(operation as never))).toBe(true)
          expect(conclusionFor(smallest)).toBe('not-linearizable')
          expect(part.longestPrefix.length).toBeLessThan(part.operations.length)
          expect(part.reason).not.toBeNull()
        }
      }),
      { numRuns: runs },
    )
    // Violations must be common, or too few histories were shrunk.
    expect(violationCount).toBeGreaterThan(runs / 10)
  })
})
