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

test('each step of the order has the state after it', () => {
  // The order is: put 0, put 2, get 2, put 1, get 1.
  const remarks = stepsOf(lectureLinearizable()).map(({ remark }) => remark)
  expect(remarks).toEqual(['0', '2', '2', '1', '1'].map((value) => `⇒ x = ${value}`))
})

test('the smallest failing history ends with the read that contradicts the state', () => {
  const part = partIn(checkLinearizability(partIn(lectureCycle()).operations, { model: 'key-value' }))
  const steps = explainShrunkHistory('key-value', part.smallest ?? [])
  // Five operations fit into an order. The sixth has no position in it.
  expect(steps.map(({ position }) => position)).toEqual([1, 2, 3, 4, 5, null])
  expect(steps.filter(({ isCulprit }) => isCulprit)).toMatchObject([
    { remark: expect.stringMatching(/^read \d, but here the value is \d$/) },
  ])
})

test('in a history of znodes, which has no single order, all operations that contradict each other are marked', () => {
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
  // `long` takes the number of operations, the number of keys, and the index of the key with a stale read.
  // That read comes after 70 % of the key's operations, so the write of v702 is near it.
  const verdict = checkLinearizability(partIn(long(1000, 1, 0)).operations, { model: 'key-value' })
  const [smallest, whole = ''] = pageOf(verdict).split('The whole history: 40 of 1,000 operations')
  expect(smallest).toMatch(/read v0, but here the value is v[1-9]/)
  expect(whole.match(/<rect/g)).toHaveLength(40)
  expect(whole.match(/<tr class="bad"/g)).toHaveLength(3)
  expect(whole).toContain('put user:0=v702')
})

test('of sixty keys, the page shows the one that failed', () => {
  const [keyCount, staleKeyIndex] = [60, 17]
  expect(pageOf(long(1200, keyCount, staleKeyIndex)).match(/<h2>.*?<\/h2>/g)).toEqual(['<h2>user:17</h2>'])
})

test('markup in a history is shown as text', () => {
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
