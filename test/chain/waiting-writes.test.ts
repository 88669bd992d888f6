import { describe, expect, test } from 'vitest'
import type { ReplicaEvent } from '../../chain/events.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import { STRONG_READ_OPTIONS } from '../../protocol/commands.ts'
import { asKey, asRequestId } from '../../protocol/ids.ts'
import { LoneHead } from '../support/lone-head.ts'

const LARGE_BYTES = 2000
const SMALL_BYTES = 1

/** The requests that make others wait. The requests under test are numbered from 1. */
const FIRST_BLOCKER = 100
const SECOND_BLOCKER = 101

const newHead = () => new LoneHead({ limits: { dirtyEntriesMax: 32, largeWriteBytes: 100 } })

/** Sends a put whose key is the number of its request. By default, it is a large write. */
function put(head: LoneHead, request: number, bytes = LARGE_BYTES): void {
  const key = asKey(String(request))
  head.run({
    type: 'write',
    request: asRequestId(request),
    owner: NON_USER_SESSION_OWNER,
    identity: null,
    command: { type: 'put', key, value: new Uint8Array(bytes), expiry: { type: 'keep' }, condition: null },
  })
}

const loggedKeys = ({ entries }: LoneHead) => entries.flatMap(({ writes }) => writes.map(({ key }) => key))
const waitReasons = ({ replica }: LoneHead) => replica.waitingWrites.all.map(({ reason }) => reason)

/** A head that yields its role holds all new writes until the next configuration. */
function beginYielding(head: LoneHead): void {
  head.configure({ yielding: true })
}

/** The head may have one byte of uncommitted data, and one write uses it up. */
function fillSpaceWindow(head: LoneHead): void {
  head.run({ type: 'space', limit: { server: head.replica.self, level: 'ample', windowBytes: 1 } })
  put(head, FIRST_BLOCKER)
}

/** Two uncommitted large writes make the next large write wait. */
function fillLargeWriteWindow(head: LoneHead): void {
  put(head, FIRST_BLOCKER)
  put(head, SECOND_BLOCKER)
}

/** Ends the yielding, and commits all entries, which empties both windows. */
function endAllWaits(head: LoneHead): void {
  head.configure({})
  head.tick()
}

// `countMax` is how many writes may wait for the reason. It is a fixed share of `dirtyEntriesMax`, which is
// 32 here.
describe.each([
  { reason: 'yielding-head', makeWritesWait: beginYielding, countMax: 32 },
  { reason: 'disk-space', makeWritesWait: fillSpaceWindow, countMax: 8 },
  { reason: 'large-write', makeWritesWait: fillLargeWriteWindow, countMax: 4 },
])('writes that wait for $reason', ({ reason, makeWritesWait, countMax }) => {
  function headWithWaitingWrites(count: number): LoneHead {
    const head = newHead()
    makeWritesWait(head)
    head.entries.length = 0 // `loggedKeys` then leaves the blockers out
    for (let request = 1; request <= count; request++) put(head, request)
    expect(waitReasons(head)).toEqual(Array(count).fill(reason))
    return head
  }

  test('enter the log in the order of their arrival', () => {
    const head = headWithWaitingWrites(4)
    endAllWaits(head)
    expect(loggedKeys(head)).toEqual(['1', '2', '3', '4'])
    expect(waitReasons(head)).toEqual([])
  })

  test('are refused beyond their bound', () => {
    const head = headWithWaitingWrites(countMax)
    put(head, countMax + 1)
    expect(head.replies).toMatchObject([{ code: 'OVERLOADED' }])
  })

  test('are dropped when their client has gone', () => {
    const head = headWithWaitingWrites(3)
    head.unwanted.add(asRequestId(1))
    head.run({ type: 'tick' })
    endAllWaits(head)
    expect(loggedKeys(head)).toEqual(['2', '3'])
  })

  test('are refused when the head stops serving', () => {
    const head = headWithWaitingWrites(2)
    head.run({ type: 'session-lost' })
    const refusals = head.replies.filter((reply) => reply.type === 'failure' && reply.code === 'NOT_HEAD')
    expect(refusals).toHaveLength(2)
    expect(waitReasons(head)).toEqual([])
  })
})

test('a full queue of large writes neither delays a small write, nor uses up the room of other waits', () => {
  const head = newHead()
  fillLargeWriteWindow(head)
  // Four large writes may wait (see `countMax` above), so these fill their queue.
  for (let request = 1; request <= 4; request++) put(head, request)
  put(head, 5, SMALL_BYTES)
  expect(loggedKeys(head)).toEqual([FIRST_BLOCKER, SECOND_BLOCKER, 5].map(String))

  // This write waits for another reason, and is not refused.
  beginYielding(head)
  put(head, 6, SMALL_BYTES)
  expect(waitReasons(head).at(-1)).toBe('yielding-head')
  expect(head.replies).toEqual([])
})

describe('other clients cannot keep a write waiting by sending it from gate to gate', () => {
  const VICTIM = 1
  const ROUNDS_MAX = 100

  /** A head whose released writes and returned delegations come back one round later. */
  function headWithDelays(isShortOfSpace: boolean) {
    const head = new LoneHead({ limits: { largeWriteBytes: 100 } })
    const delayed: ReplicaEvent[] = []
    head.out.defer = (event) => void delayed.push(event)
    head.out.recall = (holder, key) => void delayed.push({ type: 'returned', key, holder })
    const limit = { server: head.replica.self, level: 'ample', windowBytes: 3 * LARGE_BYTES } as const
    if (isShortOfSpace) head.run({ type: 'space', limit })
    return { head, delayed }
  }

  /** Reads the victim's key, and asks for a delegation. */
  function readIntoCache(head: LoneHead, call: number): void {
    const command = { type: 'get', keys: [asKey(String(VICTIM))] } as const
    const holder = { client: 'reader', call }
    head.run({ type: 'read', request: asRequestId(call), command, options: STRONG_READ_OPTIONS, holder })
  }

  test.each([
    { waits: ['cached-key', 'disk-space'] },
    { waits: ['disk-space', 'large-write'] },
    { waits: ['cached-key', 'large-write'] },
    { waits: ['cached-key', 'disk-space', 'large-write'] },
  ])('$waits.0 and $waits.1, of $waits.length waits', ({ waits }) => {
    const { head, delayed } = headWithDelays(waits.includes('disk-space'))
    const bytes = waits.includes('large-write') ? LARGE_BYTES : SMALL_BYTES
    const reasons = new Set<string>()
    let nextRequest = FIRST_BLOCKER
    // The other clients keep 100 writes of 80 bytes open, which overfill a short disk's window, and 10 writes
    // of the victim's size.
    const openSizes = new Map<number, number>()
    const sizesToSend = [...Array(100).fill(80), ...Array(10).fill(bytes)]
    head.onReply = (request) => {
      if (openSizes.has(request)) sizesToSend.push(openSizes.get(request))
    }
    for (let round = 0; round < ROUNDS_MAX && !head.has(String(VICTIM)); round++) {
      for (const size of sizesToSend.splice(0)) {
        openSizes.set(nextRequest, size)
        put(head, nextRequest++, size)
      }
      if (round === 10) put(head, VICTIM, bytes)
      for (const event of delayed.splice(0)) head.run(event)
      if (waits.includes('cached-key')) readIntoCache(head, nextRequest++)
      const waiting = head.replica.waitingWrites.get(asRequestId(VICTIM))
      if (waiting !== undefined) reasons.add(waiting.reason)
      head.commit()
    }
    expect(head.has(String(VICTIM))).toBe(true)
    expect([...reasons].sort()).toEqual(waits)
  })
})
