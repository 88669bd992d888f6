/** The log of a `node` or a `dev` that was started without `--log-level`: short lines for a person. */

import * as v from 'valibot'
import { parseHostPort } from '../../protocol/address.ts'
import { escapeLine } from '../../protocol/escape-text.ts'
import { parseJsonWithSchema } from '../../protocol/json.ts'
import { isTooFewServersNote } from '../../protocol/shortage-notes.ts'
import { serverOutput } from '../../runtime/server-output.ts'

const PINO_WARN_LEVEL = 40
/** Repeats of a message are counted for this long, and then their number is printed. */
const REPEAT_WINDOW_MS = 10_000
/** Maximum number of distinct lines that are printed in one window for one message and one remote host. */
const DISTINCT_LINES_MAX = 10
/** While this many repeat counters exist, all further hosts share one counter for each message. */
const REPEAT_COUNTERS_MAX = 100

const lineSchema = v.looseObject({
  level: v.number(),
  time: v.string(),
  msg: v.string(),
  /** The number of similar lines that the process has not logged. */
  suppressedLines: v.optional(v.number()),
})

/** The repeats of one message from one host since it was first printed. */
interface Repeats {
  /** The fields of each printed line, as JSON. The remote port is left out, because it changes. */
  readonly printed: Set<string>
  readonly timer: NodeJS.Timeout
  unprintedCount: number
  lastLine: string
}

export interface PrettyLogStream {
  write(line: string): void
  /** Prints the numbers of repeats that have not been printed yet. */
  flush(): void
}

/**
 * Returns a log that prints each JSON line as its message and its fields, and any other line as it is. Each
 * is escaped, so that it stays one line. Repeats are counted, but every line of the audit is printed.
 *
 * @param print - receives each formatted line. Default: standard error.
 */
export function createPrettyLogStream(
  print = (text: string): void => serverOutput().stderr.write(text),
): PrettyLogStream {
  const repeatsByKey = new Map<string, Repeats>()
  const printLine = (text: string) => print(`${escapeLine(text)}\n`)
  const flushRepeats = (key: string) => {
    const repeats = repeatsByKey.get(key)
    repeatsByKey.delete(key)
    clearTimeout(repeats?.timer)
    if (repeats === undefined || repeats.unprintedCount === 0) return
    const times = repeats.unprintedCount === 1 ? 'time' : 'times'
    printLine(`${repeats.lastLine} [${repeats.unprintedCount} more ${times} in ${REPEAT_WINDOW_MS / 1000} s]`)
  }
  const repeatsFor = (msg: string, host: string): Repeats => {
    const hostKey = `${msg}\n${host}`
    const key = repeatsByKey.has(hostKey) || repeatsByKey.size < REPEAT_COUNTERS_MAX ? hostKey : msg
    const repeats = repeatsByKey.get(key) ?? {
      printed: new Set(),
      timer: setTimeout(flushRepeats, REPEAT_WINDOW_MS, key).unref(),
      unprintedCount: 0,
      lastLine: '',
    }
    repeatsByKey.set(key, repeats)
    return repeats
  }

  return {
    write(json) {
      const entry = parseJsonWithSchema(lineSchema, json)
      if (entry === null) return printLine(json.trimEnd())
      const { level, time: _, msg, audit, suppressedLines = 0, ...fields } = entry
      if (audit === true) return printLine(`audit: ${msg}`)
      if (isTooFewServersNote(msg)) return // the node's summary of the cluster already reports this

      const details = Object.entries(fields).map(formatField).join(', ')
      const line = `${level > PINO_WARN_LEVEL ? 'error' : 'warning'}: ${msg}${details && ` (${details})`}`
      const { remote, ...others } = fields
      const host = typeof remote === 'string' ? (parseHostPort(remote)?.host ?? remote) : ''

      const repeats = repeatsFor(msg, host)
      const identity = JSON.stringify([host, others])
      const isNew = !repeats.printed.has(identity) && repeats.printed.size < DISTINCT_LINES_MAX
      repeats.lastLine = line
      repeats.unprintedCount += suppressedLines + (isNew ? 0 : 1)
      if (!isNew) return
      repeats.printed.add(identity)
      printLine(line)
    },
    flush: () => [...repeatsByKey.keys()].forEach(flushRepeats),
  }
}

/** Formats a field. A string is quoted if a part of it could be taken for another field. */
const formatField = ([name, value]: [string, unknown]): string =>
  `${name}: ${typeof value === 'string' && !/,\s*\w+:/.test(value) ? value : JSON.stringify(value)}`
