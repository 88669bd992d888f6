/** Runs a scenario: a text from `Board.toScenario`, or one that was written by hand. */
import { Board } from '../../../../../workbench/learn/page/board/board.ts'
import {
  SCENARIO_TEXT_HEADER,
  violatedInvariantNames,
} from '../../../../../workbench/learn/page/board/scenario-text.ts'
import {
  isValidationFailure,
  parseRunRecording,
  type RunRecording,
  type ValidationFailure,
} from '../../../../../workbench/learn/page/board/validate.ts'
import type { SimulationCheckerVerdict } from '../../../../../workbench/learn/page/board/view.ts'

const LINES_MAX = 10_000

/** The results that a replay must reproduce. A field that is null is not checked. */
interface Expected {
  readonly conclusion: SimulationCheckerVerdict['conclusion'] | null
  /** Names of the violated invariants, in order. `bug` stands for a violation without a name. */
  readonly violations: readonly string[] | null
  /** The hash of the run. It is valid only within one version of the code. */
  readonly hash: string | null
}

interface Scenario extends RunRecording {
  readonly expected: Expected
}

/** Reads a scenario, and never throws. Empty lines and lines that begin with # are ignored. */
export function parseScenario(text: string): Scenario | ValidationFailure {
  const lines = text.split('\n').map((line) => line.trim())
  if (lines.length > LINES_MAX)
    return { error: `This scenario has ${lines.length} lines; at most ${LINES_MAX} are possible.` }
  const parser = new Parser()
  for (const [i, line] of lines.entries()) {
    if (line === '' || line.startsWith('#')) continue
    const error = parser.line(line)
    if (error !== null) return { error: `Line ${i + 1} of this scenario: ${error}.` }
  }
  const recording = parseRunRecording(parser.options, parser.actions, parser.untilMs)
  if (isValidationFailure(recording)) return recording
  const { conclusion, violations, hash } = parser
  return { ...recording, expected: { conclusion, violations, hash } }
}

class Parser {
  readonly options: Record<string, unknown> = {}
  readonly actions: unknown[] = []
  untilMs = 0
  conclusion: Expected['conclusion'] = null
  violations: readonly string[] | null = null
  hash: string | null = null
  #hasSeenHeader = false

  /** Parses one line of a scenario. @returns an error message, or null if the line is valid. */
  line(line: string): string | null {
    if (!this.#hasSeenHeader) {
      this.#hasSeenHeader = true
      return line === SCENARIO_TEXT_HEADER ? null : `a scenario begins with “${SCENARIO_TEXT_HEADER}”`
    }
    const [keyword = '', ...rest] = line.split(/\s+/)
    if (keyword === 'option') return this.#option(rest)
    if (keyword === 'at') return this.#action(line)
    if (keyword === 'until') {
      this.untilMs = Number(rest[0])
      return null
    }
    return keyword === 'expect' ? this.#expect(rest) : 'it begins with option, at, until or expect'
  }

  #option([name = '', ...rest]: readonly string[]): string | null {
    const value = tryParseJson(rest.join(' '))
    if (value === undefined) return `${name}: its value is not JSON`
    this.options[name] = value
    return null
  }

  #action(line: string): string | null {
    const match = /^at\s+([0-9.]+)\s+(\{.*\})$/.exec(line)
    const action = match === null ? undefined : tryParseJson(match[2] ?? '')
    if (match === null || action === undefined) return 'an action is “at 1200 {"type":"crash","node":"n1"}”'
    this.actions.push({ atMs: Number(match[1]), action })
    return null
  }

  #expect([what, ...rest]: readonly string[]): string | null {
    const [first = ''] = rest
    if (
      what === 'conclusion' &&
      (first === 'linearizable' || first === 'not-linearizable' || first === 'unknown')
    )
      this.conclusion = first
    else if (what === 'violations') this.violations = first === 'none' ? [] : rest
    else if (what === 'hash') this.hash = first
    else return 'conclusion, violations or a hash can be expected'
    return null
  }
}

function tryParseJson(json: string): unknown {
  try {
    return JSON.parse(json)
  } catch {
    return undefined
  }
}

/** Describes each expectation that was not met. The result is empty if all were met. */
export function unmetExpectations(
  expected: Expected,
  observed: { readonly verdict: SimulationCheckerVerdict; readonly hash: string },
): string[] {
  const failures: string[] = []
  const { conclusion, violations, hash } = expected
  if (conclusion !== null && conclusion !== observed.verdict.conclusion)
    failures.push(`the history is ${observed.verdict.conclusion}, not ${conclusion}`)
  const violated = violatedInvariantNames(observed.verdict)
  if (violations !== null && violations.join(' ') !== violated.join(' '))
    failures.push(
      `violated invariants: ${violated.join(' ') || 'none'}, not ${violations.join(' ') || 'none'}`,
    )
  if (hash !== null && hash !== observed.hash) failures.push(`the trace is ${observed.hash}, not ${hash}`)
  return failures
}

interface ScenarioResult {
  /** The board after the run, or null if the text is not a valid scenario. */
  readonly board: Board | null
  /** The expectations that were not met, or why the text is not a valid scenario. Empty on success. */
  readonly failures: readonly string[]
}

/**
 * Runs a text from `Board.toScenario`, or one that was written by hand.
 *
 * @example
 * const { failures } = await runScenario(await readFile('stale-read.txt', 'utf8'))
 */
export async function runScenario(text: string): Promise<ScenarioResult> {
  const scenario = parseScenario(text)
  if (isValidationFailure(scenario)) return { board: null, failures: [scenario.error] }
  const { options, actions, untilMs, expected } = scenario
  const board = await Board.open(options, actions, { untilMs })
  return { board, failures: unmetExpectations(expected, { verdict: board.verdict, hash: board.hash }) }
}
