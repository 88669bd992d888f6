/**
 * Output of commands: data on standard output, everything else on standard error. Terminal controls are
 * escaped in all lines, but line breaks are kept. So the caller must escape the line breaks of untrusted text.
 * The functions at the end of this file handle the signals that interrupt a command.
 */

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { constants } from 'node:os'
import type { Writable } from 'node:stream'
import Table from 'cli-table3'
import { escapeLine, escapeOutput } from '../../protocol/escape-text.ts'
import { exitCodeOfFailure } from './exit-status.ts'
import { withoutPasswords } from './hide-passwords.ts'
import { OutputError, STDOUT_FD } from './output-file.ts'

/** The exit status after SIGPIPE. We use it for a closed pipe, so that a script with `pipefail` notices. */
const EXIT_CODE_BROKEN_PIPE = 141
/** A `BufferedLineWriter` writes as soon as it has collected this many characters. */
const BUFFERED_CHARS_MAX = 64 * 1024

/**
 * Ends the command with a failing status as soon as its output cannot be written. It also prints the reason,
 * such as a full disk, but not for a closed pipe: a reader such as `head` closes the pipe on purpose.
 */
export function exitOnOutputError(): void {
  const exit = ({ code }: NodeJS.ErrnoException) =>
    process.exit(code === 'EPIPE' ? EXIT_CODE_BROKEN_PIPE : exitCodeOfFailure())
  process.stderr.on('error', exit)
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') {
      const { message } = new OutputError({ content: 'the rest', location: 'the standard output' }, error)
      printToStderr(`catenary: the output is incomplete, because ${message}`)
    }
    exit(error)
  })
  // Pipes and terminals are sockets, and need nothing more. A file needs our own write: Node.js ignores a
  // partial write to a full disk, and reports an error so late that `process.exit` can come first.
  if (process.stdout instanceof Socket) return
  const stdout: Writable = process.stdout
  stdout._write = (chunk: Buffer, _encoding, done) => {
    try {
      writeFileSync(STDOUT_FD, chunk)
    } catch (error) {
      stdout.emit('error', error)
      return done(error as Error)
    }
    done()
  }
}

/** Combines lines into a few large writes, and waits for slow readers. */
export class BufferedLineWriter {
  readonly #stream: Writable
  readonly #encoding: BufferEncoding
  #buffer: string[] = []
  #bufferedChars = 0
  #scheduledWrite: NodeJS.Immediate | null = null
  #error: Error | null = null

  constructor(stream: Writable = process.stdout, encoding: BufferEncoding = 'utf8') {
    this.#stream = stream
    this.#encoding = encoding
    // `exitOnOutputError` handles the errors of standard output.
    if (stream !== process.stdout) {
      stream.on('error', (error) => {
        this.#error = error
      })
    }
  }

  /** Adds a line. Await it in a loop, because it waits for a slow reader. */
  writeLine(text: string): Promise<void> {
    return this.write(`${escapeOutput(text)}\n`)
  }

