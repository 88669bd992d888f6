import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { LINEARIZABILITY_CHAPTER } from '../../../../../workbench/learn/page/chapters/14-linearizability.ts'
import {
  barsToCheckerOperations,
  checkBarsLinearizable,
  dragOperationBar,
  type OperationTimeBar,
} from '../../../../../workbench/learn/page/chapters/bars.ts'
import { parseHistoryInAnyFormat } from '../../../../../workbench/sim/checker/formats/parse-history.ts'

const EXAMPLES = join(import.meta.dirname, '../../../../../docs/examples')
const FILES = [
  'lecture-1-linearizable.ndjson',
  'lecture-2-cycle.ndjson',
  'lecture-3-linearizable.ndjson',
  'lecture-4-two-orders.ndjson',
]

const histories = LINEARIZABILITY_CHAPTER.scenarios
  .filter(({ kind }) => kind === 'history')
  .map((scenario, i) => ({ scenario, file: FILES[i] ?? '' }))

describe.each(histories)('$scenario.title', ({ scenario, file }) => {
  if (scenario.kind !== 'history') throw new Error('not a history')
  // The files have the lecture's numbers where the page has letters: C is 0, A is 1, and B is 2.
  const operations = JSON.parse(JSON.stringify(barsToCheckerOperations(scenario.bars)), (name, value) =>
    name === 'value' ? 'CAB'.indexOf(value) : value,
  )

  test('is the same history as in its file in docs/examples', () => {
    const example = parseHistoryInAnyFormat(readFileSync(join(EXAMPLES, file), 'utf8'))
    expect(new Set(operations)).toEqual(new Set(example.operations))
  })

  test('the checker reaches the verdict that the chapter states', () => {
    expect(checkBarsLinearizable(scenario.bars).isLinearizable).toBe(scenario.expect === 'linearizable')
  })

  test('after a bar is dragged, the checker marks culprits, or finds ordered linearization points', () => {
    for (const [barIndex, bar] of scenario.bars.entries())
      for (let by = -16; by <= 16; by += 8) {
        const bars = scenario.bars.with(barIndex, dragOperationBar(bar, 'whole', by))
        const { isLinearizable, points, culprits } = checkBarsLinearizable(bars)
        const barsWithPoint = bars.filter(({ from, to }, i) =>
          points.some(({ index, at }) => index === i && from <= at && at <= to),
        )
        expect(barsWithPoint).toEqual(isLinearizable ? bars : [])
        expect(culprits.length === 0).toBe(isLinearizable)
        expect(points).toEqual(points.toSorted((a, b) => a.at - b.at))
      }
  })
})

test.each(['history-1', 'history-2'])(
  '%s is linearizable only if the read of A begins before the read of B ends',
  (id) => {
    const scenario = LINEARIZABILITY_CHAPTER.scenarios.find((each) => each.id === id)
    if (scenario?.kind !== 'history') throw new Error('not a history')
    const { bars } = scenario
    const findRead = (value: string) =>
      bars.find((bar) => bar.kind === 'read' && bar.value === value) ?? expect.fail(`no read of ${value}`)
    const [readOfA, readOfB] = [findRead('A'), findRead('B')]
    const isLinearizableIfReadOfABeginsAt = (from: number) => {
      const dragged = dragOperationBar(readOfA, 'whole', from - readOfA.from)
      return checkBarsLinearizable(bars.with(bars.indexOf(readOfA), dragged)).isLinearizable
    }

    const axisStep = 0.5
    expect(isLinearizableIfReadOfABeginsAt(readOfB.to - axisStep)).toBe(true)
    expect(isLinearizableIfReadOfABeginsAt(readOfB.to + axisStep)).toBe(false)
  },
)

// The axis runs from 0 to 24 in steps of 0.5, and a bar is at least 3 long.
test.each([
  ['whole', -99, 0, 6],
  ['whole', 99, 18, 24],
  ['whole', 0.6, 4.5, 10.5],
  ['from', 99, 7, 10],
  ['to', -99, 4, 7],
  ['to', 99, 4, 24],
] as const)('a bar from 4 to 10, dragged at "%s" by %d, lasts from %d to %d', (handle, by, from, to) => {
  const bar: OperationTimeBar = { client: 'R1', kind: 'read', value: 'A', from: 4, to: 10 }
  expect(dragOperationBar(bar, handle, by)).toEqual({ ...bar, from, to })
})
