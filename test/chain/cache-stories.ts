/**
 * Stories of a head whose clients cache keys and never return their delegations. A delegation lasts 1,000 ms.
 * test/mutants/stories.test.ts runs the stories, and the mutants of
 * workbench/sim/broken/client-cache-rules.ts must fail them.
 */

import assert from 'node:assert/strict'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import type { ExactlyOnceWriteId } from '../../protocol/client-messages.ts'
import { STRONG_READ_OPTIONS } from '../../protocol/commands.ts'
import { asChainId, asKey, asMillis, asRequestId } from '../../protocol/ids.ts'
import { slotOfKey } from '../../protocol/slots.ts'
import { LoneHead } from '../support/lone-head.ts'

/** Reads a key for a client that wants to cache it. @returns whether the client has got a delegation. */
function readAndCache(head: LoneHead, key: string, client = 'dead'): boolean {
  const command = { type: 'get', keys: [asKey(key)] } as const
  const holder = { client, call: 1 }
  head.run({ type: 'read', request: asRequestId(1), command, options: STRONG_READ_OPTIONS, holder })
  const reply = head.replies.pop()
  return reply?.type === 'values' && reply.delegation !== undefined
}

/** Sends the write with this number in session 1. Its value is that number. */
function put(head: LoneHead, number: number, order: { answeredBelow: number; after: number[] }): void {
  const identity = { session: 1, requestNumber: number, ...order } as unknown as ExactlyOnceWriteId
  const expiry = { type: 'set', atWallMs: asMillis(0) } as const
  const value = Uint8Array.of(number)
  const command = { type: 'put', key: asKey('k'), value, expiry, condition: null } as const
  head.run({ type: 'write', request: asRequestId(number), owner: NON_USER_SESSION_OWNER, identity, command })
}

function passTime(head: LoneHead, ms: number): void {
  head.setClock(head.replica.nowMs + ms)
  head.tick()
}

export const CACHE_STORIES = {
  async 'a script that writes another cached key in each run is not starved'() {
    let runs = 0
    const expiry = { type: 'set', atWallMs: asMillis(0) } as const
    const head = new LoneHead({
      programRunner: () => ({
        writes: [{ type: 'put', key: asKey(`k${runs++}`), value: Uint8Array.of(1), expiry }],
        reply: new Uint8Array(0),
      }),
    })
    readAndCache(head, 'k0')
    head.write({ type: 'call', keys: [asKey('declared')], payload: new Uint8Array(0) })
    assert.deepEqual(head.entries, [], 'the write of a cached, undeclared key must wait')
    for (let round = 0; round < 16; round++) {
      passTime(head, 250)
      readAndCache(head, `k${runs}`, `reader-${round}`)
    }
    assert.equal(head.entries.length, 1, `the script has run ${runs} times without an effect`)
    assert.ok(readAndCache(head, 'any'), 'the head must grant delegations again')
  },

  async 'a held write that its client has given up does not undo the next one'() {
    const head = new LoneHead()
    head.write({ type: 'open-session' })
    head.commit()
    readAndCache(head, 'k')
    put(head, 1, { answeredBelow: 1, after: [] })
    put(head, 2, { answeredBelow: 1, after: [1] })
    // With `answeredBelow: 3`, the client says that it no longer waits for the writes 1 and 2.
    put(head, 3, { answeredBelow: 3, after: [] })
    passTime(head, 1000)
    const values = head.entries.flatMap(({ writes }) => writes.map(({ value }) => value?.[0]))
    assert.deepEqual(values, [3], 'a write that was given up has taken effect')
  },

  async 'a move of slots is handed over only when no client caches their keys'() {
    const [source, target] = [new LoneHead(), new LoneHead({ chain: 'c1' })]
    const slot = slotOfKey(asKey('moves'))
    const moving = { number: 1, from: asChainId('c0'), to: asChainId('c1'), slots: [[slot, slot]] } as const
    assert.ok(readAndCache(source, 'moves'))
    source.configure({ moving })
    target.configure({ slots: [], moving })
    for (let round = 0; round < 10; round++) {
      source.hear(target)
      target.hear(source)
      source.tick()
    }
    assert.notEqual(source.replica.slots.caughtUp, null)
    assert.equal(source.replica.lastReport?.caughtUp, undefined, 'the handover is requested too early')
    assert.ok(!readAndCache(source, 'moves', 'alive'))
    passTime(source, 900)
    assert.ok(readAndCache(source, 'stays'))
    passTime(source, 100) // the delegation of `moves` expires
    assert.equal(source.replica.lastReport?.caughtUp, 1)
    source.configure({ moving: { ...moving, handover: true } })
    source.commit()
    assert.equal(source.replica.log.dirtyCount, 0, 'the handover must not wait for a key that stays')
  },
}
