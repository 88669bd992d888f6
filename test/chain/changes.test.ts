/**
 * Tests the changefeed of one replica: what it answers, when it waits, and what it stores for a waiting
 * request.
 */

import { describe, expect, test, vi } from 'vitest'
import type { ReplicaOutbox } from '../../chain/events.ts'
import { createReplica } from '../../chain/extensions/create-replica.ts'
import { step } from '../../chain/step.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import type { ChangefeedPage } from '../../protocol/commands.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asRequestId,
  asSeq,
  asServerId,
} from '../../protocol/ids.ts'

const incarnation = asIncarnation(1)
const n1 = asServerId('n1')

/** Creates the only member of a chain. Its writes are committed as soon as they are on its disk. */
function soleMember(
  limits: { changesPageBytes?: number; waitingReadsMax?: number; retainedBytesMax?: number } = {},
) {
  const replica = createReplica({
    chain: asChainId('c0'),
    self: n1,
    incarnation,
    store: new MemoryStore(),
    limits,
  })
  const replies = new Map<number, unknown>()
  const unwanted = new Set<number>()
  let rewrites = 0
  const out: ReplicaOutbox = {
    persist: (record) => {
      if (record.type === 'truncate' || record.type === 'reset') rewrites++
    },
    send: () => {},
    reply: (request, result) => replies.set(request, result),
    isWanted: (request) => !unwanted.has(request),
    report: () => {},
    flushStore: () => {},
    note: () => {},
  }
  const members = [{ server: n1, incarnation, serving: true, leaving: false }]
  const config = {
    chain: asChainId('c0'),
    epoch: asEpoch(1),
    members,
    joining: null,
    slots: [[0, 16_383]] as const,
  }
  step(replica, { type: 'config', config }, out)
  step(replica, { type: 'flush' }, out)
  let requests = 0
  const clock = (nowMs: number) =>
    step(replica, { type: 'clock', nowMs: asMillis(nowMs), wallMs: asMillis(1) }, out)
  return {
    replica,
    replies,
    unwanted,
    clock,
    tick: () => step(replica, { type: 'tick' }, out),
    lease: (untilMs: number) => step(replica, { type: 'lease', untilMs: asMillis(untilMs) }, out),
    put(key: string, text: string) {
      const expiry = { type: 'set', atWallMs: asMillis(0) } as const
      const command = {
        type: 'put',
        key: asKey(key),
        value: Buffer.from(text),
        expiry,
        condition: null,
      } as const
      step(
        replica,
        {
          type: 'write',
          request: asRequestId(++requests),
          owner: NON_USER_SESSION_OWNER,
          identity: null,
          command,
        },
        out,
      )
    },
    /** Makes all entries durable, and ends the current iteration of the replica's event loop. */
    commit() {
      step(replica, { type: 'durable', position: replica.log.lastPosition, rewrites }, out)
      step(replica, { type: 'flush' }, out)
    },
    changes(after: number | null, { prefix = '', limit = 100, waitMs = 1000, epoch = 0 } = {}): number {
      const position = after === null ? null : { epoch: asEpoch(epoch), seq: asSeq(after) }
      const command = {
        type: 'changes',
        prefix: asKey(prefix),
        after: position,
        limit,
        waitMs: asMillis(waitMs),
      } as const
      const request = asRequestId(++requests)
      step(replica, { type: 'changes', request, command }, out)
      return request
    },
    shown(request: number): string | null {
      const result = replies.get(request) as ChangefeedPage | { type: 'failure'; code: string } | undefined
      if (result === undefined) return null
      if (result.type === 'failure') return result.code
      const items = result.changes.map(
        ({ seq, key, value }) => `${seq}${key}${value === null ? '-' : Buffer.from(value)}`,
      )
      return `${items.join(' ')} next ${result.next.seq}`.trim()
    },
  }
}

