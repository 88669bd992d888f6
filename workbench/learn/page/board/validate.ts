/** Validates the input from shared URLs, scenarios and forms. Errors are returned, never thrown. */

import * as v from 'valibot'
import { nonArrayObjectSchema } from '../../../../protocol/json.ts'
import { isLeaderless } from '../../../../protocol/replication.ts'
import { type TimedVisitorAction, validateVisitorAction } from './action.ts'
import { describeFirstSchemaError, numberInRangeSchema } from './field-schemas.ts'
import { BOARD_OPTIONS_SCHEMA, type BoardOptions, DEFAULT_BOARD_OPTIONS } from './options.ts'

export interface ValidationFailure {
  readonly error: string
}

export const isValidationFailure = (value: object): value is ValidationFailure =>
  'error' in value && typeof value.error === 'string'

/** The maximum number of actions in one run. */
export const VISITOR_ACTIONS_PER_RUN_MAX = 2_000
export const RUN_DURATION_MS_MAX = 3_600_000
/** A session timeout must be at least this many times the latency of a link. */
const LATENCIES_PER_SESSION_TIMEOUT_MIN = 30
const OPTION_NAME_SHOWN_LENGTH_MAX = 40

/** Completes options with the defaults, and checks them. */
export function parseBoardOptions(input: unknown): BoardOptions | ValidationFailure {
  if (!v.is(nonArrayObjectSchema, input)) return { error: 'the options must be a record' }
  for (const name of Object.keys(input))
    if (!Object.hasOwn(BOARD_OPTIONS_SCHEMA.entries, name))
      return { error: `there is no option ${name.slice(0, OPTION_NAME_SHOWN_LENGTH_MAX)}` }
  const options: BoardOptions = { ...DEFAULT_BOARD_OPTIONS, ...input }
  const problem = describeFirstSchemaError(BOARD_OPTIONS_SCHEMA, options)
  if (problem !== null) return { error: problem }
  const { replicationFactor, servers, sessionTimeoutMs, latencyMs } = options
  if (replicationFactor > servers)
    return { error: `replicationFactor ${replicationFactor} is more than there are servers (${servers})` }
  if (
    isLeaderless(options.replication) &&
    (options.mutant !== null || options.exactlyOnce || options.workload)
  )
    return {
      error: `replication ${options.replication} cannot be combined with mutant, exactlyOnce or workload`,
    }
  if (sessionTimeoutMs < LATENCIES_PER_SESSION_TIMEOUT_MIN * latencyMs)
    return {
      error: `sessionTimeoutMs ${sessionTimeoutMs} is too short for links of ${latencyMs} ms: at least ${LATENCIES_PER_SESSION_TIMEOUT_MIN * latencyMs}`,
    }
  return options
}

export function parseTimedVisitorActions(input: unknown): readonly TimedVisitorAction[] | ValidationFailure {
  if (!Array.isArray(input)) return { error: 'the actions must be a list' }
  if (input.length > VISITOR_ACTIONS_PER_RUN_MAX)
    return { error: `${input.length} actions are too many: at most ${VISITOR_ACTIONS_PER_RUN_MAX}` }
  let lastMs = 0
  for (const [i, timed] of input.entries()) {
    const problem = validateTimedAction(timed, lastMs)
    if (problem !== null) return { error: `action ${i + 1}: ${problem}` }
    lastMs = (timed as TimedVisitorAction).atMs
  }
  return input as readonly TimedVisitorAction[]
}

function validateTimedAction(timed: unknown, lastMs: number): string | null {
  if (!v.is(nonArrayObjectSchema, timed)) return 'must be a record'
  const { atMs, action }: { atMs?: unknown; action?: unknown } = timed
  const problem = describeFirstSchemaError(numberInRangeSchema(lastMs, RUN_DURATION_MS_MAX), atMs)
  return problem === null ? validateVisitorAction(action) : `its time ${problem}`
}

/** Everything that is needed to replay a run. */
export interface RunRecording {
  readonly options: BoardOptions
  readonly actions: readonly TimedVisitorAction[]
  /** Virtual time that the run had reached. */
  readonly untilMs: number
}

/** Checks the content of an address or a scenario after it was parsed. */
export function parseRunRecording(
  givenOptions: unknown,
  givenActions: unknown,
  untilMs: number,
): RunRecording | ValidationFailure {
  const options = parseBoardOptions(givenOptions)
  if (isValidationFailure(options)) return options
  const actions = parseTimedVisitorActions(givenActions)
  if (isValidationFailure(actions)) return actions
  const problem = describeFirstSchemaError(numberInRangeSchema(0, RUN_DURATION_MS_MAX), untilMs)
  return problem === null ? { options, actions, untilMs } : { error: `the length of the run ${problem}` }
}
