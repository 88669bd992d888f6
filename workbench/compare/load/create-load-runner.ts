import type { LoadClock, LoadRunner, LoadRunnerOptions } from './load-runner.ts'
import type { LoadSpec } from './load-spec.ts'
import { SliceLoadRunner } from './slice-load.ts'
import type { LoadTarget } from './target.ts'
import { TraceReplayRunner } from './trace-replay.ts'

/** Returns a runner that replays the trace of a load, or else one that generates its requests. */
export const createLoadRunner = (
  load: LoadSpec,
  targets: readonly LoadTarget[],
  clock: LoadClock,
  options: LoadRunnerOptions = {},
): LoadRunner =>
  new (load.replay === undefined ? SliceLoadRunner : TraceReplayRunner)(load, targets, clock, options)
