/**
 * `driver.ending(id)` is the type of an operation's result, or its error code and outcome, or `PENDING`.
 * A write is "in doubt" if one of its attempts may have been applied.
 *
 * `Driver.inSession` opens session 100 and uses request number 1, so a test's first write has number 2.
 * The second argument of `driver.put` is the write's timeout in ms.
 */
import { describe, expect, test } from 'vitest'
import { DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import { asKey, asMillis, asRequestId, asSeq } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const map = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })])
/** The head n1 has left, so n2 is the head. */
const newerMap = fakeMap([fakeChain({ chain: 'c0', servers: ['n2', 'n3'], epoch: 2 })])

const { backoffFirstMs, tryTimeoutMs } = DEFAULT_CLIENT_LIMITS
/** What `driver.ending` returns for an operation that has not ended. */
const PENDING = 'open'
const SESSION_ID = 100
/** The answer to a `settle` if the earlier attempt was not applied, and never will be. */
const NEVER_APPLIED = { type: 'refused', code: 'WRONG_CHAIN', message: 'never' } as const

/** Takes the sent requests, and returns the first. Requests for the cluster map do not count. */
const takeRequest = (driver: Driver): Sent => driver.takeRequests()[0] ?? expect.fail('no request was sent')

/** Returns the fields by which a server recognizes the retry of a write. */
function identityOf({ message }: Sent) {
  if (message.type !== 'write' || message.identity === null) return null
  const { session, requestNumber, answeredBelow } = message.identity
  return { session, requestNumber, answeredBelow }
}

/** Tells the client that a write was applied, with a version that does not matter. */
function acknowledge(driver: Driver, write: Sent): void {
  const result = { type: 'written', version: asSeq(200), number: null } as const
  driver.reply(write.to, { type: 'write-reply', call: write.message.call, result })
}

/** Answers the only sent message, which must ask to open a session, and returns that message. */
function openSession(driver: Driver, { id }: { id: number }): Sent {
  const opening = driver.written(id) // the version of this write becomes the session's id
  expect(opening.message).toMatchObject({ type: 'write', identity: null, command: { type: 'open-session' } })
  return opening
}

/** Lets the attempt in flight time out, and waits for the pause before the next one. */
function waitForRetry(driver: Driver): void {
  driver.after(tryTimeoutMs)
  driver.after(backoffFirstMs)
}

