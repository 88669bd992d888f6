/**
 * Keeps the items of a mirror in the byte order of their names, as short sorted runs. It differs from `SortedList` in how it
 * searches. Among many names, nearly each comparison of two strings misses the CPU's caches. So a run keeps the
 * four bytes of each name that follow their common prefix, its *head*, in one typed array, and compares two
 * strings only if their heads are equal.
 *
 * All indexes in this file are within bounds. The casts only remove `undefined` from the type of an element.
 */
import { commonPrefixOf, type KeyRange } from '../key-range.ts'
import type { MirrorItem } from './item.ts'

export interface NamedItem {
  readonly name: string
  readonly item: MirrorItem
}

interface Run {
  /** At least one name, and at most `RUN_NAMES_MAX`. */
  readonly names: string[]
  readonly items: MirrorItem[]
  /** All names of the run begin with this. */
  readonly prefix: string
  readonly heads: Uint32Array
}

const RUN_NAMES_MAX = 512
const HEAD_BYTES = 4

export class NameIndex {
  readonly #runs: Run[] = []
  /** For each run, a name that is not after its first one, and is after all names of the run before. */
  readonly #starts: string[] = []

  /** Adds an item, or replaces the one with this name. */
  set(name: string, item: MirrorItem): void {
    const runIndex = this.#runIndexOf(name)
    const run = this.#runs[runIndex]
    if (run === undefined) return this.#replaceRun(0, newRun([name], [item]))
    const { names, items, heads, prefix } = run
    const index = countUpTo(run, name)
    if (index > 0 && names[index - 1] === name) return void items.splice(index - 1, 1, item)
    names.splice(index, 0, name)
    items.splice(index, 0, item)
    if (names.length > RUN_NAMES_MAX) {
      // A snapshot adds names in order. Its runs stay full if only the last name is split off.
      const isLast = index === RUN_NAMES_MAX && runIndex === this.#runs.length - 1
      const middle = isLast ? RUN_NAMES_MAX : RUN_NAMES_MAX / 2
      const first = newRun(names.slice(0, middle), items.slice(0, middle))
      return this.#replaceRun(runIndex, first, newRun(names.slice(middle), items.slice(middle)))
    }
    if (!name.startsWith(prefix)) return this.#replaceRun(runIndex, newRun(names, items))
    if (index === 0) this.#starts[runIndex] = name
    heads.copyWithin(index + 1, index, names.length - 1)
    heads[index] = headOf(name, prefix.length)
  }

  /** Deletes a name, which must be in the index. */
  delete(name: string): void {
    const runIndex = this.#runIndexOf(name)
    const run = this.#runs[runIndex] as Run
    const index = countUpTo(run, name) - 1
    run.heads.copyWithin(index, index + 1, run.names.length)
    run.names.splice(index, 1)
    run.items.splice(index, 1)
    if (run.names.length === 0) this.#replaceRun(runIndex)
  }

  /** Returns the item with the greatest name that is not greater than this one. */
  atOrBefore(name: string): NamedItem | undefined {
    const runIndex = this.#runIndexOf(name)
    let run = this.#runs[runIndex]
    let count = run === undefined ? 0 : countUpTo(run, name)
    if (count === 0) {
      run = this.#runs[runIndex - 1]
      count = run?.names.length ?? 0
    }
    return run && { name: run.names[count - 1] as string, item: run.items[count - 1] as MirrorItem }
  }

  /** Yields the names of a range in byte order, or in reverse. No name may be added or deleted meanwhile. */
  *namesIn({ start, end }: KeyRange, isReversed = false): Generator<string, void> {
    const step = isReversed ? -1 : 1
    for (let at = this.#runIndexOf(isReversed ? end : start); at >= 0 && at < this.#runs.length; at += step) {
      const run = this.#runs[at] as Run
      const [from, to] = [countBefore(run, start), countBefore(run, end)]
      for (let i = isReversed ? to - 1 : from; i >= from && i < to; i += step) yield run.names[i] as string
      if (isReversed ? from > 0 : to < run.names.length) return
    }
  }

  /** Returns the last run that starts at or before the name, or else the first one. */
  #runIndexOf(name: string): number {
    const starts = this.#starts
    let low = 0
    for (let high = starts.length - 1; low < high;) {
      const middle = (low + high + 1) >>> 1
      if ((starts[middle] as string) <= name) low = middle
      else high = middle - 1
    }
    return low
  }

  #replaceRun(runIndex: number, ...runs: Run[]): void {
    this.#runs.splice(runIndex, 1, ...runs)
    this.#starts.splice(runIndex, 1, ...runs.map(({ names }) => names[0] as string))
  }
}

function newRun(names: string[], items: MirrorItem[]): Run {
  const prefix = commonPrefixOf({ start: names[0] as string, end: names.at(-1) as string })
  const heads = new Uint32Array(RUN_NAMES_MAX)
  for (const [index, name] of names.entries()) heads[index] = headOf(name, prefix.length)
  return { names, items, prefix, heads }
}

/** Returns a number that is never smaller for a greater name. The end of a range may have a character above 255. */
function headOf(name: string, from: number): number {
  let head = 0
  let isBeyond = false
  for (let at = from; at < from + HEAD_BYTES; at++) {
    const code = at < name.length ? name.charCodeAt(at) : 0
    isBeyond ||= code > 0xff
    head = head * 256 + (isBeyond ? 0xff : code)
  }
  return head
}

/** Counts the names of a run that are not greater than this one. */
function countUpTo({ names, prefix, heads }: Run, name: string): number {
  if (!name.startsWith(prefix)) return name < prefix ? 0 : names.length
  const head = headOf(name, prefix.length)
  let low = 0
  for (let high = names.length; low < high;) {
    const middle = (low + high) >>> 1
    const other = heads[middle] as number
    if (other < head || (other === head && (names[middle] as string) <= name)) low = middle + 1
    else high = middle
  }
  return low
}

function countBefore(run: Run, name: string): number {
  const count = countUpTo(run, name)
  return count > 0 && run.names[count - 1] === name ? count - 1 : count
}
