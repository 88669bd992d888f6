import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { TimedVisitorAction, VisitorAction } from '../../../../../workbench/learn/page/board/action.ts'
import {
  boardRunToRecord,
  createBoardRun,
  recordToBoardRun,
  switchRule,
} from '../../../../../workbench/learn/page/board/board-run.ts'
import { DEFAULT_BOARD_OPTIONS } from '../../../../../workbench/learn/page/board/options.ts'
import {
  describeLinkError,
  formatRunRecord,
  parseRunRecord,
} from '../../../../../workbench/learn/page/board/run-record.ts'
import { serializeScenario } from '../../../../../workbench/learn/page/board/scenario-text.ts'
import { parseBoardOptions } from '../../../../../workbench/learn/page/board/validate.ts'
import { formatBars, parseBars } from '../../../../../workbench/learn/page/chapters/bars.ts'
import { CHAPTERS } from '../../../../../workbench/learn/page/chapters/chapters.ts'
import { initialRun } from '../../../../../workbench/learn/page/touch/initial-run.ts'
import { parseScenario } from './run-scenario.ts'

const node = fc.constantFrom('n1', 'n2', 'coordinator-1', 'client-1')
const key = fc.string({ unit: 'grapheme-ascii', minLength: 1, maxLength: 8 })
const value = fc.string({ unit: 'grapheme-ascii', maxLength: 12 })
const action: fc.Arbitrary<VisitorAction> = fc.oneof(
  fc.record({ type: fc.constantFrom('crash', 'restart', 'pause', 'power-cut'), node }),
  fc.record({ type: fc.constant('cut'), from: node, to: node, both: fc.boolean() }),
  fc.record({
    type: fc.constant('message'),
    message: fc.record({
      from: node,
      to: node,
      kind: fc.constant('append'),
      ordinal: fc.integer({ min: 1, max: 1e6 }),
    }),
    do: fc.constantFrom('drop', 'hold'),
  }),
  fc.record({
    type: fc.constant('client'),
    client: fc.constant('client-1'),
    op: fc.record({ type: fc.constant('put'), key, value }),
  }),
) as fc.Arbitrary<VisitorAction>

const timedActions = fc
  .array(fc.record({ atMs: fc.nat(50_000_000).map((us) => us / 1000), action }), { maxLength: 30 })
  .map((all): TimedVisitorAction[] => all.sort((a, b) => a.atMs - b.atMs))

/** A scenario text also states the run's verdict. Its content does not matter here. */
const verdict = {
  conclusion: 'linearizable',
  violations: [],
  operations: 0,
  reason: null,
  culprits: [],
} as const

const toQuery = (run: ReturnType<typeof initialRun>) => formatRunRecord(boardRunToRecord(run, initialRun()))
const fromQuery = (query: string) => recordToBoardRun(parseRunRecord(query), initialRun())

function errorOf(query: string): string | null {
  try {
    fromQuery(query)
    return null
  } catch (error) {
    return describeLinkError(error)
  }
}

describe('links and scenarios', () => {
  test('preserve the options, the rule, the actions and the moment of a run', async () => {
    const rules = fc.array(fc.constantFrom(null, 'dirty-reads', 'no-fence'), { maxLength: 2 })
    await fc.assert(
      fc.property(
        fc.nat(2 ** 32 - 1),
        timedActions,
        rules,
        fc.nat(60_000),
        (seed, actions, switches, atMs) => {
          const recording = { options: { ...DEFAULT_BOARD_OPTIONS, seed }, actions, untilMs: 60_000.5 }
          const run = switches.reduce(switchRule, createBoardRun({ ...recording, atMs }))
          expect(fromQuery(toQuery(run))).toEqual(run)
          expect(parseScenario(serializeScenario(recording, { verdict, hash: 'abc' }))).toMatchObject(
            recording,
          )
        },
      ),
      { numRuns: 60 },
    )
  })

  test('hold only what the visitor has changed', () => {
    expect(toQuery(initialRun())).toBe('')
    expect(toQuery(switchRule(initialRun({ seed: 3 }), 'no-fence'))).toBe('seed=3&without=no-fence')
    expect(toQuery(switchRule(initialRun({ mutant: 'no-fence' }), null))).toBe('with=no-fence')
  })

  const link = toQuery({ ...initialRun(), atMs: 700, untilMs: 700 })
  const randomText = fc.string({ maxLength: 40 })

  test('give an error if their actions are cut off', () => {
    for (let length = link.indexOf('do=') + 1; length < link.length; length++)
      expect(errorOf(link.slice(0, length)), link.slice(0, length)).toMatch(
        /^The run of this link cannot be shown: .*\.$/,
      )
  })

  test('are parsed without an unexpected error, whatever text follows a valid beginning', async () => {
    await fc.assert(
      fc.property(randomText, fc.nat(link.length), (text, keptLength) => {
        // These inputs can be valid by chance, so an error is not required.
        expect(() => errorOf(link.slice(0, keptLength) + text)).not.toThrow()
        expect(() => parseScenario(text)).not.toThrow()
        expect(() => parseScenario(`catenary scenario 1\n${text}`)).not.toThrow()
      }),
      { numRuns: 200 },
    )
  })
})

