import type { FaultPlan } from './plan.ts'

interface ShrinkOptions {
  /** The greatest number of candidate plans to run. Default: 400. */
  readonly runsMax?: number
}

const DEFAULT_RUNS_MAX = 400
/** A run is never shortened to less than this. */
const DURATION_MS_MIN = 500
/** The numbers of clients to try, smallest first. */
const CLIENT_COUNTS = [1, 2, 3, 4, 6]

interface ShrinkResult {
  readonly plan: FaultPlan
  /** The number of candidate plans that were run. */
  readonly runs: number
  /** False if the search stopped at `runsMax`, so that a smaller plan may exist. */
  readonly isMinimal: boolean
}

/**
 * Shrinks a failing plan. It removes actions by delta debugging (Zeller & Hildebrandt, 2002: halves, then
 * quarters, finally single actions), then shortens the run, then removes clients. It repeats this until the
 * plan stops shrinking or has no action left. Runs are deterministic, so one run decides a candidate.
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
    await removeActions(shrinker)
    await shortenRun(shrinker)
    await removeClients(shrinker)
    if (shrinker.best === before || shrinker.isExhausted) break
  }
  return { plan: shrinker.best, runs: shrinker.runs, isMinimal: !shrinker.isExhausted }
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
   * replaces it, and the result is true. A plan without actions counts as minimal, and is not changed.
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
async function removeActions(shrinker: PlanShrinker): Promise<void> {
  let partCount = 1
  while (shrinker.best.actions.length > 0 && !shrinker.isExhausted) {
    const size = Math.ceil(shrinker.best.actions.length / partCount)
    let hasRemoved = false
    for (let start = 0; start < shrinker.best.actions.length;) {
      const remaining = [...shrinker.best.actions]
      remaining.splice(start, size)
      if (await shrinker.tryChanges({ actions: remaining })) hasRemoved = true
      else start += size
    }
    if (size === 1 && !hasRemoved) return
    if (hasRemoved) partCount = Math.max(1, partCount - 1)
    else partCount = Math.min(partCount * 2, shrinker.best.actions.length)
  }
}

/**
 * Shortens the run as long as it still fails: first by half at a time, then by a tenth. Actions after the new
 * end are removed.
 */
async function shortenRun(shrinker: PlanShrinker): Promise<void> {
  for (const share of [0.5, 0.9]) {
    for (;;) {
      const durationMs = Math.floor(shrinker.best.durationMs * share)
      if (durationMs < DURATION_MS_MIN) break
      const actions = shrinker.best.actions.filter(({ atMs }) => atMs <= durationMs)
      if (!(await shrinker.tryChanges({ durationMs, actions }))) break
    }
  }
}

async function removeClients(shrinker: PlanShrinker): Promise<void> {
  for (const clients of CLIENT_COUNTS) {
    if (clients < shrinker.best.clients && (await shrinker.tryChanges({ clients }))) return
  }
}
