import { packageFile } from '../../../launcher/package-file.ts'
import { command } from '../../command.ts'
import { toDuration } from '../../options/parse-values.ts'
import { portOption, servePage } from './serve.ts'
import { filePositional, turnOption, withStudentFile } from './student.ts'

export const boardCommand = command({
  command: 'board <file>',
  describe: 'Show a student’s replicas on a page, and deliver their messages by hand',
  positionals: filePositional,
  options: { ...portOption, ...turnOption },
  examples: { '$0 lab board ./replica.py': 'step through the runs that fail, or make your own' },
  handler: ({ file, port, timeout }) =>
    withStudentFile({}, async () => {
      const timeoutMs = toDuration(timeout, '--timeout')
      const { loadStudent } = await import('../../../learn/grade/load-student.ts')
      const { StudentBoard } = await import('../../../learn/grade/student-board.ts')
      const board = new StudentBoard(() => loadStudent(file, timeoutMs))
      await board.open()
      const pageDirectory = packageFile('dist/student-page')
      await servePage({ port, pageDirectory, student: (body) => board.answer(body) }).finally(() =>
        board.close(),
      )
    }),
})
