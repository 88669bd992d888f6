import type { LogEntry } from './entry.ts'
import { asLogIndex, type LogIndex, type Term } from './ids.ts'

/** Older entries are grouped into *runs* of this many. The commands of a run share one buffer. */
export const ENTRIES_PER_RUN = 256
/**
 * A run of log entries with more bytes than this is not packed into one buffer. Packing saves only the
 * memory overhead of one object per entry, which matters little when the entries are large.
 */
const PACKED_BYTES_MAX = ENTRIES_PER_RUN * 4096

/** Packing leaves this many of the newest entries as objects, because they are still sent and applied. */
const UNPACKED_ENTRIES_MIN = 2 * ENTRIES_PER_RUN

/** A run of consecutive entries whose commands are stored in one buffer. */
interface PackedRun {
  readonly terms: readonly Term[]
  /** End offset of each command in `bytes`, or `null` for a no-op. */
  readonly ends: readonly (number | null)[]
  readonly bytes: Uint8Array
}

/** `ENTRIES_PER_RUN` consecutive entries. They stay objects if they exceed `PACKED_BYTES_MAX`. */
type Run = PackedRun | readonly LogEntry[]

/**
 * Consecutive log entries. They are accessed by *position*, which is 0 for the first entry of the list. The
 * newest entries are objects. Older entries are rarely read, and are packed into buffers. As objects they
 * would take three times the memory, and cause most of the garbage collector's work on a busy member.
 *
 * An entry that the list has returned is never modified.
 */
export class PackedLogEntryList {
  /** The older entries. */
  #runs: Run[] = []
  /**
   * How many entries at the start of the first run are dropped, but still stored. An entry's *raw position*
   * counts them too: it is the entry's position plus this number.
   */
  #droppedInFirstRun = 0
  /** The newest entries, as plain objects. */
  #newest: LogEntry[] = []
  /** The log index of the entry at position 0. */
  #firstIndex = asLogIndex(0)

  get length(): number {
    return this.#runs.length * ENTRIES_PER_RUN - this.#droppedInFirstRun + this.#newest.length
  }

  push(entry: LogEntry): void {
    if (this.length === 0) this.#firstIndex = entry.index
    this.#newest.push(entry)
    if (this.#newest.length < UNPACKED_ENTRIES_MIN + ENTRIES_PER_RUN) return
    this.#runs.push(packRun(this.#newest.slice(0, ENTRIES_PER_RUN)))
    this.#newest = this.#newest.slice(ENTRIES_PER_RUN)
  }

  /** Returns the entry at a position, or `null` if the position is outside the list. */
  at(position: number): LogEntry | null {
    if (position < 0) return null
    const rawPosition = position + this.#droppedInFirstRun
    const run = this.#runs[Math.floor(rawPosition / ENTRIES_PER_RUN)]
    if (run === undefined) return this.#newest[rawPosition - this.#runs.length * ENTRIES_PER_RUN] ?? null
    return entryInRun(run, rawPosition % ENTRIES_PER_RUN, asLogIndex(this.#firstIndex + position))
  }

  /** Returns the term at a position, or `null` outside the list. Unlike `at`, it creates no object. */
  termAt(position: number): Term | null {
    if (position < 0) return null
    const rawPosition = position + this.#droppedInFirstRun
    const run = this.#runs[Math.floor(rawPosition / ENTRIES_PER_RUN)]
    if (run === undefined)
      return this.#newest[rawPosition - this.#runs.length * ENTRIES_PER_RUN]?.term ?? null
    const indexInRun = rawPosition % ENTRIES_PER_RUN
    return ('terms' in run ? run.terms[indexInRun] : run[indexInRun]?.term) ?? null
  }

  /** Returns the entries at the positions [from, to), as far as the list holds them. */
  slice(from: number, to: number): LogEntry[] {
    const lengthInRuns = this.length - this.#newest.length
    if (from >= lengthInRuns) return this.#newest.slice(from - lengthInRuns, Math.max(0, to - lengthInRuns))
    const entries: LogEntry[] = []
    for (let position = Math.max(0, from); position < to; position++) {
      const entry = this.at(position)
      if (entry === null) break
      entries.push(entry)
    }
    return entries
  }

  /** Keeps the first `length` entries. */
  truncate(length: number): void {
    const rawPosition = Math.max(0, length) + this.#droppedInFirstRun
    const keptRuns = Math.floor(rawPosition / ENTRIES_PER_RUN)
    if (keptRuns < this.#runs.length) {
      // The list now ends inside a run. The kept entries of that run become the newest entries.
      this.#newest = this.slice(keptRuns * ENTRIES_PER_RUN - this.#droppedInFirstRun, length)
      this.#runs.length = keptRuns
      if (keptRuns === 0) this.#droppedInFirstRun = 0
    } else {
      this.#newest.length = Math.min(this.#newest.length, rawPosition - this.#runs.length * ENTRIES_PER_RUN)
    }
  }

  /** Drops the first `count` entries. */
  dropFirst(count: number): void {
    const dropped = Math.min(count, this.length)
    const rawPosition = dropped + this.#droppedInFirstRun
    const droppedRuns = Math.min(Math.floor(rawPosition / ENTRIES_PER_RUN), this.#runs.length)
    this.#firstIndex = asLogIndex(this.#firstIndex + dropped)
    this.#runs = this.#runs.slice(droppedRuns)
    if (this.#runs.length > 0) this.#droppedInFirstRun = rawPosition - droppedRuns * ENTRIES_PER_RUN
    else {
      this.#newest = this.#newest.slice(rawPosition - droppedRuns * ENTRIES_PER_RUN)
      this.#droppedInFirstRun = 0
    }
  }
}

function packRun(entries: readonly LogEntry[]): Run {
  let totalBytes = 0
  const ends = entries.map(({ command }) => {
    if (command === null) return null
    totalBytes += command.length
    return totalBytes
  })
  if (totalBytes > PACKED_BYTES_MAX) return entries
  const bytes = new Uint8Array(totalBytes)
  let end = 0
  for (const { command } of entries) {
    if (command === null) continue
    bytes.set(command, end)
    end += command.length
  }
  return { terms: entries.map(({ term }) => term), ends, bytes }
}

function entryInRun(run: Run, indexInRun: number, logIndex: LogIndex): LogEntry | null {
  if (!('terms' in run)) return run[indexInRun] ?? null
  const term = run.terms[indexInRun]
  if (term === undefined) return null
  const end = run.ends[indexInRun] ?? null
  const command = end === null ? null : run.bytes.subarray(commandStart(run, indexInRun), end)
  return { term, index: logIndex, command }
}

/**
 * Returns the offset at which an entry's command starts in the packed buffer. That is where the previous
 * command ends; no-op entries are skipped.
 */
function commandStart({ ends }: PackedRun, indexInRun: number): number {
  for (let earlier = indexInRun - 1; earlier >= 0; earlier--) {
    const end = ends[earlier] ?? null
    if (end !== null) return end
  }
  return 0
}
