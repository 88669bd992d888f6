/**
 * Grades a student's code in many test runs. Each graded property, such as linearizability, passes or fails
 * separately.
 */
import type { LinearizabilityVerdict } from '../../sim/checker/verdict.ts'
import { LAB_TITLES, type LabNumber } from './contract.ts'
import { createChainTestRunners, shrinkFailedRun } from './grade-chain.ts'
import { createLogBacktrackingTestRunners } from './grade-log-backtracking.ts'
import { GRADED_PROPERTIES, type GradedPropertyId } from './properties.ts'
import type { RunnableSubmission } from './protocol.ts'
import type { PropertyViolation, RecordedTestStep } from './run-record.ts'

interface Score {
  readonly passed: boolean
  readonly points: number
  readonly pointsMax: number
}

interface GradedProperty extends Score {
  readonly id: GradedPropertyId
  readonly text: string
  /** The reason why the property failed, or null if it passed. */
  readonly detail: string | null
  /** The shortest run that violated the property. Empty if no run did. */
  readonly steps: readonly RecordedTestStep[]
}

export interface Grade extends Score {
  readonly lab: LabNumber
  readonly title: string
  /** The number of test runs that were made. */
  readonly runs: number
  readonly properties: readonly GradedProperty[]
}

const SEED_COUNT = 80

/**
 * @param seeds - the number of runs of each size in labs 1 to 3.
 * @returns the grade, and the checker's verdict about the shortest run that was not linearizable.
 */
export async function gradeSubmission(
  submission: RunnableSubmission,
  seeds = SEED_COUNT,
): Promise<{ readonly grade: Grade; readonly verdict: LinearizabilityVerdict | null }> {
  const { lab } = submission
  const runners =
    lab === 4 ? createLogBacktrackingTestRunners(submission) : createChainTestRunners(submission, seeds)

  const shortest = new Map<GradedPropertyId, PropertyViolation>()
  let runs = 0
  let completeRuns = 0
  for (const run of runners) {
    const record = await run()
    runs++
    if (record.isComplete) completeRuns++
    for (const [id, violation] of record.violations) {
      const known = shortest.get(id)
      const isShortest = known === undefined || violation.steps.length < known.steps.length
      if (isShortest || record.endsGrading) shortest.set(id, violation)
    }
    if (record.endsGrading) break
  }
  // If the grading ended early, the code crashes or hangs, and shrinking would take too long.
  if (lab !== 4 && runs === runners.length)
    for (const [id, violation] of shortest) shortest.set(id, await shrinkFailedRun(submission, id, violation))

  // If the student's code completed fewer than half of the test runs, no property counts as passed. Otherwise
  // code that does nothing would earn points, because it violates hardly any property.
  const unprovenReason =
    completeRuns * 2 < runners.length
      ? `only ${completeRuns} of ${runners.length} runs did their work to the end`
      : null
  const properties = (Object.keys(GRADED_PROPERTIES) as GradedPropertyId[])
    .map((id) => gradeProperty(id, lab, shortest.get(id), unprovenReason))
    .filter(({ pointsMax }) => pointsMax > 0)
  const sum = (field: 'points' | 'pointsMax') =>
    properties.reduce((total, property) => total + property[field], 0)
  const score = {
    passed: properties.every(({ passed }) => passed),
    points: sum('points'),
    pointsMax: sum('pointsMax'),
  }
  return {
    grade: { lab, title: `lab ${lab}, ${LAB_TITLES[lab - 1]}`, ...score, runs, properties },
    verdict: shortest.get('linearizable')?.verdict ?? null,
  }
}

/** @param unprovenReason - why a property fails even without a violation, or null if it passes then. */
function gradeProperty(
  id: GradedPropertyId,
  lab: LabNumber,
  violation: PropertyViolation | undefined,
  unprovenReason: string | null,
): GradedProperty {
  const { text, points: pointsByLab } = GRADED_PROPERTIES[id]
  const pointsMax = pointsByLab[lab - 1] ?? 0
  // The property `runs` only says that the code has no error, and an incomplete run can show that too.
  const needsCompleteRuns = id !== 'runs'
  const detail = violation?.detail ?? (needsCompleteRuns ? unprovenReason : null)
  const passed = detail === null
  return {
    id,
    text,
    passed,
    points: passed ? pointsMax : 0,
    pointsMax,
    detail,
    steps: violation?.steps ?? [],
  }
}

export const violatedProperties = ({ properties }: Grade): GradedProperty[] =>
  properties.filter(({ steps }) => steps.length > 0)

/** Formats a step, with the replica's output and effects indented below it. */
export const formatRecordedStepLines = ({ text, printed, effects }: RecordedTestStep): string[] => [
  text,
  ...[...printed, ...effects].map((line) => `  ${line}`),
]

export function formatGrade(grade: Grade): string {
  const { passed, title, points, pointsMax, runs, properties } = grade
  const unproven = properties.filter((property) => !property.passed && property.steps.length === 0)
  return [
    ...violatedProperties(grade).flatMap(violationLines),
    ...properties.map((property) => {
      const share = `${property.points}/${property.pointsMax}`.padStart(5)
      return `${property.passed ? 'passed' : 'FAILED'}  ${share}  ${property.text}${unproven.includes(property) ? ' *' : ''}`
    }),
    ...unproven.slice(0, 1).map(({ detail }) => `* No run violated this property, but ${detail}.`),
    '',
    `${passed ? 'PASSED' : 'FAILED'}  ${title}: ${points} of ${pointsMax} points after ${runs} run${runs === 1 ? '' : 's'}`,
  ].join('\n')
}

/** A longer run is printed without its middle. */
const LINES_MAX = 200

function violationLines({ text, detail, steps }: GradedProperty): string[] {
  const lines = steps.flatMap((step, i) =>
    formatRecordedStepLines(step).map((line, j) => `${String(j === 0 ? i : '').padStart(4)}  ${line}`),
  )
  if (lines.length > LINES_MAX)
    lines.splice(LINES_MAX / 2, lines.length - LINES_MAX, '      (--json has the steps between)')
  return [`This run violates "${text}":`, ...lines, `  =>  ${detail?.replaceAll('\n', '\n      ')}`, '']
}
