import type { LogEntry } from './entry.ts'
import { asLogIndex, type LogIndex, type Term } from './ids.ts'

/** Number of consecutive log entries whose commands are stored together in one buffer, to save memory. */
export const COMMANDS_PER_BUFFER = 256
/**
 * A group of log entries with more bytes than this is not packed into one buffer. Packing saves only the
 * memory overhead of one object per entry, which matters little when the entries are large.
 */
const PACKED_BYTES_MAX = COMMANDS_PER_BUFFER * 4096

/**
 * The newest entries stay objects until this many newer ones exist, because they are still sent and applied.
 */
const UNPACKED_MIN = 2 * COMMANDS_PER_BUFFER

/** A run of consecutive entries whose commands are stored in one buffer. */
interface PackedRun {
  readonly terms: readonly Term[]
  /** End offset of each command in `bytes`, or `null` for a no-op. */
  readonly ends: readonly (number | null)[]
  readonly bytes: Uint8Array
}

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
   * The older entries, in runs of `COMMANDS_PER_BUFFER`. The first `#skipped` entries of the first
   * run have been deleted.
   */
  #runs: Run[] = []
  #skipped = 0
  /** The newest entries, as plain objects. */
  #newest: LogEntry[] = []
  #firstIndex = asLogIndex(0)

  get length(): number {
    return this.#runs.length * COMMANDS_PER_BUFFER - this.#skipped + this.#newest.length
  }

  push(entry: LogEntry): void {
    if (this.length === 0) this.#firstIndex = entry.index
    this.#newest.push(entry)
    if (this.#newest.length < UNPACKED_MIN + COMMANDS_PER_BUFFER) return
    this.#runs.push(packRun(this.#newest.slice(0, COMMANDS_PER_BUFFER)))
    this.#newest = this.#newest.slice(COMMANDS_PER_BUFFER)
  }

  /** Returns the entry at a position, or `null` if the position is outside the list. */
  at(position: number): LogEntry | null {
    if (position < 0) return null
    const offset = position + this.#skipped
    const run = this.#runs[Math.floor(offset / COMMANDS_PER_BUFFER)]
    if (run === undefined) return this.#newest[offset - this.#runs.length * COMMANDS_PER_BUFFER] ?? null
    return entryIn(run, offset % COMMANDS_PER_BUFFER, asLogIndex(this.#firstIndex + position))
  }

  /** Returns the term at a position. Cheaper than `at`. */
  termAt(position: number): Term | null {
    if (position < 0) return null
    const offset = position + this.#skipped
    const run = this.#runs[Math.floor(offset / COMMANDS_PER_BUFFER)]
    if (run === undefined) return this.#newest[offset - this.#runs.length * COMMANDS_PER_BUFFER]?.term ?? null
    const at = offset % COMMANDS_PER_BUFFER
    return ('terms' in run ? run.terms[at] : run[at]?.term) ?? null
  }

  /** Returns the entries at the positions [from, to), as far as the list holds them. */
  slice(from: number, to: number): LogEntry[] {
    const packedLength = this.length - this.#newest.length
    if (from >= packedLength) return this.#newest.slice(from - packedLength, Math.max(0, to - packedLength))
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
    const whole = Math.floor(offset / COMMANDS_PER_BUFFER)
    if (whole < this.#runs.length) {
      // The list now ends inside a packed group of entries. Turn the kept entries of that group back into
      // objects.
      this.#newest = this.slice(whole * COMMANDS_PER_BUFFER - this.#skipped, length)
      this.#runs.length = whole
      if (whole === 0) this.#skipped = 0
    } else
      this.#newest.length = Math.min(this.#newest.length, offset - this.#runs.length * COMMANDS_PER_BUFFER)
  }

  /** Drops the first `count` entries. */
  dropFirst(count: number): void {
    const dropped = Math.min(count, this.length)
    const offset = dropped + this.#skipped
    const runs = Math.min(Math.floor(offset / COMMANDS_PER_BUFFER), this.#runs.length)
    this.#firstIndex = asLogIndex(this.#firstIndex + dropped)
    this.#runs = this.#runs.slice(runs)
    if (this.#runs.length > 0) this.#skipped = offset - runs * COMMANDS_PER_BUFFER
    else {
      this.#newest = this.#newest.slice(offset - runs * COMMANDS_PER_BUFFER)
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
