import type { Scheduler, WorkQueue } from '../../server/scheduler.ts'

/**
 * Applies committed commands in their order. Every member runs the programs of clients, and one message of
 * the leader can commit hundreds of them. So programs wait for the scheduler, and all that follows with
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

  /** Runs a step behind all earlier ones: at once if it is short and none of them waits. */
  run(step: () => void, { mayBeLong }: { readonly mayBeLong: boolean }): void {
    if (this.#count === 0 && !mayBeLong) return step()
    this.#count++
    this.#queue.add(() => {
      this.#count--
      step()
    })
  }
}
