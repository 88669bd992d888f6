import type { DestinationStream, Logger } from 'pino'
import { exitDespiteWaitingOutput, serverOutput } from '../runtime/server-output.ts'
import { logReachedLimitsTo } from '../transport/reached-limits.ts'
import { hideSecretsInProcessList } from './output/hide-passwords.ts'

/** The exit status for an internal error: EX_SOFTWARE of sysexits.h. */
const EXIT_CODE_BUG = 70
const STOP_SIGNALS = ['SIGTERM', 'SIGINT'] as const

/** A server, coordinator or manager that a command has started inside this process. */
interface Stoppable {
  stop(): Promise<void>
}

/**
 * Runs a server process until SIGTERM or SIGINT, or until the parent that forked it exits, and then stops it
 * cleanly. A second signal ends the process immediately. So does an uncaught error, because it is better to
 * stop than to give wrong answers. SIGHUP only makes it read its certificates again (runtime/security/tls.ts).
 *
 * @param level - the lowest level that is logged, as pino names it.
 * @param destination - gets the log as JSON lines. Default: standard output.
 * @param options.stopsAtHangup - for a process that should end with its terminal.
 */
export async function runServerUntilSignal(
  level: string,
  start: (logger: Logger) => Promise<Stoppable>,
  destination: DestinationStream = serverOutput().stdout,
  { stopsAtHangup = false } = {},
): Promise<void> {
  if (!stopsAtHangup) process.on('SIGHUP', () => {})
  hideSecretsInProcessList()
  // pino is imported only now, because commands such as `node list` load this file too, and need no logger.
  const { pino } = await import('pino')
  const logger = pino({ level, base: null, timestamp: pino.stdTimeFunctions.isoTime }, destination)
  logReachedLimitsTo((fields, text) => logger.warn(fields, text))
  const exitOnBug = (error: unknown) => {
    logger.fatal({ err: error }, 'stopping: this is a bug')
    process.exit(EXIT_CODE_BUG)
  }
  process.on('uncaughtException', exitOnBug)
  process.on('unhandledRejection', exitOnBug)

  // This resolves with the reason to stop, such as a signal's name. The log shows it in the field `signal`.
  const stopRequest = new Promise<string>((resolve) => {
    for (const signal of STOP_SIGNALS) process.once(signal, () => resolve(signal))
    // If a parent such as the demo or a test has forked this process, stop when that parent exits.
    process.once('disconnect', () => resolve('the parent process has ended'))
    if (process.connected === false) resolve('the parent process has ended')
    process.channel?.unref() // the IPC channel must not keep a stopped process alive
  })

  const outcome = await Promise.race([
    start(logger).then((server) => ({ type: 'started', server }) as const),
    stopRequest.then((reason) => ({ type: 'stop-requested', reason }) as const),
  ])
  if (outcome.type === 'stop-requested') {
    logger.info({ signal: outcome.reason }, 'stopped before it was up')
    process.exit(0) // do not wait for the start, which may never finish
  }

  const reason = await stopRequest
  for (const secondSignal of STOP_SIGNALS) process.once(secondSignal, () => process.exit(1))
  logger.info({ signal: reason }, 'stopping')
  await outcome.server.stop()
  exitDespiteWaitingOutput()
}

/** Stops the running server cleanly, as a signal does, but with an error message and exit status 1. */
export function stopServerWithError(message: string): void {
  serverOutput().stderr.write(`catenary: ${message}\n`)
  process.exitCode = 1
  process.kill(process.pid, 'SIGTERM')
}
