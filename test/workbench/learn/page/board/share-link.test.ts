import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { TimedVisitorAction, VisitorAction } from '../../../../../workbench/learn/page/board/action.ts'
import { DEFAULT_BOARD_OPTIONS } from '../../../../../workbench/learn/page/board/options.ts'
import { serializeScenario } from '../../../../../workbench/learn/page/board/scenario-text.ts'
import {
  decodeRunRecordingFromUrl,
  encodeRunRecordingForUrl,
} from '../../../../../workbench/learn/page/board/share-link.ts'
import { parseBoardOptions } from '../../../../../workbench/learn/page/board/validate.ts'
import { parseScenario } from './run-scenario.ts'

const node = fc.constantFrom('n1', 'n2', 'coordinator-1', 'client-1')
const key = fc.string({ unit: 'grapheme-ascii', minLength: 1, maxLength: 8 })
const value = fc.string({ unit: 'grapheme-ascii', maxLength: 12 })
const action: fc.Arbitrary<VisitorAction> = fc.oneof(
  fc.record({ type: fc.constantFrom('crash', 'restart', 'pause', 'power-cut'), node }),
  fc.record({ type: fc.constant('cut'), from: node, to: node, both: fc.boolean() }),
  fc.record({
    type: fc.constant('message'),
    id: fc.integer({ min: 1, max: 1e6 }),
    do: fc.constantFrom('drop', 'hold'),
  }),
  fc.record({
    type: fc.constant('client'),
    client: fc.constant('client-1'),
    op: fc.record({ type: fc.constant('put'), key, value }),
  }),
) as fc.Arbitrary<VisitorAction>

/** An action, with the time and the number of simulator events since the previous action. */
interface Step {
  readonly elapsedUs: number
  readonly elapsedEvents: number
  readonly action: VisitorAction
  readonly hasEventCount: boolean
}
const steps = fc.array(
  fc.record({
    elapsedUs: fc.nat(5_000_000),
    elapsedEvents: fc.nat(100),
    action,
    hasEventCount: fc.boolean(),
  }),
  { maxLength: 30 },
)

function toTimedActions(relativeSteps: readonly Step[]): TimedVisitorAction[] {
  let atUs = 0
  let eventCount = 0
  return relativeSteps.map((step) => {
    atUs += step.elapsedUs
    const timed = { atMs: atUs / 1000, action: step.action }
    if (!step.hasEventCount) return timed
    eventCount += step.elapsedEvents
    return { ...timed, after: eventCount }
  })
}

/** A scenario text also states the run's verdict. Its content does not matter here. */
const verdict = {
  conclusion: 'linearizable',
  violations: [],
  operations: 0,
  reason: null,
  culprits: [],
} as const

describe('links and scenarios', () => {
  test('preserve the options, the actions and the end time of a run', async () => {
    await fc.assert(
      fc.property(fc.nat(2 ** 32 - 1), steps, (seed, relativeSteps) => {
        const actions = toTimedActions(relativeSteps)
        const recording = {
          options: { ...DEFAULT_BOARD_OPTIONS, seed },
          actions,
          // The run ends 1.5 ms after its last action. A link stores whole microseconds.
          untilMs: Math.round((actions.at(-1)?.atMs ?? 0) * 1000 + 1500) / 1000,
        }
        expect(decodeRunRecordingFromUrl(encodeRunRecordingForUrl(recording))).toEqual(recording)
        expect(parseScenario(serializeScenario(recording, { verdict, hash: 'abc' }))).toMatchObject(recording)
      }),
      { numRuns: 60 },
    )
  })

  const link = encodeRunRecordingForUrl({ options: DEFAULT_BOARD_OPTIONS, actions: [], untilMs: 0 })
  const randomText = fc.string({ maxLength: 40 })
  const WHOLE_SENTENCE = /\.$/

  test('give an error in a whole sentence for a random or truncated link', async () => {
    await fc.assert(
      fc.property(randomText, fc.nat(link.length - 1), (text, keptLength) => {
        for (const broken of [text, `1.${text}`, link.slice(0, keptLength)])
          expect(decodeRunRecordingFromUrl(broken)).toEqual({ error: expect.stringMatching(WHOLE_SENTENCE) })
      }),
      { numRuns: 200 },
    )
  })

  test('are parsed without throwing, whatever text follows a valid beginning', async () => {
    await fc.assert(
      fc.property(randomText, fc.nat(link.length), (text, keptLength) => {
        // These inputs can be valid by chance, so an error is not required.
        const decoded = decodeRunRecordingFromUrl(link.slice(0, keptLength) + text)
        if ('error' in decoded) expect(decoded.error).toMatch(WHOLE_SENTENCE)
        expect(() => parseScenario(text)).not.toThrow()
        expect(() => parseScenario(`catenary scenario 1\n${text}`)).not.toThrow()
      }),
      { numRuns: 200 },
    )
  })
})

