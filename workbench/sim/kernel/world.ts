import { Network } from './network.ts'
import { LAN_TIMING_MODEL, type NetworkTimingModel } from './network-model.ts'
import { type SimKernelServices, SimProcess } from './process.ts'
import type { Rng } from './rng.ts'
import { VirtualTimeScheduler } from './scheduler.ts'
import { HashedEventTrace } from './trace.ts'

/** How often `until` checks its condition, in virtual seconds. */
const POLL_S = 0.1

export interface SimWorldOptions {
  readonly rng: Rng
  readonly trace?: HashedEventTrace
  /** The latencies and timeouts of the network. Default: `LAN_TIMING_MODEL`. */
  readonly network?: NetworkTimingModel
  /** See `SimKernelServices.iterationUs`. */
  readonly iterationUs?: number
}

/**
 * Processes on one network, in virtual time. The same options and the same calls give the same run.
 *
 * @example
 * const world = new SimWorld({ rng: new Rng(7) })
 * for (const name of ['a', 'b']) world.addProcess(name)
 * world.cut('a', 'b')
 * await world.runForSeconds(5)
 */
export class SimWorld {
  readonly scheduler = new VirtualTimeScheduler()
  readonly rng: Rng
  readonly trace: HashedEventTrace
  readonly network: Network
  /** Unexpected exceptions. Each has crashed its process. */
  readonly bugs: { readonly process: string; readonly error: unknown }[] = []
  readonly processes = new Map<string, SimProcess>()
  readonly #kernel: SimKernelServices

  constructor({
    rng,
    trace = new HashedEventTrace(),
    network: timingModel = LAN_TIMING_MODEL,
    iterationUs,
  }: SimWorldOptions) {
    this.rng = rng
    this.trace = trace
    this.network = new Network(this.scheduler, rng.fork('network'), timingModel)
    this.#kernel = {
      scheduler: this.scheduler,
      trace,
      ...(iterationUs === undefined ? {} : { iterationUs }),
      onBug: (process, error) => this.onBug(process, error),
      afterAction: (process) => this.afterAction(process),
    }
  }

  /** Adds a process, but does not start it. */
  addProcess(name: string): SimProcess {
    const process = new SimProcess(this.#kernel, name, this.rng.fork(name))
    this.processes.set(name, process)
    return process
  }

  /** Returns the process with this name, or null if there is none. */
  process(name: string): SimProcess | null {
    return this.processes.get(name) ?? null
  }

  // Links.

  /** Cuts the link between these two processes in both directions. */
  cut(a: string, b: string): void {
    this.network.cut(a, b)
    this.network.cut(b, a)
  }

  /** Cuts this process off from all others. */
  isolate(name: string): void {
    for (const other of this.processes.keys()) if (other !== name) this.cut(name, other)
  }

  /** Ends all cuts, slowdowns, delays and DNS faults. */
  heal(): void {
    this.network.healAll()
  }

  // Time.

  /** Advances virtual time by `seconds`, or until the run is over. */
  runForSeconds(seconds: number): Promise<void> {
    const { scheduler } = this
    return scheduler.runUntil(scheduler.nowUs + seconds * 1e6, () => this.isOver)
  }

  /** Advances virtual time until a condition holds. Returns false if `seconds` pass or the run ends first. */
  async until(holds: () => boolean, seconds = 60): Promise<boolean> {
    const { scheduler } = this
    const giveUpUs = scheduler.nowUs + seconds * 1e6
    while (!this.isOver && !holds()) {
      if (scheduler.nowUs >= giveUpUs) return false
      await this.runForSeconds(POLL_S)
    }
    return !this.isOver
  }

  /** Whether the run has ended, which stops `runForSeconds` and `until`. A subclass decides when it ends. */
  protected get isOver(): boolean {
    return false
  }

  /** Called after each action of a process. */
  protected afterAction(_process: SimProcess): void {}

  protected onBug({ name }: SimProcess, error: unknown): void {
    this.bugs.push({ process: name, error })
  }
}
