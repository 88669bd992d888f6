/**
 * Hashes the passwords of logins. A hash takes tens of milliseconds of CPU time, so only a few run at a time.
 * Equal attempts share one hash, and a hash is skipped if all its callers have left. This file does not know
 * whether a password is right, and does not limit guessing: logins.ts does that.
 */
import { toBase64 } from '../../protocol/base64.ts'
import { forgetOldest } from '../../protocol/forget-oldest.ts'
import type { ScramPasswordRecord } from '../../protocol/scram.ts'
import { hashPassword } from './passwords.ts'

interface HashRequest extends Pick<ScramPasswordRecord, 'salt' | 'iterations'> {
  readonly password: string
  /** A fast hash of the name and the password, by which equal attempts are recognised. */
  readonly fingerprint: string
  /** The priority of this caller; lower is served first. */
  readonly rank: number
  /** Whether the caller no longer waits for the result. */
  readonly hasLeft: () => boolean
}

/** A hash that waits or runs. */
interface HashJob {
  /** Requests with the same id share this job. */
  readonly id: string
  readonly request: HashRequest
  /** The lowest rank of its callers. */
  rank: number
  readonly callers: { hasLeft(): boolean; resolve(hash: ScramPasswordRecord | null): void }[]
}

/**
 * The most hashes at a time. Each occupies one of Node's four pool threads, and disk I/O needs the others.
 */
const RUNNING_MAX = 2
/** The most results that are kept, so that clients which repeat an outdated password cost no further hash. */
const RESULTS_MAX = 1000

export class PasswordHasher {
  readonly #hashPassword: typeof hashPassword
  /** The jobs that wait or run, by id. */
  readonly #jobs = new Map<string, HashJob>()
  /** The jobs that have not begun, the newest last. */
  #waiting: HashJob[] = []
  readonly #results = new Map<string, ScramPasswordRecord>()

  constructor(hash = hashPassword) {
    this.#hashPassword = hash
  }

  /** Resolves with the hash, or with null if all its callers have left before it began. */
  hash(request: HashRequest): Promise<ScramPasswordRecord | null> {
    const { fingerprint, salt, iterations, rank, hasLeft } = request
    const id = `${fingerprint} ${toBase64(salt)} ${iterations}`
    const result = this.#results.get(id)
    if (result !== undefined) return Promise.resolve(result)
    const job = this.#jobs.get(id) ?? { id, request, rank, callers: [] }
    if (!this.#jobs.has(id)) this.#waiting.push(job)
    this.#jobs.set(id, job)
    job.rank = Math.min(job.rank, rank)
    return new Promise((resolve) => {
      job.callers.push({ hasLeft, resolve })
      this.#beginNext()
    })
  }

  /**
   * Drops the waiting jobs whose callers have all left, and begins the one with the lowest rank. On a tie the
   * newest goes first, so that a backlog does not delay it.
   */
  #beginNext(): void {
    const runningCount = this.#jobs.size - this.#waiting.length
    if (runningCount >= RUNNING_MAX) return
    let next: HashJob | null = null
    for (const job of this.#waiting) {
      if (job.callers.every((caller) => caller.hasLeft())) this.#end(job, null)
      else if (next === null || job.rank <= next.rank) next = job
    }
    this.#waiting = this.#waiting.filter((job) => job !== next && this.#jobs.has(job.id))
    if (next !== null) void this.#run(next)
  }

  async #run(job: HashJob): Promise<void> {
    const result = await this.#hashPassword(job.request.password, job.request)
    this.#results.set(job.id, result)
    forgetOldest(this.#results, RESULTS_MAX)
    this.#end(job, result)
    this.#beginNext()
  }

  #end(job: HashJob, result: ScramPasswordRecord | null): void {
    this.#jobs.delete(job.id)
    for (const caller of job.callers) caller.resolve(result)
  }
}
