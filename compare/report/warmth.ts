/**
 * Builds two tables of the report: how long each system's warm-up took, and how it performed in the first
 * minute after its start.
 */
import { latencyText, microsText, rateText } from '../../runtime/number-text.ts'
import type { Results } from '../results.ts'
import { medianOf } from '../statistics.ts'
import { nameOf, pointsOf } from '../summary.ts'

export const WARM_UP_HEAD = ['', 'operation', 'warmed for', 'CPU at first', 'CPU at last', 'measured for']

/**
 * Returns a table row for each warm-up in the first round of the basic experiment (`headline`). Loads with
 * only one operation in flight are left out.
 */
export const warmUpRows = (results: Results): string[][] =>
  pointsOf(results, 'headline').flatMap((point) => {
    const { system, workload, loop, runs } = point
    const { warmUp, load } = runs[0] ?? {}
    if (!warmUp?.ms || load === undefined || (loop.type === 'closed' && loop.outstanding === 1)) return []
    const group = system.split('@')[1]
    return [
      [
        nameOf(results, point),
        group === undefined ? workload.name : `${workload.name} (${group})`,
        `${latencyText(warmUp.ms * 1000)}${warmUp.isSettled ? '' : ', cut short'}`,
        ...[0, -1].map((slice) => microsText(warmUp.costsUs.at(slice) ?? 0)),
        latencyText(load.seconds * 1e6),
      ],
    ]
  })

/** The table's columns: periods within the first minute after a system's start, in seconds. */
const SPANS = [
  [0, 2],
  [2, 10],
  [10, 30],
  [30, 60],
  [0, 60],
] as const

export const FIRST_MINUTE_LEAD =
  'A system has just been started and filled, and gets 95 % reads without any warm-up. The load generator is as cold as the servers.'
export const FIRST_MINUTE_HEAD = ['', ...SPANS.map(([from, to]) => `${from} to ${to} s`)]

export const firstMinuteRows = (results: Results): string[][] =>
  pointsOf(results, 'first-minute').map((point) => [
    nameOf(results, point),
    ...SPANS.map(([from, to]) => {
      const spans = point.runs.map(({ load }) => load.timeline?.slice(from, to) ?? [])
      return rateText(
        medianOf(spans.map((span) => span.reduce((sum, { done }) => sum + done, 0) / (to - from))),
      )
    }),
  ])
