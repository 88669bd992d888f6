import { asSeq, type Key, type Seq } from '../../../protocol/ids.ts'
import { PrefixIndex } from './prefix-index.ts'

interface TrackedPrefix {
  readonly prefix: Key
  /** `changes` has every committed entry after this seq that concerns the prefix. */
  sinceSeq: number
  /** Those entries, and when each has committed. The entries of one batch may be in any order. */
  changes: { readonly seq: Seq; readonly atMs: number }[]
  /** When `track` was last called for the prefix. */
  trackedAtMs: number
}

/** Changes and prefixes are kept for longer than a paced request waits. */
const KEEP_MS = 4_000
/** A prefix that is written more often than this gains little, because few entries can be skipped. */
const CHANGES_MAX = 2_048

/**
 * Knows which of the latest entries concern the prefixes of paced requests. Such a request waits for up to
 * 1.5 s, in which a busy chain commits tens of thousands of other entries. Each mirror would scan them all.
 */
export class RecentChanges {
  readonly #prefixes = new PrefixIndex<TrackedPrefix>()

  get isEmpty(): boolean {
    return this.#prefixes.size === 0
  }

  /** Begins or continues to track a prefix. From now on, `note` must be called for each committed write. */
  track(prefix: Key, commitSeq: Seq, nowMs: number): void {
    const known = this.#prefixes.get(prefix)
    if (known !== undefined) known.trackedAtMs = nowMs
    else this.#prefixes.add(prefix, { prefix, sinceSeq: commitSeq, changes: [], trackedAtMs: nowMs })
  }

  /** Notes a committed write. A null key stands for a slot move, which concerns all prefixes. */
  // Mutant: paced-page-skips-changes
  note(key: Key | null, seq: Seq, nowMs: number): void {
    for (const { changes } of key === null ? this.#prefixes.values() : this.#prefixes.matching(key))
      if (changes.at(-1)?.seq !== seq) changes.push({ seq, atMs: nowMs })
  }

  forgetOld(nowMs: number): void {
    for (const tracked of this.#prefixes.values()) {
      const { changes, prefix, trackedAtMs } = tracked
      if (nowMs - trackedAtMs > KEEP_MS) this.#prefixes.delete(prefix)
      const oldCount = changes.findLastIndex(({ atMs }) => nowMs - atMs > KEEP_MS) + 1
      for (const { seq } of changes.splice(0, Math.max(oldCount, changes.length - CHANGES_MAX)))
        tracked.sinceSeq = Math.max(tracked.sinceSeq, seq)
    }
  }

  /** Forgets all prefixes, because the log has been replaced. */
  clear(): void {
    for (const { prefix } of this.#prefixes.values()) this.#prefixes.delete(prefix)
  }

  /**
   * Returns a function that gives the next entry after a seq that may concern the prefix, or else `upTo`. Call
   * it with ascending seqs from `fromSeq` on. Returns null if the prefix is not tracked.
   */
  createSkipper(prefix: Key, fromSeq: Seq, upTo: Seq): ((seq: Seq) => Seq) | null {
    const tracked = this.#prefixes.get(prefix)
    if (tracked === undefined) return null
    const descending: Seq[] = []
    for (const { seq } of tracked.changes) if (seq > fromSeq) descending.push(seq)
    descending.sort((a, b) => b - a)
    return (seq) => {
      if (seq < tracked.sinceSeq) return asSeq(seq + 1)
      while ((descending.at(-1) ?? Infinity) <= seq) descending.pop()
      return descending.at(-1) ?? upTo
    }
  }
}
