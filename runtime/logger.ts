/** Writes one line: fields and a text, or a text alone. */
interface LogLine {
  (fields: object, text: string): void
  (text: string): void
}

/** The part of a pino logger that our code uses. */
export interface Logger {
  readonly debug: LogLine
  readonly info: LogLine
  readonly warn: LogLine
  readonly error: LogLine
}

export const SILENT_LOGGER: Logger = { debug() {}, info() {}, warn() {}, error() {} }
