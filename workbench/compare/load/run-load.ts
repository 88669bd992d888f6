/** Runs the load of one slice in this process, in real time. */

import type { LoadSpec } from './load-spec.ts'
import { type LoadRunnerOptions, SliceLoadRunner } from './slice-load.ts'
import type { SliceFigures } from './tally.ts'
import type { LoadTarget } from './target.ts'
import { OpenLoopTicker } from './ticker.ts'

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

/** The first open loop starts the ticker's thread, and all later ones reuse it. */
let ticker: OpenLoopTicker | null = null

/** @param targets - one for each client. They are not closed afterwards. */
export async function runLoad(
  load: LoadSpec,
  targets: readonly LoadTarget[],
  options: Omit<LoadRunnerOptions, 'onDrained'> = {},
): Promise<LoadResult> {
  if (load.loop.type === 'open') ticker ??= await OpenLoopTicker.open()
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
  const drainedRunner = await new Promise<SliceLoadRunner>((resolve) => {
    const runner: SliceLoadRunner = new SliceLoadRunner(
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
    if (load.loop.type === 'open')
      ticker?.start(() => {
        runner.issueDue()
        return runner.nextDueMs
      })
  })
  ticker?.stop()
  for (const timer of timers) clearTimeout(timer)
  const { succeeded, inFlight: unanswered, firstError } = drainedRunner
  return { figures: drainedRunner.finish(), succeeded, unanswered, firstError, cpuShare }
}
