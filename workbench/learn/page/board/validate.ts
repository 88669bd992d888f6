/** Validates links, scenarios and forms. Errors are returned, never thrown. */

import * as v from 'valibot'
import { nonArrayObjectSchema } from '../../../../protocol/json.ts'
import { isLeaderless } from '../../../../protocol/replication.ts'
import { EVENT_OR_MESSAGE_NUMBER_MAX, type TimedVisitorAction, validateVisitorAction } from './action.ts'
import { describeFirstSchemaError, integerInRangeSchema, numberInRangeSchema } from './field-schemas.ts'
import { BOARD_OPTIONS_SCHEMA, type BoardOptions, DEFAULT_BOARD_OPTIONS } from './options.ts'

export interface ValidationFailure {
  readonly error: string
}

export const isValidationFailure = (value: object): value is ValidationFailure =>
  'error' in value && typeof value.error === 'string'

/** The maximum number of actions in one run. */
export const VISITOR_ACTIONS_PER_RUN_MAX = 2_000
export const RUN_DURATION_MS_MAX = 3_600_000

/** Completes options with the defaults, and checks them. */
export function parseBoardOptions(said: unknown): BoardOptions | ValidationFailure {
  if (!v.is(nonArrayObjectSchema, said)) return { error: 'the options must be a record' }
  for (const name of Object.keys(said))
    if (!Object.hasOwn(BOARD_OPTIONS_SCHEMA.entries, name))
      return { error: `there is no option ${name.slice(0, 40)}` }
  const options: BoardOptions = { ...DEFAULT_BOARD_OPTIONS, ...said }
  const wrong = describeFirstSchemaError(BOARD_OPTIONS_SCHEMA, options)
  if (wrong !== null) return { error: wrong }
  const { replicationFactor, servers, sessionTimeoutMs, latencyMs } = options
  if (replicationFactor > servers)
    return { error: `replicationFactor ${replicationFactor} is more than there are servers (${servers})` }
  if (
    isLeaderless(options.replication) &&
    (options.mutant !== null || options.exactlyOnce || options.workload)
  )
    return {
      error: 'a quorum has no rule of a chain to leave out, no exactly-once writes, and no random requests',
    }
  if (sessionTimeoutMs < 30 * latencyMs)
    return {
      error: `sessionTimeoutMs ${sessionTimeoutMs} is too short for links of ${latencyMs} ms: at least ${30 * latencyMs}`,
    }
  return options
}

export function parseTimedVisitorActions(said: unknown): readonly TimedVisitorAction[] | ValidationFailure {
  if (!Array.isArray(said)) return { error: 'the actions must be a list' }
  if (said.length > VISITOR_ACTIONS_PER_RUN_MAX)
    return { error: `${said.length} actions are too many: at most ${VISITOR_ACTIONS_PER_RUN_MAX}` }
  let lastMs = 0
  let lastAfter = 0
  for (const [i, timed] of said.entries()) {
    const wrong = wrongTimed(timed, lastMs, lastAfter)
    if (wrong !== null) return { error: `action ${i + 1}: ${wrong}` }
    lastMs = (timed as TimedVisitorAction).atMs
    lastAfter = (timed as TimedVisitorAction).after ?? lastAfter
  }
  return said as readonly TimedVisitorAction[]
}

function wrongTimed(timed: unknown, lastMs: number, lastAfter: number): string | null {
  if (!v.is(nonArrayObjectSchema, timed)) return 'must be a record'
  const { atMs, after, action }: { atMs?: unknown; after?: unknown; action?: unknown } = timed
  const wrong = describeFirstSchemaError(numberInRangeSchema(lastMs, RUN_DURATION_MS_MAX), atMs)
  if (wrong !== null) return `its time ${wrong}`
  const miscounted = describeFirstSchemaError(
    v.optional(integerInRangeSchema(lastAfter, EVENT_OR_MESSAGE_NUMBER_MAX)),
    after,
  )
  return miscounted === null ? validateVisitorAction(action) : `its count of events ${miscounted}`
}

export function validateRunEndTime(untilMs: unknown): string | null {
  const wrong = describeFirstSchemaError(numberInRangeSchema(0, RUN_DURATION_MS_MAX), untilMs)
  return wrong === null ? null : `the length of the run ${wrong}`
}
