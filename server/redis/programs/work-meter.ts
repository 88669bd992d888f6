/**
 * Bounds the work of one request by counting it, so that the same request gets the same answer on a fast and
 * on a slow machine. One unit is about a microsecond of CPU time at a warmed-up server.
 */
import type { Timers } from '../../../protocol/timers.ts'
import { BatchAbortedError, ProgramLimitError } from '../resp/reply-error.ts'

/** The most units of work for the commands of one request without scripts. */
export const WORK_UNITS_MAX = 128_000
/** Reading this many arguments counts as one unit of work. */
export const ARGUMENTS_PER_UNIT = 4
/** Copying this many bytes counts as one unit of work. */
export const BYTES_PER_UNIT = 1024

/** Returns the error for a request that has reached a limit. */
type Refusal = (unitsMax: number) => BatchAbortedError

export const tooMuchWork: Refusal = (unitsMax) =>
  new ProgramLimitError(
    'size',
    `ERR this request reads or writes too much at once: the limit is ${unitsMax} units of work; no key was changed`,
  )
export const tooMuchLua: Refusal = (unitsMax) =>
  new ProgramLimitError(
    'lua',
    `ERR the script was stopped: Lua and its libraries may do ${unitsMax} units of work in one request; no key was changed`,
  )

/** The server is told of the progress after this many units. */
const UNITS_PER_REPORT = 500
/**
 * A request is aborted after this long. Waiting for the disk does not count as work, so a request that reads
 * thousands of pages from a failing disk would otherwise block its chain for hours.
 */
const TIME_LIMIT_MS = 30_000
const ERR_TIME_LIMIT = `TRYAGAIN the disk or the CPU of this server delayed the request for ${TIME_LIMIT_MS / 1000} s; no key was changed`

/** The server that does the work. */
export interface WorkHost {
  readonly environment: { readonly timers: Pick<Timers, 'nowMs'> }
  /** Called as work advances, with the units since the last call. */
  onWork(units: number): void
}

export class WorkMeter {
  /** The work so far. */
  units = 0
  /** The limit. It may be raised while the work is under way. */
  unitsMax = WORK_UNITS_MAX
  readonly #host: WorkHost | null
  readonly #refusal: Refusal
  readonly #hasTimeLimit: boolean
  #reportedUnits = 0
  #nextReportUnits = UNITS_PER_REPORT
  #beganMs: number | null = null

  /**
   * @param host - null if no server needs to know of the work. There is no time limit then.
   * @param refusal - the error for a request that exceeds the limit.
   * @param hasTimeLimit - false if other replicas run the same request, because all must get the same result.
   */
  constructor(host: WorkHost | null, refusal = tooMuchWork, hasTimeLimit = true) {
    this.#host = host
    this.#refusal = refusal
    this.#hasTimeLimit = hasTimeLimit
  }

  /**
   * Counts work.
   * @throws {BatchAbortedError} the request has exceeded its limit.
   */
  spend(units: number): void {
    this.units += units
    if (this.units > this.#nextReportUnits) this.#check()
  }

  /** Tells the server of work that is about to begin, and that does not count against the request. */
  announce(units: number): void {
    this.#host?.onWork(units)
  }

  /** Reports the remaining work, and resets the time limit. Call it when the request ends or pauses. */
  reportWork(): void {
    this.#report()
    this.#beganMs = null
  }

  /** Enforces the limits of work and of time, and reports the progress to the server. */
  #check(): void {
    if (this.units > this.unitsMax) throw this.#refusal(this.unitsMax)
    this.#nextReportUnits = Math.min(this.units + UNITS_PER_REPORT, this.unitsMax)
    this.#report()
    if (this.#host === null || !this.#hasTimeLimit) return
    const nowMs = this.#host.environment.timers.nowMs()
    this.#beganMs ??= nowMs
    if (nowMs - this.#beganMs > TIME_LIMIT_MS) throw new BatchAbortedError(ERR_TIME_LIMIT)
  }

  #report(): void {
    // Work beyond the limit was refused before it was done.
    const units = Math.min(this.units, this.unitsMax)
    this.#host?.onWork(units - this.#reportedUnits)
    this.#reportedUnits = units
  }
}
