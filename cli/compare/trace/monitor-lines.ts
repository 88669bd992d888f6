/** Reads the output of `redis-cli MONITOR`, with lines like `1700000000.123456 [0 10.0.0.1:5000] "GET" "a"`. */
import { fnv1a } from '../../../protocol/fnv1a.ts'
import { extractCommandKeys, hasValidArity, isWriteCommand } from '../../../server/redis/command.ts'
import { REDIS_COMMANDS_BY_NAME } from '../../../server/redis/registry.ts'
import { ReplyError } from '../../../server/redis/resp/reply-error.ts'
import { RespRequestArguments } from '../../../server/redis/resp/request-reader.ts'
import { readText } from '../../files/csv-rows.ts'
import { accessesKeys, leaveOut, type TraceEntry } from './trace-entry.ts'

/** Captures the time, the database and the client. A raw connection shows a `+` first. */
const LINE_START = /^\+?(\d+\.\d+) \[(\d+) ([^"]*)\] "/
const QUOTE = 0x22
const BACKSLASH = 0x5c
const LETTER_X = 0x78
const ESCAPED_BYTES: Readonly<Record<string, number>> = { n: 10, r: 13, t: 9, a: 7, b: 8 }
const PROBLEM = 'this is no line of MONITOR, or it is cut off'

/** MONITOR answers `OK` first, and that is all if the server was idle. */
export const isMonitorOutput = (start: string): boolean =>
  new RegExp(LINE_START, 'm').test(start) || /^\+?OK\s*$/.test(start)

export async function* readMonitorOutput(
  chunks: AsyncIterable<Buffer>,
): AsyncGenerator<TraceEntry[], void, void> {
  const parser = new MonitorParser()
  let rest = ''
  for await (const text of readText(chunks)) {
    const lines = text.split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop() ?? ''
    yield parser.parse(lines)
  }
  yield parser.parse([rest])
}

class MonitorParser {
  readonly #args = new RespRequestArguments()
  #line = 0
  /** The client of the latest line. The `lua` lines of a script follow its EVAL, and belong to that client. */
  #sender = 0

  parse(lines: readonly string[]): TraceEntry[] {
    const entries: TraceEntry[] = []
    for (const text of lines) {
      this.#line++
      const [start, time, database, client = ''] = LINE_START.exec(text) ?? []
      if (start !== undefined && this.#readArguments(text, start.length - 1)) {
        if (client !== 'lua') this.#sender = fnv1a(client)
        this.#addRequests(entries, { recordedMs: 1000 * Number(time), database: Number(database) })
      } else if (!/^\s*(\+?OK)?\s*$/.test(text))
        entries.push({ type: 'unreadable', line: this.#line, problem: PROBLEM })
    }
    return entries
  }

  /** Decodes the quoted words from position `from` on into `#args`. Returns false if the last is not closed. */
  #readArguments(text: string, from: number): boolean {
    const args = this.#args
    if (args.buffer.length < text.length) args.buffer = Buffer.allocUnsafe(2 * text.length)
    const { buffer } = args
    args.count = 0
    let end = 0
    let start: number | null = null
    for (let i = from; i < text.length; i++) {
      const code = text.charCodeAt(i)
      if (code === QUOTE) {
        if (start !== null) args.add(start, end)
        start = start === null ? end : null
      } else if (start === null) continue
      else if (code !== BACKSLASH) buffer[end++] = code
      else if (text.charCodeAt(++i) === LETTER_X) {
        buffer[end++] = Number.parseInt(text.slice(i + 1, i + 3), 16)
        i += 2
      } else buffer[end++] = ESCAPED_BYTES[text.charAt(i)] ?? text.charCodeAt(i)
    }
    return start === null
  }

  #addRequests(
    entries: TraceEntry[],
    { recordedMs, database }: { recordedMs: number; database: number },
  ): void {
    const args = this.#args
    const name = args.lower(0)
    const command = REDIS_COMMANDS_BY_NAME.get(name)
    let keys: readonly string[] = []
    try {
      if (command !== undefined && accessesKeys(command) && hasValidArity(command, args))
        keys = extractCommandKeys(command, args)
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error // Catenary would refuse this command
    }
    if (command === undefined || keys.length === 0) return void entries.push(leaveOut(name))
    const isWrite = isWriteCommand(command)
    // All arguments but the keys count as the written values. MONITOR does not show what a read returns.
    const keyBytes = keys.reduce((sum, key) => sum + key.length, 0)
    const bytes = isWrite ? Math.ceil((args.byteLength - name.length - keyBytes) / keys.length) : 0
    for (const key of keys)
      entries.push({
        type: 'request',
        line: this.#line,
        recordedMs,
        isWholeSecond: false,
        isWrite,
        key: fnv1a(key) ^ database,
        sender: this.#sender,
        site: null,
        bytes,
      })
  }
}
