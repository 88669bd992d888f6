/**
 * `driver.ending(id)` is the type of an operation's result, its error code and outcome, or `open` while it is
 * pending. A write is "in doubt" if one of its attempts may have been applied.
 *
 * `Driver.inSession` opens session 100 and uses request number 1, so a test's first write has number 2.
 * `driver.written(n)` answers the only sent write with version n. If that write opens a session, n is the
 * session's id.
 */
import { describe, expect, test } from 'vitest'
import { DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import { asKey, asSeq } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const map = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })])
const newerMap = fakeMap([fakeChain({ chain: 'c0', servers: ['n2', 'n3'], epoch: 2 })])

const { backoffFirstMs, tryTimeoutMs } = DEFAULT_CLIENT_LIMITS
const NEVER_APPLIED = { type: 'refused', code: 'WRONG_CHAIN', message: 'never' } as const

/** Takes the sent requests, and returns the first. Requests for the cluster map do not count. */
const takeRequest = (driver: Driver): Sent => driver.takeRequests()[0] ?? expect.fail('no request was sent')

/** Returns the fields by which a server recognizes the retry of a write. */
function identityOf({ message }: Sent) {
  if (message.type !== 'write' || message.identity === null) return null
  const { session, requestNumber, answeredBelow } = message.identity
  return { session, requestNumber, answeredBelow }
}

function answerWrite(driver: Driver, { to, message }: Sent, { version }: { version: number }): void {
  const result = { type: 'written', version: asSeq(version), number: null } as const
  driver.reply(to, { type: 'write-reply', call: message.call, result })
}

function waitForRetry(driver: Driver): void {
  driver.after(tryTimeoutMs)
  driver.after(backoffFirstMs)
}

