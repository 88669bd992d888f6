import type { ClientWorkScheduler, WorkQueue } from '../../../server/data/scheduler.ts'

/**
 * Applies committed commands in order. Some commands are programs, such as Lua scripts, which every Raft
 * member must run itself. One message from the leader can commit hundreds of them, and running them all at
 * once would make the member miss its heartbeats. So programs go through the server's scheduler, and later
 * commands queue behind them.
 */
export class CommandApplier {
  readonly #queue: WorkQueue
  #count = 0

  constructor(scheduler: ClientWorkScheduler) {
    this.#queue = scheduler.queue()
  }

  /** The number of tasks that wait. */
  get count(): number {
    return this.#count
  }

  /** Runs a task (a command or a read) after all earlier ones. A short task runs at once if none waits. */
  run(task: () => void, { mayBeLong }: { readonly mayBeLong: boolean }): void {
    if (this.#count === 0 && !mayBeLong) return task()
    this.#count++
    this.#queue.add(() => {
      this.#count--
      task()
    })
  }
}
