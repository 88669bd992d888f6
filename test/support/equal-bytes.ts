/**
 * Lets `toEqual` compare bytes in one call. Vitest itself makes a property name of every index, which takes
 * seconds for large values. vitest.config.ts runs this file before each test file.
 */
import { expect } from 'vitest'

/** Knows only that two arrays of one class are equal. Vitest decides everything else, and tells why. */
function sameBytes(one: unknown, other: unknown): true | undefined {
  if (!(one instanceof Uint8Array && other instanceof Uint8Array)) return undefined
  return one.constructor === other.constructor && Buffer.compare(one, other) === 0 ? true : undefined
}

// Test files that share a process also share its testers, so the first file adds this one for all of them.
const shared = globalThis as { comparesBytesAtOnce?: true }
if (shared.comparesBytesAtOnce === undefined) expect.addEqualityTesters([sameBytes])
shared.comparesBytesAtOnce = true
