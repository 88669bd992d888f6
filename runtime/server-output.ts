/**
 * The standard output and error of a server, or of any other process that runs until it is stopped. Their
 * reader may be gone or stuck, and their disk may be full. None of that may end or delay the process, so lines
 * that cannot be written are dropped and counted.
 */
import { escapeOutput } from '../protocol/escape-text.ts'

/** The most output that waits in memory for a slow reader. */
const WAITING_BYTES_MAX = 1024 * 1024
/** A process that has stopped waits this long for a slow reader. */
const EXIT_GRACE_MS = 1000
const PINO_WARN_LEVEL = 40

let droppedCount = 0

/** The number of lines that this process has dropped. */
export const droppedLineCount = (): number => droppedCount

/**
 * Writes whole lines without terminal controls, and neither throws nor waits. It can be the destination of a
 * pino logger.
 */
export class LossyOutput {
  readonly #stream: NodeJS.WriteStream
  /** The number of lines that were dropped since `#reportDropped` last wrote its warning. */
  #unreportedCount = 0

  constructor(stream: NodeJS.WriteStream) {
    this.#stream = stream
    // The CLI listens for errors, to end the process when the reader is gone. A server must keep running, so
    // remove that handler. The callback of `write` handles errors instead.
    stream.removeAllListeners('error').on('error', () => {})
    // Node.js writes to a terminal synchronously, so Ctrl-S would block the server. Only a private method can
    // change that.
    if (stream.isTTY)
      (stream as { _handle?: { setBlocking?(isBlocking: boolean): void } })._handle?.setBlocking?.(false)
  }

  write(text: string): void {
    if (this.#stream.writableLength > WAITING_BYTES_MAX) this.#drop(text)
    else this.#stream.write(escapeOutput(text), (error) => (error ? this.#drop(text) : this.#reportDropped()))
  }

  #drop(text: string): void {
    const count = text.split('\n').length - 1
    droppedCount += count
    this.#unreportedCount += count
  }

  /** Writes a warning with the number of dropped lines, once no other output waits. */
  #reportDropped(): void {
    const count = this.#unreportedCount
    if (count === 0 || this.#stream.writableLength > 0) return
    this.#unreportedCount = 0
    const msg = `${count} lines were dropped, because they could not be written`
    this.#stream.write(`${JSON.stringify({ level: PINO_WARN_LEVEL, time: new Date().toISOString(), msg })}\n`)
  }
}

let outputs: { readonly stdout: LossyOutput; readonly stderr: LossyOutput } | null = null

/** Returns the server's two outputs. From the first call on, no error of either stream ends this process. */
export function serverOutput(): { readonly stdout: LossyOutput; readonly stderr: LossyOutput } {
  outputs ??= { stdout: new LossyOutput(process.stdout), stderr: new LossyOutput(process.stderr) }
  return outputs
}

/** Ends the process soon if output still waits. A stuck reader would otherwise keep it alive for ever. */
export function exitDespiteWaitingOutput(): void {
  if (process.stdout.writableLength + process.stderr.writableLength > 0)
    setTimeout(() => process.exit(), EXIT_GRACE_MS).unref()
}
