/**
 * The part of a scrub that reads a store's file from the device (docs/internals/scrub.md). The rows are
 * read through the page cache, which may hide damage on the device until the next reboot. So the file is also
 * read with `O_DIRECT`, and compared with ordinary reads. No page is parsed.
 *
 * A page that differs is written again from the cache. That repairs any kind of page, and moves nothing over
 * the network. If the cached page was the wrong one, the checksums of its rows still show that.
 */
import fs from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as v from 'valibot'
import type { ScrubConditions } from '../../chain/extensions/scrub/scrub-state.ts'
import { DamagedRowError } from '../../chain/store/clean-store.ts'
import { countSchema, parseJsonWithSchema } from '../../protocol/json.ts'
import type { ScrubProgress } from '../../protocol/scrub.ts'
import type { DeviceScrub, DeviceScrubProgress } from '../durable-store.ts'
import { writeJsonAtomicallyAsync } from '../files/atomic-file.ts'
import { nodeStorage } from '../files/node-storage.ts'
import { hasErrorCode } from '../files/storage-environment.ts'
import { DATA_FILE, PAGE_BYTES, storeFileBytes } from './file-options.ts'
import { withExclusiveWriter } from './writer-thread.ts'

const STATE_FILE = 'device-scrub.json'
const STEP_BYTES = 1024 * 1024
/** The duration of one pass over a large file. The scrub of its rows takes longer. */
const PASS_MS = 8 * 3_600_000
/** The longest pause between two steps. It is multiplied by the number of scrubs that the server runs. */
const PAUSE_MS_MAX = 1000
/** A scrub that was held up makes up for at most this much time. */
const CATCH_UP_MS = 5000
/** A scrub that an operator has ordered pauses after each step, for this multiple of the step's duration. */
const ORDERED_PAUSE_FACTORS = { idle: 1, busy: 4 }
const SAVE_EVERY_MS = 10_000

const stateSchema = v.object({
  /** The `scrubName` of the scrub to which the running or the last pass belongs. */
  scrub: v.string(),
  readBytes: countSchema,
  isRunning: v.boolean(),
  endedAtWallMs: v.number(),
})
type State = v.InferOutput<typeof stateSchema>

/** An ordered scrub is named by the operator's order, and a periodic one by the time of its start. */
const scrubName = ({ order, beganAtWallMs }: ScrubProgress): string => order ?? String(beganAtWallMs)

export class FileDeviceScrub implements DeviceScrub {
  readonly #path: string
  readonly #onDamage: (error: DamagedRowError) => void
  #state: State
  #dueAtMs = 0
  #savedAtMs = Number.NEGATIVE_INFINITY
  /** The steps that are being taken. This promise never rejects. */
  #stepping: Promise<void> | null = null
  #isClosed = false

  /** @param path - the directory of the store. */
  constructor(path: string, onDamage: (error: DamagedRowError) => void) {
    const file = join(path, STATE_FILE)
    const saved = fs.existsSync(file) ? parseJsonWithSchema(stateSchema, fs.readFileSync(file, 'utf8')) : null
    this.#path = path
    this.#onDamage = onDamage
    this.#state = saved ?? { scrub: '', readBytes: 0, isRunning: false, endedAtWallMs: 0 }
  }

  progressIn(scrub: ScrubProgress): DeviceScrubProgress {
    const state = this.#state
    return state.scrub === scrubName(scrub) ? state : { ...state, readBytes: 0, isRunning: true }
  }

  follow(scrub: ScrubProgress, conditions: ScrubConditions, onRewritten: (reason: string) => void): void {
    const state = this.#state
    if (state.scrub !== scrubName(scrub)) {
      // An ordered scrub starts at the beginning, because the operator wants to know about all damage up to
      // now. A periodic scrub continues an unfinished pass.
      const readBytes = state.isRunning && scrub.order === null ? state.readBytes : 0
      this.#state = { ...state, scrub: scrubName(scrub), readBytes, isRunning: true }
    }
    if (this.#stepping !== null || !this.#isDue(conditions)) return
    this.#stepping = this.#takeSteps(conditions, onRewritten)
      .catch((error: unknown) => {
        if (error instanceof DamagedRowError) this.#onDamage(error)
        // Other errors, such as a lack of descriptors, may be temporary. A later tick repeats the step.
      })
      .finally(() => {
        this.#stepping = null
      })
  }

  #isDue({ order }: ScrubConditions): boolean {
    const { isRunning, scrub } = this.#state
    const isOrdered = order === scrub // an ordered scrub paces itself by the pause after each step
    return isRunning && !this.#isClosed && (isOrdered || performance.now() >= this.#dueAtMs)
  }

