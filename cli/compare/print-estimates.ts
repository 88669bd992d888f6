/** Shows what the formulas expect of an experiment. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Experiment } from '../../workbench/compare/description/experiment.ts'
import { renderEstimatedDistributions } from '../../workbench/compare/report/distribution-chart.ts'
import { adviseOnEstimate, KNOWN_ERROR_OF_ESTIMATE } from '../../workbench/compare/report/estimate-advice.ts'
import { nameChartFiles } from '../../workbench/compare/report/report.ts'
import { buildEstimateTables } from '../../workbench/compare/report/tables.ts'
import { describeTrace } from '../../workbench/compare/report/trace-description.ts'
import { writeOutputFile } from '../output/output-file.ts'
import { printToStdout } from '../output/print.ts'
import { formatAdvice, formatParagraphs, formatReportTable } from './terminal-report.ts'

/**
 * Prints what the formulas expect. That takes no time, and may spare the user the wait for a measurement.
 *
 * @returns whether they have an estimate.
 */
export function printEstimates(experiment: Experiment): boolean {
  const introduction = describeTrace(experiment)
  if (introduction.length > 0) printToStdout(`${formatParagraphs(introduction)}\n`)
  const tables = buildEstimateTables(experiment)
  for (const table of tables) printToStdout(`${formatReportTable(table)}\n`)
  const caveat =
    tables.length === 0
      ? 'The formulas have no estimate here. They need one of our protocols, delayed or narrow links, and no faults. With delays, they need a single chain.'
      : `The formulas count only the network, and not the time of CPUs, disks or queues. ${KNOWN_ERROR_OF_ESTIMATE}`
  printToStdout(formatParagraphs([caveat]))
  return tables.length > 0
}

/** Prints the estimates and their advice, and saves their charts. @returns whether there is an estimate. */
export function reportEstimates(
  experiment: Experiment,
  { name, out }: { name: string; out: string },
): boolean {
  const hasEstimate = printEstimates(experiment)
  for (const experimentCase of experiment.cases) {
    const sentences = adviseOnEstimate(experiment.contenders, experimentCase)
    if (sentences.length > 0) printToStdout(`\n${formatAdvice({ caseName: experimentCase.name, sentences })}`)
  }
  // The charts come last, so that a folder that cannot be written does not hide the advice.
  for (const [file, svg] of nameChartFiles(renderEstimatedDistributions(experiment), `${name}-estimate`)) {
    mkdirSync(out, { recursive: true })
    writeOutputFile(join(out, file), svg, { content: 'the chart' })
    printToStdout(`\nThe distribution of the latencies: ${join(out, file)}`)
  }
  return hasEstimate
}
