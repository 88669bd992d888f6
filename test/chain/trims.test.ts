/**
 * Tests the background steps that finish a large LTRIM, and what can happen between them.
 *
 * A large list is stored in parts, under reserved keys. A trim writes only a trim record, and background
 * steps delete the parts later. The invariant TrimUnseen says that a step changes nothing that a reader
 * can see.
 */
import { expect, test } from 'vitest'
import { writesForChangefeed } from '../../chain/extensions/changefeed/visible-writes.ts'
import { RESERVED_KEYS_START, TRIM_RECORD_KEY_PREFIX } from '../../protocol/collections.ts'
import { asChainId, asKey } from '../../protocol/ids.ts'
import { ALL_SLOTS } from '../../protocol/slots.ts'
import { checkNoLeakedCollectionParts } from '../../workbench/sim/rules/collection-parts.ts'
import { RedisHead } from '../support/redis-head.ts'

const limits = { backgroundItemsMax: 100 }
const NO_EXPIRY = 0
const numbers = (count: number) => Array.from({ length: count }, (_, i) => `${i}`)

/** Returns a head whose list `k` had 1,500 items. A committed trim has left the first one. */
function afterTrim(...requestsBeforeTrim: readonly string[][]): RedisHead {
  const head = new RedisHead(limits)
  head.send(['RPUSH', 'k', ...numbers(1500)], ...requestsBeforeTrim)
  head.send(['LTRIM', 'k', '0', '0'])
  head.commit()
  expect(head.keysIn(TRIM_RECORD_KEY_PREFIX)).toHaveLength(1)
  return head
}

/** Runs all background steps. Then checks the list's items, and that the trim has left nothing behind. */
function expectFinished(head: RedisHead, key: string, items: readonly string[]): void {
  head.finishBackgroundWork()
  expect(head.send(['LRANGE', key, '0', '-1'])).toEqual([items])
  expect(head.keysIn(TRIM_RECORD_KEY_PREFIX)).toEqual([])
  checkNoLeakedCollectionParts(head.store, 'the head')
}

test('TrimUnseen: a step spares the parts that an uncommitted push uses again', () => {
  const head = afterTrim()
  head.send(['RPUSH', 'k', ...numbers(200)])
  // The tick runs one step, which appends its entry while the push is still uncommitted.
  const seqOfPush = head.replica.log.last
  head.run({ type: 'tick' })
  expect(head.replica.log.last).toBe(seqOfPush + 1)
  expectFinished(head, 'k', ['0', ...numbers(200)])
})

test('TrimUnseen: the steps are small, and leave the version of the key alone', () => {
  const head = afterTrim()
  const before = head.store.get(asKey('k'))
  const entryCountBefore = head.entries.length
  head.finishBackgroundWork()
  expect(head.store.get(asKey('k'))).toEqual(before)
  const writesPerStep = head.entries.slice(entryCountBefore).map(({ writes }) => writes.length)
  expect(writesPerStep.length).toBeGreaterThan(1)
  // A step checks its budget only between two parts, so it may exceed the budget a little.
  expect(Math.max(...writesPerStep)).toBeLessThan(2 * limits.backgroundItemsMax)
  // Only the part with the remaining item is left.
  expect(head.keysIn(RESERVED_KEYS_START)).toHaveLength(1)
})

test('a new head finishes a trim that the old head has begun', () => {
  const oldHead = afterTrim()
  oldHead.run({ type: 'tick' }) // runs the first step
  oldHead.commit()

  // The new head starts with a copy of the old head's store, in which the trim is unfinished.
  const newHead = new RedisHead(limits)
  for (const { key, value } of oldHead.store.scan({ prefix: asKey(''), after: null, limit: 100 }))
    newHead.seed(key, NO_EXPIRY, value)
  expect(newHead.keysIn(TRIM_RECORD_KEY_PREFIX)).toHaveLength(1)
  expectFinished(newHead, 'k', ['0'])
})

test('a second trim, a copy and a rename leave no part behind', () => {
  const head = afterTrim()
  // LPUSH reverses its items, so the list ends with the new '0' and the old '0'.
  head.send(['LPUSH', 'k', ...numbers(1500)], ['LTRIM', 'k', '-2', '-1'])
  head.send(['COPY', 'k', 'copy'], ['RENAME', 'k', 'renamed'], ['RPUSH', 'k', 'new'])
  expectFinished(head, 'renamed', ['0', '0'])
  // The lists `copy`, `renamed` and the new `k` are small, so they are stored without parts.
  expect(head.keysIn(RESERVED_KEYS_START)).toEqual([])
})

test('a trimmed list that expires leaves nothing behind', () => {
  const head = afterTrim(['PEXPIRE', 'k', '10'])
  head.setClock(2000) // the clock began at 1,000 ms
  expectFinished(head, 'k', [])
  expect(head.keysIn(RESERVED_KEYS_START)).toEqual([])
})

test('the trim moves with its slot, and only the owner works on it', () => {
  const [source, target] = [afterTrim(), new RedisHead(limits, 'c1')]
  const moving = { number: 1, from: asChainId('c0'), to: asChainId('c1'), slots: ALL_SLOTS } as const
  source.configure({ moving })
  target.configure({ moving, slots: [] })
  // The heads exchange messages. The target copies the keys, but does not own their slots yet.
  for (let i = 0; i < 4; i++) {
    source.hear(target)
    target.hear(source)
  }

  // A tick runs no step at the target: the copied parts and the trim record stay.
  const copied = target.keysIn(RESERVED_KEYS_START)
  target.tick()
  expect(target.keysIn(RESERVED_KEYS_START)).toEqual(copied)
  expect(target.keysIn(TRIM_RECORD_KEY_PREFIX)).toHaveLength(1)

  // The target now owns all slots.
  target.configure({})
  expectFinished(target, 'k', ['0'])
})

test('the changefeed deletes every trimmed item, even if a transaction pushes and pops at its position', () => {
  const head = afterTrim()
  head.send(['RPUSH', 'k', ...numbers(200)], ['RPOP', 'k', '200'])
  expectFinished(head, 'k', ['0'])
  // Replay the changefeed, as a client would. It has one key for each item of the list.
  const clientKeys = new Set<string>()
  for (const { key, value } of head.entries.flatMap(({ writes }) => writesForChangefeed(writes))) {
    if (value === null) clientKeys.delete(key)
    else clientKeys.add(key)
  }
  expect(clientKeys.size).toBe(1)
})