describe('the error message', () => {
  // A link is the format version `1.` and base64url of `[options, rows, end time in µs]`. Each action has a
  // row `[µs since the previous action, events since the previous action, action]`.
  const linkOf = (data: unknown) =>
    `1.${btoa(JSON.stringify(data)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')}`
  const errorOfLink = (link: string) => (decodeRunRecordingFromUrl(link) as { error?: string }).error
  const errorOfRun = ({ options = {}, rows = [] as unknown[], untilUs = 0 }) =>
    errorOfLink(linkOf([options, rows, untilUs]))
  const rowOf = (action: unknown, { elapsedUs = 5, elapsedEvents = 1 } = {}) => [
    elapsedUs,
    elapsedEvents,
    action,
  ]

  test('explains an invalid or unknown option', () => {
    expect(errorOfRun({ options: { servers: 900 } })).toBe(
      'This run cannot be shown: servers must be a whole number from 1 to 7.',
    )
    expect(errorOfRun({ options: { seed: 1, __proto__x: 2 } })).toMatch(/no option/)
  })

  test('names an invalid action and its field', () => {
    const negativeTime = rowOf({ type: 'heal-all' }, { elapsedUs: -5 })
    expect(errorOfRun({ rows: [negativeTime] })).toMatch(/action 1: its time/)
    expect(errorOfRun({ rows: [rowOf({ type: 'crash', node: '../x' })] })).toMatch(
      /action 1: node must name a process/,
    )
    const put = { type: 'put', key: 'x', value: '1' }
    for (const [action, error] of [
      [7, 'must be a record'],
      [{ type: 'crash' }, 'node is missing'],
      [{ type: 'crash', node: 'n1', constructor: 1 }, 'constructor is unknown'],
      [{ type: 'cut', from: 'n1', to: 'n2', both: 1 }, 'both must be true or false'],
      [{ type: 'message', id: 1, do: 'eat' }, 'do must be one of drop, deliver, hold, delay'],
      [{ type: 'znode', op: put }, 'op type must be one of create, set, get, delete, sync'],
      [
        { type: 'client', client: 'client-1', op: { ...put, key: 'a\tb' } },
        'op key must be a text of 1 to 64 plain characters',
      ],
    ])
      expect(errorOfRun({ rows: [rowOf(action)] })).toBe(`This run cannot be shown: action 1: ${error}.`)
  })

  test('says that a run is too large', () => {
    expect(errorOfRun({ rows: Array(5000).fill(rowOf({ type: 'heal-all' })) })).toMatch(/too many/)
    expect(errorOfRun({ untilUs: 1e15 })).toMatch(/length of the run/)
  })

  test('says why a link cannot be decoded', () => {
    expect(errorOfLink(linkOf({ a: 1 }))).toMatch(/damaged/)
    expect(errorOfLink('2.abc')).toMatch(/another version/)
    expect(errorOfLink(`1.${'A'.repeat(300_000)}`)).toMatch(/characters long/)
  })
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
