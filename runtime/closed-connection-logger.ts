import type { Logger } from './logger.ts'

const LINES_PER_SECOND = 100

/**
 * Logs why connections were closed. The rate of lines is limited, so that unauthenticated clients cannot fill
 * the disk. The next logged line says how many were dropped.
 *
 * @example
 * const onProtocolError = createClosedConnectionLogger(logger, 'connection closed: wrong protocol')
 */
export function createClosedConnectionLogger(
  logger: Logger,
  text: string,
  linesPerSecond = LINES_PER_SECOND,
): (remote: string, reason: string) => void {
  let second = 0
  let lines = 0
  let suppressedLines = 0
  return (remote, reason) => {
    const now = Math.floor(performance.now() / 1000)
    if (now !== second) {
      second = now
      lines = 0
    }
    if (++lines > linesPerSecond) {
      suppressedLines++
      return
    }
    logger.warn({ remote, reason, ...(suppressedLines > 0 && { suppressedLines }) }, text)
    suppressedLines = 0
  }
}
