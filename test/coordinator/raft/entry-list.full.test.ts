/** Compares the entry list with a plain array under random operations. */
import { describe, expect, test } from 'vitest'
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import { ENTRIES_PER_RUN, PackedLogEntryList } from '../../../coordinator/raft/entry-list.ts'
import { asLogIndex, asTerm } from '../../../coordinator/raft/ids.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

const OPERATION_COUNT = 60
const TOO_LARGE_TO_SHARE_A_BUFFER = 2_000_000

/** Draws the size of a command. Most are small, and `null` stands for a no-op. */
function randomCommandBytes(rng: Rng): number | null {
  const draw = rng.below(20)
  if (draw === 0) return null
  if (draw === 1) return 0
  if (draw === 2 && rng.below(10) === 0) return TOO_LARGE_TO_SHARE_A_BUFFER
  return draw * 3
}

function entryAt(index: number, rng: Rng): LogEntry {
  const bytes = randomCommandBytes(rng)
  const command = bytes === null ? null : new Uint8Array(bytes).fill(index)
  return { term: asTerm(1 + Math.floor(index / 100)), index: asLogIndex(index), command }
}

/** Shortens an entry for comparisons, because its command may have megabytes. */
const summarize = ({ term, index, command }: LogEntry) => ({
  term,
  index,
  command:
    command === null ? null : { bytes: command.length, firstByte: command[0], lastByte: command.at(-1) },
})

function expectSameEntries(
  list: PackedLogEntryList,
  model: readonly LogEntry[],
  positions: readonly number[],
): void {
  for (const position of positions) {
    const expected = model[position] ?? null
    expect(list.termAt(position)).toBe(expected?.term ?? null)
    const entry = list.at(position)
    expect(entry && summarize(entry)).toEqual(expected && summarize(expected))
  }
}

test.each([1, 2, 3, 4])('an entry list behaves like an array: seed %i', (seed) => {
  const rng = new Rng(seed)
  const list = new PackedLogEntryList()
  let model: LogEntry[] = []
  let nextIndex = 1 + rng.below(1000)

  const append = () => {
    const count = rng.below(3 * ENTRIES_PER_RUN)
    for (let i = 0; i < count; i++) {
      const entry = entryAt(nextIndex + i, rng)
      list.push(entry)
      model.push(entry)
    }
    nextIndex += count
  }
  const truncate = () => {
    const length = Math.max(0, model.length - rng.below(2 * ENTRIES_PER_RUN))
    list.truncate(length)
    nextIndex -= model.length - length
    model.length = length
  }
  const dropFirst = () => {
    const count = rng.below(2 * ENTRIES_PER_RUN)
    list.dropFirst(count)
    model = model.slice(count)
  }
  // Half of the operations are appends, so that the list grows.
  const operations = [append, append, truncate, dropFirst]

  const returnedSlices: { readonly entries: LogEntry[]; readonly summaries: unknown[] }[] = []
  for (let n = 0; n < OPERATION_COUNT; n++) {
    operations[rng.below(operations.length)]?.()

    expect(list.length).toBe(model.length)
    const from = rng.below(model.length + 2)
    const to = from + rng.below(2 * ENTRIES_PER_RUN)
    const entries = list.slice(from, to)
    expect(entries.map(summarize)).toEqual(model.slice(from, to).map(summarize))
    returnedSlices.push({ entries, summaries: entries.map(summarize) })
    expectSameEntries(list, model, [-1, 0, from, model.length - 1, model.length])
  }

  // Entries that the list returned earlier must be unchanged.
  for (const { entries, summaries } of returnedSlices) expect(entries.map(summarize)).toEqual(summaries)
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
