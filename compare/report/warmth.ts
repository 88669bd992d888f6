/** The tables that show how long each system was warmed, and what it did in its first minute. */
import { latencyText, microsText, rateText } from '../../runtime/number-text.ts'
import type { Results } from '../results.ts'
import { medianOf } from '../statistics.ts'
import { nameOf, pointsOf } from '../summary.ts'

export const WARM_UP_HEAD = ['', 'operation', 'warmed for', 'CPU at first', 'CPU at last', 'measured for']

/** Lists the warm-ups of the headline's first round, except for loads with only one operation in flight. */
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

/** Spans of the first minute, in seconds. */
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
