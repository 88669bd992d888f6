/**
 * Most commands end with status 1 after any failure. But for a command such as `get`, status 1 is an answer:
 * the key is absent, or the condition does not hold. A script must not take an outage for that answer.
 */

/** The status of the answer "no". */
export const EXIT_CODE_NO = 1
/** The status of a backup or a scrub that has not failed, but lacks a part. */
export const EXIT_INCOMPLETE = 3
/** The status of a failure where 1 is an answer. */
const EXIT_CODE_NO_ANSWER = 4

let failureStatus = 1

/** Returns the status with which the running command ends if it fails. */
export const exitCodeOfFailure = (): number => failureStatus

export function chooseExitCodeOfFailure(command: { readonly mayAnswerNo: boolean } | undefined): void {
  failureStatus = command?.mayAnswerNo ? EXIT_CODE_NO_ANSWER : 1
}

/** Gives an uncaught error the status of a failure. Node.js would end with 1, whatever the `exitCode` was. */
export function treatUncaughtErrorAsFailure(): void {
  process.once('uncaughtExceptionMonitor', () => {
    if (failureStatus !== EXIT_CODE_NO_ANSWER) return
    process.once('exit', () => {
      process.exitCode = failureStatus
    })
  })
}

/** Explains the statuses in the help of a command that may answer "no". */
export const EXIT_STATUS_HELP = `Exit status 0: done. ${EXIT_CODE_NO}: absent, or a condition does not hold. 2: wrong options. ${EXIT_CODE_NO_ANSWER}: any failure, such as an outage; a write may then have happened.`
