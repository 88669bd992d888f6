/** The log of a `node` or a `dev` that was started without `--log-level`: short lines for a person. */
import * as v from 'valibot'
import { parseJson } from '../protocol/json.ts'

const WARN = 40
const lineSchema = v.looseObject({ level: v.number(), time: v.string(), msg: v.string() })

/** The manager's notes that a chain lacks members. The node's own line about the cluster says that. */
const SHORT_CHAIN = /^c\d+ (waits for \d+ servers to register|is \d+ short of \d+ members; there is no spare)/

/** Turns a JSON line of the log into its message and its fields. Any other line stays as it is. */
export function readableLine(line: string): string {
  const entry = parseJson(lineSchema, line)
  if (entry === null) return line
  const { level, time: _, msg, ...fields } = entry
  if (SHORT_CHAIN.test(msg)) return ''
  const details = Object.entries(fields).map(
    ([name, value]) => `${name}: ${typeof value === 'string' ? value : JSON.stringify(value)}`,
  )
  return `${level > WARN ? 'error' : 'warning'}: ${msg}${details.length > 0 ? ` (${details.join(', ')})` : ''}\n`
}
