import type { Scheduler, WorkQueue } from '../../server/scheduler.ts'

/**
 * Applies committed commands in order. Every member runs the clients' programs, and one message from the
 * leader can commit hundreds of them. So programs go through the scheduler, and later commands queue behind
 * them. Otherwise the member would miss its heartbeats.
 */
export class CommittedWork {
  readonly #queue: WorkQueue
  #count = 0

  constructor(scheduler: Scheduler) {
    this.#queue = scheduler.queue()
  }

  /** The number of steps that wait. */
  get count(): number {
    return this.#count
  }

  /** Runs a step after all earlier ones. A short step runs at once if the queue is empty. */
  run(step: () => void, { mayBeLong }: { readonly mayBeLong: boolean }): void {
    if (this.#count === 0 && !mayBeLong) return step()
    this.#count++
    this.#queue.add(() => {
      this.#count--
      step()
    })
  }
}
