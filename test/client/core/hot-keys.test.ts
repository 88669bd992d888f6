/**
 * A client sends the reads of a mostly dirty key to the tail, n3. The tests count how many of 96 reads go
 * there. Evenly spread reads give 32. For a hot key, one read in 16 is a probe that makes the opposite
 * choice, so 6 of the 96 are probes.
 */
import { expect, test } from 'vitest'
import { asServerId } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver } from './driver.ts'

const plain = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })])
const addresses = Object.fromEntries(
  Object.entries(plain.addresses).map(([server, address]) => [server, { ...address, zone: server }]),
)
const map = { ...plain, addresses }
const client = (options: Parameters<typeof Driver.knowing>[1] = {}) => Driver.knowing(map, options)

interface Reads extends NonNullable<Parameters<Driver['get']>[0]> {
  /** One in this many reads at other replicas than the tail meets the key dirty. Default: 1. */
  readonly dirtyEvery?: number
  /** The times of a clean read, a dirty read, and a read at the tail. */
  readonly ms?: readonly [number, number, number]
}

/** Makes 200 reads, one after the other, and returns how many of the last 96 went to the tail. */
function readsAtTail(driver: Driver, { dirtyEvery = 1, ms = [40, 80, 40], ...options }: Reads = {}): number {
  let elsewhere = 0
  const servers = Array.from({ length: 200 }, () => {
    driver.get(options)
    const all = driver.take()
    for (const { to, message } of all)
      if (message.type === 'map-request') driver.reply(to, { type: 'map-reply', call: message.call, map })
    const sent = all.find(({ message }) => message.type === 'read')
    if (sent === undefined) throw new Error('nothing was sent')
    const isDirty = sent.to !== 'n3' && ++elsewhere % dirtyEvery === 0
    driver.nowMs += ms[sent.to === 'n3' ? 2 : isDirty ? 1 : 0]
    driver.answerRead(sent, isDirty ? { cleanAt: asServerId('n3') } : {})
    return sent.to
  })
  return servers.slice(-96).filter((server) => server === 'n3').length
}

test('a key that is mostly dirty is read at the tail, and other keys are not', () => {
  const driver = client()
  // 90 reads are redirected. The 6 probes are spread, so 2 of them reach the tail, too.
  expect(readsAtTail(driver)).toBe(92)
  expect(readsAtTail(driver, { key: 'other', dirtyEvery: Infinity })).toBe(32)
  expect(readsAtTail(driver, { dirtyEvery: Infinity, consistency: { type: 'eventual' } })).toBe(32)
})

test('a client that prefers another zone tries the tail, too', () => {
  const driver = client({ zone: 'n1' })
  expect(readsAtTail(driver, { policy: 'nearest' })).toBe(90)
})

test('the reads of a key spread again when it is no longer hot', () => {
  const driver = client()
  readsAtTail(driver)
  readsAtTail(driver, { dirtyEvery: Infinity })
  expect(readsAtTail(driver, { dirtyEvery: Infinity })).toBe(32)
})

test.each<[string, Reads, number]>([
  ['only some reads meet it dirty', { dirtyEvery: 3 }, 32],
  ['the wait is too short to matter', { ms: [0.5, 1.5, 0.5] }, 32],
  // The tail gets the 6 probes, and a third of the other 90 reads.
  ['the tail is no sooner, which only a few reads try', { ms: [40, 80, 70] }, 36],
  ['the policy is head', { policy: 'head' }, 0],
  ['the policy is no-tail', { policy: 'no-tail' }, 0],
])('a key stays with its policy if %s', (_, reads, count) => {
  expect(readsAtTail(client(), reads)).toBe(count)
})

test('a client with a cache redirects nothing', () => {
  expect(readsAtTail(client({ cache: { keysMax: 10, bytesMax: 1000 } }))).toBe(32)
})

test('no read goes to a tail that is down', () => {
  const driver = client()
  readsAtTail(driver)
  driver.down('n3')
  for (let i = 0; i < 20; i++) driver.get()
  expect(driver.takeRequests().filter(({ to }) => to === 'n3')).toEqual([])
})
