/**
 * One process of a student's program. A turn always ends, even if the program hangs or crashes. The result
 * then contains the error.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { setImmediate as nextIteration } from 'node:timers/promises'
import {
  isLastEffectOfTurn,
  parseEffectLine,
  type StudentReplicaEffect,
  type StudentReplicaInputEvent,
  type StudentTurn,
  sanitizeForTerminal,
} from './protocol.ts'

const TURN_CHARACTERS_MAX = 1_000_000
const PRINTED_LINES_MAX = 50

export class StudentProcess {
  readonly #child: ChildProcessWithoutNullStreams
  #effects: StudentReplicaEffect[] = []
  #unfinishedLine = ''
  #printed = ''
  #turnCharacters = 0
  /** Why the process has ended; null while it runs. */
  #exitReason: string | null = null
  /**
   * Wakes the caller that waits for the program's response to an event. Null if no event is being handled.
   */
  #wake: (() => void) | null = null

  constructor([program = '', ...args]: readonly string[]) {
    // The child gets its own process group, so that a script can be killed together with its subprocesses.
    this.#child = spawn(program, args, { detached: true })
    this.#child.on('error', ({ message }) =>
      this.end(`cannot be started (${message}). Is its interpreter installed?`),
    )
    this.#child.on('close', (status, signal) =>
      this.end(
        status === 0
          ? 'ended too early. It must go on until its standard input is closed.'
          : `ended with ${signal ?? `status ${status}`}.`,
      ),
    )
    this.#child.stdin.on('error', () => {}) // ignored: the exit of the process is reported instead
    this.#child.stdout.setEncoding('utf8').on('data', (text: string) => this.#onOutput(text))
    this.#child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#printed += text
      this.#enforceOutputLimit(text)
    })
  }

  /** @param event - null to wait for the program's first line, which names its lab. */
  async turn(event: StudentReplicaInputEvent | null, timeoutMs: number): Promise<StudentTurn> {
    const timer = setTimeout(() => this.end(timeoutMessage(event, timeoutMs)), timeoutMs)
    if (this.#exitReason === null)
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        if (event !== null) this.#child.stdin.write(`${JSON.stringify(event)}\n`)
      })
    clearTimeout(timer)
    // The program has finished its response, but text that it printed earlier may still be in the stderr
    // pipe. Wait for one full iteration of the event loop to read that text, so that it is attributed to this
    // step and not the next.
    await nextIteration()
    await nextIteration()
    if (this.#exitReason !== null) this.#effects.push({ type: 'error', text: this.#exitReason })
    const turn = {
      effects: this.#effects,
      printed: linesOf(this.#printed),
      isDead: this.#exitReason !== null,
    }
    this.#effects = []
    this.#printed = ''
    this.#turnCharacters = 0
    return turn
  }

  /** Kills the process and its subprocesses. The turn in progress, or the next one, ends with `reason`. */
  end(reason: string): void {
    if (this.#exitReason !== null) return
    this.#exitReason = reason
    try {
      if (this.#child.pid !== undefined) process.kill(-this.#child.pid, 'SIGKILL')
    } catch {
      this.#child.kill('SIGKILL') // the process group has ended, or the system has no process groups
    }
    this.#wake?.()
  }

  #onOutput(text: string): void {
    const lines = (this.#unfinishedLine + text).split(/\r?\n/)
    this.#unfinishedLine = lines.pop() ?? ''
    for (const line of lines) if (line.trim() !== '' && this.#exitReason === null) this.#onLine(line)
    this.#enforceOutputLimit(text)
  }

  #onLine(line: string): void {
    const parsed = parseEffectLine(line)
    if (parsed.type === 'invalid') return this.end(parsed.error)
    const { effect } = parsed
    if (this.#wake === null)
      return this.end(
        `wrote ${sanitizeForTerminal(line)} after its turn had ended. A replica acts only while it handles an event.`,
      )
    this.#effects.push(effect)
    if (!isLastEffectOfTurn(effect)) return
    this.#wake()
    this.#wake = null
  }

  #enforceOutputLimit(text: string): void {
    this.#turnCharacters += text.length
    if (this.#turnCharacters <= TURN_CHARACTERS_MAX) return
    this.#effects = []
    this.end('wrote more than a million characters for one event. Is there an endless loop?')
  }
}

const timeoutMessage = (event: StudentReplicaInputEvent | null, timeoutMs: number): string =>
  event === null
    ? `did not write {"type":"hello","lab":1} within ${timeoutMs / 1000} s. End that line, and flush standard output.`
    : `did not finish the event "${event.type}" within ${timeoutMs / 1000} s. Is there an endless loop?\nA program must also end each turn with a line such as "done", and flush standard output.`

/** Keeps the first and the last lines of a long output. A stack trace comes last. */
function linesOf(text: string): string[] {
  const lines = text === '' ? [] : text.trimEnd().split(/\r?\n/)
  const excess = lines.length - PRINTED_LINES_MAX
  if (excess > 1) lines.splice(PRINTED_LINES_MAX / 2, excess, `(${excess} lines are left out)`)
  return lines.map(sanitizeForTerminal)
}
