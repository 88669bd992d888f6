/** The options and the handling of errors that `lab grade` and `lab board` share. */

import { NotGradable } from '../../../learn/grade/contract.ts'
import { required, textOr } from '../../option-kinds.ts'
import { exitAfter, note, sayJson } from '../../output.ts'

export const filePositional = {
  file: required('The student’s file: .ts, .js, .py, .go, or any executable program'),
} as const

export const turnOption = { timeout: textOr('10s', 'Time that a replica may take for one event') } as const

/** Does work with a student's file. If the file cannot be used, it says why, and the exit status is 2. */
export async function withStudentFile({ json = false }, work: () => Promise<void>): Promise<void> {
  // The student's processes are ended when this one exits, but not when a signal kills it.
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
