import type { Logger } from './logger.ts'

const LINES_PER_SECOND = 100

/**
 * Logs why connections were closed or refused. The rate of lines is limited, so that unauthenticated clients
 * cannot fill the disk. If lines exceed the limit, only the last of them is logged, when the second ends.
 * Its field `suppressedLines` counts the lines that were dropped.
 *
 * @example
 * const onProtocolError = createClosedConnectionLogger(logger, 'connection closed: wrong protocol')
 */
export function createClosedConnectionLogger(
  logger: Logger,
  text: string,
  linesPerSecond = LINES_PER_SECOND,
): (remote: string, reason: string) => void {
  let linesThisSecond = 0
  let lastFields = {}
  const endSecond = () => {
    const excessLines = linesThisSecond - linesPerSecond
    linesThisSecond = 0
    if (excessLines === 1) logger.warn(lastFields, text)
    if (excessLines > 1) logger.warn({ ...lastFields, suppressedLines: excessLines - 1 }, text)
  }
  return (remote, reason) => {
    if (linesThisSecond === 0) setTimeout(endSecond, 1000).unref()
    linesThisSecond++
    lastFields = { remote, reason }
    if (linesThisSecond <= linesPerSecond) logger.warn(lastFields, text)
  }
}
