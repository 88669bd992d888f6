/** The options and the handling of errors that `lab grade` and `lab board` share. */

import { NotGradableError } from '../../../workbench/learn/grade/contract.ts'
import { requiredStringOption, stringOptionWithDefault } from '../../options/option-kinds.ts'
import { exitWithSignalStatus, printJson, printToStderr } from '../../output/print.ts'

export const studentFilePositional = {
  file: requiredStringOption('The student’s file: .ts, .js, .py, .go, or any executable program'),
} as const

export const labEventTimeoutOption = {
  timeout: stringOptionWithDefault('10s', 'Time that a replica may take for one event'),
} as const

const EXIT_CODE_NOT_GRADABLE = 2

/**
 * Runs `work` on a student's file. If the file cannot be used, prints the reason and sets the exit status.
 * It also makes a signal stop the student's processes.
 */
export async function withStudentFileErrorReporting(
  { json = false },
  work: () => Promise<void>,
): Promise<void> {
  // Turn signals into a normal exit, because only a normal exit stops the student's processes.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, exitWithSignalStatus)
  try {
    await work()
  } catch (error) {
    if (!(error instanceof NotGradableError)) throw error
    if (json) printJson({ passed: false, points: 0, error: error.message })
    printToStderr(`catenary: ${error.message}`)
    process.exitCode = EXIT_CODE_NOT_GRADABLE
  }
}
