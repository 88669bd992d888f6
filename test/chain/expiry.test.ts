/**
 * Tests expiry while slots move, and while very many keys expire at once. test/chain/scenarios has the other
 * cases.
 *
 * `head.seed` puts a key with an expiry time directly into the store. Keys with the hash tag `{go}` are in
 * the slot that moves. `target.hear(source)` delivers the source's messages to the target.
 */
import { describe, expect, test } from 'vitest'
import type { ProgramRunner } from '../../chain/extensions/programs/programs.ts'
import { SLOT_HANDOVER_KEY } from '../../chain/extensions/slots/slot-records.ts'
import type { SlotMove } from '../../protocol/chain-config.ts'
import { asChainId, asKey, asMillis, NEVER_EXPIRES } from '../../protocol/ids.ts'
import { SLOT_COUNT, slotOfKey } from '../../protocol/slots.ts'
import { LoneHead } from '../support/lone-head.ts'

const MOVING_SLOT = slotOfKey(asKey('{go}'))
const MOVE: SlotMove = {
  number: 1,
  from: asChainId('c0'),
  to: asChainId('c1'),
  slots: [[MOVING_SLOT, MOVING_SLOT]],
}
/** In a configuration, this says that move 1 between the chains c0 and c1 has ended. */
const MOVED = { number: 1, with: asChainId('c1') }
const OTHER_SLOTS = [
  [0, MOVING_SLOT - 1],
  [MOVING_SLOT + 1, SLOT_COUNT - 1],
] as const
const MANY = 10_000
/** The clock of a `LoneHead` starts at 1,000 ms, between these two times. */
const [PAST_MS, FUTURE_MS] = [500, 2000]

const get = (...keys: string[]) => ({ type: 'get', keys: keys.map(asKey) }) as const
const scan = (prefix: string, limit: number) =>
  ({ type: 'scan', prefix: asKey(prefix), after: null, limit }) as const

function seedMany(head: LoneHead, prefix: string, expiresAt: number): void {
  for (let i = 0; i < MANY; i++) head.seed(`${prefix}${i}`, expiresAt)
}

/**
 * Sets up a slot move just before its end, and returns the heads of both chains. The source chain has given
 * up the slot, and the target chain holds a full copy of its keys.
 */
function headsAfterHandover(seed: (source: LoneHead) => void): readonly [LoneHead, LoneHead] {
  const [source, target] = [new LoneHead(), new LoneHead({ chain: 'c1' })]
  seed(source)
  source.configure({ moving: { ...MOVE, handover: true } })
  target.configure({ moving: MOVE, slots: [] })
  for (let page = 0; page < 100 && target.replica.slots.completeMove === null; page++) {
    source.hear(target)
    target.hear(source)
  }
  expect(source.has(SLOT_HANDOVER_KEY)).toBe(true)
  expect(target.replica.slots.completeMove).not.toBeNull()
  return [source, target]
}

describe('the expiry of a key is not blocked by many expired keys of a moving slot', () => {
  test('if the chain has given up the slot', () => {
    const [source] = headsAfterHandover((head) => seedMany(head, '{go}', FUTURE_MS))
    source.seed('stays', FUTURE_MS + 1)
    source.setClock(FUTURE_MS + 1000)
    source.tick()
    expect(source.has('stays')).toBe(false)
    expect(source.store.keyCount).toEqual(MANY) // only the next owner may delete these
  })

  test('if the chain copies the slot', () => {
    const target = new LoneHead({ chain: 'c1' })
    target.configure({ moving: MOVE, slots: OTHER_SLOTS })
    seedMany(target, '{go}', PAST_MS)
    target.seed('stays', PAST_MS + 1)
    target.tick()
    expect(target.has('stays')).toBe(false)
    expect(target.store.keyCount).toEqual(MANY)
    // The chain that receives the slot does not own it yet. Until it does, it must not scan the copied keys
    // for expiry again at each tick.
    target.run({ type: 'tick' })
    expect(target.store.read.items).toBeLessThan(20)

    // Once it owns the slot, it deletes the expired keys.
    target.configure({ moved: MOVED })
    target.tick()
    expect(target.store.keyCount).toBe(0)
  })

  test('if the move has left those keys behind', () => {
    const source = new LoneHead()
    seedMany(source, '{go}', PAST_MS)
    source.seed('stays', PAST_MS + 1)
    source.configure({ moved: MOVED, slots: OTHER_SLOTS })
    source.run({ type: 'tick' })
    // Each commit lets the head take more steps of its background work.
    for (let i = 0; i < 4; i++) source.commit()
    expect(source.has('stays')).toBe(false)
    // The key did not wait for the keys of the moved slot: most of them are still there.
    expect(source.store.keyCount).toBeGreaterThan(MANY / 2)
  })
})

