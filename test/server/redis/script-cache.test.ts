/**
 * Tests the script cache, in which a server finds scripts by their hash. EVAL adds a script with
 * `addEvaluated`, and SCRIPT LOAD adds one with `load`.
 */
import { expect, test } from 'vitest'
import { ScriptCache } from '../../../server/redis/programs/script-cache.ts'
import { sha1 } from '../../../server/redis/programs/sha1.ts'

const SCRIPT_BYTES = 1000
/** The cache adds this to the length of each script. */
const OVERHEAD_BYTES = 256
const LIMITS = { evaluatedBytesMax: 10 * SCRIPT_BYTES, loadedBytesMax: 10 * SCRIPT_BYTES }
/** Returns a script that takes `SCRIPT_BYTES` in the cache. */
const script = (number: number) => `return ${number}`.padEnd(SCRIPT_BYTES - OVERHEAD_BYTES)
const hashOf = (source: string) => sha1(Buffer.from(source))

test('EVAL evicts only scripts that came with EVAL, and never loaded ones', () => {
  const scripts = new ScriptCache(LIMITS)
  // Script 0 comes with EVAL before it is loaded, and script 1 only afterwards.
  scripts.addEvaluated(script(0))
  const hashes = [scripts.load(script(0), 'ann'), scripts.load(script(1), 'ann')]
  for (let i = 0; i < 100; i++) scripts.addEvaluated(script(i))
  expect(hashes.map((hash) => scripts.sourceOf(hash))).toEqual([script(0), script(1)])
  // Only the newest ten scripts of EVAL fit, which are 90 to 99.
  expect(scripts.sourceOf(hashOf(script(89)))).toBeUndefined()
  expect(scripts.sourceOf(hashOf(script(90)))).toBe(script(90))
})

/** Returns a cache in which ann has loaded the scripts 0 to 4. That is her quota: half of the limit. */
function cacheFilledByAnn(): ScriptCache {
  const scripts = new ScriptCache(LIMITS)
  for (let i = 0; i < 5; i++) scripts.load(script(i), 'ann')
  return scripts
}

test('a user who loads too much gets an error, and leaves room for others', () => {
  const scripts = cacheFilledByAnn()
  expect(() => scripts.load(script(5), 'ann')).toThrow(
    'OOM the loaded scripts of this user may have 5000 bytes',
  )
  expect(scripts.load(script(5), 'bob')).toBe(hashOf(script(5)))
})

test('loading a script again needs no room', () => {
  expect(cacheFilledByAnn().load(script(4), 'ann')).toBe(hashOf(script(4)))
})

test('a flush forgets the loaded scripts, and gives their user the whole quota back', () => {
  const scripts = cacheFilledByAnn()
  scripts.flush()
  expect(scripts.sourceOf(hashOf(script(0)))).toBeUndefined()
  for (let i = 5; i < 10; i++) expect(scripts.load(script(i), 'ann')).toBe(hashOf(script(i)))
})
