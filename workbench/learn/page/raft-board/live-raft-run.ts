import type { RunRecord } from '../board/run-record.ts'
import { possibleActions } from './choices.ts'
import { type LiveRaftAction, LiveRaftCluster, type LiveRaftStep } from './live-raft-cluster.ts'
import type { LiveRaftSetup } from './live-setups.ts'

/** The most steps of a run. An action at an earlier step replays all steps before it, which must be fast. */
export const LIVE_STEPS_MAX = 1000

/**
 * The steps of a live Raft cluster, through which the reader can go back and forth. An action at an earlier
 * step replaces all later ones.
 */
export class LiveRaftRun {
  readonly #setup: LiveRaftSetup
  /** The cluster is always in the state after the last recorded step. */
  #cluster: LiveRaftCluster
  readonly #recorded: { readonly action: LiveRaftAction; readonly step: LiveRaftStep }[] = []
  #stepIndex = 0

  constructor(setup: LiveRaftSetup) {
    this.#setup = setup
    this.#cluster = new LiveRaftCluster(setup)
  }

  /**
   * Replays the run of an address. Time advances in every step that has no action of the reader.
   * @throws {RangeError} the record is not a run of this setup. The message is written for the reader.
   */
  static fromRecord(setup: LiveRaftSetup, { actions, moment, end }: RunRecord): LiveRaftRun {
    const run = new LiveRaftRun(setup)
    const advanceTo = (stepIndex: number) => {
      while (run.#stepIndex < stepIndex) run.perform({ type: 'advance' })
    }
    for (const [i, [stepIndex, given]] of actions.entries()) {
      advanceTo(stepIndex)
      const action = possibleActions(run.step.frame).find(
        (each) => JSON.stringify(each) === JSON.stringify(given),
      )
      if (action === undefined || stepIndex !== run.#stepIndex)
        throw new RangeError(`action ${i + 1} is not possible at step ${stepIndex}`)
      run.perform(action)
    }
    advanceTo(Math.max(moment ?? 0, end ?? 0))
    run.#stepIndex = Math.floor(moment ?? run.#stepIndex)
    return run
  }

  toRecord(): Partial<RunRecord> {
    if (this.#recorded.length === 0) return {}
    const actions = this.#recorded.flatMap(({ action }, i) =>
      action.type === 'advance' ? [] : [[i, action] as const],
    )
    return { actions, moment: this.#stepIndex, end: this.#recorded.length }
  }

  /** The index of the displayed step. The run begins at step 0. */
  get stepIndex(): number {
    return this.#stepIndex
  }

  get step(): LiveRaftStep {
    return this.#recorded[this.#stepIndex - 1]?.step ?? this.#cluster.firstStep
  }

  /** Whether the displayed step is at `LIVE_STEPS_MAX`, so that no action can follow it. */
  get isFull(): boolean {
    return this.#stepIndex === LIVE_STEPS_MAX
  }

  get canGoForward(): boolean {
    return this.#stepIndex < this.#recorded.length || (this.step.canAdvance && !this.isFull)
  }

  goBack(): void {
    this.#stepIndex = Math.max(0, this.#stepIndex - 1)
  }

  /** Shows the next recorded step. After the last one, it lets the cluster advance. */
  goForward(): void {
    if (this.#stepIndex < this.#recorded.length) this.#stepIndex++
    else if (this.canGoForward) this.perform({ type: 'advance' })
  }

  /** @throws {RangeError} the run is full. */
  perform(action: LiveRaftAction): void {
    if (this.isFull) throw new RangeError(`a live run has at most ${LIVE_STEPS_MAX} steps`)
    if (this.#stepIndex < this.#recorded.length) {
      // A core cannot undo an event, so a new cluster repeats the actions up to the displayed step.
      this.#recorded.length = this.#stepIndex
      this.#cluster = new LiveRaftCluster(this.#setup)
      for (const earlier of this.#recorded) this.#cluster.perform(earlier.action)
    }
    this.#recorded.push({ action, step: this.#cluster.perform(action) })
    this.#stepIndex++
  }
}