  async #takeSteps(conditions: ScrubConditions, onRewritten: (reason: string) => void): Promise<void> {
    while (this.#isDue(conditions)) {
      const state = this.#state
      const begunMs = performance.now()
      const fileBytes = storeFileBytes(this.#path)
      this.#dueAtMs = Math.max(this.#dueAtMs, begunMs - CATCH_UP_MS) + stepIntervalMs(fileBytes, conditions)

      // Without a file, or without direct reads on this machine, there is no step, and the pass ends at once.
      const step = fileBytes === 0 ? null : await runExclusively(() => scrubStep(this.#path, state.readBytes))
      if (step !== null && step.rewritten > 0)
        onRewritten(`the disk had other bytes than the page cache in ${step.rewritten} of the store's pages`)
      if (this.#state !== state) continue // another scrub has begun

      const readBytes = state.readBytes + STEP_BYTES
      const isRunning = step !== null && readBytes < fileBytes
      const endedAtWallMs = isRunning ? state.endedAtWallMs : Date.now()
      this.#state = { ...state, readBytes, isRunning, endedAtWallMs }
      if (!isRunning || begunMs - this.#savedAtMs >= SAVE_EVERY_MS) await this.#save()

      const isOrdered = conditions.order === state.scrub
      if (!isOrdered) continue
      this.#dueAtMs = 0
      await sleep((step?.tookMs ?? 0) * ORDERED_PAUSE_FACTORS[conditions.isBusy ? 'busy' : 'idle'])
    }
  }

  /** Saves the progress. If this fails, a restart only repeats more of the pass. */
  async #save(): Promise<void> {
    this.#savedAtMs = performance.now()
    await writeJsonAtomicallyAsync(nodeStorage, join(this.#path, STATE_FILE), this.#state).catch(() => {})
  }

  /** Resolves when the file is no longer read, and never rejects. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#stepping
    if (this.#state.isRunning) await this.#save()
  }
}

/** Returns the time between two steps of a periodic scrub. */
function stepIntervalMs(fileBytes: number, { runningCount }: ScrubConditions): number {
  const pauseMsMax = PAUSE_MS_MAX * Math.max(runningCount, 1)
  return Math.min((PASS_MS * STEP_BYTES) / fileBytes, pauseMsMax)
}

let queue: Promise<unknown> = Promise.resolve()

/** The stores take their steps one after the other, so they share two buffers and one pool thread. */
function runExclusively<Result>(step: () => Promise<Result>): Promise<Result> {
  const done = queue.then(step)
  queue = done.catch(() => {}) // the caller gets the error through `done`
  return done
}

// The types of Node.js do not declare `WebAssembly`.
declare const WebAssembly: { Memory: new (pages: { initial: number }) => { buffer: ArrayBuffer } }

const WASM_PAGE_BYTES = 65_536
let memory: Buffer | undefined

/** `O_DIRECT` needs a page-aligned buffer. In JavaScript, only WebAssembly's memory is aligned like that. */
function alignedMemory(): Buffer | null {
  try {
    memory ??= Buffer.from(new WebAssembly.Memory({ initial: (2 * STEP_BYTES) / WASM_PAGE_BYTES }).buffer)
    return memory
  } catch {
    return null // WebAssembly is turned off, or the address space is limited
  }
}

/**
 * Compares one part of the file on the device with the page cache, and repairs the pages that differ.
 *
 * @param at - the offset at which the part of `STEP_BYTES` begins.
 * @returns the number of rewritten pages and the duration, or null if the file cannot be read directly here.
 * @throws {DamagedRowError} if a page cannot be repaired.
 */
async function scrubStep(path: string, at: number): Promise<{ rewritten: number; tookMs: number } | null> {
  const buffer = alignedMemory()
  const begunMs = performance.now()
  if (buffer === null || fs.constants.O_DIRECT === undefined) return null
  try {
    const suspects = await withFile(path, buffer, (file) => file.differingPages(at, STEP_BYTES))
    // A batch may have written a page between the two reads. So both are repeated while no batch runs.
    const repair = () => withFile(path, buffer, (file) => file.repair(suspects))
    const rewritten = suspects.length === 0 ? 0 : await withExclusiveWriter(repair)
    return { rewritten, tookMs: performance.now() - begunMs }
  } catch (error) {
    if (hasErrorCode(error, 'EINVAL', 'ENOTSUP')) return null
    throw error
  }
}

/** Opens the file anew each time, because a compaction may have replaced it. */
async function withFile<Result>(
  path: string,
  buffer: Buffer,
  work: (file: ComparedFile) => Promise<Result>,
): Promise<Result> {
  const direct = await fs.promises.open(join(path, DATA_FILE), fs.constants.O_RDONLY | fs.constants.O_DIRECT)
  try {
    const cached = await fs.promises.open(join(path, DATA_FILE), 'r+')
    return await work(new ComparedFile(direct, cached, buffer)).finally(() => cached.close())
  } finally {
    await direct.close()
  }
}

class ComparedFile {
  readonly #direct: FileHandle
  readonly #cached: FileHandle
  readonly #buffer: Buffer

  constructor(direct: FileHandle, cached: FileHandle, buffer: Buffer) {
    this.#direct = direct
    this.#cached = cached
    this.#buffer = buffer
  }

  /** Returns the offsets of the pages that differ. If the range cannot be read, those are all its pages. */
  async differingPages(at: number, bytes: number): Promise<number[]> {
    const device = await this.#read(this.#direct, at, bytes)
    const cache = await this.#read(this.#cached, at, bytes)
    if (device !== null && cache?.equals(device)) return []
    const offsets = Array.from({ length: bytes / PAGE_BYTES }, (_, i) => i * PAGE_BYTES)
    const page = (range: Buffer, offset: number) => range.subarray(offset, offset + PAGE_BYTES)
    return offsets
      .filter(
        (offset) => device === null || cache === null || !page(device, offset).equals(page(cache, offset)),
      )
      .map((offset) => at + offset)
  }

  /**
   * Rewrites the pages that still differ. No batch may run meanwhile.
   * @returns the number of rewritten pages.
   */
  async repair(offsets: readonly number[]): Promise<number> {
    const rewritten: number[] = []
    const damage = (at: number, what: string) =>
      new DamagedRowError(`the disk ${what} the page at byte ${at} of the store`)
    for (const at of offsets) {
      if ((await this.differingPages(at, PAGE_BYTES)).length === 0) continue
      const page = await this.#read(this.#cached, at, PAGE_BYTES)
      if (page === null) throw damage(at, 'cannot read')
      await this.#cached.write(page, 0, page.length, at)
      rewritten.push(at)
    }
    // If the device refuses the write, the comparison below shows that.
    if (rewritten.length > 0) await this.#cached.datasync().catch(() => {})
    for (const at of rewritten)
      if ((await this.differingPages(at, PAGE_BYTES)).length > 0) throw damage(at, 'does not keep')
    return rewritten.length
  }

  /** Returns null if the device reports an error. Each of the two handles has its own half of the buffer. */
  async #read(file: FileHandle, at: number, bytes: number): Promise<Buffer | null> {
    const from = file === this.#direct ? 0 : STEP_BYTES
    try {
      const { bytesRead } = await file.read(this.#buffer, from, bytes, at)
      return this.#buffer.subarray(from, from + bytesRead)
    } catch (error) {
      // A direct read passes on the device's own error, such as ENODATA for a bad sector.
      if (hasErrorCode(error, 'EIO', 'ENODATA', 'EILSEQ')) return null
      throw error
    }
  }
}