describe('exactly-once sessions', () => {
  test('the first writes wait until a session is open, and are then sent together, numbered from 1', () => {
    const driver = Driver.knowing(map)
    const ids = [driver.put('a'), driver.put('b')]
    expect(openSession(driver, { id: 77 }).to).toBe('n1')
    const sent = driver.take()
    expect(sent.map(identityOf)).toEqual([
      { session: 77, requestNumber: 1, answeredBelow: 1 },
      { session: 77, requestNumber: 2, answeredBelow: 1 },
    ])
    expect(ids.map((id) => driver.ending(id))).toEqual([PENDING, PENDING])
  })

  test('answeredBelow is the lowest unanswered number', () => {
    const driver = Driver.inSession(map)
    for (let i = 0; i < 3; i++) driver.put()
    const [put2, put3, put4] = driver.take() as [Sent, Sent, Sent]
    acknowledge(driver, put3)
    driver.put()
    expect(identityOf(driver.takeOne())).toEqual({ session: 100, requestNumber: 5, answeredBelow: 2 })
    acknowledge(driver, put2)
    driver.put()
    expect(identityOf(driver.takeOne())).toEqual({ session: 100, requestNumber: 6, answeredBelow: 4 })
    acknowledge(driver, put4)
    driver.put()
    expect(identityOf(driver.takeOne())).toEqual({ session: 100, requestNumber: 7, answeredBelow: 5 })
  })

  test('a retry keeps its identity and goes to the new head', () => {
    const driver = Driver.inSession(map)
    driver.nowMs += 1_000 // the client may now ask for the map again
    const id = driver.put()
    const firstAttempt = driver.takeOne()
    driver.down('n1')
    const mapRequest = driver.takeOne()
    expect(mapRequest.message.type).toBe('map-request')
    expect(mapRequest.to).not.toBe('n1')
    driver.reply(mapRequest.to, { type: 'map-reply', call: mapRequest.message.call, map: newerMap })
    const retry = driver.takeOne()
    expect(retry.to).toBe('n2')
    expect(identityOf(retry)).toEqual(identityOf(firstAttempt))
    expect(retry.message.call).not.toBe(firstAttempt.message.call)
    acknowledge(driver, retry)
    expect(driver.ending(id)).toBe('written')
  })

  test('without a reply in time, the client asks for the map, and retries at the unchanged head', () => {
    const driver = Driver.inSession(map)
    const id = driver.put()
    const firstAttempt = driver.takeOne()
    driver.after(tryTimeoutMs)
    const [mapRequest] = driver.take() as [Sent]
    expect(mapRequest.message.type).toBe('map-request')
    driver.reply(mapRequest.to, { type: 'map-reply', call: mapRequest.message.call, map })
    driver.after(backoffFirstMs)
    const retry = driver.takeOne()
    expect(identityOf(retry)).toEqual(identityOf(firstAttempt))
    expect(retry.to).toBe('n1')
    // The client accepts the answer to the first attempt, although it has already retried.
    acknowledge(driver, firstAttempt)
    expect(driver.ending(id)).toBe('written')
    expect(driver.state.calls.size, 'attempts that still wait for an answer').toBe(0)
  })

  test('if its session has expired, a write that was surely not applied continues in a new one', () => {
    const driver = Driver.inSession(map)
    const id = driver.put()
    driver.fails(driver.takeOne(), 'SESSION_EXPIRED')
    openSession(driver, { id: 300 })
    const retry = driver.takeOne()
    acknowledge(driver, retry)
    expect(identityOf(retry)).toEqual({ session: 300, requestNumber: 1, answeredBelow: 1 })
    expect(driver.ending(id)).toBe('written')
  })

  test('if its session has expired, a write with an unanswered attempt ends as indefinite', () => {
    const driver = Driver.inSession(map)
    const id = driver.put()
    driver.take()
    waitForRetry(driver)
    driver.fails(takeRequest(driver), 'SESSION_EXPIRED')
    expect(driver.ending(id)).toBe('SESSION_EXPIRED indefinite')
  })

  test('if several writes find their session expired, only one new session is opened', () => {
    const driver = Driver.inSession(map)
    const ids = [driver.put(), driver.put()]
    for (const sent of driver.take()) driver.fails(sent, 'SESSION_EXPIRED')
    openSession(driver, { id: 300 })
    expect(driver.take().map(identityOf)).toEqual([
      { session: 300, requestNumber: 1, answeredBelow: 1 },
      { session: 300, requestNumber: 2, answeredBelow: 1 },
    ])
    expect(ids.map((id) => driver.ending(id))).toEqual([PENDING, PENDING])
  })

  test('the window bounds what the head must remember; writes beyond it wait', () => {
    const driver = Driver.inSession(map, SESSION_ID, { limits: { sessionWindowMax: 2 } })
    for (let i = 0; i < 3; i++) driver.put()
    const [put2, put3] = driver.take() as [Sent, Sent]
    expect([put2, put3].map((sent) => identityOf(sent)?.requestNumber)).toEqual([2, 3])
    acknowledge(driver, put2)
    expect(identityOf(driver.takeOne())).toEqual({ session: 100, requestNumber: 4, answeredBelow: 3 })
  })

  test('if the session cannot be opened, a write that waits for it ends with that error, as definite', () => {
    const driver = Driver.knowing(map)
    const id = driver.put('k', 2_000)
    driver.fails(driver.takeOne(), 'OVERLOADED')
    driver.after(100) // the client tries again to open the session
    driver.fails(takeRequest(driver), 'OVERLOADED')
    driver.after(2_000)
    expect(driver.ending(id)).toBe('OVERLOADED definite')
    expect(driver.state.outstandingCount).toBe(0)
  })
})

