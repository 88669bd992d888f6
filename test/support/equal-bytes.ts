/**
 * Makes `toEqual` compare byte arrays quickly. By default, Vitest treats every index as a property, which
 * takes seconds for large values. vitest.config.ts runs this file before each test file.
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

// Register `sameBytes` only once per process, because test files in one process share Vitest's equality
// testers.
const shared = globalThis as { comparesBytesAtOnce?: true }
if (shared.comparesBytesAtOnce === undefined) expect.addEqualityTesters([sameBytes])
shared.comparesBytesAtOnce = true
