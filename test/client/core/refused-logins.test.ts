import { expect, test } from 'vitest'
import { CLIENT_TICK_MS } from '../../../client/core/limits.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver } from './driver.ts'

const HEAD = 'n1'
const SERVERS = [HEAD, 'n2', 'n3']
const map = fakeMap([fakeChain({ chain: 'c0', servers: SERVERS })])

/** Lets these servers refuse the client's login and close the connection. Then one tick passes. */
function refuseLogin(driver: Driver, servers: readonly string[]): void {
  for (const peer of servers) {
    driver.step({ type: 'login-refused', peer, reason: 'wrong password' })
    driver.down(peer)
  }
  driver.after(CLIENT_TICK_MS)
}

test('a write that was never sent because the login was refused fails as definite', () => {
  const driver = Driver.inSession(map)
  // The write needs a new connection. The login on it is refused, so the write cannot have left the client.
  driver.down(HEAD)
  const write = driver.put()
  refuseLogin(driver, SERVERS)
  expect(driver.errors.get(write)).toMatchObject({ code: 'UNAUTHENTICATED', outcome: 'definite' })
})

test('a write that was sent before the login was refused fails as indefinite', () => {
  const driver = Driver.inSession(map)
  // The write may have left over the old connection. Only the login on the next one is refused.
  const write = driver.put()
  driver.down(HEAD)
  refuseLogin(driver, SERVERS)
  expect(driver.errors.get(write)).toMatchObject({ code: 'UNAUTHENTICATED', outcome: 'indefinite' })
})

test('if only the head refuses, reads go on, and a write names the refusal at its deadline', () => {
  const timeoutMs = 5000
  const driver = Driver.inSession(map)
  refuseLogin(driver, [HEAD])
  const read = driver.get()
  const write = driver.put('k', timeoutMs)
  driver.after(CLIENT_TICK_MS)
  for (const sent of driver.takeRequests()) driver.answerRead(sent)
  expect(driver.results.has(read)).toBe(true)
  expect(driver.errors.size).toBe(0)

  driver.after(timeoutMs)
  expect(driver.errors.get(write)).toMatchObject({ code: 'UNAUTHENTICATED', outcome: 'definite' })
})

test('after all servers have refused the login, no read is sent until they answer again', () => {
  const driver = Driver.knowing(map)
  refuseLogin(driver, SERVERS)
  const mapRequests = driver.take() // the client goes on asking for the map
  const read = driver.get()
  driver.after(CLIENT_TICK_MS)
  expect(driver.errors.get(read)?.code).toBe('UNAUTHENTICATED')
  expect(driver.takeRequests()).toEqual([])

  // An answer shows that the login works again.
  for (const { to, message } of mapRequests) driver.reply(to, { type: 'map-reply', call: message.call, map })
  driver.get()
  expect(driver.takeRequests()).toHaveLength(1)
})