describe('without sessions', () => {
  test('a connection that breaks leaves a write in doubt', () => {
    const driver = Driver.knowing(map, { exactlyOnce: false })
    const id = driver.put()
    expect(driver.takeOne().message).toMatchObject({ type: 'write', identity: null })
    driver.down('n1')
    expect(driver.ending(id)).toBe('CONNECTION_LOST indefinite')
  })

  test('a write that the head refuses is tried again: it did not happen', () => {
    const driver = Driver.knowing(map, { exactlyOnce: false })
    const id = driver.put()
    driver.fails(driver.takeOne(), 'NOT_HEAD', newerMap)
    expect(driver.takeOne().to).toBe('n2')
    expect(driver.ending(id)).toBe(PENDING)
  })

  test('a write without a reply waits until its deadline, because it may not be retried', () => {
    const driver = Driver.knowing(map, { exactlyOnce: false })
    const id = driver.put('k', 5_000)
    driver.take()
    driver.after(4_900)
    expect(driver.takeRequests()).toEqual([])
    driver.after(100)
    expect(driver.ending(id)).toBe('TIMEOUT indefinite')
  })
})

describe('redirects and errors', () => {
  test('NOT_HEAD with a newer map: the new head is asked at once', () => {
    const driver = Driver.inSession(map)
    const id = driver.put()
    driver.fails(driver.takeOne(), 'NOT_HEAD', newerMap)
    const retry = driver.takeOne()
    expect(retry.to).toBe('n2')
    expect(identityOf(retry)).toEqual({ session: 100, requestNumber: 2, answeredBelow: 2 })
    expect(driver.ending(id)).toBe(PENDING)
  })

  test('after NOT_HEAD without a newer map, the client asks for a map and waits', () => {
    const driver = Driver.inSession(map)
    driver.nowMs += 1_000 // the client may now ask for the map again
    driver.put()
    driver.fails(driver.takeOne(), 'NOT_HEAD', map)
    expect(driver.takeOne().message.type).toBe('map-request')
    driver.after(backoffFirstMs)
    expect(driver.takeRequests().map((sent) => sent.to)).toEqual(['n1'])
  })

  test('an older map changes nothing', () => {
    const driver = Driver.inSession(newerMap)
    driver.put()
    driver.fails(driver.takeOne(), 'NOT_HEAD', map)
    driver.after(backoffFirstMs)
    expect(driver.takeRequests().map((sent) => sent.to)).toEqual(['n2'])
  })

  test('after OVERLOADED, a write backs off with jitter, and ends as definite', () => {
    const driver = Driver.inSession(map, SESSION_ID, { draw: () => 0.5 })
    const id = driver.put('k', 300)
    const hasSentWrite = () => driver.sent.some(({ message }) => message.type === 'write')
    const pausesMs: number[] = []
    while (driver.ending(id) === PENDING) {
      for (const sent of driver.takeRequests()) driver.fails(sent, 'OVERLOADED')
      const before = driver.nowMs
      while (driver.ending(id) === PENDING && !hasSentWrite()) driver.after(1)
      pausesMs.push(driver.nowMs - before)
    }
    // The pause begins at 20 ms and doubles. With a random number of 0.5, the jitter takes off a quarter.
    expect(pausesMs.slice(0, 4)).toEqual([15, 30, 60, 120])
    expect(driver.ending(id)).toBe('OVERLOADED definite')
  })

  test('an error that forbids retries is definite, unless an earlier attempt is in doubt', () => {
    const driver = Driver.inSession(map)
    const triedOnce = driver.put()
    driver.fails(driver.takeOne(), 'TOO_LARGE')
    expect(driver.ending(triedOnce)).toBe('TOO_LARGE definite')
    const triedTwice = driver.put()
    driver.take()
    waitForRetry(driver)
    driver.fails(takeRequest(driver), 'BAD_ARGUMENT')
    expect(driver.ending(triedTwice)).toBe('BAD_ARGUMENT indefinite')
  })

  test('an earlier attempt that turns out to have failed is in doubt no longer', () => {
    const driver = Driver.inSession(map)
    const id = driver.put()
    const firstAttempt = driver.takeOne()
    waitForRetry(driver)
    const retry = takeRequest(driver)
    driver.fails(firstAttempt, 'NOT_SERVING')
    driver.fails(retry, 'TOO_LARGE')
    expect(driver.ending(id)).toBe('TOO_LARGE definite')
  })

  test('STORAGE_FAILED leaves a write in doubt', () => {
    const driver = Driver.inSession(map)
    const id = driver.put('k', 1_000)
    driver.fails(driver.takeOne(), 'STORAGE_FAILED')
    driver.after(1_000)
    expect(driver.ending(id)).toBe('STORAGE_FAILED indefinite')
  })

  test('nothing is tried after the deadline', () => {
    const driver = Driver.inSession(map)
    const id = driver.put('k', tryTimeoutMs + 500)
    driver.take()
    driver.after(tryTimeoutMs) // the first attempt times out
    driver.after(500) // the deadline is reached
    driver.take()
    expect(driver.ending(id)).toBe('TIMEOUT indefinite')
    for (let i = 0; i < 20; i++) driver.after(100)
    expect(driver.takeRequests()).toEqual([])
    expect(driver.state.outstandingCount).toBe(0)
    expect(driver.state.calls.size).toBe(0)
    expect(driver.state.waiting.size).toBe(0)
  })

  test('the request number of a write that has timed out counts as answered', () => {
    const driver = Driver.inSession(map)
    driver.put('k', 500)
    driver.take()
    driver.after(500)
    driver.put()
    expect(identityOf(takeRequest(driver))).toEqual({ session: 100, requestNumber: 3, answeredBelow: 3 })
  })
})

