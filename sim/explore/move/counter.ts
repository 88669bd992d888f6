import type { Versioned } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import { Broken } from '../search.ts'
import type { Cell, Cells } from './cells.ts'

/** The value of a counter as a client sees it. An absent key has 0 for both. */
export interface Count {
  readonly count: number
  readonly version: number
}

export const countOf = (found: Versioned | null): Count => ({
  count: Number(String.fromCharCode(...(found?.value ?? []))),
  version: found?.version ?? 0,
})

/**
 * Checks one key that is incremented by one client at a time. Its history is linearizable if each answer is
 * at least every answer from before the request began, and at most the number of increments.
 */
export class Counter {
  readonly key: Key
  /** The greatest count that a client has seen. */
  readonly seen: Cell
  /** The count once all increments that have begun are done. */
  readonly asked: Cell
  /** The version of `seen`, or 0 if it is unknown. */
  readonly #version: Cell
  /** The count that must survive any power cut. */
  readonly #onDisk: Cell
  /** 1 after a power cut that may have lost increments. */
  readonly #mayLose: Cell

  constructor(key: Key, cells: Cells) {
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
  shown(by: string, { count, version }: Count, least = this.seen.value): void {
    const [seen, known] = [this.seen.value, this.#version.value]
    const wrong = (why: string) =>
      new Broken(`${by} shows ${this.key} = ${count} in version ${version}: ${why}`)
    if (count < least) throw wrong(`not linearizable, because ${least} was seen before`)
    if (count > this.asked.value) throw wrong('ExactlyOnce: an increment has counted twice')
    if (known > 0 && Math.sign(version - known) !== Math.sign(count - seen))
      throw wrong(`versions do not follow the writes, because ${seen} had version ${known}`)
    if (count < seen) return
    this.seen.value = count
    this.#version.value = version
  }

  /** Checks and records the answer to the newest increment. */
  written(by: string, count: Count): void {
    this.shown(by, count, this.#mayLose.value > 0 ? this.seen.value : this.asked.value)
  }

  /** The key has moved. The new chain must have it on its disks, whatever the durability is. */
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