describe('the change feed', () => {
  test('shows changes in order, and never before they are committed', () => {
    const one = soleMember()
    one.put('a', 'x')
    one.put('b', 'y')
    const early = one.changes(0)
    expect(one.shown(early)).toBeNull()
    one.commit()
    expect(one.shown(early)).toBe('1ax 2by next 2')
    expect(one.shown(one.changes(1))).toBe('2by next 2')
    one.lease(1_000) // the start of a watch is a strong read
    expect(one.shown(one.changes(null))).toBe('next 2')
    expect(one.shown(one.changes(0, { limit: 1 }))).toBe('1ax next 1')
    expect(one.shown(one.changes(0, { prefix: 'b' }))).toBe('2by next 2')
  })

  test('does not wake a watch for changes of other keys', () => {
    const one = soleMember()
    const waiting = one.changes(0, { prefix: 'z' })
    one.put('a', 'x')
    one.commit()
    expect(one.shown(waiting)).toBeNull()
    expect(one.replica.changefeed.waiting.active).toEqual([])
    one.put('z', '!')
    one.commit()
    expect(one.shown(waiting)).toBe('2z! next 2')
    expect(one.replica.changefeed.waiting.count).toBe(0)
  })

  test('shows changes page by page', () => {
    const one = soleMember({ changesPageBytes: 10 })
    for (const key of ['a', 'b', 'c']) one.put(key, '123456')
    one.commit()
    expect(one.shown(one.changes(0))).toBe('1a123456 2b123456 next 2')
    expect(one.shown(one.changes(2))).toBe('3c123456 next 3')
  })
})

test('reads only some thousand entries in an iteration, and answers all watches that ask for old changes', () => {
  const one = soleMember()
  const COUNT = 10_000
  for (let i = 0; i < COUNT; i++) one.put('a', '')
  one.commit()
  const entryAt = vi.spyOn(one.replica.log, 'entryAt')
  const greedy = Array.from({ length: 100 }, () => one.changes(0, { prefix: 'z' }))
  const other = one.changes(COUNT - 1)
  expect(entryAt.mock.calls.length).toBeLessThan(20_000)
  let iterations = 0
  for (; one.shown(other) === null && iterations < 1000; iterations++) {
    entryAt.mockClear()
    one.commit()
    expect(entryAt.mock.calls.length).toBeLessThan(20_000)
  }
  expect(one.shown(other)).toBe(`${COUNT}a next ${COUNT}`)
  expect(iterations).toBeLessThan(100)
  one.commit()
  one.clock(one.replica.limits.changesWaitMsMax)
  one.tick()
  expect(greedy.every((request) => /^next \d+$/.test(one.shown(request) ?? ''))).toBe(true)
})

test('thousands of watches that are behind share one pass over the log, and each gets its own changes', () => {
  const one = soleMember()
  for (let i = 0; i < 20_000; i++) one.put(i === 15_000 ? 'p7:k' : 'a', '')
  one.commit()
  const entryAt = vi.spyOn(one.replica.log, 'entryAt')
  const all = Array.from({ length: 2000 }, (_, i) => one.changes(i, { prefix: `p${(i + 1000) % 2000}:` }))
  for (let i = 0; i < 10; i++) one.commit()
  expect(one.replica.changefeed.waiting.active).toEqual([])
  expect(entryAt.mock.calls.length).toBeLessThan(50_000)
  expect(all.map(one.shown).filter((page) => page?.includes(':k'))).toEqual([
    expect.stringMatching(/^15001p7:k/),
  ])
})

test('a long wait ends before the position that the client knows is trimmed', () => {
  const one = soleMember({ retainedBytesMax: 3000 })
  const waiting = one.changes(0, { prefix: 'z', waitMs: 30_000 })
  for (let i = 0; i < 50; i++) one.put('a', 'x'.repeat(50))
  one.commit()
  one.clock(2000)
  one.tick()
  expect(one.shown(waiting)).toBe('next 50')
})

test('tells a watch that times out its new position, and forgets a watch whose client has gone', () => {
  const one = soleMember()
  const [waiting, gone] = [one.changes(0, { prefix: 'z', waitMs: 500 }), one.changes(0)]
  one.unwanted.add(gone)
  one.put('a', 'x')
  one.commit()
  expect(one.replica.changefeed.waiting.count).toBe(1)
  one.clock(499)
  one.tick()
  expect(one.shown(waiting)).toBeNull()
  one.clock(500)
  one.tick()
  expect(one.shown(waiting)).toBe('next 1')
  expect(one.replies.has(gone)).toBe(false)
  expect(one.replica.changefeed.waiting.count).toBe(0)
})

