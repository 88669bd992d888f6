/**
 * A guided run is a recorded simulation. It shows one sentence at each stop. The whole run is recorded before
 * it is displayed, so playing, stepping and seeking cannot change it.
 */

import type { TimedVisitorAction } from './action.ts'
import { Board } from './board.ts'
import type { BoardOptions } from './options.ts'
import type { YieldToBrowser } from './run.ts'
import { highlightsCoordinators, type Stop } from './stop.ts'
import type { SimulatedClusterView, SimulationCheckerVerdict } from './view.ts'

export interface GuidedRunScript {
  /** Overrides of `DEFAULT_BOARD_OPTIONS`, as passed to `Board.open`. */
  readonly options: Partial<BoardOptions>
  /** The actions in the order of their times. */
  readonly actions: readonly TimedVisitorAction[]
  /** The simulated time from which the run is displayed. */
  readonly fromMs: number
  /**
   * The simulated time by which the run must have reached all its stops. The simulation may continue
   * after it.
   */
  readonly untilMs: number
  /** The stops, in order. */
  readonly stops: readonly Stop[]
}

interface RecordedStop extends Stop {
  readonly atMs: number
  readonly view: SimulatedClusterView
  readonly verdict: SimulationCheckerVerdict
}

export interface GuidedRun {
  /** The board has already run up to the last stop. */
  readonly board: Board
  readonly stops: readonly RecordedStop[]
  /** The times at which something happens that the visitor can see, including those of all `stops`. */
  readonly eventsMs: readonly number[]
}

/**
 * How often to check the condition of the next stop while no event happens. A condition can become true
 * without an event, for example when a lease expires.
 */
const POLL_MS = 100
/** The maximum real time that playback spends between two events, and between two stops. */
const REAL_MS_BETWEEN_EVENTS_MAX = 900
const REAL_MS_BETWEEN_STOPS_MAX = 6000

/** @throws {Error} the run never reaches the state that a stop describes. */
export async function recordGuidedRun(
  { options, actions, fromMs, untilMs, stops }: GuidedRunScript,
  yieldToBrowser: YieldToBrowser | null = null,
): Promise<GuidedRun> {
  const board = await Board.open(options, actions, {
    untilMs: fromMs,
    skipsCoordinatorEvents: true,
    yieldToBrowser,
  })
  const recordedStops: RecordedStop[] = []
  const eventsMs = new Set<number>()
  for (const stop of stops) {
    board.skipsCoordinatorEvents = !highlightsCoordinators(stop)
    // Playback finds a stop by its time, so two stops must not have the same time.
    const previousStopMs = recordedStops.at(-1)?.atMs
    while (board.view.atMs === previousStopMs || !stop.when(board.view, board.verdict)) {
      if (board.view.atMs >= untilMs) throw new Error(`The run never reaches this stop: ${stop.sentence}`)
      if (await board.step({ atMostMs: POLL_MS })) eventsMs.add(board.view.atMs)
      await yieldToBrowser?.()
    }
    recordedStops.push({ ...stop, atMs: board.view.atMs, view: board.view, verdict: board.verdict })
    eventsMs.add(board.view.atMs)
  }
  return { board, stops: recordedStops, eventsMs: [...eventsMs] }
}

/** Returns the index of the last stop at or before `nowMs`, or 0 if there is none. */
export const stopIndexAt = (stops: readonly { readonly atMs: number }[], nowMs: number): number =>
  Math.max(
    0,
    stops.findLastIndex(({ atMs }) => atMs <= nowMs),
  )

/**
 * Returns the simulated time to display after `realMs` of playback. It never passes the next stop.
 * Long waits play faster than `speed`, so that one speed suits both a message of 20 ms and a timeout of four
 * seconds.
 *
 * @param options.speed - simulated milliseconds for each real one.
 */
export function advancePlaybackTime(
  run: GuidedRun,
  { nowMs, realMs, speed }: { readonly nowMs: number; readonly realMs: number; readonly speed: number },
): number {
  const fromMs = run.stops.findLast(({ atMs }) => atMs <= nowMs)?.atMs ?? 0
  const toMs = run.stops.find(({ atMs }) => atMs > nowMs)?.atMs ?? nowMs
  const events = run.eventsMs.filter((atMs) => atMs > fromMs && atMs <= toMs)
  const realMsPerEvent = Math.min(REAL_MS_BETWEEN_EVENTS_MAX, REAL_MS_BETWEEN_STOPS_MAX / events.length)
  let shownMs = nowMs
  let leftMs = realMs
  for (const [i, eventMs] of events.entries()) {
    if (eventMs <= shownMs) continue
    const rate = Math.max(speed, (eventMs - (events[i - 1] ?? fromMs)) / realMsPerEvent)
    if (shownMs + leftMs * rate < eventMs) return shownMs + leftMs * rate
    leftMs -= (eventMs - shownMs) / rate
    shownMs = eventMs
  }
  return toMs
}
