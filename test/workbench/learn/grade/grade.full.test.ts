import { describe, expect, test } from 'vitest'
import type { Out } from '../../../../workbench/learn/grade/contract.ts'
import {
  formatGrade,
  type Grade,
  gradeSubmission,
  violatedProperties,
} from '../../../../workbench/learn/grade/grade.ts'
import { LabPageBackend, type LabPageState } from '../../../../workbench/learn/grade/lab-page-backend.ts'
import type { StudentModuleExports } from '../../../../workbench/learn/grade/module-replica.ts'
import type { GradedPropertyId } from '../../../../workbench/learn/grade/properties.ts'
import { LABS, solution } from './solved-labs.ts'
import { inProcess } from './students.ts'

const DEFAULT_SEEDS = 4

/**
 * Grades with few seeds. The real command runs these seeds and more, so it finds every bug that is found
 * here.
 */
const grade = async (exports: StudentModuleExports, { seeds = DEFAULT_SEEDS } = {}) =>
  (await gradeSubmission(inProcess(exports), seeds)).grade
const violatedIds = (result: Grade) => violatedProperties(result).map(({ id }) => id)

// `solution(lab, mutant)` has the bug that `mutant` names, or none if that is null.
test.each([1, 2, 3, 4])('a correct solution of lab %i gets all points', async (lab) => {
  const result = await grade(solution(lab, null), { seeds: 10 })
  expect(result).toMatchObject({ passed: true, points: 100, pointsMax: 100 })
  expect(formatGrade(result)).not.toContain('FAILED')
})

/**
 * A mutant is a solution with one deliberate bug. `seeds` is given where the default is too few to find it.
 * `points` is 100 minus the points of the violated properties in the mutant's lab (see properties.ts). A
 * mutant that completes fewer than half of the runs gets only the 5 points for running without an error.
 */
const EXPECTED_BY_MUTANT: Readonly<
  Record<string, { violates: GradedPropertyId[]; points: number; seeds?: number }>
> = {
  'head-answers': { violates: ['acknowledged', 'linearizable'], points: 50 },
  'middle-keeps': { violates: ['answered'], points: 5 },
  overtaking: { violates: ['answered', 'propagation'], points: 65 },
  'tail-stores-nothing': { violates: ['linearizable'], points: 75 },
  newest: { violates: ['linearizable'], points: 55 },
  'old-clean': { violates: ['linearizable'], points: 55 },
  'always-ask': { violates: ['local-reads'], points: 75 },
  'no-ack': { violates: ['local-reads'], points: 75 },
  'newest-after-asking': { violates: ['linearizable'], points: 55 },
  'no-resend': {
    violates: ['answered', 'propagation', 'acknowledged', 'linearizable'],
    points: 35,
    seeds: 7,
  },
  'serves-before-handoff': { violates: ['linearizable'], points: 75, seeds: 6 },
  'new-tail-silent': { violates: ['answered'], points: 85 },
  'no-fence': { violates: ['propagation', 'acknowledged', 'linearizable'], points: 50, seeds: 26 },
  'never-caught-up': { violates: ['joins'], points: 90 },
  'one-at-a-time': { violates: ['by-terms'], points: 80 },
  truncates: { violates: ['old-message'], points: 85 },
  'no-check': { violates: ['consistency-check', 'log-matching'], points: 5 },
  'match-too-far': { violates: ['match'], points: 90 },
  'adds-on-refusal': { violates: ['refusal'], points: 90 },
}

test.each(LABS.flatMap(({ MUTANTS }, i) => MUTANTS.map((name) => [name, i + 1] as const)))(
  'the mutant %s of lab %i violates the expected properties, and the page’s backend replays each violation',
  async (name, lab) => {
    const expected = EXPECTED_BY_MUTANT[name] ?? expect.fail(`no expectation for ${name}`)
    const { violates, points, seeds = DEFAULT_SEEDS } = expected
    const result = await grade(solution(lab, name), { seeds })
    expect(violatedIds(result)).toEqual(violates)
    expect(result.points).toEqual(points)

    const backend = new LabPageBackend(async () => inProcess(solution(lab, name)))
    for (const { text, detail, steps } of violatedProperties(result)) {
      expect(steps.length, 'a student can follow the run').toBeLessThan(40)
      // The first step is the initial state, which has no move.
      const moves = steps.slice(1).map(({ move }) => move)
      const { violations } = (await backend.answer({ type: 'replay', moves })) as LabPageState
      expect(violations).toContainEqual({ text, detail, step: moves.length })
    }
  },
)

