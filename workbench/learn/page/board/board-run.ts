/** A run of the board as data, and its conversion from and to the `RunRecord` of an address. */
import type { TimedVisitorAction } from './action.ts'
import type { GuidedRunScript } from './guided-run.ts'
import { type BoardOptions, DEFAULT_BOARD_OPTIONS } from './options.ts'
import { leaveOutRule, missingRule, type RuleName, rulesOfProtocol } from './rules.ts'
import type { RunRecord } from './run-record.ts'
import { isValidationFailure, parseRunRecording } from './validate.ts'

export interface BoardRun {
  readonly options: BoardOptions
  /** The actions of a chapter's story. They belong to the setup, so they happen whatever the visitor does. */
  readonly script: readonly TimedVisitorAction[]
  /** The visitor's actions, earliest first. */
  readonly actions: readonly TimedVisitorAction[]
  /** The rule that the visitor switches off and on, if any. `options` say whether it is off now. */
  readonly comparedRule: RuleName | null
  /** The moment that is shown. */
  readonly atMs: number
  /** The time that the run has reached. */
  readonly untilMs: number
}

/** Fills in the defaults: a run without actions, at its beginning. */
export function createBoardRun({
  options = {},
  atMs = 0,
  ...rest
}: Partial<Omit<BoardRun, 'options'>> & { readonly options?: Partial<BoardOptions> }): BoardRun {
  const completed = { ...DEFAULT_BOARD_OPTIONS, ...options }
  return { options: completed, script: [], actions: [], comparedRule: null, atMs, untilMs: atMs, ...rest }
}

export const boardRunOfScript = ({ options, actions, fromMs }: GuidedRunScript): BoardRun =>
  createBoardRun({ options, script: actions, atMs: fromMs })

/** Returns all actions in their order. At the same time, those of the script come first. */
export const allActions = ({ script, actions }: BoardRun): TimedVisitorAction[] =>
  [...script, ...actions].sort((a, b) => a.atMs - b.atMs)

/** Returns the same run without `rule`. With null, it keeps all rules, and is compared as before. */
export const switchRule = (run: BoardRun, rule: RuleName | null): BoardRun => ({
  ...run,
  options: leaveOutRule(run.options, rule),
  comparedRule: rule ?? run.comparedRule ?? missingRule(run.options),
})

/** @param initial - the run with which the slide begins. The record holds only what differs from it. */
export function boardRunToRecord(run: BoardRun, initial: BoardRun): Partial<RunRecord> {
  const { comparedRule, actions, atMs, untilMs } = run
  // A compared rule is named by `with` or `without`, and not by the options that leave it out.
  const optionsOf = ({ options }: BoardRun): Record<string, unknown> =>
    comparedRule === null ? options : leaveOutRule(options, null)
  const changed = Object.entries(optionsOf(run)).filter(([name, value]) => optionsOf(initial)[name] !== value)
  const setup = Object.fromEntries(changed.map(([name, value]) => [name, String(value)]))
  if (comparedRule !== null) setup[missingRule(run.options) === null ? 'with' : 'without'] = comparedRule
  const isAtStart =
    atMs === initial.atMs && untilMs === atMs && JSON.stringify(actions) === JSON.stringify(initial.actions)
  if (isAtStart) return { setup }
  return { setup, actions: actions.map(({ atMs, action }) => [atMs, action]), moment: atMs, end: untilMs }
}

/** @throws {RangeError} the record is not a valid run. The message is written for the visitor. */
export function recordToBoardRun(record: RunRecord, initial: BoardRun): BoardRun {
  const { with: keptRule, without: leftOutRule, ...settings } = record.setup
  const isAtStart = record.moment === null && record.actions.length === 0
  const changed = Object.entries(settings).map(([name, text]) => [name, parseOptionValue(text)])
  const atMs = record.moment ?? record.actions.at(-1)?.[0] ?? initial.atMs
  const recording = parseRunRecording(
    { ...initial.options, ...Object.fromEntries(changed) },
    isAtStart ? initial.actions : record.actions.map(([atMs, action]) => ({ atMs, action })),
    Math.max(atMs, record.end ?? 0),
  )
  if (isValidationFailure(recording)) throw new RangeError(recording.error)
  const run = { ...initial, ...recording, atMs }
  const ruleName = leftOutRule ?? keptRule
  if (ruleName === undefined) return run
  const rules = rulesOfProtocol(run.options)
  const rule = rules.find((each) => each === ruleName)
  if (rule === undefined) throw new RangeError(`its rule must be one of ${rules.join(', ')}`)
  return switchRule({ ...run, comparedRule: rule }, leftOutRule === undefined ? null : rule)
}

function parseOptionValue(text: string): unknown {
  return /^(true|false|null|(0|[1-9]\d*)(\.\d+)?)$/.test(text) ? JSON.parse(text) : text
}
