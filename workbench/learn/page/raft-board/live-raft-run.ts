import { type LiveRaftAction, LiveRaftCluster, type LiveRaftStep } from './live-raft-cluster.ts'
import type { LiveRaftSetup } from './live-setups.ts'

/** An action at an earlier step replays all steps before it. This limit keeps that replay short. */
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
  #at = 0

  constructor(setup: LiveRaftSetup) {
    this.#setup = setup
    this.#cluster = new LiveRaftCluster(setup)
  }

  /** The number of the displayed step. The run begins at step 0. */
  get at(): number {
    return this.#at
  }

  get step(): LiveRaftStep {
    return this.#recorded[this.#at - 1]?.step ?? this.#cluster.firstStep
  }

  /** Whether the displayed step is the last one for which there is room. */
  get isFull(): boolean {
    return this.#at === LIVE_STEPS_MAX
  }

  get canGoForward(): boolean {
    return this.#at < this.#recorded.length || (this.step.canAdvance && !this.isFull)
  }

  goBack(): void {
    this.#at = Math.max(0, this.#at - 1)
  }

  /** Shows the next recorded step. After the last one, it lets the cluster advance. */
  goForward(): void {
    if (this.#at < this.#recorded.length) this.#at++
    else if (this.canGoForward) this.perform({ type: 'advance' })
  }

  /** @throws {RangeError} the run is full. */
  perform(action: LiveRaftAction): void {
    if (this.isFull) throw new RangeError(`a live run has at most ${LIVE_STEPS_MAX} steps`)
    if (this.#at < this.#recorded.length) {
      // A core cannot go back, so a new cluster repeats the steps that stay.
      this.#recorded.length = this.#at
      this.#cluster = new LiveRaftCluster(this.#setup)
      for (const earlier of this.#recorded) this.#cluster.perform(earlier.action)
    }
    this.#recorded.push({ action, step: this.#cluster.perform(action) })
    this.#at++
  }
}