describe('bounds and closing', () => {
  test('a request beyond `outstandingMax` is refused at once, as definite', () => {
    const driver = Driver.inSession(map, SESSION_ID, { limits: { outstandingMax: 2 } })
    const ids = [driver.put(), driver.put(), driver.put()]
    expect(ids.map((id) => driver.ending(id))).toEqual([PENDING, PENDING, 'OVERLOADED definite'])
  })

  test('a request beyond `outstandingBytesMax` is refused at once, as definite', () => {
    const driver = Driver.inSession(map, SESSION_ID, { limits: { outstandingBytesMax: 15 } })
    driver.writeBytes = 10
    const ids = [driver.put(), driver.put()]
    expect(ids.map((id) => driver.ending(id))).toEqual([PENDING, 'OVERLOADED definite'])
  })

  test('close ends a sent write as indefinite, and all other operations as definite', () => {
    const driver = Driver.inSession(map, SESSION_ID, { limits: { sessionWindowMax: 1 } })
    const [sentWrite, queuedWrite, read] = [driver.put(), driver.put(), driver.get()]
    driver.step({ type: 'close' })
    expect(driver.ending(sentWrite)).toBe('CLOSED indefinite')
    expect(driver.ending(queuedWrite)).toBe('CLOSED definite')
    expect(driver.ending(read)).toBe('CLOSED definite')
    expect(driver.ending(driver.put())).toBe('CLOSED definite')
    expect(driver.state.outstandingCount).toBe(0)
  })
})

