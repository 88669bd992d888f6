import type { VersionedValue } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import { GuaranteeViolationError } from '../search.ts'
import type { StateVariable, StateVector } from './state-vector.ts'

/** The value and the version of a counter key, as a client sees them. Both are 0 for an absent key. */
export interface VersionedCount {
  readonly count: number
  readonly version: number
}

export const toVersionedCount = (found: VersionedValue | null): VersionedCount => ({
  count: Number(String.fromCharCode(...(found?.value ?? []))),
  version: found?.version ?? 0,
})

/**
 * Checks the history of one counter key, which only one client at a time increments. The history is
 * linearizable if each returned count meets two conditions. It is at least every count that was returned
 * before the request began. And it is at most the number of increments that have begun.
 */
export class CounterHistoryChecker {
  readonly key: Key
  /** The greatest count that a client has seen. */
  readonly seen: StateVariable
  /** The value that the counter will have once all increments that have begun are done. */
  readonly asked: StateVariable
  /** The key's version at the greatest count that a client has seen, or 0 if that version is unknown. */
  readonly #version: StateVariable
  /** The count that must survive any power cut. */
  readonly #onDisk: StateVariable
  /** A flag (0 or 1) that is set after a power cut that may have lost increments. */
  readonly #mayLose: StateVariable

  constructor(key: Key, cells: StateVector) {
    this.key = key
    this.seen = cells.add(1)
    this.asked = cells.add(1)
    this.#version = cells.add()
    this.#onDisk = cells.add(1)
    this.#mayLose = cells.add()
  }

  /**
   * Checks and records an answer.
   *
   * @param least - the value of `seen` when the request began.
   * @throws {Broken} the answer is wrong.
   */
  shown(by: string, { count, version }: VersionedCount, least = this.seen.value): void {
    const [seen, known] = [this.seen.value, this.#version.value]
    const wrong = (why: string) =>
      new GuaranteeViolationError(`${by} shows ${this.key} = ${count} in version ${version}: ${why}`)
    if (count < least) throw wrong(`not linearizable, because ${least} was seen before`)
    if (count > this.asked.value) throw wrong('ExactlyOnce: an increment has counted twice')
    if (known > 0 && Math.sign(version - known) !== Math.sign(count - seen))
      throw wrong(`versions do not follow the writes, because ${seen} had version ${known}`)
    if (count < seen) return
    this.seen.value = count
    this.#version.value = version
  }

  /** Checks and records the answer to the newest increment. */
  written(by: string, count: VersionedCount): void {
    this.shown(by, count, this.#mayLose.value > 0 ? this.seen.value : this.asked.value)
  }

  /**
   * Called when the key has moved to another chain. From then on its current count must survive a power cut,
   * even if the cluster does not sync ordinary writes.
   */
  onMoved(): void {
    this.#onDisk.value = this.seen.value
  }

  /** Called when the key's chain has lost its unsynced writes. */
  onPowerCut(): void {
    this.#mayLose.value = 1
    this.seen.value = this.#onDisk.value
    this.#version.value = 0
  }
}
