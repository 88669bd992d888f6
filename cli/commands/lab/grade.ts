import { writeFile } from 'node:fs/promises'
import { pathToFileURL } from 'node:url'
import { packageFile } from '../../../launcher/package-file.ts'
import type { Verdict } from '../../../sim/checker/verdict.ts'
import { command } from '../../command.ts'
import { flag, text } from '../../options/option-kinds.ts'
import { toDuration } from '../../options/parse-values.ts'
import { note, say, sayJson } from '../../output/print.ts'
import { filePositional, turnOption, withStudentFile } from './student.ts'

export const gradeCommand = command({
  command: 'grade <file>',
  describe: 'Grade a student’s replica (docs/labs) with many runs in a simulated network',
  positionals: filePositional,
  options: {
    html: text('Write a page that shows the wrong answers of clients, if there are any'),
    link: flag('Print a link to the page that shows the first failed run step by step'),
    ...turnOption,
    json: flag('Print JSON, for other programs'),
  },
  examples: {
    '$0 lab grade ./my-replica.ts': 'every property with its points, and the shortest runs that fail',
    '$0 lab grade ./replica.py --json | jq .points': 'for a lecturer’s script',
  },
  epilogue: 'Ends with status 0: passed. 1: failed. 2: the file cannot be graded.',
  handler: ({ file, html, link, timeout, json }) =>
    withStudentFile({ json }, async () => {
      const { loadStudent } = await import('../../../learn/grade/load-student.ts')
      const { gradeStudent, gradeText, stepLines, violatedIn } = await import('../../../learn/grade/grade.ts')
      const student = await loadStudent(file, toDuration(timeout, '--timeout'))
      const { grade, verdict } = await gradeStudent(student).finally(student.close)
      if (json) sayJson(grade)
      else say(gradeText(grade))
      if (grade.passed) return
      process.exitCode = 1
      if (!json) note(`To go through the runs step by step: catenary lab board ${file}`)
      const [first] = violatedIn(grade)
      if (link && first !== undefined) {
        const { encodeTrace } = await import('../../../learn/page/stage/trace.ts')
        const failure = `This violates "${first.text}": ${first.detail}`
        const trace = encodeTrace({ title: grade.title, failure, steps: first.steps.flatMap(stepLines) })
        const print = json ? note : say
        print(`\n${pathToFileURL(packageFile('dist/page/index.html'))}#trace=${trace}`)
      }
      if (html !== undefined) await writeVerdict(html, verdict, grade.title)
    }),
})

async function writeVerdict(path: string, verdict: Verdict | null, source: string): Promise<void> {
  if (verdict === null) return note('clients saw nothing wrong: no page was written')
  const { renderPage } = await import('../../../sim/verdict-page/render.ts')
  await writeFile(path, renderPage(verdict, { title: 'What the clients saw', source }))
  note(`wrote ${path}`)
}
