/** Splits a stream into lines. */

export interface NumberedLine {
  /** The line number, counted from 1. */
  readonly number: number
  /** The line without its line ending, or null if it is longer than `lineBytesMax`. */
  readonly bytes: Buffer | null
}

/** A file cannot be read from this line on. */
export class LineError extends Error {
  readonly line: number

  constructor(line: number, message: string) {
    super(message)
    this.line = line
  }
}

const LINE_FEED = 0x0a
const CARRIAGE_RETURN = 0x0d

/**
 * Yields the lines that end in each chunk of a stream. A line ends with LF or CR LF, or with the end of the
 * stream. `decodeUserText` turns it into text.
 */
export async function* readNumberedLines(
  stream: AsyncIterable<Buffer>,
  lineBytesMax: number,
): AsyncGenerator<NumberedLine[], void, void> {
  let number = 1
  let parts: Buffer[] = []
  let lineBytes = 0
  const addPart = (part: Buffer) => {
    lineBytes += part.length
    if (lineBytes > lineBytesMax) parts = []
    else parts.push(part)
  }
  const takeLine = (): NumberedLine => {
    // Most lines lie within one chunk, and need no copy.
    const [first] = parts
    const whole = parts.length === 1 && first !== undefined ? first : Buffer.concat(parts)
    const bytes = whole.at(-1) === CARRIAGE_RETURN ? whole.subarray(0, -1) : whole
    const line = { number: number++, bytes: lineBytes > lineBytesMax ? null : bytes }
    parts = []
    lineBytes = 0
    return line
  }
  for await (const chunk of stream) {
    const lines: NumberedLine[] = []
    let from = 0
    for (let end = chunk.indexOf(LINE_FEED); end >= 0; end = chunk.indexOf(LINE_FEED, from)) {
      addPart(chunk.subarray(from, end))
      from = end + 1
      lines.push(takeLine())
    }
    if (from < chunk.length) addPart(chunk.subarray(from))
    yield lines
  }
  if (lineBytes > 0) yield [takeLine()]
}