describe('exactly-once sessions', () => {
  test('the first writes wait until a session is open, and are then sent together, numbered from 1', () => {
    const driver = Driver.knowing(map)
    const ids = [driver.put('a'), driver.put('b')]
    const opening = driver.takeOne()
    expect(opening).toMatchObject({
      to: 'n1',
      message: { type: 'write', identity: null, command: { type: 'open-session' } },
    })
    answerWrite(driver, opening, { version: 77 })
    const sent = driver.take()
    expect(sent.map(identityOf)).toEqual([
      { session: 77, requestNumber: 1, answeredBelow: 1 },
      { session: 77, requestNumber: 2, answeredBelow: 1 },
    ])
    expect(ids.map((id) => driver.ending(id))).toEqual(['open', 'open'])
  })

  test('answeredBelow is the lowest unanswered number', () => {
    // The setup has already used request number 1, so the next writes get 2, 3 and 4.
    const driver = Driver.inSession(map)
    for (let i = 0; i < 3; i++) driver.put()
    const [second, third, fourth] = driver.take() as [Sent, Sent, Sent]
    answerWrite(driver, third, { version: 200 })
    driver.put()
    expect(identityOf(driver.takeOne())).toEqual({ session: 100, requestNumber: 5, answeredBelow: 2 })
    answerWrite(driver, second, { version: 200 })
    driver.put()
    expect(identityOf(driver.takeOne())).toEqual({ session: 100, requestNumber: 6, answeredBelow: 4 })
    answerWrite(driver, fourth, { version: 200 })
    driver.put()
    expect(identityOf(driver.takeOne())).toEqual({ session: 100, requestNumber: 7, answeredBelow: 5 })
  })

  test('a retry keeps its identity and goes to the new head', () => {
    const driver = Driver.inSession(map)
    driver.nowMs += 1_000 // the client may now ask for the map again
    const id = driver.put()
    const first = driver.takeOne()
    driver.down('n1')
    const request = driver.takeOne()
    expect(request.message.type).toBe('map-request')
    expect(request.to).not.toBe('n1')
    driver.reply(request.to, { type: 'map-reply', call: request.message.call, map: newerMap })
    const retry = driver.takeOne()
    expect(retry.to).toBe('n2')
    expect(identityOf(retry)).toEqual(identityOf(first))
    expect(retry.message.call).not.toBe(first.message.call)
    answerWrite(driver, retry, { version: 9 })
    expect(driver.ending(id)).toBe('written')
  })

  test('without a reply in time, the client asks for the map, and retries at the head if that is unchanged', () => {
    const driver = Driver.inSession(map)
    const id = driver.put()
    const first = driver.takeOne()
    driver.after(tryTimeoutMs)
    const [request] = driver.take() as [Sent]
    expect(request.message.type).toBe('map-request')
    driver.reply(request.to, { type: 'map-reply', call: request.message.call, map })
    driver.after(backoffFirstMs)
    const retry = driver.takeOne()
    expect(identityOf(retry)).toEqual(identityOf(first))
    expect(retry.to).toBe('n1')
    // The client accepts the answer to the first attempt, although it has already retried.
    answerWrite(driver, first, { version: 9 })
    expect(driver.ending(id)).toBe('written')
    expect(driver.state.calls.size).toBe(0)
  })

  test('if its session has expired, a write that was surely not applied continues in a new one', () => {
    const driver = Driver.inSession(map)
    const id = driver.put()
    driver.fails(driver.takeOne(), 'SESSION_EXPIRED')
    const opening = driver.written(300)
    expect(opening.message).toMatchObject({ command: { type: 'open-session' } })
    const retry = driver.written(301)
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
    driver.written(300)
    expect(driver.take().map(identityOf)).toEqual([
      { session: 300, requestNumber: 1, answeredBelow: 1 },
      { session: 300, requestNumber: 2, answeredBelow: 1 },
    ])
    expect(ids.map((id) => driver.ending(id))).toEqual(['open', 'open'])
  })

  test('the window bounds what the head must remember; writes beyond it wait', () => {
    const driver = Driver.inSession(map, 100, { limits: { sessionWindowMax: 2 } })
    for (let i = 0; i < 3; i++) driver.put()
    const [first, second] = driver.take() as [Sent, Sent]
    expect([first, second].map((sent) => identityOf(sent)?.requestNumber)).toEqual([2, 3])
    answerWrite(driver, first, { version: 9 })
    expect(identityOf(driver.takeOne())).toEqual({ session: 100, requestNumber: 4, answeredBelow: 3 })
  })

  test('if the session cannot be opened, a write that waits for it ends with that error, as definite', () => {
    const driver = Driver.knowing(map)
    const id = driver.put('k', 2_000)
    driver.fails(driver.takeOne(), 'OVERLOADED')
    driver.after(100)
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
    expect(driver.ending(id)).toBe('open')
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
    expect(driver.ending(id)).toBe('open')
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
    const driver = Driver.inSession(map, 100, { draw: () => 0.5 })
    const id = driver.put('k', 300)
    const hasSentWrite = () => driver.sent.some(({ message }) => message.type === 'write')
    const waits: number[] = []
    while (driver.ending(id) === 'open') {
      for (const sent of driver.takeRequests()) driver.fails(sent, 'OVERLOADED')
      const before = driver.nowMs
      while (driver.ending(id) === 'open' && !hasSentWrite()) driver.after(1)
      waits.push(driver.nowMs - before)
    }
    // The pause begins at 20 ms and doubles. With a random number of 0.5, the jitter takes off a quarter.
    expect(waits.slice(0, 4)).toEqual([15, 30, 60, 120])
    expect(driver.ending(id)).toBe('OVERLOADED definite')
  })

  test('an error that forbids retries ends the write, as definite unless an earlier attempt is in doubt', () => {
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
    const first = driver.takeOne()
    waitForRetry(driver)
    const second = takeRequest(driver)
    driver.fails(first, 'NOT_SERVING')
    driver.fails(second, 'TOO_LARGE')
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
    const id = driver.put('k', 1_500)
    driver.take()
    driver.after(1_000)
    driver.after(500)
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
    const driver = Driver.inSession(map, 100, { limits: { outstandingMax: 2 } })
    const ids = [driver.put(), driver.put(), driver.put()]
    expect(ids.map((id) => driver.ending(id))).toEqual(['open', 'open', 'OVERLOADED definite'])
  })

  test('a request beyond `outstandingBytesMax` is refused at once, as definite', () => {
    const driver = Driver.inSession(map, 100, { limits: { outstandingBytesMax: 15 } })
    driver.writeBytes = 10
    const ids = [driver.put(), driver.put()]
    expect(ids.map((id) => driver.ending(id))).toEqual(['open', 'OVERLOADED definite'])
  })

  test('close ends sent writes as indefinite, and waiting writes as definite', () => {
    const driver = Driver.inSession(map, 100, { limits: { sessionWindowMax: 1 } })
    const [sent, queued, read] = [driver.put(), driver.put(), driver.get()]
    driver.step({ type: 'close' })
    expect(driver.ending(sent)).toBe('CLOSED indefinite')
    expect(driver.ending(queued)).toBe('CLOSED definite')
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
    expect(driver.written(50)).toMatchObject({
      to: 'n2',
      message: { chain: 'c1', command: { type: 'open-session' } },
    })
    expect(identityOf(driver.written(51))).toEqual({ session: 50, requestNumber: 1, answeredBelow: 1 })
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

  test('after WRONG_CHAIN, the client asks the first chain for the outcome of an earlier attempt', () => {
    const { driver, id } = startWriteInDoubt()
    expect(driver.written(60)).toMatchObject({
      to: 'n1',
      message: { chain: 'c0', command: { type: 'settle' } },
    })
    expect(driver.ending(id)).toBe('written')
  })

  test('a write in doubt goes to the new owner only after the first chain has refused it for good', () => {
    const { driver, id } = startWriteInDoubt()
    const { to, message } = driver.takeOne()
    driver.reply(to, { type: 'write-reply', call: message.call, result: NEVER_APPLIED })
    expect(driver.written(50)).toMatchObject({ to: 'n2', message: { command: { type: 'open-session' } } })
    expect(driver.written(51)).toMatchObject({ to: 'n2', message: { command: { type: 'put' } } })
    expect(driver.ending(id)).toBe('written')
  })

  test('a write in doubt whose keys were moved apart ends only when its first chain reports the outcome', () => {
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
    const { to, message } = driver.takeOne()
    expect({ to, message }).toMatchObject({ to: 'n1', message: { chain: 'c0', command: { type: 'settle' } } })
    driver.reply(to, { type: 'write-reply', call: message.call, result: NEVER_APPLIED })
    expect(driver.ending(id)).toBe('CROSS_CHAIN definite')
  })
})
