/**
 * Measures one failure of one store. Operations begin at a steady rate, whether or not the earlier ones have
 * ended. Clients that wait for their answers would all end up waiting for a frozen member, and would then
 * measure their own timeout.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Failure, RunningStore, Store } from './stores.ts'

export interface Figures {
  /** The longest time between two acknowledged writes. Infinite if the writes did not go on. */
  readonly withoutWriteMs: number
  /** The slowest read of a key that nobody writes, including its retries. Null if it was not measured. */
  readonly slowestReadMs: number | null
}

const keysOf = (prefix: string) => Array.from({ length: 50 }, (_, n) => `${prefix}${n}`)
const CLEAN_KEYS = keysOf('clean')
const WRITTEN_KEYS = keysOf('written')
/** One write and one read begin at this interval. */
const EVERY_MS = 5
/** The failure comes up to this much later, so that it meets the store's timers at a random point. */
const JITTER_MS = 700
/** The measurement ends when writes that began after the failure have succeeded for this long. */
const SETTLE_MS = 1500
const WAIT_TIMEOUT_MS = 30_000

export async function measure(store: Store, failure: Failure): Promise<Figures> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-failover-'))
  const running = await store.start(directory, failure)
  let frozen: readonly number[] = []
  try {
    await Promise.all([...CLEAN_KEYS, ...WRITTEN_KEYS].map((key) => running.create(key)))
    const load = new SteadyLoad(running)
    try {
      await sleep(store.warmUpMs)
      const victims = await running.victims()
      await sleep(Math.random() * JITTER_MS)
      if (failure.how === 'frozen') frozen = victims
      for (const pid of victims) process.kill(pid, failure.how === 'frozen' ? 'SIGSTOP' : 'SIGKILL')
      return await load.figuresFromNow()
    } finally {
      load.stop()
    }
  } finally {
    for (const pid of frozen) process.kill(pid, 'SIGKILL')
    await running.stop()
    rmSync(directory, { recursive: true, force: true })
  }
}

class SteadyLoad {
  readonly #store: RunningStore
  readonly #timer = setInterval(() => this.#begin(), EVERY_MS)
  #count = 0
  #isStopped = false
  #failedAtMs = Number.POSITIVE_INFINITY
  #writtenAtMs = performance.now()
  /** When the first write that began after the failure was acknowledged. */
  #resumedAtMs: number | null = null
  #withoutWriteMs = 0
  #slowestReadMs = 0
  /** The start times of the reads that have no answer yet, by their numbers. */
  readonly #reads = new Map<number, number>()

  constructor(store: RunningStore) {
    this.#store = store
  }

  stop(): void {
    this.#isStopped = true
    clearInterval(this.#timer)
  }

  /**
   * Forgets the figures so far, and resolves once the store has recovered and all earlier reads have ended.
   */
  async figuresFromNow(): Promise<Figures> {
    this.#failedAtMs = performance.now()
    this.#withoutWriteMs = 0
    this.#slowestReadMs = 0
    const { hasReadTimes } = this.#store
    const oldestReadMs = () => Math.min(...(hasReadTimes ? this.#reads.values() : []))
    const isSettled = () => {
      const settledAtMs = (this.#resumedAtMs ?? Number.POSITIVE_INFINITY) + SETTLE_MS
      return this.#writtenAtMs > settledAtMs && oldestReadMs() > settledAtMs
    }
    while (!isSettled() && performance.now() < this.#failedAtMs + WAIT_TIMEOUT_MS) await sleep(50)
    const nowMs = performance.now()
    return {
      withoutWriteMs: nowMs - this.#writtenAtMs > SETTLE_MS ? Number.POSITIVE_INFINITY : this.#withoutWriteMs,
      slowestReadMs: hasReadTimes ? Math.max(this.#slowestReadMs, nowMs - oldestReadMs()) : null,
    }
  }

  #begin(): void {
    const count = this.#count++
    const pick = (keys: readonly string[]) => keys[Math.floor(Math.random() * keys.length)] ?? ''
    // A write may fail during a failover. It then does not count as a write.
    this.#write(pick(WRITTEN_KEYS)).catch(() => {})
    void this.#read(count, pick(CLEAN_KEYS))
    this.#store.readCached?.(pick(count % 2 === 0 ? CLEAN_KEYS : WRITTEN_KEYS)).catch(() => {})
  }

  async #write(key: string): Promise<void> {
    const beganMs = performance.now()
    await this.#store.write(key)
    const nowMs = performance.now()
    this.#withoutWriteMs = Math.max(this.#withoutWriteMs, nowMs - this.#writtenAtMs)
    this.#writtenAtMs = nowMs
    if (beganMs > this.#failedAtMs) this.#resumedAtMs ??= nowMs
  }

  /** Reads until there is an answer. Catenary's client retries by itself, but the peers' drivers do not. */
  async #read(number: number, key: string): Promise<void> {
    const beganMs = performance.now()
    this.#reads.set(number, beganMs)
    while (!this.#isStopped) {
      try {
        await this.#store.read(key)
        break
      } catch {
        await sleep(EVERY_MS)
      }
    }
    this.#reads.delete(number)
    this.#slowestReadMs = Math.max(this.#slowestReadMs, performance.now() - beganMs)
  }
}
