/**
 * Lets `toEqual` compare bytes in one call. Vitest itself makes a property name of every index, which takes
 * seconds for large values. vitest.config.ts runs this file before each test file.
 */
import { expect } from 'vitest'

/**
 * Returns true for two equal byte arrays of the same class. Every other case is left to Vitest, which
 * explains the difference.
 */
function sameBytes(one: unknown, other: unknown): true | undefined {
  if (!(one instanceof Uint8Array && other instanceof Uint8Array)) return undefined
  return one.constructor === other.constructor && Buffer.compare(one, other) === 0 ? true : undefined
}

// Test files that share a process also share its testers, so the first file adds this one for all of them.
const shared = globalThis as { comparesBytesAtOnce?: true }
if (shared.comparesBytesAtOnce === undefined) expect.addEqualityTesters([sameBytes])
shared.comparesBytesAtOnce = true
