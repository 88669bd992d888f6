/**
 * Most commands end with status 1 after any failure. But for a command such as `get`, status 1 is an answer:
 * the key is absent, or the condition does not hold. A script must not take an outage for that answer.
 */

/** The status of the answer "no". */
export const EXIT_CODE_NO = 1
/** The status of a failure where 1 is an answer. Some commands use 2 and 3 for other things. */
const EXIT_CODE_NO_ANSWER = 4

let failureStatus = 1

/** Returns the status with which the running command ends if it fails. */
export const exitCodeOfFailure = (): number => failureStatus

/** From now on, status 1 means only "no". */
export function reserveExitCodeForNo(): void {
  if (failureStatus === EXIT_CODE_NO_ANSWER) return
  failureStatus = EXIT_CODE_NO_ANSWER
  // Node.js ends with status 1 after an uncaught error, whatever the `exitCode` was before.
  process.once('uncaughtExceptionMonitor', () =>
    process.once('exit', () => {
      process.exitCode = failureStatus
    }),
  )
}

/** Explains the statuses in the help of a command that may answer "no". */
export const EXIT_STATUS_HELP = `Exit status 0: done. ${EXIT_CODE_NO}: absent, or a condition does not hold. 2: wrong options. ${EXIT_CODE_NO_ANSWER}: any failure, such as an outage; a write may then have happened.`
