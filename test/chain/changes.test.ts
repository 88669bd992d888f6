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
    /** Asks for the changes after the seq `after`, or from now on if it is null. Returns the request's id. */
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
    /**
     * Returns the answer as text, its error code, or null while the request waits. `1ax 2by next 2` means
     * that seq 1 set the key `a` to `x`, seq 2 set `b` to `y`, and the next request continues after seq 2.
     */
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
    const member = soleMember()
    member.put('a', 'x')
    member.put('b', 'y')
    const early = member.changes(0)
    expect(member.shown(early)).toBeNull()
    member.commit()
    expect(member.shown(early)).toBe('1ax 2by next 2')
    expect(member.shown(member.changes(1))).toBe('2by next 2')
    member.lease(1_000) // the start of a watch is a strong read
    expect(member.shown(member.changes(null))).toBe('next 2')
    expect(member.shown(member.changes(0, { limit: 1 }))).toBe('1ax next 1')
    expect(member.shown(member.changes(0, { prefix: 'b' }))).toBe('2by next 2')
  })

  test('does not wake a watch for changes of other keys', () => {
    const member = soleMember()
    const waiting = member.changes(0, { prefix: 'z' })
    member.put('a', 'x')
    member.commit()
    expect(member.shown(waiting)).toBeNull()
    expect(member.replica.changefeed.waiting.active).toEqual([])
    member.put('z', '!')
    member.commit()
    expect(member.shown(waiting)).toBe('2z! next 2')
    expect(member.replica.changefeed.waiting.count).toBe(0)
  })

  test('shows changes page by page', () => {
    const member = soleMember({ changesPageBytes: 10 })
    for (const key of ['a', 'b', 'c']) member.put(key, '123456')
    member.commit()
    expect(member.shown(member.changes(0))).toBe('1a123456 2b123456 next 2')
    expect(member.shown(member.changes(2))).toBe('3c123456 next 3')
  })
})

test('reads a bounded number of entries per iteration, and answers all watches that ask for old changes', () => {
  const member = soleMember()
  const COUNT = 10_000
  for (let i = 0; i < COUNT; i++) member.put('a', '')
  member.commit()
  const entryAt = vi.spyOn(member.replica.log, 'entryAt')
  const watchesFromStart = Array.from({ length: 100 }, () => member.changes(0, { prefix: 'z' }))
  const other = member.changes(COUNT - 1)
  expect(entryAt.mock.calls.length).toBeLessThan(20_000)
  let iterations = 0
  for (; member.shown(other) === null && iterations < 1000; iterations++) {
    entryAt.mockClear()
    member.commit()
    expect(entryAt.mock.calls.length).toBeLessThan(20_000)
  }
  expect(member.shown(other)).toBe(`${COUNT}a next ${COUNT}`)
  expect(iterations).toBeLessThan(100)
  member.commit()
  member.clock(member.replica.limits.changesWaitMsMax)
  member.tick()
  expect(watchesFromStart.every((request) => /^next \d+$/.test(member.shown(request) ?? ''))).toBe(true)
})

test('thousands of watches that are behind share one pass over the log, and each gets its own changes', () => {
  const member = soleMember()
  for (let i = 0; i < 20_000; i++) member.put(i === 15_000 ? 'p7:k' : 'a', '')
  member.commit()
  const entryAt = vi.spyOn(member.replica.log, 'entryAt')
  const all = Array.from({ length: 2000 }, (_, i) => member.changes(i, { prefix: `p${(i + 1000) % 2000}:` }))
  for (let i = 0; i < 10; i++) member.commit()
  expect(member.replica.changefeed.waiting.active).toEqual([])
  expect(entryAt.mock.calls.length).toBeLessThan(50_000)
  expect(all.map(member.shown).filter((page) => page?.includes(':k'))).toEqual([
    expect.stringMatching(/^15001p7:k/),
  ])
})

test('a long wait ends before the position that the client knows is trimmed', () => {
  const member = soleMember({ retainedBytesMax: 3000 })
  const waiting = member.changes(0, { prefix: 'z', waitMs: 30_000 })
  for (let i = 0; i < 50; i++) member.put('a', 'x'.repeat(50))
  member.commit()
  member.clock(2000)
  member.tick()
  expect(member.shown(waiting)).toBe('next 50')
})

