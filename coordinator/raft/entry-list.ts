import type { LogEntry } from './entry.ts'
import { asLogIndex, type LogIndex, type Term } from './ids.ts'

/** Number of consecutive log entries whose commands are stored together in one buffer, to save memory. */
export const ENTRIES_PER_RUN = 256
/**
 * A run of log entries with more bytes than this is not packed into one buffer. Packing saves only the
 * memory overhead of one object per entry, which matters little when the entries are large.
 */
const PACKED_BYTES_MAX = ENTRIES_PER_RUN * 4096

/**
 * At least this many of the newest entries stay objects, because they are still being sent and applied.
 */
const UNPACKED_MIN = 2 * ENTRIES_PER_RUN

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
 * Consecutive log entries, accessed by position. The newest entries are objects. Older entries are rarely
 * read, and are packed into buffers. As objects they would take three times the memory, and cause most of the
 * garbage collector's work on a busy member.
 *
 * An entry that the list has returned is never modified.
 */
export class PackedLogEntryList {
  /**
   * The older entries, in runs of `ENTRIES_PER_RUN`. The first `#skipped` entries of the first
   * run have been deleted.
   */
  #runs: Run[] = []
  #skipped = 0
  /** The newest entries, as plain objects. */
  #newest: LogEntry[] = []
  #firstIndex = asLogIndex(0)

  get length(): number {
    return this.#runs.length * ENTRIES_PER_RUN - this.#skipped + this.#newest.length
  }

  push(entry: LogEntry): void {
    if (this.length === 0) this.#firstIndex = entry.index
    this.#newest.push(entry)
    if (this.#newest.length < UNPACKED_MIN + ENTRIES_PER_RUN) return
    this.#runs.push(packRun(this.#newest.slice(0, ENTRIES_PER_RUN)))
    this.#newest = this.#newest.slice(ENTRIES_PER_RUN)
  }

  /** Returns the entry at a position, or `null` if the position is outside the list. */
  at(position: number): LogEntry | null {
    if (position < 0) return null
    const offset = position + this.#skipped
    const run = this.#runs[Math.floor(offset / ENTRIES_PER_RUN)]
    if (run === undefined) return this.#newest[offset - this.#runs.length * ENTRIES_PER_RUN] ?? null
    return entryIn(run, offset % ENTRIES_PER_RUN, asLogIndex(this.#firstIndex + position))
  }

  /** Returns the term at a position. Cheaper than `at`. */
  termAt(position: number): Term | null {
    if (position < 0) return null
    const offset = position + this.#skipped
    const run = this.#runs[Math.floor(offset / ENTRIES_PER_RUN)]
    if (run === undefined) return this.#newest[offset - this.#runs.length * ENTRIES_PER_RUN]?.term ?? null
    const at = offset % ENTRIES_PER_RUN
    return ('terms' in run ? run.terms[at] : run[at]?.term) ?? null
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
    const offset = Math.max(0, length) + this.#skipped
    const keptRuns = Math.floor(offset / ENTRIES_PER_RUN)
    if (keptRuns < this.#runs.length) {
      // The list now ends inside a packed run of entries. Turn the kept entries of that run back into
      // objects.
      this.#newest = this.slice(keptRuns * ENTRIES_PER_RUN - this.#skipped, length)
      this.#runs.length = keptRuns
      if (keptRuns === 0) this.#skipped = 0
    } else this.#newest.length = Math.min(this.#newest.length, offset - this.#runs.length * ENTRIES_PER_RUN)
  }

  /** Drops the first `count` entries. */
  dropFirst(count: number): void {
    const dropped = Math.min(count, this.length)
    const offset = dropped + this.#skipped
    const droppedRuns = Math.min(Math.floor(offset / ENTRIES_PER_RUN), this.#runs.length)
    this.#firstIndex = asLogIndex(this.#firstIndex + dropped)
    this.#runs = this.#runs.slice(droppedRuns)
    if (this.#runs.length > 0) this.#skipped = offset - droppedRuns * ENTRIES_PER_RUN
    else {
      this.#newest = this.#newest.slice(offset - droppedRuns * ENTRIES_PER_RUN)
      this.#skipped = 0
    }
  }
}

function packRun(entries: readonly LogEntry[]): Run {
  let length = 0
  const ends = entries.map(({ command }) => {
    if (command === null) return null
    length += command.length
    return length
  })
  if (length > PACKED_BYTES_MAX) return entries
  const bytes = new Uint8Array(length)
  let end = 0
  for (const { command } of entries) {
    if (command === null) continue
    bytes.set(command, end)
    end += command.length
  }
  return { terms: entries.map(({ term }) => term), ends, bytes }
}

function entryIn(run: Run, at: number, index: LogIndex): LogEntry | null {
  if (!('terms' in run)) return run[at] ?? null
  const term = run.terms[at]
  if (term === undefined) return null
  const end = run.ends[at] ?? null
  return { term, index, command: end === null ? null : run.bytes.subarray(startOf(run, at), end) }
}

/**
 * Returns the offset at which an entry's command starts in the packed buffer. That is where the previous
 * command ends; no-op entries are skipped.
 */
function startOf({ ends }: PackedRun, at: number): number {
  for (let before = at - 1; before >= 0; before--) {
    const end = ends[before] ?? null
    if (end !== null) return end
  }
  return 0
}
