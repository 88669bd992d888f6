/**
 * Precomputed still pictures for the races, which run several protocols side by side. A race takes seconds to
 * simulate, but a key press must jump immediately to the next moment that the guide explains. So the page
 * displays a still picture of that moment until the simulation gets there.
 *
 * The folder stills/ has a file for each race, with a line for each protocol.
 * test/workbench/learn/page/chapters/races.full.test.ts writes the files, and fails if they differ from the
 * simulation.
 */
import type { ProtocolRaceScenario } from '../chapters/chapter.ts'
import { generateRaceRequests, type RaceProtocolName } from './conditions.ts'
import type { LaneView, RaceLane } from './record.ts'

/** One line of a file in stills/. A stop is a moment that the guide explains. */
export interface RaceStills {
  readonly protocol: RaceProtocolName
  /** The view at each stop. */
  readonly views: readonly LaneView[]
  /** The latency of each request, for the chart. It is rounded by up to 5%, and null if no answer came. */
  readonly timesMs: readonly (number | null)[]
}

/**
 * Parses a file of stills. Returns a lane for each protocol and each stop.
 * A lane's `recordedMs` is the time of its stop.
 */
export function decodeStills({ conditions, stops }: ProtocolRaceScenario, text: string): RaceLane[] {
  const requests = generateRaceRequests(conditions)
  return (text.match(/.+/g) ?? []).flatMap((line) => {
    // The files are our own and a test checks them, so they are not validated here.
    const { protocol, views, timesMs } = JSON.parse(line) as RaceStills
    const answers = requests
      .flatMap((request, i) => {
        const tookMs = timesMs[i] ?? null
        return tookMs === null ? [] : [{ request, tookMs, atMs: request.atMs + tookMs }]
      })
      .sort((a, b) => a.atMs - b.atMs)
    return views.map((view, i) => ({
      protocol,
      conditions,
      record: { answers },
      recordedMs: stops[i]?.atMs ?? -1,
      trafficAt: () => view,
      viewAt: () => view,
    }))
  })
}
