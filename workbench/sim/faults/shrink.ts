import type { FaultPlan, ScheduledFault } from './plan.ts'

interface ShrinkOptions {
  /** Greatest number of runs. Default: 400. */
  readonly runsMax?: number
}

const DEFAULT_RUNS_MAX = 400
/** Minimum duration of a run. */
const DURATION_MS_MIN = 500

interface ShrinkResult {
  readonly plan: FaultPlan
  readonly runs: number
  /** False if the search stopped at `runsMax`, so that a smaller plan may exist. */
  readonly smallest: boolean
}

/**
 * Shrinks a failing plan. It removes actions by delta debugging (Zeller & Hildebrandt, 2002: halves, then
 * quarters, finally single actions), then shortens the run, then removes clients. It repeats this until the
 * plan stops shrinking or has no action left. Runs are deterministic, so each candidate is run once.
 *
 * @param stillFails - runs a plan, and returns true if it shows the same failure.
 * @returns the smallest failing plan that was found, or the original if nothing can be removed.
 *
 * @example
 * const { plan } = await shrinkFaultPlan(failing, async (plan) => (await run(plan)).failure !== null)
 */
export async function shrinkFaultPlan(
  plan: FaultPlan,
  stillFails: (plan: FaultPlan) => Promise<boolean>,
  options: ShrinkOptions = {},
): Promise<ShrinkResult> {
  const shrinker = new PlanShrinker(plan, stillFails, options.runsMax ?? DEFAULT_RUNS_MAX)
  for (;;) {
    const before = shrinker.best
    await dropActions(shrinker)
    await shorten(shrinker)
    await dropClients(shrinker)
    if (shrinker.best === before || shrinker.isExhausted) break
  }
  return { plan: shrinker.best, runs: shrinker.runs, smallest: !shrinker.isExhausted }
}

class PlanShrinker {
  best: FaultPlan
  runs = 0
  readonly #stillFails: (plan: FaultPlan) => Promise<boolean>
  readonly #runsMax: number

  constructor(plan: FaultPlan, stillFails: (plan: FaultPlan) => Promise<boolean>, runsMax: number) {
    this.best = plan
    this.#stillFails = stillFails
    this.#runsMax = runsMax
  }

  get isExhausted(): boolean {
    return this.runs >= this.#runsMax
  }

  /**
   * Runs the smallest failing plan so far with these changes. If the run still fails, the changed plan
   * replaces it.
   */
  async tryChanges(changes: Partial<FaultPlan>): Promise<boolean> {
    if (this.isExhausted || this.best.actions.length === 0) return false
    this.runs++
    const candidate = { ...this.best, ...changes }
    if (!(await this.#stillFails(candidate))) return false
    this.best = candidate
    return true
  }
}

/**
 * Splits the plan's actions into n parts, and tries to remove each part (the ddmin algorithm). If the failure
 * needs every part, it doubles n.
 */
async function dropActions(shrinker: PlanShrinker): Promise<void> {
  let partCount = 1
  while (shrinker.best.actions.length > 0 && !shrinker.isExhausted) {
    const size = Math.ceil(shrinker.best.actions.length / partCount)
    let dropped = false
    for (let start = 0; start < shrinker.best.actions.length; ) {
      const remaining: ScheduledFault[] = [...shrinker.best.actions]
      remaining.splice(start, size)
      if (await shrinker.tryChanges({ actions: remaining })) dropped = true
      else start += size
    }
    if (size === 1 && !dropped) return
    partCount = dropped ? Math.max(1, partCount - 1) : Math.min(partCount * 2, shrinker.best.actions.length)
  }
}

/**
 * Shortens the run as long as it still fails: first by half at a time, then by a tenth. Actions after the new
 * end are dropped.
 */
async function shorten(shrinker: PlanShrinker): Promise<void> {
  for (const share of [0.5, 0.9]) {
    for (;;) {
      const durationMs = Math.floor(shrinker.best.durationMs * share)
      if (durationMs < DURATION_MS_MIN) break
      const actions = shrinker.best.actions.filter(({ atMs }) => atMs <= durationMs)
      if (!(await shrinker.tryChanges({ durationMs, actions }))) break
    }
  }
}

async function dropClients(shrinker: PlanShrinker): Promise<void> {
  for (const clients of [1, 2, 3, 4, 6]) {
    if (clients < shrinker.best.clients && (await shrinker.tryChanges({ clients }))) return
  }
}
