/** A further client that works on the keys of the native clients. Its operations are checked with theirs. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { KvInput, KvOutput } from '../../workbench/sim/checker/operations.ts'
import type { WorkloadKeyGroup } from '../../workbench/sim/client/key-groups.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import { isRead } from './fault-impact.ts'
import type { PinnedReaderOptions } from './pinned-reader.ts'

const AFTER_FAILURE_MS = 250
/** Each write with an unknown outcome makes the check much slower, so a write is not repeated for ever. */
const TRIES_MAX = 4

export interface RecordedOperation {
  readonly input: KvInput
}

/** One way to reach the store, such as a Redis library. */
export interface Driver<Operation extends RecordedOperation> {
  /** Whether a write with an unknown outcome is repeated. Each try is an operation of its own. Default: false. */
  readonly repeatsWrites?: boolean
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
  /** The number of times that a write was repeated. */
  repeatCount = 0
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
    while (!this.driver.isReady() || (await this.#run(read, `${this.#name} again`)) !== 'ok')
      await sleep(AFTER_FAILURE_MS, undefined, { signal })
  }

  async #work(): Promise<void> {
    const { groups, rng, pauseMsMax } = this.#options
    for (let count = 0; !this.#stopped; count++) {
      let isDone = false
      if (this.driver.isReady()) {
        const group = groups.of(rng.pick(groups.chains))
        const operation = this.driver.draw(rng, group, `${this.#name}.${count};`)
        isDone = await this.#runOrRepeat(operation, group)
      }
      await sleep(isDone ? rng.fraction() * pauseMsMax : AFTER_FAILURE_MS)
    }
  }

  /** @returns whether the last try was answered. */
  async #runOrRepeat(operation: Operation, group: WorkloadKeyGroup): Promise<boolean> {
    for (let tries = 1; ; tries++) {
      group.operations++
      const end = await this.#run(operation, this.#name)
      if (end !== 'ok' && !isRead(operation)) group.unknown++
      if (end !== 'info' || !this.driver.repeatsWrites || tries === TRIES_MAX) return end === 'ok'
      while (!this.driver.isReady() && !this.#stopped) await sleep(AFTER_FAILURE_MS)
      if (this.#stopped) return false
      this.repeatCount++
    }
  }

  /** @returns the type of the event that has ended the operation. */
  async #run(operation: Operation, process: string): Promise<'ok' | 'fail' | 'info'> {
    const { history } = this.#options
    const op = history.invoke(process, operation.input)
    try {
      history.ok(op, await this.driver.perform(operation))
      return 'ok'
    } catch (error) {
      const { message } = error as Error
      const end = isRead(operation) || this.driver.isDefinite(message) ? 'fail' : 'info'
      history[end](op, message)
      return end
    }
  }
}
