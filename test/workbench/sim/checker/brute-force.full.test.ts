import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import { WriteDependentsFinder } from '../../../../workbench/sim/checker/explain/dependence.ts'
import { extractOperationFacts } from '../../../../workbench/sim/checker/explain/facts.ts'
import type { HistoryOperation, KvInput, KvOutput } from '../../../../workbench/sim/checker/operations.ts'
import { isLinearizable } from './brute-force.ts'
import { type Call, callsOf, record } from './workload.ts'

/** Chooses the operation whose answer `record` falsifies. With null, the history stays correct. */
const falsifiedIndexes = fc.option(fc.nat(20), { nil: null })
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

function expectAgreement({ severalKeys, isVersioned }: { severalKeys: boolean; isVersioned: boolean }): void {
  const runs = isVersioned ? 300 : 800 // fewer runs, because guessing the versions is slow
  const count = { linearizable: 0, 'not-linearizable': 0 }
  fc.assert(
    fc.property(
      callsOf({ severalKeys, maxLength: isVersioned ? 5 : 7 }),
      falsifiedIndexes,
      (calls, falsifiedIndex) => {
        const operations = record(isVersioned ? calls : withoutVersions(calls), {
          isVersioned,
          twist: falsifiedIndex,
        })
        const expected = isLinearizable(operations, null) ? 'linearizable' : 'not-linearizable'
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
  // Both verdicts must be common among the compared histories, or the comparison would prove little.
  expect(count.linearizable).toBeGreaterThan(runs / 5)
  expect(count['not-linearizable']).toBeGreaterThan(runs / 20)
}

describe('the checker agrees with a search of every order', () => {
  test('for keys without versions', () => expectAgreement({ severalKeys: false, isVersioned: false }))
  test('for keys with versions', () => expectAgreement({ severalKeys: false, isVersioned: true }))
  test('for transactions without versions', () => expectAgreement({ severalKeys: true, isVersioned: false }))
  test('for transactions with versions', () => expectAgreement({ severalKeys: true, isVersioned: true }))

  test('a transaction is newer than each key that it replaces, also if no answer revealed its version', () => {
    const writes = [
      { key: 'x', value: null },
      { key: 'y', value: '5' },
    ]
    const history = (version: number): readonly HistoryOperation[] => [
      {
        id: 0,
        process: 'b',
        input: { f: 'append', key: 'x', value: '1' },
        output: { version: 2 },
        call: 0,
        return: 1,
      },
      {
        id: 1,
        process: 'a',
        input: { f: 'txn', compares: [], reads: [], writes },
        output: null,
        call: 1,
        return: Number.POSITIVE_INFINITY,
      },
      {
        id: 2,
        process: 'c',
        input: { f: 'multi-get', keys: ['x', 'y'] },
        output: { values: [null, { value: '5', version }] },
        call: 2,
        return: 3,
      },
    ]
    // The transaction deleted x, which had version 2. So the version that it gave y must be higher.
    expect(conclusionFor(history(3))).toBe('linearizable')
    expect(conclusionFor(history(2))).toBe('not-linearizable')
  })
})

describe('explanations', () => {
  test('removing a write and all operations that may have seen it keeps a history linearizable', () => {
    fc.assert(
      fc.property(
        callsOf({ severalKeys: true, maxLength: 9 }),
        fc.boolean(),
        fc.array(fc.nat(8), { minLength: 1, maxLength: 3 }),
        (calls, isVersioned, removedIndexes) => {
          const operations = record(isVersioned ? calls : withoutVersions(calls), { isVersioned })
          const dependence = new WriteDependentsFinder(operations.map(extractOperationFacts))
          const dropped = dependence.closure(removedIndexes, () => true)
          const rest = operations.filter((_, i) => !dropped.has(i))
          expect(conclusionFor(rest)).toBe('linearizable')
        },
      ),
      { numRuns: 1500 },
    )
  })

  test('the shrunk history is not linearizable, is part of the whole, and comes with a reason', () => {
    let violationCount = 0
    fc.assert(
      fc.property(callsOf({ severalKeys: false, maxLength: 12 }), fc.nat(20), (calls, falsifiedIndex) => {
        const operations = record(withoutVersions(calls), { isVersioned: false, twist: falsifiedIndex })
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
      { numRuns: 600 },
    )
    // At least a tenth of the runs must have had a violation to shrink.
    expect(violationCount).toBeGreaterThan(60)
  })
})
