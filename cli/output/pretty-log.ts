/**
 * The log of `catenary node` and `catenary dev` without `--log-level`: short lines for a person. The logger's
 * level is then `warn`, so each entry is a warning, an error, or a line of the audit log.
 */

import * as v from 'valibot'
import { parseHostPort } from '../../protocol/address.ts'
import { escapeLine } from '../../protocol/escape-text.ts'
import { parseJsonWithSchema } from '../../protocol/json.ts'
import { serverOutput } from '../../runtime/server-output.ts'

const PINO_WARN_LEVEL = 40
/** Repeats of a message are counted for this long, and then their number is printed. */
const REPEAT_WINDOW_MS = 10_000
/** Most distinct lines that are printed for one message and one remote host within `REPEAT_WINDOW_MS`. */
const DISTINCT_LINES_MAX = 10
/** While this many repeat counters exist, all further hosts share one counter for each message. */
const REPEAT_COUNTERS_MAX = 100

const logEntrySchema = v.looseObject({
  level: v.number(),
  time: v.string(),
  msg: v.string(),
  /** The number of similar lines that the process has not logged. */
  suppressedLines: v.optional(v.number()),
})

/** Counts the repeats of one message from one host, for `REPEAT_WINDOW_MS` after its first line. */
interface RepeatCounter {
  /** The fields of each printed line, as JSON. The remote port is left out, because it changes. */
  readonly printed: Set<string>
  readonly timer: NodeJS.Timeout
  unprintedCount: number
  /** The newest line, printed or not. It is shown beside `unprintedCount` when the window ends. */
  lastLine: string
}

export interface PrettyLogStream {
  /** Takes one line of pino's JSON. */
  write(json: string): void
  /** Prints the numbers of repeats that have not been printed yet. */
  flush(): void
}

/**
 * Returns a log that prints each JSON line as its message and its fields, and any other line as it is. Each
 * is escaped, so that it stays one line. Repeats are counted, but every audit line is printed.
 *
 * @param print - receives each formatted line. Default: standard error.
 */
export function createPrettyLogStream(
  print = (text: string): void => serverOutput().stderr.write(text),
): PrettyLogStream {
  const counters = new Map<string, RepeatCounter>()
  const printLine = (text: string) => print(`${escapeLine(text)}\n`)
  const flushCounter = (key: string) => {
    const counter = counters.get(key)
    counters.delete(key)
    clearTimeout(counter?.timer)
    if (counter === undefined || counter.unprintedCount === 0) return
    const times = counter.unprintedCount === 1 ? 'time' : 'times'
    printLine(`${counter.lastLine} [${counter.unprintedCount} more ${times} in ${REPEAT_WINDOW_MS / 1000} s]`)
  }
  const counterFor = (msg: string, host: string): RepeatCounter => {
    const hostKey = `${msg}\n${host}`
    const key = counters.has(hostKey) || counters.size < REPEAT_COUNTERS_MAX ? hostKey : msg
    const counter = counters.get(key) ?? {
      printed: new Set(),
      timer: setTimeout(flushCounter, REPEAT_WINDOW_MS, key).unref(),
      unprintedCount: 0,
      lastLine: '',
    }
    counters.set(key, counter)
    return counter
  }

  return {
    write(json) {
      const entry = parseJsonWithSchema(logEntrySchema, json)
      if (entry === null) return printLine(json.trimEnd())
      const { level, time: _, msg, audit, suppressedLines = 0, ...fields } = entry
      if (audit === true) return printLine(`audit: ${msg}`)
      if (fields['needsServers'] === true) return // the node's summary of the cluster already reports this

      const details = Object.entries(fields).map(formatField).join(', ')
      const line = `${level > PINO_WARN_LEVEL ? 'error' : 'warning'}: ${msg}${details && ` (${details})`}`
      const { remote, ...otherFields } = fields
      const host = typeof remote === 'string' ? (parseHostPort(remote)?.host ?? remote) : ''

      const counter = counterFor(msg, host)
      const identity = JSON.stringify([host, otherFields])
      const shouldPrint = !counter.printed.has(identity) && counter.printed.size < DISTINCT_LINES_MAX
      counter.lastLine = line
      counter.unprintedCount += suppressedLines + (shouldPrint ? 0 : 1)
      if (!shouldPrint) return
      counter.printed.add(identity)
      printLine(line)
    },
    flush: () => [...counters.keys()].forEach(flushCounter),
  }
}

/** Whether a line that a `PrettyLogStream` has formatted is a warning. */
export const isWarningLine = (line: string): boolean => line.startsWith('warning: ')

/** Formats a field. A string is quoted if a part of it could be taken for another field. */
const formatField = ([name, value]: [string, unknown]): string =>
  `${name}: ${typeof value === 'string' && !/,\s*\w+:/.test(value) ? value : JSON.stringify(value)}`