test('a key that expires while it is copied is deleted in both chains', () => {
  const [source, target] = [new LoneHead(), new LoneHead({ chain: 'c1' })]
  source.seed('{go}a', FUTURE_MS)
  source.configure({ moving: MOVE })
  target.configure({ moving: MOVE, slots: [] })
  source.hear(target)
  target.hear(source)
  expect(target.has('{go}a')).toBe(true)
  source.setClock(FUTURE_MS)
  source.tick()
  source.hear(target)
  target.hear(source)
  expect(source.has('{go}a')).toBe(false)
  expect(target.has('{go}a')).toBe(false)
})

test('ExpiryByHead: an expired key of a slot that was given up is not shown, and its next owner deletes it', () => {
  const [source, target] = headsAfterHandover((head) => head.seed('{go}a', FUTURE_MS))
  for (const head of [source, target]) head.setClock(FUTURE_MS)

  // The source may no longer delete the key, so the read waits until the move ends.
  source.read(get('{go}a'))
  for (let i = 0; i < 3; i++) {
    target.hear(source)
    source.hear(target)
  }
  expect(source.replies).toEqual([])
  expect(source.has('{go}a')).toBe(true)
  source.configure({ moved: MOVED, slots: OTHER_SLOTS })
  expect(source.replies).toMatchObject([{ code: 'WRONG_CHAIN' }])

  // The client asks the target, which now owns the slot.
  target.configure({ moved: MOVED, slots: MOVE.slots })
  target.read(get('{go}a'))
  target.commit()
  expect(target.replies).toMatchObject([{ values: [null] }])
})

test('keys that were given up expire when the move is taken back', () => {
  const [source] = headsAfterHandover((head) => head.seed('{go}a', FUTURE_MS))
  source.setClock(FUTURE_MS + 1000)
  source.tick()
  expect(source.has('{go}a')).toBe(true)
  // The move ends, and the source still has all slots.
  source.configure({ moved: MOVED })
  source.tick()
  expect(source.has('{go}a')).toBe(false)
})

test('a key expires even if its time was over before its write committed', () => {
  const head = new LoneHead()
  const expiry = { type: 'span', ms: asMillis(1) } as const
  head.write({ type: 'put', key: asKey('a'), value: new Uint8Array(1), expiry, condition: null })
  head.setClock(FUTURE_MS)
  head.tick(2)
  expect(head.replies).toMatchObject([{ type: 'written' }])
  expect(head.has('a')).toBe(false)
})

describe('while very many keys have expired', () => {
  const NAME = Uint8Array.of(7)
  const [LOCK_ABSENT, LOCK_PRESENT] = [Uint8Array.of(0), Uint8Array.of(1)]
  const readsLock: ProgramRunner = (_call, state) => ({
    writes: [],
    reply: state.newest(asKey('ann/lock')) === null ? LOCK_ABSENT : LOCK_PRESENT,
  })
  const call = { type: 'call', keys: [asKey('ann/lock')], payload: new Uint8Array(1) } as const

  test.each([
    ['a read', get('ann/lock', 'ann/name'), { values: [null, { value: NAME }] }],
    ['a scan', scan('ann/', 10), { keys: ['ann/name'], more: false }],
    ['a program', call, { values: [{ value: LOCK_ABSENT }] }],
  ])('ExpiryByHead: %s waits for the deletion of its own key only', (_name, command, answer) => {
    const head = new LoneHead({ programRunner: readsLock })
    seedMany(head, 'bulk/', PAST_MS)
    head.seed('ann/lock', PAST_MS + 1)
    head.seed('ann/name', NEVER_EXPIRES, NAME)
    head.read(command)
    expect(head.replies).toEqual([])
    head.commit()
    expect(head.replies).toMatchObject([answer])
    // Only `ann/lock` was deleted.
    expect(head.store.keyCount).toBe(MANY + 1)
  })

  test('a scan ends its page early, and does not wait for the deletion of all expired keys in its range', () => {
    const head = new LoneHead()
    seedMany(head, 'k/', PAST_MS)
    head.seed('k/0+') // this live key sorts directly after `k/0`
    head.read(scan('k/', 10))
    head.commit()
    expect(head.replies).toMatchObject([{ keys: ['k/0+'], more: true }])
  })

  test('a read of many expired keys needs several entries of deletions, and does not block a later read', () => {
    const head = new LoneHead({ limits: { backgroundItemsMax: 2 } })
    for (const key of 'abcdez') head.seed(key, PAST_MS)
    head.read(get(...'abcde'))
    head.read(get('z'))
    for (let i = 0; i < 3; i++) head.commit()
    // The read of one key is answered before the read of five.
    expect(head.replies).toMatchObject([{ values: [null] }, { values: [null, null, null, null, null] }])
    // Each entry deletes at most two keys. The second read's key comes before the rest of the first read's.
    expect(head.entries.map(({ writes }) => writes.map(({ key }) => key).join(''))).toEqual([
      'ab',
      'z',
      'cd',
      'e',
    ])
  })

  test('one tick deletes them all, and also a key that expired after them', () => {
    const head = new LoneHead()
    seedMany(head, 'bulk/', PAST_MS)
    head.seed('ann/lock', PAST_MS + 1)
    head.tick()
    expect(head.store.keyCount).toBe(0)
  })
})
