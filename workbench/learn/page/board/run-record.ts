/**
 * The model that all kinds of run share, and its form in an address. A run is its setup, its seed and the
 * visitor's actions. The address adds the moment that is shown:
 *
 *     #6/craq?without=dirty-reads&seed=3&at=3120.5&until=4000&do=W1szMDQ…
 *
 * The part before `?` names a slide, which has a default setup. The query holds only what differs from that.
 */
import * as v from 'valibot'
import { decodeBase64UrlJson, encodeBase64UrlJson } from './base64url.ts'

/** Times are in the unit of the run: milliseconds on the board and in a race, and steps in live Raft. */
export interface RunRecord {
  /** The settings that differ from the slide's own. The seed is one of them. */
  readonly setup: Readonly<Record<string, string>>
  /** The visitor's actions, earliest first. Each kind of run validates its own. */
  readonly actions: readonly (readonly [time: number, action: unknown])[]
  /** The time that is shown, or null if the slide's stop says it. */
  readonly moment: number | null
  /** The time that the run has reached. Null unless the visitor has gone back from there. */
  readonly end: number | null
}

const QUERY_LENGTH_MAX = 400_000
const ACTIONS_SCHEMA = v.array(v.strictTuple([v.number(), v.unknown()]))

/** Returns the query of an address, without its `?`. It is empty for a run that the visitor has not changed. */
export function formatRunRecord({
  setup = {},
  actions = [],
  moment = null,
  end = null,
}: Partial<RunRecord>): string {
  const query = new URLSearchParams(setup)
  if (moment !== null) query.set('at', String(moment))
  if (end !== null && end !== moment) query.set('until', String(end))
  // The actions come last, because the parser notices if they were cut off.
  if (actions.length > 0) query.set('do', encodeBase64UrlJson(actions))
  // A fragment may contain these characters, and people read and write the setup.
  return String(query).replace(/%2C|%3A|%40/g, decodeURIComponent)
}

/** @throws {RangeError} the query is damaged. The message is written for the visitor. */
export function parseRunRecord(query: string): RunRecord {
  if (query.length > QUERY_LENGTH_MAX)
    throw new RangeError(`it has ${query.length} characters, and at most ${QUERY_LENGTH_MAX} are possible`)
  const { at, until, do: encoded, ...setup } = Object.fromEntries(new URLSearchParams(query))
  const actions = encoded === undefined ? [] : decodeBase64UrlJson(encoded)
  if (!v.is(ACTIONS_SCHEMA, actions))
    throw new RangeError('its actions are damaged, or a part of them is missing')
  return { setup, actions, moment: parseTime('at', at), end: parseTime('until', until) }
}

function parseTime(name: string, text: string | undefined): number | null {
  if (text === undefined) return null
  if (!/^\d{1,9}(\.\d+)?$/.test(text)) throw new RangeError(`“${name}” must be a number, and not negative`)
  return Number(text)
}

/** Turns the error of a parser of runs into a sentence for the visitor. Any other error is thrown again. */
export function describeLinkError(error: unknown): string {
  if (!(error instanceof RangeError)) throw error
  return `The run of this link cannot be shown: ${error.message.replace(/\.$/, '')}.`
}
