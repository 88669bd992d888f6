import { resolvePackageFilePath } from '../../../runtime/package-file.ts'
import { defineCommand } from '../../command.ts'
import { parseDurationMs } from '../../options/parse-values.ts'
import { labPortOption, serveLabPageUntilInterrupt } from './serve.ts'
import { labEventTimeoutOption, studentFilePositional, withStudentFileErrorReporting } from './student.ts'

export const labBoardCommand = defineCommand({
  command: 'board <file>',
  describe: 'Show a student’s replicas on a page, and deliver their messages by hand',
  positionals: studentFilePositional,
  options: { ...labPortOption, ...labEventTimeoutOption },
  examples: { '$0 lab board ./replica.py': 'step through the runs that fail, or make your own' },
  handler: ({ file, port, timeout }) =>
    withStudentFileErrorReporting({}, async () => {
      const timeoutMs = parseDurationMs(timeout, '--timeout')
      const { loadSubmission } = await import('../../../workbench/learn/grade/load-submission.ts')
      const { LabPageBackend } = await import('../../../workbench/learn/grade/lab-page-backend.ts')
      const backend = new LabPageBackend(() => loadSubmission(file, timeoutMs))
      await backend.open()
      const pageDirectory = resolvePackageFilePath('dist/student-page')
      await serveLabPageUntilInterrupt({
        port,
        pageDirectory,
        student: (body) => backend.answer(body),
      }).finally(() => backend.close())
    }),
})
