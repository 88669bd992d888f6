import type { SoakRunReport } from './task.ts'

const SECONDS_PER_HOUR = 3600

/** Totals over many runs. */
export class SoakTotals {
  seeds = 0
  /** The reports of the runs that failed. */
  failures: SoakRunReport[] = []
  /** The seeds whose runs have ended early, because the store's guarantee was suspended. */
  suspendedSeeds: number[] = []
  virtualSeconds = 0
  events = 0
  /** `ok`, `failed` and `unknown` count the operations of all clients, as in `OperationCounts`. */
  ok = 0
  failed = 0
  unknown = 0
  faults = 0
  /** Number of keys, or groups of keys, whose history the checker gave up on. */
  undecided = 0
  /** Time that the threads spent on runs, not counting their startup. */
  workMs = 0

  add(report: SoakRunReport): void {
    this.seeds++
    if (report.failure !== null) this.failures.push(report)
    if (report.suspension !== null) this.suspendedSeeds.push(report.seed)
    this.virtualSeconds += report.virtualSeconds
    this.events += report.events
    const redisCounts = report.redis === null ? [] : [report.redis.operations]
    for (const { ok, failed, unknown } of [report.operations, report.znodeOperations, ...redisCounts]) {
      this.ok += ok
      this.failed += failed
      this.unknown += unknown
    }
    this.faults += report.faultsDone
    this.undecided += report.undecided
    this.workMs += report.wallMs
  }

  /** Returns one line that describes the progress. `remaining` says how much of the soak is left. */
  progress(elapsedMs: number, remaining: string): string {
    const perSecond = (this.seeds / elapsedMs) * 1000
    const hoursPerMinute = (this.virtualSeconds / SECONDS_PER_HOUR / elapsedMs) * 60_000
    const failureText = this.failures.length === 0 ? 'none failed' : `${this.failures.length} FAILED`
    return `${this.seeds} seeds, ${perSecond.toFixed(1)} a second, ${hoursPerMinute.toFixed(1)} virtual hours a minute, ${failureText}, ${remaining}`
  }

  /** Virtual seconds for each second of work on one core. */
  get speed(): number {
    return this.workMs === 0 ? 0 : (this.virtualSeconds / this.workMs) * 1000
  }
}
