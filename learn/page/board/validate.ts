/** Validates links, scenarios and forms. Errors are returned, never thrown. */
import * as v from 'valibot'
import { nonArrayObject } from '../../../protocol/json.ts'
import { EVENT_NUMBER_MAX, type TimedAction, validateAction } from './action.ts'
import { firstError, number, whole } from './field-schemas.ts'
import { BOARD_OPTION_SCHEMAS, type BoardOptions, DEFAULT_BOARD_OPTIONS } from './options.ts'

export interface ValidationFailure {
  readonly error: string
}

export const isValidationFailure = (value: object): value is ValidationFailure =>
  'error' in value && typeof value.error === 'string'

/** The maximum number of actions in one run. */
export const ACTIONS_MAX = 2_000
export const RUN_MS_MAX = 3_600_000

/** Completes options with the defaults, and checks them. */
export function checkOptions(said: unknown): BoardOptions | ValidationFailure {
  if (!v.is(nonArrayObject, said)) return { error: 'the options must be a record' }
  for (const name of Object.keys(said))
    if (!Object.hasOwn(BOARD_OPTION_SCHEMAS.entries, name))
      return { error: `there is no option ${name.slice(0, 40)}` }
  const options: BoardOptions = { ...DEFAULT_BOARD_OPTIONS, ...said }
  const wrong = firstError(BOARD_OPTION_SCHEMAS, options)
  if (wrong !== null) return { error: wrong }
  const { replicationFactor, servers, sessionTimeoutMs, latencyMs } = options
  if (replicationFactor > servers)
    return { error: `replicationFactor ${replicationFactor} is more than there are servers (${servers})` }
  if (sessionTimeoutMs < 30 * latencyMs)
    return {
      error: `sessionTimeoutMs ${sessionTimeoutMs} is too short for links of ${latencyMs} ms: at least ${30 * latencyMs}`,
    }
  return options
}

export function checkActions(said: unknown): readonly TimedAction[] | ValidationFailure {
  if (!Array.isArray(said)) return { error: 'the actions must be a list' }
  if (said.length > ACTIONS_MAX)
    return { error: `${said.length} actions are too many: at most ${ACTIONS_MAX}` }
  let [lastMs, lastAfter] = [0, 0]
  for (const [i, timed] of said.entries()) {
    const wrong = wrongTimed(timed, lastMs, lastAfter)
    if (wrong !== null) return { error: `action ${i + 1}: ${wrong}` }
    lastMs = (timed as TimedAction).atMs
    lastAfter = (timed as TimedAction).after ?? lastAfter
  }
  return said as readonly TimedAction[]
}

function wrongTimed(timed: unknown, lastMs: number, lastAfter: number): string | null {
  if (!v.is(nonArrayObject, timed)) return 'must be a record'
  const { atMs, after, action }: { atMs?: unknown; after?: unknown; action?: unknown } = timed
  const wrong = firstError(number(lastMs, RUN_MS_MAX), atMs)
  if (wrong !== null) return `its time ${wrong}`
  const miscounted = firstError(v.optional(whole(lastAfter, EVENT_NUMBER_MAX)), after)
  return miscounted === null ? validateAction(action) : `its count of events ${miscounted}`
}

export function checkEndTime(untilMs: unknown): string | null {
  const wrong = firstError(number(0, RUN_MS_MAX), untilMs)
  return wrong === null ? null : `the length of the run ${wrong}`
}
