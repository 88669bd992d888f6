/** Validates links, scenarios and forms. Errors are returned, never thrown. */
import * as v from 'valibot'
import { anyObject } from '../../../protocol/json.ts'
import { EVENTS_MAX, type TimedAction, wrongAction } from './action.ts'
import { firstError, number, whole } from './field-schemas.ts'
import { type BoardOptions, DEFAULT_OPTIONS, OPTIONS } from './options.ts'

export interface Wrong {
  readonly error: string
}

export const isWrong = (value: object): value is Wrong => 'error' in value && typeof value.error === 'string'

/** The maximum number of actions in one run. */
export const ACTIONS_MAX = 2_000
export const RUN_MS_MAX = 3_600_000

/** Completes options with the defaults, and checks them. */
export function checkOptions(said: unknown): BoardOptions | Wrong {
  if (!v.is(anyObject, said)) return { error: 'the options must be a record' }
  for (const name of Object.keys(said))
    if (!Object.hasOwn(OPTIONS.entries, name)) return { error: `there is no option ${name.slice(0, 40)}` }
  const options: BoardOptions = { ...DEFAULT_OPTIONS, ...said }
  const wrong = firstError(OPTIONS, options)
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

export function checkActions(said: unknown): readonly TimedAction[] | Wrong {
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
  if (!v.is(anyObject, timed)) return 'must be a record'
  const { atMs, after, action }: { atMs?: unknown; after?: unknown; action?: unknown } = timed
  const wrong = firstError(number(lastMs, RUN_MS_MAX), atMs)
  if (wrong !== null) return `its time ${wrong}`
  const miscounted = firstError(v.optional(whole(lastAfter, EVENTS_MAX)), after)
  return miscounted === null ? wrongAction(action) : `its count of events ${miscounted}`
}

export function checkUntil(untilMs: unknown): string | null {
  const wrong = firstError(number(0, RUN_MS_MAX), untilMs)
  return wrong === null ? null : `the length of the run ${wrong}`
}
