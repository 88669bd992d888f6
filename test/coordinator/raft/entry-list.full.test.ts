/** Compares the entry list with a plain array under random operations. */
import { describe, expect, test } from 'vitest'
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import { COMMANDS_PER_BUFFER, PackedLogEntryList } from '../../../coordinator/raft/entry-list.ts'
import { asLogIndex, asTerm } from '../../../coordinator/raft/ids.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

const ITERATIONS = 60
const BUFFER_ENTRIES = COMMANDS_PER_BUFFER

function entryAt(index: number, rng: Rng): LogEntry {
  const kind = rng.below(20)
  // The size of the command: none (a no-op), empty, small, or now and then too large to share a buffer with
  // other entries.
  const bytes = kind === 0 ? null : kind === 1 ? 0 : kind === 2 && rng.below(10) === 0 ? 2_000_000 : kind * 3
  const command = bytes === null ? null : new Uint8Array(bytes).fill(index)
  return { term: asTerm(1 + Math.floor(index / 100)), index: asLogIndex(index), command }
}

/** Shortens an entry for comparisons, because its command may have megabytes. */
const summarize = ({ term, index, command }: LogEntry) =>
  command === null ? [term, index] : [term, index, command.length, command[0], command.at(-1)]

test.each([1, 2, 3, 4])('an entry list behaves like an array: seed %i', (seed) => {
  const rng = new Rng(seed)
  const list = new PackedLogEntryList()
  let model: LogEntry[] = []
  let next = 1 + rng.below(1000)
  const returnedSlices: { readonly entries: LogEntry[]; readonly gists: unknown[] }[] = []
  for (let iteration = 0; iteration < ITERATIONS; iteration++) {
    const kind = rng.below(4)
    if (kind < 2)
      for (let count = rng.below(3 * BUFFER_ENTRIES); count > 0; count--, next++) {
        const entry = entryAt(next, rng)
        list.push(entry)
        model.push(entry)
      }
    else if (kind === 2) {
      const length = Math.max(0, model.length - rng.below(2 * BUFFER_ENTRIES))
      list.truncate(length)
      next -= model.length - length
      model.length = length
    } else {
      const count = rng.below(2 * BUFFER_ENTRIES)
      list.dropFirst(count)
      model = model.slice(count)
    }
    expect(list.length).toBe(model.length)
    const from = rng.below(model.length + 2)
    const to = from + rng.below(2 * BUFFER_ENTRIES)
    const entries = list.slice(from, to)
    expect(entries.map(summarize)).toEqual(model.slice(from, to).map(summarize))
    returnedSlices.push({ entries, gists: entries.map(summarize) })
    for (const position of [-1, 0, from, model.length - 1, model.length]) {
      expect(list.termAt(position)).toBe(model[position]?.term ?? null)
      const entry = list.at(position)
      expect(entry === null ? undefined : summarize(entry)).toEqual(
        model[position] && summarize(model[position]),
      )
    }
  }
  // Entries that the list returned earlier must be unchanged.
  for (const { entries, gists } of returnedSlices) expect(entries.map(summarize)).toEqual(gists)
})

describe('an empty list', () => {
  test('has nothing at any position', () => {
    const list = new PackedLogEntryList()
    list.truncate(0)
    list.dropFirst(5)
    expect(list.length).toBe(0)
    expect(list.at(0)).toBeNull()
    expect(list.termAt(0)).toBeNull()
    expect(list.slice(0, 9)).toEqual([])
  })
})
