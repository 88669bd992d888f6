/**
 * The backend of the page of `catenary lab board`. The page keeps the list of moves that the student
 * has chosen, and each request replays them from the start. So the page can step back, and can repeat the
 * same moves after the student has edited the code. This works for any programming language.
 */
import { isDeepStrictEqual } from 'node:util'
import type { GraderClientRequest } from './clients.ts'
import type { Config } from './contract.ts'
import { type Grade, gradeSubmission } from './grade.ts'
import { runRandomChainTest } from './grade-chain.ts'
import {
  createLogBacktrackingTestRunners,
  LOG_BACKTRACKING_TEST_CASES,
  type LogBacktrackingMoment,
} from './grade-log-backtracking.ts'
import type { LoadedSubmission } from './load-submission.ts'
import { GRADED_PROPERTIES } from './properties.ts'
import type { RecordedTestStep, StudentMove, TestRunRecord } from './run-record.ts'
import { StudentCluster, type StudentReplicaState } from './student-cluster.ts'

/** The state of the student's replicas after the moves that the page has sent. */
export type LabPageState = ChainLabState | LogBacktrackingLabState

export interface ChainLabState extends RunState {
  readonly config: Config
  readonly nodes: readonly StudentReplicaState[]
  readonly requests: readonly GraderClientRequest[]
}

export interface LogBacktrackingLabState extends RunState {
  /** The state of the two Raft logs. Null until the student has chosen a pair of logs. */
  readonly moment: LogBacktrackingMoment | null
}

interface RunState {
  /**
   * One step for the start of the run, and one for each replayed move. The replay stops at the first move
   * that is no longer possible.
   */
  readonly steps: readonly RecordedTestStep[]
  /** The moves that the student can choose next. */
  readonly possible: readonly StudentMove[]
  /** The violated properties. `step` is the index in `steps` of the step that violated one. */
  readonly violations: readonly { readonly text: string; readonly detail: string; readonly step: number }[]
}

export interface LabPageApiResponses {
  /** Reads the file again, and grades it. */
  readonly load: Grade
  readonly replay: LabPageState
  /** Generates a random run, as the grader does. */
  readonly random: readonly RecordedTestStep[]
}

const CLIENT_REQUESTS_PER_RANDOM_RUN = 6

export class LabPageBackend {
  readonly #load: () => Promise<LoadedSubmission>
  readonly #seeds: number | undefined
  #submission: LoadedSubmission | null = null
  #queue: Promise<unknown> = Promise.resolve()
  #seed = 0

  /**
   * @param seeds - how many random runs the grading makes for each number of requests. Default: as in
   * `gradeSubmission`.
   */
  constructor(load: () => Promise<LoadedSubmission>, seeds?: number) {
    this.#seeds = seeds
    this.#load = load
  }

  /**
   * Starts the current version of the student's file.
   * @throws {NotGradableError} the file cannot be loaded.
   */
  async open(): Promise<LoadedSubmission> {
    this.close()
    this.#submission = await this.#load()
    return this.#submission
  }

  close(): void {
    this.#submission?.close()
    this.#submission = null
  }

  /**
   * Handles the page's requests one at a time, because they share the processes that run the student's code.
   */
  answer(pageRequest: unknown): Promise<LabPageApiResponses[keyof LabPageApiResponses]> {
    const { type, moves } = Object(pageRequest) as Readonly<Record<string, unknown>>
    const answer = this.#queue.then(async () => {
      if (type === 'load') return (await gradeSubmission(await this.open(), this.#seeds)).grade
      const submission = this.#submission ?? (await this.open())
      if (type === 'random') return this.#nextRandomRun(submission)
      if (type === 'replay' && Array.isArray(moves))
        return submission.lab === 4
          ? replayLogBacktracking(submission, moves)
          : replayChainRun(new StudentCluster(submission), moves)
      throw new Error('the type of a request is load, random, or replay with a list of moves')
    })
    this.#queue = answer.catch(() => {})
    return answer
  }

  async #nextRandomRun(submission: LoadedSubmission): Promise<readonly RecordedTestStep[]> {
    this.#seed++
    if (submission.lab !== 4) {
      const record = await runRandomChainTest(submission, {
        seed: this.#seed,
        requestCount: CLIENT_REQUESTS_PER_RANDOM_RUN,
      })
      return record.steps
    }
    // Pick test cases from the end of the list, because the last ones have the longest logs.
    const runners = createLogBacktrackingTestRunners(submission)
    const run = runners.at(-(this.#seed % runners.length))
    return run === undefined ? [] : (await run()).steps
  }
}

async function replayChainRun(cluster: StudentCluster, moves: readonly unknown[]): Promise<LabPageState> {
  const { record, replicas, clients } = cluster
  await cluster.start()
  for (const move of moves) if (!(await cluster.repeat(move))) break
  return {
    config: cluster.config,
    nodes: replicas,
    requests: clients.requests,
    steps: record.steps,
    possible: cluster.possible,
    violations: violationsOf(record),
  }
}

/**
 * Replays a run of lab 4. It has only one message in flight at a time, so the first move, which chooses the
 * two logs, determines the whole run.
 */
async function replayLogBacktracking(
  submission: LoadedSubmission,
  moves: readonly unknown[],
): Promise<LogBacktrackingLabState> {
  const runners = createLogBacktrackingTestRunners(submission)
  const chosenPair = Number(Object(moves[0]).pair)
  const run = runners[chosenPair] ?? runners[0]
  if (run === undefined) throw new Error('lab 4 has no cases')
  const record = await run()

  // Step 0 is the election, which has no move.
  const firstUnplayed = record.steps.findIndex(
    ({ move }, i) => i > 0 && !isDeepStrictEqual(move, moves[i - 1]),
  )
  const steps = firstUnplayed < 0 ? record.steps : record.steps.slice(0, firstUnplayed)
  const violations = violationsOf(record).filter(({ step }) => step < steps.length)
  const choices = LOG_BACKTRACKING_TEST_CASES.map(
    (_, pair) => ({ type: 'logs', at: 'leader', pair }) as const,
  )
  if (steps.length === 1) return { steps, violations, moment: null, possible: choices }
  // The first two steps are the election and the choice of the logs. Each later one is a delivery.
  const moment = record.moments[steps.length - 2] ?? record.current
  return { steps, violations, moment, possible: moment.waiting === null ? [] : [moment.waiting.move] }
}

const violationsOf = ({ violations }: TestRunRecord): RunState['violations'] =>
  [...violations].map(([id, { detail, steps }]) => ({
    text: GRADED_PROPERTIES[id].text,
    detail,
    step: steps.length - 1,
  }))
