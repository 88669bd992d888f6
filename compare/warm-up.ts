/**
 * Warms a system up before it is measured, by the same rule for all systems. A JVM or a Node.js process
 * compiles its code while it runs. Until it has finished, an operation needs several times as much CPU time.
 */
import type { Loop, WorkloadSpec } from './load/task.ts'

export interface WarmUp {
  readonly ms: number
  /**
   * CPU time per operation in each time slice, for the servers and the load generator together, in
   * microseconds.
   */
  readonly costsUs: readonly number[]
  /** False if the warm-up reached its time limit while the cost was still falling. */
  readonly isSettled: boolean
}

/**
 * The minimum length of a time slice. The warm-up runs in slices, and compares their CPU time per operation.
 * Later slices last a quarter of the warm-up so far, because the system then improves more slowly.
 */
const SLICE_MS = 600
/**
 * A time slice of the warm-up counts as an improvement if its CPU time per operation is lower, by this
 * fraction, than that of every earlier slice.
 */
const GAIN = 0.05
const CALM_SLICES = 2
/**
 * The first warm-up after a system's start lasts at least this long per replica. The replicas' JIT compilers
 * compete for a few cores, so the CPU time per operation stays high for a while. A shorter warm-up could
 * mistake that plateau for the final level.
 */
const REPLICA_MS = 1500
/**
 * Minimum warm-up before a measurement in which the servers' CPU is limited. A store may postpone work, for
 * example by processing a batch only after 5 s. The postponed work must finish before the limit applies,
 * because it would use much of the small CPU quota.
 */
const BEFORE_QUOTA_MS = 5500

/**
 * Returns the minimum time of a warm-up. `isFirst` is true for the first warm-up after the system's start.
 */
export const warmUpMsMin = (
  replicas: number,
  { isFirst, hasQuota }: { isFirst: boolean; hasQuota: boolean },
): number => Math.max(isFirst ? REPLICA_MS * replicas : 0, hasQuota ? BEFORE_QUOTA_MS : 0)

export const WARM_UP_RULE =
  `Each kind of operation runs in slices until ${CALM_SLICES} slices in a row have not lowered its processor ` +
  `time by ${GAIN * 100} %, and is then measured for longer than that took. ` +
  `The first warm-up after a start lasts at least ${REPLICA_MS / 1000} s for each replica. The rule is the same for all systems.`

/** @param runSlice - runs the load for the given milliseconds, and returns the cost of an operation. */
export async function warmUp(
  runSlice: (ms: number) => Promise<number>,
  { msMin, msMax }: { readonly msMin: number; readonly msMax: number },
): Promise<WarmUp> {
  const costsUs: number[] = []
  let [ms, calm] = [0, 0]
  while (calm < CALM_SLICES || ms < msMin) {
    const sliceMs = Math.max(SLICE_MS, Math.round(ms / 4))
    if (ms + sliceMs >= msMax) break
    const costUs = await runSlice(sliceMs)
    calm = costUs <= (1 - GAIN) * Math.min(...costsUs) ? 0 : calm + 1
    costsUs.push(costUs)
    ms += sliceMs
  }
  return { ms, costsUs, isSettled: calm >= CALM_SLICES }
}

/** Remembers which kinds of operations a running system has been warmed with. */
export class WarmKinds {
  readonly #kinds = new Set<string>()

  get isEmpty(): boolean {
    return this.#kinds.size === 0
  }

  /**
   * Records the kinds of operations in a load. Each kind needs its own warm-up, because it runs different
   * code. Reads are a separate kind for each read mode (`way`). Operations that are sent one at a time are
   * also a separate kind. They mostly run the code for each batch, which runs rarely under heavy load.
   *
   * @returns whether any of the kinds is new.
   */
  add({ workload, loop }: { readonly workload: WorkloadSpec; readonly loop: Loop }, way: string): boolean {
    const { size } = this.#kinds
    const isAlone = loop.type === 'closed' && loop.outstanding === 1
    for (const type of Object.keys(workload.shares))
      this.#kinds.add(`${type === 'read' || type === 'scan' ? `${type} ${way}` : 'write'} ${isAlone}`)
    return this.#kinds.size > size
  }
}
