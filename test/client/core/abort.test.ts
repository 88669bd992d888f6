/**
 * `driver.ending(id)` is the type of an operation's result, its error code and outcome, or `open` while it is
 * pending.
 */
import { expect, test } from 'vitest'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver } from './driver.ts'

const map = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2'] })])
const SESSION_ID = 100
/** `Driver.inSession` has used request number 1 for a write of its own. */
const FIRST_REQUEST_NUMBER = 2

test('an aborted write that was sent is indefinite, is not sent again, and is no longer awaited', () => {
  const driver = Driver.inSession(map, SESSION_ID)
  const id = driver.put()
  const sent = driver.takeOne()
  driver.abort(id)
  expect(driver.ending(id)).toBe('ABORTED indefinite')

  // Without the abort, a broken connection would cause a retry.
  driver.down(sent.to)
  driver.after(5_000)
  expect(driver.takeRequests()).toEqual([])

  // With `answeredBelow`, the next write tells the head that the client waits for no earlier write.
  driver.put()
  const requestNumber = FIRST_REQUEST_NUMBER + 1
  const identity = { session: SESSION_ID, requestNumber, answeredBelow: requestNumber }
  expect(driver.takeRequests()).toMatchObject([{ message: { identity } }])
})

test('an aborted write that waits for its session is definite, and is never sent', () => {
  const driver = Driver.knowing(map)
  const id = driver.put()
  driver.abort(id)
  driver.written(SESSION_ID) // answers the write that opens the session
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
  expect(driver.takeRequests()).toHaveLength(1) // the retry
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
