import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { formatAcl } from '../../cli/coordinators/acl-text.ts'
import { escapeToOneLine } from '../../cli/output/bytes-as-text.ts'
import { createPrettyLogStream } from '../../cli/output/pretty-log.ts'
import { formatTable, printJson } from '../../cli/output/print.ts'
import { createClosedConnectionLogger } from '../../runtime/closed-connection-logger.ts'
import { LossyOutput } from '../../runtime/server-output.ts'

/** This text tries to forge a log line, erase a terminal line, and reverse the direction of the text. */
const HOSTILE = 'x\naudit: \r\x1b[2K\x9b\u202e\u2028\u2066'
const ESCAPED = 'x\\naudit: \\r\\x1b[2K\\x9b\\u202e\\u2028\\u2066'
const ONE_PLAIN_LINE = /^[ -~]+\n$/

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers().restoreAllMocks())

function newLog() {
  const lines: string[] = []
  const stream = createPrettyLogStream((line) => lines.push(line))
  // The logger writes JSON lines as pino does. Level 40 is a warning.
  const warn = (fields: object | string, msg?: string) =>
    stream.write(`${JSON.stringify({ level: 40, time: '', msg, ...(fields as object) })}\n`)
  return { lines, stream, logger: { debug: warn, info: warn, warn, error: warn } }
}

test('untrusted text stays in its line of a node’s log', () => {
  const { lines, stream, logger } = newLog()
  logger.warn({ user: HOSTILE }, 'refused')
  logger.warn({ audit: true }, HOSTILE)
  stream.write(`${HOSTILE}\n`)
  // This name tries to forge a second field, so it must be quoted.
  logger.warn({ user: 'x, remote: 10.0.0.9' }, 'refused')
  expect(lines).toEqual([
    `warning: refused (user: ${ESCAPED})\n`,
    `audit: ${ESCAPED}\n`,
    `${ESCAPED}\n`,
    'warning: refused (user: "x, remote: 10.0.0.9")\n',
  ])
})

test('tables, keys and access lists show untrusted text escaped', () => {
  expect(formatTable(['name'], [[HOSTILE]])).toContain(`│ ${ESCAPED} │`)
  expect(escapeToOneLine(Buffer.from(HOSTILE))).toBe(ESCAPED)
  const mayRead = 1
  expect(formatAcl([{ perms: mayRead, id: { scheme: 'digest', id: HOSTILE } }])).toBe(`digest:${ESCAPED}:r`)
})

test('JSON of a command or a log has no raw control characters, and keeps its meaning', () => {
  const written: string[] = []
  const write = (text: string | Uint8Array) => {
    written.push(String(text))
    return true
  }
  vi.spyOn(process.stdout, 'write').mockImplementationOnce(write)
  printJson(HOSTILE)
  const stream = { write, removeAllListeners: () => ({ on: () => {} }) }
  // A server writes its JSON log through `LossyOutput`.
  new LossyOutput(stream as unknown as NodeJS.WriteStream).write(`${JSON.stringify(HOSTILE)}\n`)
  expect(written).toEqual([expect.stringMatching(ONE_PLAIN_LINE), expect.stringMatching(ONE_PLAIN_LINE)])
  expect(written.map((line) => JSON.parse(line))).toEqual([HOSTILE, HOSTILE])
})

test('a flood from one address is counted exactly, and does not hide the lines of others', () => {
  const { lines, logger } = newLog()
  const logClosedConnection = createClosedConnectionLogger(logger, 'refused')
  // The flood is 500 connections from one host, each closed for the reason `same`.
  for (let port = 1000; port <= 1499; port++) logClosedConnection(`10.0.0.9:${port}`, 'same')
  for (let i = 0; i < 6; i++) logger.warn({ user: `user${i}`, remote: `10.0.1.${i}` }, 'refused')
  // The flood has printed its first line, and each of the other six addresses has one line.
  expect(lines).toHaveLength(1 + 6)
  // After ten seconds, the log prints the last line of the flood, with the number of repeats.
  vi.advanceTimersByTime(10_000)
  expect(lines.slice(1 + 6)).toEqual([
    'warning: refused (remote: 10.0.0.9:1499, reason: same) [499 more times in 10 s]\n',
  ])
})

test('a flush prints the count of the repeats that were held back', () => {
  const { lines, stream, logger } = newLog()
  for (let i = 0; i < 12; i++) logger.warn({ user: `user${i}`, remote: '10.0.0.9' }, 'refused')
  stream.flush()
  // Ten lines of one address are printed. One more line counts the other two.
  expect(lines).toHaveLength(10 + 1)
  expect(lines.at(-1)).toContain('[2 more times')
})
