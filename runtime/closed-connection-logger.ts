import type { Logger } from './logger.ts'

const LINES_PER_SECOND = 100

/**
 * Logs why connections were closed or refused. The rate of lines is limited, so that unauthenticated clients
 * cannot fill the disk. Of the lines over the limit, the last is logged when the second is over. Its field
 * `suppressedLines` counts the others.
 *
 * @example
 * const onProtocolError = createClosedConnectionLogger(logger, 'connection closed: wrong protocol')
 */
export function createClosedConnectionLogger(
  logger: Logger,
  text: string,
  linesPerSecond = LINES_PER_SECOND,
): (remote: string, reason: string) => void {
  let lines = 0
  let last = {}
  const endSecond = () => {
    const suppressedLines = lines - linesPerSecond - 1
    lines = 0
    if (suppressedLines >= 0) logger.warn({ ...last, ...(suppressedLines > 0 && { suppressedLines }) }, text)
  }
  return (remote, reason) => {
    if (++lines === 1) setTimeout(endSecond, 1000).unref()
    last = { remote, reason }
    if (lines <= linesPerSecond) logger.warn(last, text)
  }
}
