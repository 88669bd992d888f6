import { pathToFileURL } from 'node:url'
import { resolvePackageFilePath } from '../../../runtime/package-file.ts'
import { NotGradableError } from '../../../workbench/learn/grade/contract.ts'
import type { LinearizabilityVerdict } from '../../../workbench/sim/checker/verdict.ts'
import { defineCommand } from '../../command.ts'
import { flagOption, stringOption } from '../../options/option-kinds.ts'
import { parseDurationMs } from '../../options/parse-values.ts'
import { writeOutputFile } from '../../output/output-file.ts'
import { printJson, printToStderr, printToStdout } from '../../output/print.ts'
import { labEventTimeoutOption, studentFilePositional, withStudentFileErrorReporting } from './student.ts'

export const gradeCommand = defineCommand({
  command: 'grade <file>',
  describe: 'Grade a student’s replica (docs/learning/labs) with many runs in a simulated network',
  positionals: studentFilePositional,
  options: {
    lab: {
      type: 'number',
      requiresArg: true,
      choices: [1, 2, 3, 4],
      describe: 'The lab that was assigned. A file for another one gets no points',
      defaultDescription: 'the one that the file names',
    },
    html: stringOption('Write a page that shows the wrong answers of clients, if there are any'),
    link: flagOption('Print a link to the page that shows the first failed run step by step'),
    ...labEventTimeoutOption,
    json: flagOption('Print JSON, for other programs'),
  },
  examples: {
    '$0 lab grade ./my-replica.ts': 'every property with its points, and the shortest runs that fail',
    '$0 lab grade ./replica.py --lab 2 --json | jq .points': 'for a lecturer’s script',
  },
  epilogue: 'Ends with status 0: passed. 1: failed. 2: the file cannot be graded.',
  handler: ({ file, lab, html, link, timeout, json }) =>
    withStudentFileErrorReporting({ json }, async () => {
      const { loadSubmission } = await import('../../../workbench/learn/grade/load-submission.ts')
      const { gradeSubmission, formatGrade, formatRecordedStepLines, violatedProperties } = await import(
        '../../../workbench/learn/grade/grade.ts'
      )
      const submission = await loadSubmission(file, parseDurationMs(timeout, '--timeout'))
      if (lab !== undefined && submission.lab !== lab) {
        submission.close()
        throw new NotGradableError(
          `${file} says that it is lab ${submission.lab}, but lab ${lab} was assigned`,
        )
      }

      const { grade, verdict } = await gradeSubmission(submission).finally(submission.close)
      if (json) printJson(grade)
      else printToStdout(formatGrade(grade))
      if (grade.passed) return

      process.exitCode = 1
      if (!json) printToStderr(`To go through the runs step by step: catenary lab board ${file}`)
      const [violation] = violatedProperties(grade)
      if (link && violation !== undefined) {
        const { encodeRunTraceForUrl } = await import('../../../workbench/learn/page/slideshow/trace.ts')
        const failure = `This violates "${violation.text}": ${violation.detail}`
        const trace = encodeRunTraceForUrl({
          title: grade.title,
          failure,
          steps: violation.steps.flatMap(formatRecordedStepLines),
        })
        const print = json ? printToStderr : printToStdout
        print(`\n${pathToFileURL(resolvePackageFilePath('dist/page/index.html'))}#trace=${trace}`)
      }
      if (html !== undefined) await writeVerdictPage(html, verdict, grade.title)
    }),
})

/**
 * Writes the page of `--html`.
 * @param verdict - null if the clients saw nothing wrong.
 * @param source - the name under which the page shows the checked history.
 */
async function writeVerdictPage(
  path: string,
  verdict: LinearizabilityVerdict | null,
  source: string,
): Promise<void> {
  if (verdict === null) return printToStderr('clients saw nothing wrong: no page was written')
  const { renderVerdictPage } = await import('../../../workbench/sim/verdict-page/render.ts')
  writeOutputFile(path, renderVerdictPage(verdict, { title: 'What the clients saw', source }), {
    content: 'the page',
  })
  printToStderr(`wrote ${path}`)
}
