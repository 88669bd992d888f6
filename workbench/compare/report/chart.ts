/**
 * Draws one chart for each metric of each case. A case that raises the rate also gets the chart of latency
 * against throughput. The conditions are in the report's text.
 */
import type { ExperimentCase } from '../description/experiment.ts'
import type { ResultsAnalysis } from './analysis.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'
import { type ChartPanel, isBarChart, renderChartPanel } from './panels.ts'
import { assignStyles, divideIntoLineCharts, renderLegend, Sheet } from './sheet.ts'
import { describeContest } from './verdicts.ts'

// All lengths in this file are in pixels.
const WIDTH = { bars: 380, lines: 560, rateChart: 800 }
/** Returns the charts of an experiment as SVG, in the order of its cases. */
export function renderSvgCharts(analysis: ResultsAnalysis): string[] {
  const lines = divideIntoLineCharts(analysis.contenders)
  const bars = [assignStyles(analysis.contenders)]
  return analysis.experiment.cases.flatMap((experimentCase) => [
    ...(experimentCase.varies === 'rate' ? lines : []).map((series) =>
      renderRateChart(analysis, experimentCase, series),
    ),
    ...analysis
      .measuredMetrics(experimentCase)
      .flatMap((metric) =>
        (isBarChart({ experimentCase, metric }) ? bars : lines).map((series) =>
          renderChart({ analysis, experimentCase, metric, series }),
        ),
      ),
  ])
}

/** Draws the median and the p99 side by side, in one row for reads and one for writes. */
function renderRateChart(
  analysis: ResultsAnalysis,
  experimentCase: ExperimentCase,
  series: ChartPanel['series'],
): string {
  const sheet = new Sheet(
    WIDTH.rateChart,
    titlesOf({ analysis, experimentCase }, 'latency against throughput'),
  )
  const panelWidth = sheet.width / 2
  const footnotes: string[] = []
  sheet.add(renderLegend(series, sheet.width))
  for (const kind of ['read', 'write'] as const) {
    const metrics = analysis.measuredMetrics({ ...experimentCase, show: [`${kind}-median`, `${kind}-p99`] })
    const row = metrics.map((metric) => ({
      title: METRIC_DEFINITIONS[metric].title,
      ...renderChartPanel({ analysis, experimentCase, metric, series }, panelWidth),
    }))
    sheet.addSideBySide(row, panelWidth)
    footnotes.push(...row.flatMap((panel) => panel.footnotes))
  }
  return sheet.finish(footnotes)
}

function renderChart(panel: ChartPanel): string {
  const { analysis, experimentCase, metric, series } = panel
  const { title: metricTitle, better } = METRIC_DEFINITIONS[metric]
  const subject = better === 'neither' ? metricTitle : `${metricTitle}, ${better} is better`
  const [point] = experimentCase.points
  const sheet = new Sheet(isBarChart(panel) ? WIDTH.bars : WIDTH.lines, titlesOf(panel, subject))
  const drawing = renderChartPanel(panel, sheet.width)

  if (!isBarChart(panel)) sheet.add(renderLegend(series, sheet.width))
  sheet.add(drawing)
  // Only bars show the figures of the whole slice, which this sentence quotes. A timeline does not.
  if (isBarChart(panel) && point !== undefined && better !== 'neither' && series.length > 1)
    sheet.write(describeContest({ analysis, experimentCase, point, metric }))
  return sheet.finish(drawing.footnotes)
}

function titlesOf(
  { analysis, experimentCase }: Pick<ChartPanel, 'analysis' | 'experimentCase'>,
  subject: string,
) {
  const { description, costs } = analysis.experiment
  return {
    title: experimentCase.name || (description.title ?? ''),
    subtitle: costs === null ? subject : `SIMULATED ${subject}`,
  }
}
