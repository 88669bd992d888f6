/**
 * Makes `toEqual` compare byte arrays quickly. By default, Vitest treats every index as a property, which
 * takes seconds for large values. It also makes a batch equal to the list of entries that it encodes.
 * vitest.config.ts runs this file before each test file.
 */
import { expect } from 'vitest'
import { EntryBatch } from '../../protocol/codec/entry-batch.ts'

/**
 * Returns true for two equal byte arrays of the same class. Every other case is left to Vitest, which
 * explains the difference.
 */
function sameBytes(one: unknown, other: unknown): true | undefined {
  if (!(one instanceof Uint8Array && other instanceof Uint8Array)) return undefined
  return one.constructor === other.constructor && Buffer.compare(one, other) === 0 ? true : undefined
}

/** Compares a batch by the entries that it stands for. */
function sameEntries(
  this: TesterContext,
  one: unknown,
  other: unknown,
  testers: Tester[],
): boolean | undefined {
  if (!isEntryBatch(one) && !isEntryBatch(other)) return undefined
  return this.equals(decoded(one), decoded(other), testers)
}

type Tester = Parameters<typeof expect.addEqualityTesters>[0][number]
type TesterContext = ThisParameterType<Tester>

const isEntryBatch = (value: unknown): value is EntryBatch => value instanceof EntryBatch
const decoded = (value: unknown): unknown => (isEntryBatch(value) ? value.toJSON() : value)

// Register the testers only once per process, because test files in one process share Vitest's equality
// testers.
const shared = globalThis as { comparesBytesAtOnce?: true }
if (shared.comparesBytesAtOnce === undefined) expect.addEqualityTesters([sameBytes, sameEntries])
shared.comparesBytesAtOnce = true
