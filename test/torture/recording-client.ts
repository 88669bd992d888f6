/** A further client that works on the keys of the native clients. Its operations are checked with theirs. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { KvInput, KvOutput } from '../../workbench/sim/checker/operations.ts'
import type { WorkloadKeyGroup } from '../../workbench/sim/client/key-groups.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import { isRead } from './fault-impact.ts'
import type { PinnedReaderOptions } from './pinned-reader.ts'

const AFTER_FAILURE_MS = 250

export interface RecordedOperation {
  readonly input: KvInput
}

/** One way to reach the store, such as a Redis library. */
export interface Driver<Operation extends RecordedOperation> {
  isReady(): boolean
  /** @param value - a unique value, which no earlier write has used. */
  draw(rng: Rng, group: WorkloadKeyGroup, value: string): Operation
  perform(operation: Operation): Promise<KvOutput>
  /** Whether the docs promise that nothing has happened after an error with this message. */
  isDefinite(message: string): boolean
  close(): Promise<void>
}

export class RecordingClient<Operation extends RecordedOperation = RecordedOperation> {
  readonly driver: Driver<Operation>
  readonly #name: string
  readonly #options: PinnedReaderOptions
  #ended: Promise<void> = Promise.resolve()
  #stopped = false

  constructor(name: string, driver: Driver<Operation>, options: PinnedReaderOptions) {
    this.#name = name
    this.driver = driver
    this.#options = options
  }

  start(): void {
    this.#ended = this.#work()
  }

  /** Begins no further random operation, and waits for the last one. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#ended
  }

  /** Repeats a read until it is answered. @throws AbortError */
  async readUntilAnswered(read: Operation, signal: AbortSignal): Promise<void> {
    while (!this.driver.isReady() || !(await this.#run(read, `${this.#name} again`)))
      await sleep(AFTER_FAILURE_MS, undefined, { signal })
  }

  async #work(): Promise<void> {
    const { groups, rng, pauseMsMax } = this.#options
    for (let count = 0; !this.#stopped; count++) {
      let isDone = false
      if (this.driver.isReady()) {
        const group = groups.of(rng.pick(groups.chains))
        const operation = this.driver.draw(rng, group, `${this.#name}.${count};`)
        group.operations++
        isDone = await this.#run(operation, this.#name)
        if (!isDone && !isRead(operation)) group.unknown++
      }
      await sleep(isDone ? rng.fraction() * pauseMsMax : AFTER_FAILURE_MS)
    }
  }

  /** @returns whether the operation was answered. */
  async #run(operation: Operation, process: string): Promise<boolean> {
    const { history } = this.#options
    const op = history.invoke(process, operation.input)
    try {
      history.ok(op, await this.driver.perform(operation))
      return true
    } catch (error) {
      const { message } = error as Error
      history[isRead(operation) || this.driver.isDefinite(message) ? 'fail' : 'info'](op, message)
      return false
    }
  }
}