describe('slots that move', () => {
  const mapBeforeMove = fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })])
  const mapAfterMove = fakeMap([
    { ...fakeChain({ chain: 'c0', servers: ['n1'], epoch: 2 }), slots: [] },
    fakeChain({ chain: 'c1', servers: ['n2'], epoch: 3 }),
  ])

  test('WRONG_CHAIN: the write goes on in a session of the other chain', () => {
    const driver = Driver.inSession(mapBeforeMove)
    const id = driver.put()
    driver.fails(driver.takeOne(), 'WRONG_CHAIN', mapAfterMove)
    expect(openSession(driver, { id: 50 })).toMatchObject({ to: 'n2', message: { chain: 'c1' } })
    const retry = driver.takeOne()
    expect(identityOf(retry)).toEqual({ session: 50, requestNumber: 1, answeredBelow: 1 })
    acknowledge(driver, retry)
    expect(driver.ending(id)).toBe('written')
  })

  /** Sends a write, leaves it unanswered so that the client retries, and moves its slot meanwhile. */
  function startWriteInDoubt(): { driver: Driver; id: number } {
    const driver = Driver.inSession(mapBeforeMove)
    const id = driver.put()
    driver.take()
    waitForRetry(driver)
    driver.fails(takeRequest(driver), 'WRONG_CHAIN', mapAfterMove)
    return { driver, id }
  }

  test('after WRONG_CHAIN, the client asks the old chain for the outcome of an earlier attempt', () => {
    const { driver, id } = startWriteInDoubt()
    const settle = driver.takeOne()
    expect(settle).toMatchObject({ to: 'n1', message: { chain: 'c0', command: { type: 'settle' } } })
    acknowledge(driver, settle) // the earlier attempt was applied
    expect(driver.ending(id)).toBe('written')
  })

  test('a write in doubt goes to the new chain only after the old chain has refused it for good', () => {
    const { driver, id } = startWriteInDoubt()
    const settle = driver.takeOne()
    driver.reply(settle.to, { type: 'write-reply', call: settle.message.call, result: NEVER_APPLIED })
    expect(openSession(driver, { id: 50 }).to).toBe('n2')
    const retry = driver.takeOne()
    expect(retry).toMatchObject({ to: 'n2', message: { command: { type: 'put' } } })
    acknowledge(driver, retry)
    expect(driver.ending(id)).toBe('written')
  })

  test('a write in doubt whose keys were moved apart ends only when its old chain has settled it', () => {
    const driver = Driver.inSession(mapBeforeMove)
    // The keys `k` and `a` belong to the slots 7629 and 15495, which the new map gives to different chains.
    const writes = ['k', 'a'].map((key) => ({ type: 'delete', key: asKey(key) }) as const)
    const id = driver.write({ type: 'transaction', compares: [], reads: [], writes })
    driver.take()
    waitForRetry(driver)
    const apart = fakeMap([
      fakeChain({ chain: 'c0', servers: ['n1'], epoch: 2, share: [0, 2] }),
      fakeChain({ chain: 'c1', servers: ['n2'], epoch: 2, share: [1, 2] }),
    ])
    driver.fails(takeRequest(driver), 'WRONG_CHAIN', apart)
    const settle = driver.takeOne()
    expect(settle).toMatchObject({ to: 'n1', message: { chain: 'c0', command: { type: 'settle' } } })
    driver.reply(settle.to, { type: 'write-reply', call: settle.message.call, result: NEVER_APPLIED })
    expect(driver.ending(id)).toBe('CROSS_CHAIN definite')
  })
})

test.each([true, false])('an urgent write overtakes a full queue (exactlyOnce: %s)', (exactlyOnce) => {
  const limits = { ...DEFAULT_CLIENT_LIMITS, outstandingMax: 3 }
  const driver = exactlyOnce
    ? Driver.inSession(map, SESSION_ID, { limits })
    : Driver.knowing(map, { limits, exactlyOnce })
  const command = { type: 'delete', key: asKey('k'), condition: null } as const
  const submit = (id: number, fields: { bytes: number; lockStep?: 'renew' }) => {
    const write = {
      type: 'write',
      destination: { type: 'slot', slot: 0 },
      command,
      timeoutMs: 10_000,
    } as const
    driver.step({ type: 'submit', operation: { ...write, id: asRequestId(id), ...fields } })
  }
  for (const id of [11, 12, 13]) submit(id, { bytes: limits.outstandingBytesMax / 3 })
  expect(driver.takeRequests(), 'the first write fills the send window').toHaveLength(1)

  submit(14, { bytes: 1, lockStep: 'renew' })
  const urgent = takeRequest(driver)
  expect(identityOf(urgent)).toBeNull()
  acknowledge(driver, urgent)
  expect([11, 12, 13, 14].map((id) => driver.ending(id))).toEqual([PENDING, PENDING, PENDING, 'written'])
})

test('while a lock is held, a client keeps few writes in flight, and fewer if they are slow for that lock', () => {
  const driver = Driver.inSession(map)
  const timeoutMs = 600_000
  const expiry = { type: 'span', ms: asMillis(6000) } as const
  const command = {
    type: 'put',
    key: asKey('lock'),
    value: new Uint8Array(),
    expiry,
    condition: null,
  } as const
  const take = { type: 'write', lockStep: 'take', destination: { type: 'slot', slot: 0 }, command } as const
  driver.step({ type: 'submit', operation: { ...take, id: asRequestId(99_999), timeoutMs, bytes: 1 } })
  acknowledge(driver, takeRequest(driver))
  for (let i = 0; i < 2000; i++) driver.put(`row:${i}`, timeoutMs)
  /** Answers the writes in flight after this time, and returns how many there were. */
  const answerAfter = (ms: number) => {
    const sent = driver.takeRequests()
    driver.after(ms)
    for (const write of sent) acknowledge(driver, write)
    return sent.length
  }
  expect([answerAfter(800), answerAfter(800), answerAfter(800)]).toEqual([256, 128, 64])
})