test('tells a watch that times out its new position, and forgets a watch whose client has gone', () => {
  const member = soleMember()
  const [waiting, gone] = [member.changes(0, { prefix: 'z', waitMs: 500 }), member.changes(0)]
  member.unwanted.add(gone)
  member.put('a', 'x')
  member.commit()
  expect(member.replica.changefeed.waiting.count).toBe(1)
  member.clock(499)
  member.tick()
  expect(member.shown(waiting)).toBeNull()
  member.clock(500)
  member.tick()
  expect(member.shown(waiting)).toBe('next 1')
  expect(member.replies.has(gone)).toBe(false)
  expect(member.replica.changefeed.waiting.count).toBe(0)
})

test('fails a watch if its position is trimmed, too many watches wait, or the replica loses its session', () => {
  const member = soleMember({ retainedBytesMax: 300, waitingReadsMax: 2 })
  for (let i = 0; i < 10; i++) member.put('k', 'x'.repeat(50))
  member.commit()
  expect(member.shown(member.changes(0))).toBe('POSITION_LOST')
  expect(member.shown(member.changes(9))).toMatch(/^10k/)
  const waiting = [member.changes(10), member.changes(99)]
  expect(member.shown(member.changes(10))).toBe('OVERLOADED')
  expect(member.shown(member.changes(10, { limit: 0 }))).not.toContain('next')
  step(
    member.replica,
    { type: 'session-lost' },
    { ...silentOutbox, reply: (request, result) => member.replies.set(request, result) },
  )
  expect(waiting.map(member.shown)).toEqual(['NOT_SERVING', 'NOT_SERVING'])
})

test('a watch fails with LOG_SET_BACK if a restore or a reset has removed its position from the log', () => {
  const member = soleMember()
  member.put('a', 'x')
  member.commit()
  member.put('b', 'y')
  const withoutLease = member.changes(3)
  member.lease(1000)
  expect(member.shown(member.changes(3))).toBe('LOG_SET_BACK')
  const [committed, held] = [member.changes(1), member.changes(2)]
  member.commit()
  expect([withoutLease, committed, held].map(member.shown)).toEqual(['LOG_SET_BACK', '2by next 2', null])
  // A client resumes the changefeed after seq 1, and names the epoch in which it saw that entry. If the log
  // has an entry of another epoch at that seq, the client gets LOG_SET_BACK.
  expect([member.changes(1, { epoch: 1 }), member.changes(1, { epoch: 2 })].map(member.shown)).toEqual([
    '2by next 2',
    'LOG_SET_BACK',
  ])
  member.lease(2000)
  member.clock(1000)
  member.tick()
  expect([withoutLease, held].map(member.shown)).toEqual(['LOG_SET_BACK', 'next 2'])
})

test('an idle replica skips no changes for a position beyond its log, while it waits for its lease', () => {
  const member = soleMember()
  const request = member.changes(2)
  for (const key of ['a', 'b', 'c']) {
    member.put(key, 'x')
    member.commit()
  }
  member.tick()
  expect(member.shown(request)).toBe(null)
  member.lease(1000)
  member.tick()
  expect(member.shown(request)).toBe('LOG_SET_BACK')
})

test('if no lease comes and the log passes the position, the watch ends instead of being repeated', () => {
  const member = soleMember()
  const request = member.changes(2)
  for (const key of ['a', 'b', 'c']) {
    member.put(key, 'x')
    member.commit()
  }
  member.clock(10_000)
  member.tick()
  expect(member.shown(request)).toBe('LOG_SET_BACK')
})

test('a head that may have been removed sends the client elsewhere, if its own writes pass the position', () => {
  const member = soleMember()
  const request = member.changes(2, { epoch: 2 })
  for (const key of ['a', 'b', 'c']) member.put(key, 'x')
  member.clock(member.replica.limits.changesWaitMsMax)
  member.tick()
  expect(member.shown(request)).toBe('NOT_SERVING')
})

test('a replica without a lease does not say that nothing has changed', () => {
  const member = soleMember()
  member.lease(1500)
  const answerAt = (nowMs: number) => {
    const request = member.changes(0)
    member.clock(nowMs)
    member.tick()
    return member.shown(request)
  }
  expect(answerAt(1000)).toBe('next 0')
  expect(answerAt(2000)).toBe('NOT_SERVING')
})

const silentOutbox: ReplicaOutbox = {
  persist: () => {},
  send: () => {},
  reply: () => {},
  report: () => {},
  flushStore: () => {},
  note: () => {},
}
