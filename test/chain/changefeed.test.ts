/**
 * Tests the changefeed of one replica: what it answers, when it waits, and what it stores for a waiting
 * request. A *watch* is a client's series of `changes` requests, and not ZooKeeper's watch. In these tests,
 * each watch sends one request. A waiting request is *active* while there are committed entries that it has
 * not seen. The clock starts at 0 ms, and a replica has no lease until the test grants one.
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
  asServerId,
  asStamp,
  asVersion,
  NEVER_EXPIRES,
} from '../../protocol/ids.ts'
import { ALL_SLOTS } from '../../protocol/slots.ts'

const incarnation = asIncarnation(1)
const n1 = asServerId('n1')
/** A seq that no log reaches in the tests that use it. */
const BEYOND_LOG = 99

interface WatchOptions {
  /** The watch's position: it asks for the changes after this seq, or from now on if this is null. */
  readonly after: number | null
  /** The epoch in which the client saw the entry at `after`, or 0 if it is unknown. */
  readonly epoch?: number
  readonly prefix?: string
  readonly limit?: number
  readonly waitMs?: number
}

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
  /** The requests whose clients have gone. */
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
    slots: ALL_SLOTS,
  }
  step(replica, { type: 'config', config }, out)
  step(replica, { type: 'flush' }, out)
  let requests = 0
  const setClock = (nowMs: number) =>
    step(replica, { type: 'clock', nowMs: asMillis(nowMs), wallMs: asMillis(1) }, out)
  return {
    replica,
    replies,
    unwanted,
    setClock,
    tick: () => step(replica, { type: 'tick' }, out),
    loseSession: () => step(replica, { type: 'session-lost' }, out),
    grantLease: (untilMs: number) => step(replica, { type: 'lease', untilMs: asMillis(untilMs) }, out),
    put(key: string, text: string) {
      const expiry = { type: 'set', atWallMs: NEVER_EXPIRES } as const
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
    /** Sends the request of a watch, and returns its id. */
    watch({ after, prefix = '', limit = 100, waitMs = 1000, epoch = 0 }: WatchOptions): number {
      const position = after === null ? null : { stamp: asStamp(epoch), version: asVersion(after) }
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
     * Returns null while the request waits, and its error code if it has failed. Otherwise it returns the
     * changes, with their values as text, and in `next` the seq after which the client continues.
     */
    answerTo(request: number) {
      const result = replies.get(request) as ChangefeedPage | { type: 'failure'; code: string } | undefined
      if (result === undefined) return null
      if (result.type === 'failure') return { error: result.code }
      const changes = result.changes.map(({ seq, key, value }) => ({
        seq,
        key,
        value: value === null ? null : Buffer.from(value).toString(),
      }))
      return { changes, next: result.next.version }
    },
  }
}

const change = (seq: number, key: string, value: string) => ({ seq, key, value })

/** Returns a member that has committed a=x at seq 1, and b=y at seq 2. */
function memberWithTwoChanges() {
  const member = soleMember()
  member.put('a', 'x')
  member.put('b', 'y')
  member.commit()
  return member
}

/** Returns a member that has committed a=x at seq 1. Its write b=y at seq 2 is uncommitted. */
function memberWithUncommittedChange({ hasLease = true } = {}) {
  const member = soleMember()
  member.put('a', 'x')
  member.commit()
  member.put('b', 'y')
  if (hasLease) member.grantLease(1000)
  return member
}

describe('the changefeed', () => {
  test('shows changes in order, and never before they are committed', () => {
    const member = soleMember()
    member.put('a', 'x')
    member.put('b', 'y')
    const early = member.watch({ after: 0 })
    expect(member.answerTo(early)).toBeNull()
    member.commit()
    expect(member.answerTo(early)).toEqual({ changes: [change(1, 'a', 'x'), change(2, 'b', 'y')], next: 2 })
  })

  test('shows only the changes after the given position', () => {
    const member = memberWithTwoChanges()
    expect(member.answerTo(member.watch({ after: 1 }))).toEqual({ changes: [change(2, 'b', 'y')], next: 2 })
  })

  test('starts at the last committed change if no position is given', () => {
    const member = memberWithTwoChanges()
    member.grantLease(1000) // the start of a watch is a strong read
    expect(member.answerTo(member.watch({ after: null }))).toEqual({ changes: [], next: 2 })
  })

  test('shows no more changes than the limit', () => {
    const member = memberWithTwoChanges()
    const request = member.watch({ after: 0, limit: 1 })
    expect(member.answerTo(request)).toEqual({ changes: [change(1, 'a', 'x')], next: 1 })
  })

  test('shows only the keys with the given prefix', () => {
    const member = memberWithTwoChanges()
    const request = member.watch({ after: 0, prefix: 'b' })
    expect(member.answerTo(request)).toEqual({ changes: [change(2, 'b', 'y')], next: 2 })
  })

  test('does not wake a watch for changes of other keys', () => {
    const member = soleMember()
    const waiting = member.watch({ after: 0, prefix: 'z' })
    member.put('a', 'x')
    member.commit()
    expect(member.answerTo(waiting)).toBeNull()
    expect(member.replica.changefeed.requests.active).toEqual([])
    member.put('z', '!')
    member.commit()
    expect(member.answerTo(waiting)).toEqual({ changes: [change(2, 'z', '!')], next: 2 })
    expect(member.replica.changefeed.requests.count).toBe(0)
  })

  test('shows changes page by page', () => {
    const member = soleMember({ changesPageBytes: 10 })
    for (const key of ['a', 'b', 'c']) member.put(key, '123456')
    member.commit()
    // A change has 7 bytes, and a page ends with the change that reaches the limit.
    expect(member.answerTo(member.watch({ after: 0 }))).toEqual({
      changes: [change(1, 'a', '123456'), change(2, 'b', '123456')],
      next: 2,
    })
    const secondPage = member.answerTo(member.watch({ after: 2 }))
    expect(secondPage).toEqual({ changes: [change(3, 'c', '123456')], next: 3 })
  })
})

test('a replica reads a bounded number of entries per iteration, and answers all watches that ask for old changes', () => {
  const member = soleMember()
  const READS_PER_ITERATION_MAX = 20_000
  const COUNT = 10_000
  for (let i = 0; i < COUNT; i++) member.put('a', '')
  member.commit()

  const entryAt = vi.spyOn(member.replica.log, 'entryAt')
  const watchesFromStart = Array.from({ length: 100 }, () => member.watch({ after: 0, prefix: 'z' }))
  const recentWatch = member.watch({ after: COUNT - 1 })
  expect(entryAt.mock.calls.length).toBeLessThan(READS_PER_ITERATION_MAX)

  // Nothing is left to commit, so each `commit` only ends one iteration.
  let iterations = 0
  while (member.answerTo(recentWatch) === null && iterations < 1000) {
    iterations++
    entryAt.mockClear()
    member.commit()
    expect(entryAt.mock.calls.length).toBeLessThan(READS_PER_ITERATION_MAX)
  }
  expect(member.answerTo(recentWatch)).toEqual({ changes: [change(COUNT, 'a', '')], next: COUNT })
  // The recent watch does not wait until each of the 100 older watches has read the log.
  expect(iterations).toBeLessThan(100)

  // No key has the prefix of the older watches, so each gets an empty page when its wait is over.
  member.commit()
  member.setClock(member.replica.limits.changesWaitMsMax)
  member.tick()
  for (const request of watchesFromStart)
    expect(member.answerTo(request)).toEqual({ changes: [], next: expect.any(Number) })
})

test('a replica sends 4 MiB of changes per iteration, however many watches are one large value behind', () => {
  const member = soleMember()
  const MIB = 1024 * 1024
  member.put('a', 'x'.repeat(MIB))
  member.commit()
  const watches = Array.from({ length: 8 }, () => member.watch({ after: 0 }))
  const answered = () => watches.filter((request) => member.replies.has(request))

  // Each `commit` ends one iteration.
  member.commit()
  expect(answered()).toEqual(watches.slice(0, 4))
  member.commit()
  expect(answered()).toEqual(watches)
})

test('thousands of watches that are behind share one pass over the log, and each gets its own changes', () => {
  const member = soleMember()
  for (let i = 0; i < 20_000; i++) member.put(i === 15_000 ? 'p7:k' : 'a', '')
  member.commit()
  const entryAt = vi.spyOn(member.replica.log, 'entryAt')
  // Each watch has its own position and prefix. The one with `p7:` is in the middle of the queue.
  const watches = Array.from({ length: 2000 }, (_, i) =>
    member.watch({ after: i, prefix: `p${(i + 1000) % 2000}:` }),
  )
  for (let i = 0; i < 10; i++) member.commit()
  expect(member.replica.changefeed.requests.active).toEqual([])
  // One pass reads 20,000 entries. A pass for each watch would read about 2,000 times as many.
  expect(entryAt.mock.calls.length).toBeLessThan(50_000)
  const delivered = watches.flatMap((request) => member.answerTo(request)?.changes ?? [])
  expect(delivered).toEqual([change(15_001, 'p7:k', '')])
})

test('a watch gets a new position before its wait is over, if the log is trimmed past its old position', () => {
  const member = soleMember({ retainedBytesMax: 3000 })
  const waiting = member.watch({ after: 0, prefix: 'z', waitMs: 30_000 })
  for (let i = 0; i < 50; i++) member.put('a', 'x'.repeat(50))
  member.commit()
  // A watch with an old position waits for at most two seconds (`OLD_POSITION_WAIT_MS_MAX`).
  member.setClock(2000)
  member.tick()
  expect(member.answerTo(waiting)).toEqual({ changes: [], next: 50 })
})

test('a watch that times out gets its new position, and a watch whose client has gone is forgotten', () => {
  const member = soleMember()
  const waiting = member.watch({ after: 0, prefix: 'z', waitMs: 500 })
  const gone = member.watch({ after: 0 })
  member.unwanted.add(gone)
  member.put('a', 'x')
  member.commit()
  expect(member.replica.changefeed.requests.count).toBe(1)
  member.setClock(499)
  member.tick()
  expect(member.answerTo(waiting)).toBeNull()
  member.setClock(500)
  member.tick()
  expect(member.answerTo(waiting)).toEqual({ changes: [], next: 1 })
  expect(member.replies.has(gone)).toBe(false)
  expect(member.replica.changefeed.requests.count).toBe(0)
})

describe('a watch fails', () => {
  test('if its position has been trimmed from the log', () => {
    const member = soleMember({ retainedBytesMax: 300 })
    for (let i = 0; i < 10; i++) member.put('k', 'x'.repeat(50))
    member.commit()
    expect(member.answerTo(member.watch({ after: 0 }))).toEqual({ error: 'POSITION_LOST' })
    expect(member.answerTo(member.watch({ after: 9 }))).toMatchObject({ changes: [{ seq: 10, key: 'k' }] })
  })

  test('if too many watches wait', () => {
    const member = soleMember({ waitingReadsMax: 2 })
    const [atEndOfLog, beyondLog] = [member.watch({ after: 0 }), member.watch({ after: BEYOND_LOG })]
    const oneTooMany = member.watch({ after: 0 })
    expect(member.answerTo(atEndOfLog)).toBeNull()
    expect(member.answerTo(beyondLog)).toBeNull()
    expect(member.answerTo(oneTooMany)).toEqual({ error: 'OVERLOADED' })
  })

  test('if its limit is 0', () => {
    const member = soleMember()
    expect(member.answerTo(member.watch({ after: 0, limit: 0 }))).toEqual({ error: 'BAD_ARGUMENT' })
  })

  test('if the replica loses its coordinator session', () => {
    const member = soleMember()
    const [atEndOfLog, beyondLog] = [member.watch({ after: 0 }), member.watch({ after: BEYOND_LOG })]
    member.loseSession()
    expect(member.answerTo(atEndOfLog)).toEqual({ error: 'NOT_SERVING' })
    expect(member.answerTo(beyondLog)).toEqual({ error: 'NOT_SERVING' })
  })
})

// A restore or a reset can remove entries that a client has already seen.
describe('LOG_SET_BACK', () => {
  test('is the answer to a position beyond the log', () => {
    const member = memberWithUncommittedChange()
    expect(member.answerTo(member.watch({ after: 3 }))).toEqual({ error: 'LOG_SET_BACK' })
  })

  test('is sent only once the replica has a lease', () => {
    const member = memberWithUncommittedChange({ hasLease: false })
    const request = member.watch({ after: 3 })
    expect(member.answerTo(request)).toBeNull()
    member.grantLease(1000)
    member.commit()
    expect(member.answerTo(request)).toEqual({ error: 'LOG_SET_BACK' })
  })

  test('is not the answer to a position in the log, even if its entry is uncommitted', () => {
    const member = memberWithUncommittedChange()
    const [afterCommitted, afterUncommitted] = [member.watch({ after: 1 }), member.watch({ after: 2 })]
    member.commit()
    expect(member.answerTo(afterCommitted)).toEqual({ changes: [change(2, 'b', 'y')], next: 2 })
    expect(member.answerTo(afterUncommitted)).toBeNull()

    // The watch times out while the lease is live.
    member.grantLease(2000)
    member.setClock(1000)
    member.tick()
    expect(member.answerTo(afterUncommitted)).toEqual({ changes: [], next: 2 })
  })

  test('is the answer if the log has an entry of another epoch at the position', () => {
    const member = memberWithTwoChanges()
    member.grantLease(1000)
    const sameEpoch = member.watch({ after: 1, epoch: 1 })
    const otherEpoch = member.watch({ after: 1, epoch: 2 })
    expect(member.answerTo(sameEpoch)).toEqual({ changes: [change(2, 'b', 'y')], next: 2 })
    expect(member.answerTo(otherEpoch)).toEqual({ error: 'LOG_SET_BACK' })
  })
})

test('a watch beyond the log fails when the lease comes, even if new entries have passed its position', () => {
  const member = soleMember()
  const request = member.watch({ after: 2 })
  for (const key of ['a', 'b', 'c']) {
    member.put(key, 'x')
    member.commit()
  }
  member.tick()
  expect(member.answerTo(request)).toBeNull()
  member.grantLease(1000)
  member.tick()
  expect(member.answerTo(request)).toEqual({ error: 'LOG_SET_BACK' })
})

test('a watch beyond the log fails at its timeout if new entries have passed its position and no lease came', () => {
  const member = soleMember()
  const request = member.watch({ after: 2 })
  for (const key of ['a', 'b', 'c']) {
    member.put(key, 'x')
    member.commit()
  }
  member.setClock(10_000)
  member.tick()
  expect(member.answerTo(request)).toEqual({ error: 'LOG_SET_BACK' })
})

test('a head without a lease sends a watch elsewhere if entries of another epoch pass its position', () => {
  const member = soleMember()
  // The client saw entry 2 in epoch 2, but this head is still in epoch 1. It may have been removed.
  const request = member.watch({ after: 2, epoch: 2 })
  for (const key of ['a', 'b', 'c']) member.put(key, 'x')
  member.setClock(member.replica.limits.changesWaitMsMax)
  member.tick()
  expect(member.answerTo(request)).toEqual({ error: 'NOT_SERVING' })
})

test('a replica without a lease does not say that nothing has changed', () => {
  const member = soleMember()
  const leaseEndMs = 1500
  member.grantLease(leaseEndMs)
  /** Starts a watch, and returns its answer after it has timed out at `nowMs`. */
  const answerAt = (nowMs: number) => {
    const request = member.watch({ after: 0 })
    member.setClock(nowMs)
    member.tick()
    return member.answerTo(request)
  }
  expect(answerAt(leaseEndMs - 500)).toEqual({ changes: [], next: 0 })
  expect(answerAt(leaseEndMs + 500)).toEqual({ error: 'NOT_SERVING' })
})
