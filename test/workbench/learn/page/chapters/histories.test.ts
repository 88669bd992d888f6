/**
 * Tests the histories of chapter 14. The page draws each read or write as a bar on a time axis, from its call
 * to its return. The reader can drag the bars, and the checker says whether the history is linearizable.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { LINEARIZABILITY_CHAPTER } from '../../../../../workbench/learn/page/chapters/14-linearizability.ts'
import {
  barsToCheckerOperations,
  checkBarsLinearizable,
  dragOperationBar,
  type OperationTimeBar,
  TIME_AXIS_STEP,
} from '../../../../../workbench/learn/page/chapters/bars.ts'
import { parseHistoryInAnyFormat } from '../../../../../workbench/sim/checker/formats/parse-history.ts'

const EXAMPLES = join(import.meta.dirname, '../../../../../docs/examples')
const EXAMPLE_FILE_BY_HISTORY: Readonly<Record<string, string>> = {
  'history-1': 'lecture-1-linearizable.ndjson',
  'history-2': 'lecture-2-cycle.ndjson',
  'history-3': 'lecture-3-linearizable.ndjson',
  'history-4': 'lecture-4-two-orders.ndjson',
}
/** The example files have numbers as values, where the page has letters. */
const NUMBER_BY_LETTER: Readonly<Record<string, number>> = { C: 0, A: 1, B: 2 }

const histories = LINEARIZABILITY_CHAPTER.scenarios.flatMap((scenario) =>
  scenario.kind === 'history' ? [{ scenario }] : [],
)

describe.each(histories)('$scenario.title', ({ scenario }) => {
  test('is the same history as in its file in docs/examples', () => {
    const operations = JSON.parse(JSON.stringify(barsToCheckerOperations(scenario.bars)), (name, value) =>
      name === 'value' ? NUMBER_BY_LETTER[value] : value,
    )
    const file = EXAMPLE_FILE_BY_HISTORY[scenario.id] ?? expect.fail(`no file for ${scenario.id}`)
    const example = parseHistoryInAnyFormat(readFileSync(join(EXAMPLES, file), 'utf8'))
    expect(new Set(operations)).toEqual(new Set(example.operations))
  })

  test('the checker reaches the verdict that the chapter states', () => {
    expect(checkBarsLinearizable(scenario.bars).isLinearizable).toBe(scenario.expect === 'linearizable')
  })

  test('after a bar is dragged, the checker marks culprits, or finds ordered linearization points', () => {
    for (const [barIndex, bar] of scenario.bars.entries())
      for (const by of [-16, -8, 0, 8, 16]) {
        const bars = scenario.bars.with(barIndex, dragOperationBar(bar, 'whole', by))
        const { isLinearizable, points, culprits } = checkBarsLinearizable(bars)
        // A linearizable history has a point inside each bar. Any other has no points, but it has culprits:
        // the bars that contradict each other.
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

    expect(isLinearizableIfReadOfABeginsAt(readOfB.to - TIME_AXIS_STEP)).toBe(true)
    expect(isLinearizableIfReadOfABeginsAt(readOfB.to + TIME_AXIS_STEP)).toBe(false)
  },
)

// The axis runs from 0 to 24 in steps of 0.5, and a bar is at least 3 long.
test.each([
  { handle: 'whole', by: -99, from: 0, to: 6 },
  { handle: 'whole', by: 99, from: 18, to: 24 },
  { handle: 'whole', by: 0.6, from: 4.5, to: 10.5 },
  { handle: 'from', by: 99, from: 7, to: 10 },
  { handle: 'to', by: -99, from: 4, to: 7 },
  { handle: 'to', by: 99, from: 4, to: 24 },
] as const)('a bar from 4 to 10, dragged at $handle by $by, lasts from $from to $to', (drag) => {
  const { handle, by, from, to } = drag
  const bar: OperationTimeBar = { client: 'R1', kind: 'read', value: 'A', from: 4, to: 10 }
  expect(dragOperationBar(bar, handle, by)).toEqual({ ...bar, from, to })
})
