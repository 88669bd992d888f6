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
