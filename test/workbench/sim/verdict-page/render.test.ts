/**
 * Tests the page that shows the checker's verdict. Its sample histories come from verdicts.ts. A *part* is
 * the history of one key. A *step* is an operation, with its position in the order that the checker found.
 */
import { expect, test } from 'vitest'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import type { LinearizabilityVerdict } from '../../../../workbench/sim/checker/verdict.ts'
import { layOutOperations } from '../../../../workbench/sim/verdict-page/excerpt.ts'
import { CHARACTER_WIDTH_PX } from '../../../../workbench/sim/verdict-page/history-chart.ts'
import { renderVerdictPage } from '../../../../workbench/sim/verdict-page/render.ts'
import { explainFullHistory, explainShrunkHistory } from '../../../../workbench/sim/verdict-page/steps.ts'
import {
  HOSTILE,
  hostile,
  lectureCycle,
  lectureLinearizable,
  long,
  mixed,
  operationsOf,
  partOf,
  verdictOf,
} from './verdicts.ts'

const pageOf = (verdict: LinearizabilityVerdict) =>
  renderVerdictPage(verdict, { title: 'A run', source: 'seed 42' })
const partIn = ({ parts }: LinearizabilityVerdict) => parts[0] ?? expect.fail('the verdict has no part')
const stepsOf = (verdict: LinearizabilityVerdict) => explainFullHistory(verdict.model, partIn(verdict))

/** A verdict on many operations of the keys `user:0`, `user:1` and so on. One key has a stale read of v0. */
const longVerdict = (options: { operations: number; keys: number; staleKey: number }) =>
  long(options.operations, options.keys, options.staleKey)

test('each step of the order has the state after it', () => {
  // This history of the key x is linearizable in the order: put 0, put 2, get 2, put 1, get 1.
  const remarks = stepsOf(lectureLinearizable()).map(({ remark }) => remark)
  expect(remarks).toEqual(['0', '2', '2', '1', '1'].map((value) => `⇒ x = ${value}`))
})

test('the smallest failing history ends with the read that contradicts the state', () => {
  // In this history, one reader sees 2 and then 1, and another sees 1 and then 2.
  const part = partIn(checkLinearizability(partIn(lectureCycle()).operations, { model: 'key-value' }))
  const steps = explainShrunkHistory('key-value', part.smallest ?? [])
  // Five operations fit into an order. The sixth has no position in it.
  expect(steps.map(({ position }) => position)).toEqual([1, 2, 3, 4, 5, null])
  expect(steps.filter(({ isCulprit }) => isCulprit)).toMatchObject([
    { remark: expect.stringMatching(/^read \d, but here the value is \d$/) },
  ])
})

test('in a history of znodes, all operations that contradict each other are marked', () => {
  // Each row has the session, the input, the output, the call time and the return time.
  const operations = operationsOf([
    ['s1', { f: 'create', path: '/a', data: '1' }, { zxid: 1, error: null, path: '/a' }, 0, 5],
    ['s2', { f: 'set', path: '/a', data: '2', version: 0 }, { zxid: 2, error: null, version: 1 }, 6, 9],
    ['s2', { f: 'read', path: '/a' }, { zxid: 1, error: null, data: '1', version: 0 }, 15, 17],
  ])
  const steps = stepsOf(checkLinearizability(operations, { model: 'znodes' }))
  // The read of s2 shows an older state than its own write.
  const [, write, staleRead] = operations
  expect(steps).toHaveLength(operations.length)
  expect(steps.filter(({ isCulprit }) => isCulprit).map(({ operation }) => operation)).toEqual([
    write,
    staleRead,
  ])
})

test('a search that was stopped marks no operation as wrong', () => {
  // The history is not linearizable, but the search has only found an order for two of its operations.
  const { operations } = partIn(lectureCycle())
  const page = pageOf(
    verdictOf('key-value', [partOf({ operations, conclusion: 'unknown', longestPrefix: [0, 2] })]),
  )
  expect(page).toContain('Not decided')
  expect(page).not.toContain('class="bad')
})

test('bars overlap exactly if their operations do, and the labels of one client never overlap', () => {
  const steps = stepsOf(mixed())
  const bars = layOutOperations(steps).operations
  const operationOf = (id: number) =>
    steps.find(({ operation }) => operation.id === id)?.operation ?? expect.fail(`no operation ${id}`)
  expect(steps.length).toBeGreaterThan(1)
  expect(bars).toHaveLength(steps.length)
  for (const a of bars)
    for (const b of bars) {
      const isDrawnBefore = (a.to ?? Infinity) < b.from
      const hasEndedBefore = operationOf(a.id).return < operationOf(b.id).call
      expect(isDrawnBefore).toBe(hasEndedBefore)
      if (a.client === b.client && a.from < b.from)
        expect(a.from + a.text.length * CHARACTER_WIDTH_PX).toBeLessThan(b.from)
    }
})

test('of 1,000 operations, the page shows those around the failure', () => {
  const { operations } = partIn(longVerdict({ operations: 1000, keys: 1, staleKey: 0 }))
  const page = pageOf(checkLinearizability(operations, { model: 'key-value' }))
  // The page shows the smallest failing history, and then an excerpt of the whole one.
  const [smallest, excerpt = ''] = page.split('The whole history: 40 of 1,000 operations')
  expect(smallest).toMatch(/read v0, but here the value is v[1-9]/)
  expect(excerpt.match(/<rect/g), 'one bar for each operation').toHaveLength(40)
  expect(excerpt.match(/<tr class="bad"/g), 'the operations of the smallest history').toHaveLength(3)
  // The stale read is operation 700. Operation 702, which writes v702, is near it.
  expect(excerpt).toContain('put user:0=v702')
})

test('of sixty keys, the page shows the one that failed', () => {
  const page = pageOf(longVerdict({ operations: 1200, keys: 60, staleKey: 17 }))
  expect(page.match(/<h2>.*?<\/h2>/g)).toEqual(['<h2>user:17</h2>'])
})

test('markup in a history is shown as text', () => {
  // `HOSTILE` lists texts with markup or control characters. Each is the key, value and client of one part.
  const page = renderVerdictPage(hostile(), { title: HOSTILE[0], source: HOSTILE[1] })
  expect(page.match(/<h2>/g)).toHaveLength(HOSTILE.length)
  expect(page).not.toMatch(/<script|<img|<svg onload|<!--/)
  expect(page).not.toMatch(/[\0\x07\x1b\u202e]/)
})

test('an empty history is shown as linearizable, without invalid numbers', () => {
  const page = pageOf(verdictOf('key-value', [partOf({ operations: [], longestPrefix: [] })]))
  expect(page).toContain('Linearizable')
  expect(page).not.toMatch(/NaN|Infinity|undefined/)
})
