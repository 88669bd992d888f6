/** Runs the same actions with and without a rule, and finds the first step at which the two runs differ. */
import { allActions, type BoardRun } from '../board/board-run.ts'
import type { NamedMessage } from '../board/named-messages.ts'
import { leaveOutRule, RULES, type RuleName } from '../board/rules.ts'
import { SimulationRun, type YieldToBrowser } from '../board/run.ts'
import { RUN_DURATION_MS_MAX } from '../board/validate.ts'
import { isCoordinatorMessage, type SimulationCheckerVerdict, type TimelineMarkView } from '../board/view.ts'
import { operationInWords } from '../drawing/cluster-picture.ts'

/** A message that is sent, or an answer that a client gets. */
interface Step {
  readonly atMs: number
  readonly text: string
  /** Whether the figure draws it only with the details. */
  readonly isDetail: boolean
}

interface Outcome {
  readonly verdict: SimulationCheckerVerdict
  /** The actions that did not apply. */
  readonly skipped: readonly TimelineMarkView[]
}

export interface RuleComparison {
  /** Both runs end at this time. */
  readonly untilMs: number
  readonly withRule: Outcome
  readonly withoutRule: Outcome
  /** Null if both runs have the same messages and answers. */
  readonly difference: Difference | null
}

/** The first moment at which the runs differ, with a step that only one of them takes then, if it has one. */
export interface Difference extends Pick<Step, 'atMs' | 'isDetail'> {
  readonly withRule: string | null
  readonly withoutRule: string | null
}

/** After the last action, the runs go on for at least this long. That is enough to remove a dead server. */
const SETTLING_MS = 5000

/** Returns the time up to which a run is compared. It is rounded up, so that few steps need a new comparison. */
export function comparisonEndMs(run: BoardRun): number {
  const neededMs = Math.max(run.untilMs, (allActions(run).at(-1)?.atMs ?? 0) + SETTLING_MS)
  return Math.min(RUN_DURATION_MS_MAX, Math.ceil(neededMs / SETTLING_MS) * SETTLING_MS)
}

export async function compareRuns(
  run: BoardRun,
  rule: RuleName,
  yieldToBrowser: YieldToBrowser | null = null,
): Promise<RuleComparison> {
  const untilMs = comparisonEndMs(run)
  const replay = async (leftOut: RuleName | null) => {
    const simulation = new SimulationRun(leaveOutRule(run.options, leftOut), yieldToBrowser)
    const steps: Step[] = []
    simulation.onMessageSent = (message) => steps.push(messageStep(message, simulation.atMs))
    await simulation.boot(allActions(run))
    await simulation.advance(simulation.toSimulatorUs(untilMs))
    const skipped = simulation.marks.filter(({ kind }) => kind === 'skipped')
    return {
      steps: [...steps, ...answerSteps(simulation)],
      outcome: { verdict: simulation.verdict, skipped },
    }
  }
  const kept = await replay(null)
  const missing = await replay(rule)
  // A difference that the plain figure draws teaches more than an earlier one among its hidden messages.
  const isPreferred = ({ isDetail }: Step) => !isDetail || RULES[rule].concernsCoordinators === true
  const difference =
    findDifference(kept.steps.filter(isPreferred), missing.steps.filter(isPreferred)) ??
    findDifference(kept.steps, missing.steps)
  return { untilMs, withRule: kept.outcome, withoutRule: missing.outcome, difference }
}

function messageStep(message: NamedMessage, atMs: number): Step {
  const { name, label, sign, tone } = message
  const carriesValue =
    (tone === 'read' || tone === 'write') && !['?', '≡'].includes(sign) && !label.endsWith(sign)
  const text = `${name.from} sends “${label}”${carriesValue ? ` with ${sign}` : ''} to ${name.to}`
  return { atMs, text, isDetail: tone === 'other' || isCoordinatorMessage(message) }
}

function answerSteps({ visitorClients }: SimulationRun): Step[] {
  return [...visitorClients].flatMap(([name, { operations }]) =>
    operations.flatMap((operation) => {
      const text = `${name}: ${operationInWords(operation, { layers: { names: true }, showsKeys: true })}`
      return operation.returnedMs === null ? [] : [{ atMs: operation.returnedMs, text, isDetail: false }]
    }),
  )
}

function findDifference(withRule: readonly Step[], withoutRule: readonly Step[]): Difference | null {
  const onlyWith = firstUnmatchedStep(withRule, withoutRule)
  const onlyWithout = firstUnmatchedStep(withoutRule, withRule)
  const atMs = Math.min(onlyWith?.atMs ?? Infinity, onlyWithout?.atMs ?? Infinity)
  if (atMs === Infinity) return null
  const [kept, missing] = [onlyWith, onlyWithout].map((step) => (step?.atMs === atMs ? step : undefined))
  const isDetail = kept?.isDetail === true || missing?.isDetail === true
  return { atMs, isDetail, withRule: kept?.text ?? null, withoutRule: missing?.text ?? null }
}

/** Returns the earliest of `steps` that `others` lack at the same time. */
function firstUnmatchedStep(steps: readonly Step[], others: readonly Step[]): Step | undefined {
  const keyOf = ({ atMs, text }: Step) => `${atMs} ${text}`
  const unmatched = Map.groupBy(others, keyOf)
  return steps.toSorted((a, b) => a.atMs - b.atMs).find((step) => !unmatched.get(keyOf(step))?.pop())
}
