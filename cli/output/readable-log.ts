/** The log of a `node` or a `dev` that was started without `--log-level`: short lines for a person. */

import * as v from 'valibot'
import { parseJsonWithSchema } from '../../protocol/json.ts'
import { serverOutput } from '../../runtime/server-output.ts'

const WARN = 40
/** A message is not printed again for this long, unless another one has come between. */
const REPEAT_MS = 10_000
/** The manager's notes that a chain lacks members. The node's own line about the cluster says that. */
const SHORT_CHAIN = /^c\d+ (waits for \d+ servers to register|is \d+ short of \d+ members; there is no spare)/

const lineSchema = v.looseObject({ level: v.number(), time: v.string(), msg: v.string() })

/**
 * Returns a log that prints each JSON line as its message and its fields. Any other line stays as it is.
 *
 * @param print - gets each line for the person. Default: standard error.
 */
export function createPrettyLogStream(print = (text: string): void => serverOutput().stderr.write(text)): {
  write(line: string): void
} {
  let last = { msg: '', atMs: 0 }
  return {
    write(line) {
      const entry = parseJsonWithSchema(lineSchema, line)
      if (entry === null) return print(line)
      const { level, time: _, msg, audit, ...fields } = entry
      const atMs = performance.now()
      if (audit === true) return print(`audit: ${msg}\n`)
      if (SHORT_CHAIN.test(msg) || (msg === last.msg && atMs - last.atMs < REPEAT_MS)) return
      last = { msg, atMs }
      const details = Object.entries(fields)
        .map(([name, value]) => `${name}: ${typeof value === 'string' ? value : JSON.stringify(value)}`)
        .join(', ')
      print(`${level > WARN ? 'error' : 'warning'}: ${msg}${details && ` (${details})`}\n`)
    },
  }
}
