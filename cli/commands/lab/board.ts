import { packageFile } from '../../../launcher/package-file.ts'
import { defineCommand } from '../../command.ts'
import { parseDurationMs } from '../../options/parse-values.ts'
import { portOption, servePage } from './serve.ts'
import { eventTimeoutOption, studentFilePositional, withStudentFile } from './student.ts'

export const labBoardCommand = defineCommand({
  command: 'board <file>',
  describe: 'Show a student’s replicas on a page, and deliver their messages by hand',
  positionals: studentFilePositional,
  options: { ...portOption, ...eventTimeoutOption },
  examples: { '$0 lab board ./replica.py': 'step through the runs that fail, or make your own' },
  handler: ({ file, port, timeout }) =>
    withStudentFile({}, async () => {
      const timeoutMs = parseDurationMs(timeout, '--timeout')
      const { loadSubmission } = await import('../../../learn/grade/load-student.ts')
      const { StudentBoardBackend } = await import('../../../learn/grade/student-board.ts')
      const board = new StudentBoardBackend(() => loadSubmission(file, timeoutMs))
      await board.open()
      const pageDirectory = packageFile('dist/student-page')
      await servePage({ port, pageDirectory, student: (body) => board.answer(body) }).finally(() =>
        board.close(),
      )
    }),
})