  /** Adds a text as it is, without escaping it or adding a line break. */
  async write(text: string): Promise<void> {
    if (this.#error !== null) throw this.#error
    this.#buffer.push(text)
    this.#bufferedChars += text.length
    if (this.#bufferedChars >= BUFFERED_CHARS_MAX || this.#stream.writableNeedDrain) await this.flush()
    else this.#scheduledWrite ??= setImmediate(() => this.#writeBuffer())
  }

  async flush(): Promise<void> {
    if (!this.#writeBuffer()) await once(this.#stream, 'drain')
    if (this.#error !== null) throw this.#error
  }

  /** Passes the buffer to the stream. Returns false if the stream then asks us to wait for `drain`. */
  #writeBuffer(): boolean {
    if (this.#scheduledWrite !== null) clearImmediate(this.#scheduledWrite)
    this.#scheduledWrite = null
    if (this.#buffer.length === 0) return true
    const text = this.#buffer.join('')
    this.#buffer = []
    this.#bufferedChars = 0
    return this.#stream.write(text, this.#encoding)
  }
}

export const printToStdout = (text: string): void => {
  process.stdout.write(`${escapeOutput(text)}\n`)
}

/** Writes to standard output without escaping, and resolves when this and all earlier output is written. */
export const writeToStdout = (chunk: Uint8Array | string): Promise<void> =>
  new Promise((resolve) => {
    // After an error the promise stays pending, because `exitOnOutputError` ends the process.
    process.stdout.write(chunk, (error) => {
      if (!error) resolve()
    })
  })

/** Moves the cursor to the top left corner, and erases the screen. */
export const clearTerminal = (): void => {
  process.stdout.write('\x1b[H\x1b[J')
}

export const printJson = (data: unknown): void => printToStdout(JSON.stringify(data))

/** Prints a message to standard error, so that it does not mix with the data. Passwords in it are hidden. */
export const printToStderr = (text: string): void => {
  process.stderr.write(`${escapeOutput(withoutPasswords(text))}\n`)
}

/** Reports a failure, or the answer "no". The command goes on and ends with status 1. */
export function printErrorAndSetExitCode(text: string): void {
  printToStderr(`catenary: ${text}`)
  process.exitCode = 1
}

type Cell = string | number | readonly string[]

const cellText = (cell: Cell): string => [cell].flat().map(String).map(escapeLine).join('\n')

/**
 * Formats a table. A cell that is a list gets one line for each item. Any other cell gets one line.
 * @param isRightAligned - tells whether a column is right-aligned. By default, columns of numbers are.
 */
export function formatTable(
  columnNames: readonly string[],
  rows: readonly (readonly Cell[])[],
  isRightAligned = (column: number) =>
    rows.length > 0 && rows.every((row) => typeof row[column] === 'number' || row[column] === ''),
): string {
  const colAligns = columnNames.map((_, column) => (isRightAligned(column) ? 'right' : 'left'))
  const table = new Table({ head: columnNames.map(escapeLine), style: { head: [], border: [] }, colAligns })
  table.push(...rows.map((row) => row.map(cellText)))
  return table.toString()
}

/** Formats a short duration for a table: `250 ms`, `1.5 s`. */
export const formatShortDuration = (ms: number): string =>
  ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(1)} s`

/** Resolves at Ctrl-C or SIGTERM. If the same signal arrives again, it ends the process at once. */
export function waitForInterrupt(): Promise<NodeJS.Signals> {
  return new Promise((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) {
      process.once(signal, () => {
        process.once(signal, () => exitWithSignalStatus(signal))
        resolve(signal)
      })
    }
  })
}

type InterruptibleOutcome<Result> =
  | { readonly type: 'finished'; readonly result: Result }
  | { readonly type: 'interrupted'; readonly signal: NodeJS.Signals }

/** Waits until `work` has finished, or until Ctrl-C or SIGTERM. The work is not cancelled. */
export function runUntilInterrupt<Result>(
  work: () => Promise<Result>,
): Promise<InterruptibleOutcome<Result>> {
  return Promise.race([
    waitForInterrupt().then((signal) => ({ type: 'interrupted', signal }) as const),
    work().then((result) => ({ type: 'finished', result }) as const),
  ])
}

/** Exits with the status of a program that this signal has ended: 130 after Ctrl-C. */
export const exitWithSignalStatus = (signal: NodeJS.Signals): never =>
  process.exit(128 + constants.signals[signal])

/** The exit status after Ctrl-C. A long run also uses it when another signal has stopped it. */
export const EXIT_CODE_INTERRUPTED = 130

/** Aborts at Ctrl-C, SIGTERM or SIGHUP, so that a long run can clean up. The next signal ends the process. */
export function createInterruptAbortSignal(): AbortSignal {
  const controller = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(signal, () =>
      controller.signal.aborted
        ? process.exit(EXIT_CODE_INTERRUPTED)
        : controller.abort(new Error('interrupted')),
    )
  return controller.signal
}
