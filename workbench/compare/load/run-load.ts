/** Runs the load of one slice in this process, in real time. */

import { PreciseTimer, preciseNowMs } from '../precise-timer.ts'
import { createLoadRunner } from './create-load-runner.ts'
import type { LoadRunner, LoadRunnerOptions } from './load-runner.ts'
import type { LoadSpec } from './load-spec.ts'
import type { SliceFigures } from './tally.ts'
import type { LoadTarget } from './target.ts'

export interface LoadResult {
  readonly figures: SliceFigures
  /** The number of requests that succeeded, also before and after the measurement. */
  readonly succeeded: number
  /** The number of requests that were sent and never answered. */
  readonly unanswered: number
  readonly firstError: string | null
  /** The share of a core that this process used during the measurement. */
  readonly cpuShare: number
}

/** Shorter sleeps would cost more CPU time than the requests that are sent after them. */
const SLEEP_MS_MIN = 0.1

/**
 * The timer of open loops. The event loop's timers would add up to 1 ms to the latencies. The first open loop
 * starts its thread, and all later ones reuse it.
 */
let openLoopTimer: PreciseTimer | null = null
/** The runner of the open loop that is under way. */
let openLoop: LoadRunner | null = null

/** @param targets - one for each client. They are not closed afterwards. */
export async function runLoad(
  load: LoadSpec,
  targets: readonly LoadTarget[],
  options: Omit<LoadRunnerOptions, 'onDrained'> = {},
): Promise<LoadResult> {
  if (load.loop.type === 'open') {
    openLoopTimer ??= new PreciseTimer(issueDueRequests)
    await openLoopTimer.started
  }
  const timers = new Set<NodeJS.Timeout>()
  const after = (ms: number, callback: () => void) => {
    const timer = setTimeout(() => {
      timers.delete(timer)
      callback()
    }, Math.ceil(ms))
    timers.add(timer)
  }
  let began = { atMs: 0, cpu: process.cpuUsage() }
  let cpuShare = 0
  const drainedRunner = await new Promise<LoadRunner>((resolve) => {
    const runner: LoadRunner = createLoadRunner(
      load,
      targets,
      { now: () => performance.now(), after },
      {
        ...options,
        onBegin() {
          began = { atMs: performance.now(), cpu: process.cpuUsage() }
          options.onBegin?.()
        },
        onEnd() {
          const { user, system } = process.cpuUsage(began.cpu)
          cpuShare = (user + system) / 1000 / (performance.now() - began.atMs)
          options.onEnd?.()
        },
        onDrained: () => resolve(runner),
      },
    )
    runner.start()
    if (load.loop.type === 'open') {
      openLoop = runner
      issueDueRequests()
    }
  })
  openLoop = null
  for (const timer of timers) clearTimeout(timer)
  const { succeeded, inFlight: unanswered, firstError } = drainedRunner
  return { figures: drainedRunner.finish(), succeeded, unanswered, firstError, cpuShare }
}

/** Sends the open loop's requests that are due, and sets the timer for the next one. */
function issueDueRequests(): void {
  if (openLoop === null) return
  openLoop.issueDue()
  const sleepMs = Math.max(SLEEP_MS_MIN, openLoop.nextDueMs - performance.now())
  openLoopTimer?.fireBy(preciseNowMs() + sleepMs)
}