test('fails a watch if its position is trimmed, too many watches wait, or the replica loses its session', () => {
  const one = soleMember({ retainedBytesMax: 300, waitingReadsMax: 2 })
  for (let i = 0; i < 10; i++) one.put('k', 'x'.repeat(50))
  one.commit()
  expect(one.shown(one.changes(0))).toBe('POSITION_LOST')
  expect(one.shown(one.changes(9))).toMatch(/^10k/)
  const waiting = [one.changes(10), one.changes(99)]
  expect(one.shown(one.changes(10))).toBe('OVERLOADED')
  expect(one.shown(one.changes(10, { limit: 0 }))).not.toContain('next')
  step(
    one.replica,
    { type: 'session-lost' },
    { ...silent, reply: (request, result) => one.replies.set(request, result) },
  )
  expect(waiting.map(one.shown)).toEqual(['NOT_SERVING', 'NOT_SERVING'])
})

test('a position of a log that was set back since, by a restore or a reset, is lost', () => {
  const one = soleMember()
  one.put('a', 'x')
  one.commit()
  one.put('b', 'y')
  const withoutLease = one.changes(3)
  one.lease(1000)
  expect(one.shown(one.changes(3))).toBe('LOG_SET_BACK')
  const [committed, held] = [one.changes(1), one.changes(2)]
  one.commit()
  expect([withoutLease, committed, held].map(one.shown)).toEqual(['LOG_SET_BACK', '2by next 2', null])
  // A client resumes the changefeed after seq 1, and names the epoch in which it saw that entry. If the log
  // has an entry of another epoch at that seq, the client gets LOG_SET_BACK.
  expect([one.changes(1, { epoch: 1 }), one.changes(1, { epoch: 2 })].map(one.shown)).toEqual([
    '2by next 2',
    'LOG_SET_BACK',
  ])
  one.lease(2000)
  one.clock(1000)
  one.tick()
  expect([withoutLease, held].map(one.shown)).toEqual(['LOG_SET_BACK', 'next 2'])
})

test('an idle replica skips no changes for a position beyond its log, while it waits for its lease', () => {
  const one = soleMember()
  const request = one.changes(2)
  for (const key of ['a', 'b', 'c']) {
    one.put(key, 'x')
    one.commit()
  }
  one.tick()
  expect(one.shown(request)).toBe(null)
  one.lease(1000)
  one.tick()
  expect(one.shown(request)).toBe('LOG_SET_BACK')
})

test('if no lease comes and the log passes the position, the watch ends instead of being repeated', () => {
  const one = soleMember()
  const request = one.changes(2)
  for (const key of ['a', 'b', 'c']) {
    one.put(key, 'x')
    one.commit()
  }
  one.clock(10_000)
  one.tick()
  expect(one.shown(request)).toBe('LOG_SET_BACK')
})

test('a head that may have been removed sends the client elsewhere, if its own writes pass the position', () => {
  const one = soleMember()
  const request = one.changes(2, { epoch: 2 })
  for (const key of ['a', 'b', 'c']) one.put(key, 'x')
  one.clock(one.replica.limits.changesWaitMsMax)
  one.tick()
  expect(one.shown(request)).toBe('NOT_SERVING')
})

test('a replica without a lease does not say that nothing has changed', () => {
  const one = soleMember()
  one.lease(1500)
  const answerAt = (nowMs: number) => {
    const request = one.changes(0)
    one.clock(nowMs)
    one.tick()
    return one.shown(request)
  }
  expect(answerAt(1000)).toBe('next 0')
  expect(answerAt(2000)).toBe('NOT_SERVING')
})

const silent: ReplicaOutbox = {
  persist: () => {},
  send: () => {},
  reply: () => {},
  report: () => {},
  flushStore: () => {},
  note: () => {},
}
