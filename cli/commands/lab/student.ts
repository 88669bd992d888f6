/** The options and the handling of errors that `lab grade` and `lab board` share. */

import { NotGradable } from '../../../learn/grade/contract.ts'
import { required, textOr } from '../../options/option-kinds.ts'
import { exitAfter, note, sayJson } from '../../output/print.ts'

export const filePositional = {
  file: required('The student’s file: .ts, .js, .py, .go, or any executable program'),
} as const

export const turnOption = { timeout: textOr('10s', 'Time that a replica may take for one event') } as const

/**
 * Runs `work` on a student's file. If the file cannot be used, prints the reason and sets the exit status to
 * 2.
 */
export async function withStudentFile({ json = false }, work: () => Promise<void>): Promise<void> {
  // Turn signals into a normal exit. The student's processes are stopped at exit, but not if a signal kills
  // us.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, exitAfter)
  try {
    await work()
  } catch (error) {
    if (!(error instanceof NotGradable)) throw error
    if (json) sayJson({ passed: false, points: 0, error: error.message })
    note(`catenary: ${error.message}`)
    process.exitCode = 2
  }
}
