/** Holds the results so far, and rewrites their file atomically after each measurement. */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import {
  type Figure,
  type Point,
  RESULTS_VERSION,
  type Results,
  type Run,
  type SystemRecord,
} from './results.ts'

type Identity = Omit<Point, 'runs' | 'level'>
type Frame = Pick<Results, 'began' | 'command' | 'commit' | 'machine' | 'rounds' | 'asked'>

/** The results of a run in progress. */
interface Held extends Results {
  ended: string | null
  figures: readonly Figure[]
  readonly finished: string[]
  readonly systems: SystemRecord[]
  readonly points: (Point & { readonly runs: Run[] })[]
  readonly problems: { system: string; what: string }[]
}

export class ResultsStore {
  readonly results: Held
  readonly #path: string | null

  /** @param path - the path of `results.json`, or null to write no file. */
  constructor(path: string | null, frame: Frame & Partial<Held>) {
    this.#path = path
    const nothing = { finished: [], systems: [], points: [], problems: [] }
    this.results = { ...nothing, ...frame, version: RESULTS_VERSION, ended: null, figures: [] }
    if (path !== null) mkdirSync(dirname(path), { recursive: true })
  }

  /**
   * Continues from the results of an earlier run. Whatever that run could not measure is tried again.
   *
   * @param commit - the git commit of the program that resumes the run.
   */
  static resume(path: string, before: Results, commit: string): ResultsStore {
    const isKnown = before.commit.split(', then ').includes(commit)
    const both = isKnown ? before.commit : `${before.commit}, then ${commit}`
    return new ResultsStore(path, { ...(before as Held), commit: both })
  }

  /** The number of rounds that are recorded for this measurement setup (system, read mode and load). */
  runsOf(point: Identity): number {
    return this.#find(point)?.runs.length ?? 0
  }

  /**
   * Stores the description of a system, unless one is already stored. One description is enough even if the
   * system is later started with more or fewer replicas, because each measurement records that number.
   */
  addSystem(record: SystemRecord): void {
    if (!this.results.systems.some(({ id }) => id === record.id)) this.results.systems.push(record)
  }

  addRun(point: Omit<Point, 'runs'>, run: Run): void {
    const found = this.#find(point)
    if (found === undefined) this.results.points.push({ ...point, runs: [run] })
    else found.runs.push(run)
  }

  addProblem(system: string, what: string): void {
    const { problems } = this.results
    if (!problems.some((problem) => problem.system === system && problem.what === what))
      problems.push({ system, what })
  }

  #find(point: Identity) {
    const key = keyOf(point)
    return this.results.points.find((one) => keyOf(one) === key)
  }

  save(): void {
    if (this.#path === null) return
    const part = `${this.#path}.part`
    writeFileSync(part, `${JSON.stringify(this.results)}\n`)
    renameSync(part, this.#path)
  }
}

const keyOf = ({ system, experiment, variant, workload, loop, x }: Identity) =>
  JSON.stringify([system, experiment, variant, workload, loop, x])

/** @throws if the file is missing or does not hold results. */
export function readResults(path: string): Results {
  let read: Partial<Results> | null
  try {
    read = JSON.parse(readFileSync(path, 'utf8')) as Partial<Results> | null
  } catch (error) {
    throw new Error(
      `${path}: ${error instanceof Error ? error.message : error}; \`catenary compare\` writes such a file`,
    )
  }
  if (read?.version !== RESULTS_VERSION || !Array.isArray(read.points) || !Array.isArray(read.systems))
    throw new Error(`${path}: not a results.json of version ${RESULTS_VERSION}`)
  return read as Results
}