test('the same code gets the same grade', async () => {
  expect(await grade(solution(3, 'new-tail-silent'))).toEqual(await grade(solution(3, 'new-tail-silent')))
})

describe('faulty submissions', () => {
  test('a file with an unknown lab, or without a required export, is told what it must export', () => {
    expect(() => inProcess({ lab: 5 })).toThrow('must say which lab')
    expect(() => inProcess({ lab: 1 })).toThrow('export a function createReplica')
    expect(() => inProcess({ lab: 4, onAppendEntries: () => {} })).toThrow('export a function nextIndexAfter')
  })

  test.each<[string, number, (out: Out, request: number) => unknown, GradedPropertyId, string]>([
    // The columns are title, lab, request handler, violated property, and a part of the grader's message.
    ['does nothing', 1, () => {}, 'answered', 'has no answer'],
    [
      'answers and stores nothing',
      2,
      (out, request) => out.reply(request, null),
      'acknowledged',
      'not in the log',
    ],
    ['refuses everything', 3, (out, request) => out.refuse(request), 'serves', 'refuses #'],
    [
      'answers twice',
      1,
      (out, request) => {
        out.reply(request, null)
        out.reply(request, null)
      },
      'once',
      'no client was waiting',
    ],
    ['answers with 7', 1, (out, request) => out.reply(request, 7 as never), 'runs', 'a string or null'],
    ['throws', 1, () => JSON.parse('{'), 'runs', 'threw SyntaxError'],
    ['sends a Map', 1, (out) => out.send('n2', { store: new Map() }), 'runs', '"store" cannot be sent'],
    ['sends to an unknown replica', 1, (out) => out.send('n9', 1), 'runs', 'not another replica'],
    ['sends for ever', 1, (out) => out.send('n2', 1), 'quiet', 'they go on'],
  ])('code that %s earns hardly any points', async (_, lab, onRequest, propertyId, detail) => {
    const createReplica = (_self: string, out: Out) => ({
      onConfig() {},
      onPut: (request: number) => onRequest(out, request),
      onGet: (request: number) => onRequest(out, request),
      // Each message is answered with another, so a single message starts an endless exchange.
      onMessage: (from: string) => out.send(from, 1),
      log: () => [],
    })
    const result = await grade({ lab, createReplica }, { seeds: 1 })
    expect(violatedProperties(result).find(({ id }) => id === propertyId)?.detail).toContain(detail)
    // The property `runs` says that the code runs without an error. It is worth 5 points.
    expect(result.points).toBe(propertyId === 'runs' ? 0 : 5)
    expect(formatGrade(result).split('\n').length, 'the report stays readable').toBeLessThan(250)
  })

  test('lab 4 fails a follower without a result, and a leader that backs up to a wrong index', async () => {
    expect(violatedIds(await grade({ ...solution(4, null), onAppendEntries: () => null }))).toEqual(['runs'])
    expect(violatedIds(await grade({ ...solution(4, null), nextIndexAfter: () => 0 }))).toEqual(['goes-back'])
  })
})

test('the page’s backend refuses a malformed request, and stops a replay at an impossible move', async () => {
  const backend = new LabPageBackend(async () => inProcess(solution(1, null)))
  await expect(backend.answer(null)).rejects.toThrow('the type of a request')
  const put = { type: 'put', at: 'n1', key: 'x' }
  const impossibleMoves = {
    'not a move': null,
    'a put that does not go to the head': { ...put, at: 'n2' },
    'the delivery of a message that was not sent': { type: 'deliver', at: 'n3', from: 'n2' },
  }
  for (const [name, move] of Object.entries(impossibleMoves)) {
    const { steps } = (await backend.answer({ type: 'replay', moves: [put, move, put] })) as LabPageState
    // The two steps are the initial state and the first put.
    expect(steps, name).toHaveLength(2)
  }
})