describe('the error message', () => {
  const errorOfActions = (...actions: [number, unknown][]) => errorOf(formatRunRecord({ actions, moment: 0 }))

  test('explains an invalid or unknown option or rule', () => {
    expect(errorOf('servers=900')).toBe(
      'The run of this link cannot be shown: servers must be a whole number from 1 to 7.',
    )
    expect(errorOf('__proto__x=2')).toMatch(/no option/)
    expect(errorOf('without=no-write-back')).toMatch(/its rule must be one of dirty-reads/)
    expect(errorOf('at=-1')).toMatch(/“at” must be a number/)
  })

  test('names an invalid action and its field', () => {
    expect(errorOfActions([-5, { type: 'heal-all' }])).toMatch(/action 1: its time/)
    expect(errorOfActions([5, { type: 'crash', node: '../x' }])).toMatch(/action 1: node must name a process/)
    const put = { type: 'put', key: 'x', value: '1' }
    const message = { from: 'n1', to: 'n2', kind: 'ack', ordinal: 1 }
    for (const [action, error] of [
      [7, 'must be a record'],
      [{ type: 'crash' }, 'node is missing'],
      [{ type: 'crash', node: 'n1', constructor: 1 }, 'constructor is unknown'],
      [{ type: 'cut', from: 'n1', to: 'n2', both: 1 }, 'both must be true or false'],
      [{ type: 'message', message, do: 'eat' }, 'do must be one of drop, deliver, hold, delay'],
      [{ type: 'znode', op: put }, 'op type must be one of create, set, get, delete, sync'],
      [
        { type: 'client', client: 'client-1', op: { ...put, key: 'a\tb' } },
        'op key must be a text of 1 to 64 plain characters',
      ],
    ])
      expect(errorOfActions([5, action])).toBe(`The run of this link cannot be shown: action 1: ${error}.`)
  })

  test('says that a run is too large', () => {
    expect(errorOfActions(...Array(5000).fill([5, { type: 'heal-all' }]))).toMatch(/too many/)
    expect(errorOf('until=99999999')).toMatch(/length of the run/)
    expect(errorOf(`do=${'A'.repeat(500_000)}`)).toMatch(/500003 characters/)
  })
})

test('every history of the guide survives its address, and a damaged one is refused', () => {
  const histories = CHAPTERS.flatMap(({ scenarios }) => scenarios.filter((each) => each.kind === 'history'))
  expect(histories).not.toEqual([])
  for (const { bars } of histories) expect(parseBars(formatBars(bars))).toEqual(bars)
  for (const damaged of ['', 'R1:read:A:2', 'R1:read:A:8:2', 'R1:read:A:2:99', 'R1:read:A:1.2.3:9'])
    expect(() => parseBars(damaged), damaged).toThrow(/operation 1 must look like/)
})

test('options that contradict each other are refused', () => {
  expect(parseBoardOptions({ servers: 2, replicationFactor: 3 })).toEqual({
    error: 'replicationFactor 3 is more than there are servers (2)',
  })
  expect(parseBoardOptions({ sessionTimeoutMs: 1000, latencyMs: 200 })).toEqual({
    error: expect.stringContaining('sessionTimeoutMs 1000 is too short for links of 200 ms'),
  })
})

test('a scenario with a malformed time is refused', () => {
  expect(parseScenario('catenary scenario 1\nuntil soon')).toEqual({
    error: expect.stringContaining('the length of the run must be a number'),
  })
})
