/**
 * `driver.ending(id)` is the type of an operation's result, its error code and outcome, or `open` while it is
 * pending. `Driver.inSession` opens session 100 and uses request number 1, so a test's first write has number
 * 2.
 */
import { expect, test } from 'vitest'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver } from './driver.ts'

const map = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2'] })])

test('an aborted write that was sent is indefinite, is not sent again, and gives up its number', () => {
  const driver = Driver.inSession(map)
  const id = driver.put()
  const sent = driver.takeOne()
  driver.abort(id)
  expect(driver.ending(id)).toBe('ABORTED indefinite')
  driver.down(sent.to)
  driver.after(5_000)
  expect(driver.takeRequests()).toEqual([])
  driver.put()
  // `answeredBelow: 3` tells the head that the client no longer waits for the aborted write, number 2.
  const identity = { session: 100, requestNumber: 3, answeredBelow: 3 }
  expect(driver.takeRequests()).toMatchObject([{ message: { identity } }])
})

test('an aborted write that waits for its session is definite, and is never sent', () => {
  const driver = Driver.knowing(map)
  const id = driver.put()
  driver.abort(id)
  driver.written(100) // the session opens
  expect(driver.ending(id)).toBe('ABORTED definite')
  expect(driver.takeRequests()).toEqual([])
})

/** Makes a write that waits for its retry, and a second write that waits behind it. */
function twoWaitingWrites() {
  const driver = Driver.inSession(map)
  const first = driver.put()
  driver.fails(driver.takeOne(), 'OVERLOADED')
  const second = driver.put()
  expect(driver.takeRequests()).toEqual([])
  return { driver, first, second }
}

test('the abort of a write sends the write behind it', () => {
  const { driver, first, second } = twoWaitingWrites()
  driver.abort(first)
  expect(driver.ending(first)).toBe('ABORTED definite')
  expect(driver.ending(second)).toBe('open')
  expect(driver.takeRequests()).toHaveLength(1)
})

test('the abort of two waiting writes sends neither', () => {
  const { driver, first, second } = twoWaitingWrites()
  driver.abort(first, second)
  expect(driver.ending(first)).toBe('ABORTED definite')
  expect(driver.ending(second)).toBe('ABORTED definite')
  expect(driver.takeRequests()).toHaveLength(0)
})

test('an aborted write is indefinite if its first attempt was sent, even if its retry can be withdrawn', () => {
  // `unsend` says that the transport could take a message back before it left.
  const driver = Object.assign(Driver.inSession(map), { unsend: () => true })
  const id = driver.put()
  driver.down(driver.takeOne().to)
  driver.after(1_000)
  expect(driver.takeRequests()).toHaveLength(1)
  driver.abort(id)
  expect(driver.ending(id)).toBe('ABORTED indefinite')
})

test('a late answer and a second abort change nothing', () => {
  const driver = Driver.knowing(map)
  const id = driver.get()
  driver.abort(id)
  driver.answerRead(driver.takeOne())
  driver.abort(id)
  expect(driver.ending(id)).toBe('ABORTED definite')
  expect(driver.state.outstandingCount).toBe(0)
})
