/** Tests the client's cache. A delegation is the right to cache a key for a limited time. */
import { describe, expect, test } from 'vitest'
import { CLIENT_TICK_MS } from '../../../client/core/limits.ts'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const chain = fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })
const map = { ...fakeMap([chain]), delegates: true }
const cache = { keysMax: 2, bytesMax: 1_000_000 }
const delegation = { ms: 1_000, recalls: 0 }
/** The client trusts that delegation for this long. It subtracts a tenth and 3 ms as a margin. */
const TRUSTED_MS = delegation.ms - delegation.ms / 10 - 3
/** The last moment at which a key is cached, counted from the sending of its read. */
const LAST_HIT_MS = TRUSTED_MS - 1

const cachingClient = (options: ConstructorParameters<typeof Driver>[0] = {}) =>
  Driver.knowing(map, { cache, ...options })

/** Reads a key from a replica, which grants a delegation. Returns the request. */
function readAndCache(driver: Driver, key = 'k') {
  driver.get({ key })
  const sent = driver.takeOne()
  driver.answerRead(sent, { delegation })
  return sent
}

/** Reads a key, and returns whether the read was answered at once. A miss sends a request. */
const isCached = (driver: Driver, key = 'k'): boolean => driver.ending(driver.get({ key })) === 'values'

/** Builds the message by which the client returns a delegation. */
const returnedMessage = (call: number, key = 'k') => ({
  type: 'returned',
  call,
  chain: asChainId('c0'),
  key: asKey(key),
})

describe('a client that caches', () => {
  test('asks for a delegation, and answers the next reads by itself', () => {
    const driver = cachingClient()
    expect(readAndCache(driver).message).toMatchObject({ type: 'read', delegate: true })
    expect(isCached(driver)).toBe(true)
  })

  test('does not cache an answer that comes without a delegation', () => {
    const driver = cachingClient()
    driver.get()
    driver.answerRead(driver.takeOne())
    expect(isCached(driver)).toBe(false)
  })

  test('asks for no delegation in a cluster that grants none', () => {
    const driver = Driver.knowing(fakeMap([chain]), { cache })
    driver.get()
    expect(driver.takeOne().message).not.toHaveProperty('delegate')
  })

  test('does not answer weak reads from its cache: they may have to show newer values', () => {
    const driver = cachingClient()
    readAndCache(driver)
    driver.get({ consistency: { type: 'eventual' } })
    expect(driver.takeOne().message).not.toHaveProperty('delegate')
  })

  test('counts a delegation from when it sent the read, and shortens it by a tenth and 3 ms', () => {
    const driver = cachingClient()
    driver.get()
    const sent = driver.takeOne()
    driver.nowMs += 500
    driver.answerRead(sent, { delegation })
    driver.nowMs += LAST_HIT_MS - 500
    expect(isCached(driver)).toBe(true)
    driver.nowMs += 1
    expect(isCached(driver)).toBe(false)
  })

  test('keeps no key beyond its expiry, even if the delegation is renewed', () => {
    const driver = cachingClient()
    driver.get()
    driver.answerRead(driver.takeOne(), { delegation: { keyMs: 200, ...delegation } })
    // The key expires in 200 ms, which the client shortens by a tenth to 180 ms.
    driver.nowMs += 179
    readAndCache(driver, 'other')
    expect(isCached(driver)).toBe(true)
    driver.nowMs += 1
    expect(isCached(driver)).toBe(false)
    expect(isCached(driver, 'other')).toBe(true)
  })

  test('does not cache the answer to an earlier attempt, whose time of sending it no longer knows', () => {
    const driver = cachingClient({ limits: { tryTimeoutMs: 100 } })
    driver.get()
    const first = driver.takeOne()
    driver.after(100)
    const [second] = driver.takeRequests()
    expect(second?.message.type).toBe('read')
    expect(second?.to).not.toBe(first.to)
    driver.answerRead(first, { delegation })
    expect(driver.takeRequests()).toEqual([{ to: first.to, message: returnedMessage(first.message.call) }])
    expect(isCached(driver)).toBe(false)
  })

  test('forgets a key when it returns the delegation of a hedged read, which has replaced the earlier one', () => {
    const driver = cachingClient()
    driver.get({ policy: 'head' })
    driver.get({ policy: 'head' })
    const [first, second] = driver.take() as [Sent, Sent]
    driver.answerRead(first, { delegation })
    // After two ticks of silence, the client hedges: it sends the second read to another replica, too.
    driver.after(CLIENT_TICK_MS)
    driver.after(CLIENT_TICK_MS)
    expect(driver.takeOne().to).not.toBe(second.to)
    driver.answerRead(second, { delegation })
    expect(driver.take()).toContainEqual({ to: second.to, message: returnedMessage(second.message.call) })
    expect(isCached(driver)).toBe(false)
  })

  test('answers a recall by returning the key, also if it no longer has the key', () => {
    const driver = cachingClient()
    const { to, message } = readAndCache(driver)
    const recall = { ...returnedMessage(message.call), type: 'recall' } as const
    driver.reply(to, recall)
    expect(driver.takeOne()).toEqual({ to, message: returnedMessage(message.call) })
    expect(isCached(driver)).toBe(false)
    driver.take()
    driver.reply(to, recall)
    expect(driver.takeOne()).toEqual({ to, message: returnedMessage(message.call) })
  })

  test('returns a key before it writes it', () => {
    const driver = cachingClient({ exactlyOnce: false })
    const { to, message } = readAndCache(driver)
    driver.put('k')
    const [first, second] = driver.take()
    expect(first).toEqual({ to, message: returnedMessage(message.call) })
    expect(second?.message.type).toBe('write')
  })

  test('returns the least recently used key when it has too many', () => {
    const driver = cachingClient()
    readAndCache(driver, 'a')
    const b = readAndCache(driver, 'b')
    expect(isCached(driver, 'a')).toBe(true)
    driver.get({ key: 'c' })
    const c = driver.takeOne()
    driver.answerRead(c, { delegation })
    expect(driver.takeOne()).toEqual({ to: b.to, message: returnedMessage(b.message.call, 'b') })
    expect(isCached(driver, 'a')).toBe(true)
  })

  test('renews all delegations of a replica with one read, as long as the cache is used', () => {
    const driver = cachingClient()
    // Both keys come from one replica.
    for (const key of ['a', 'b']) {
      driver.get({ key, policy: 'head' })
      driver.answerRead(driver.takeOne(), { delegation })
    }
    // A hit renews the delegation once less than 60 % of its time is left.
    const renewalDueMs = TRUSTED_MS - 0.6 * delegation.ms
    driver.nowMs += renewalDueMs - 1
    expect(isCached(driver, 'a')).toBe(true)
    expect(driver.take()).toEqual([])
    driver.nowMs += 2
    expect(isCached(driver, 'a')).toBe(true)
    const renewal = driver.takeOne()
    expect(renewal).toMatchObject({ to: 'n1', message: { type: 'read', delegate: true } })

    // A hit sends no second renewal while the first is unanswered.
    expect(isCached(driver, 'a')).toBe(true)
    expect(driver.take()).toEqual([])

    // The answer also renews the other key, counted from the sending of the renewal.
    driver.nowMs += 100
    driver.answerRead(renewal, { delegation })
    driver.nowMs += LAST_HIT_MS - 100
    expect(isCached(driver, 'b')).toBe(true)
    driver.nowMs += 1
    expect(isCached(driver, 'b')).toBe(false)
  })

  test('reads a key again after five seconds: the user may have lost the right to read it', () => {
    const driver = cachingClient()
    readAndCache(driver)
    readAndCache(driver, 'other') // only this key is read again to renew the delegations
    const staysCachedFor = (ms: number) => {
      for (const endMs = driver.nowMs + ms; driver.nowMs < endMs; driver.nowMs += 100) {
        if (!isCached(driver, 'other') || !isCached(driver)) return false
        for (const renewal of driver.take()) driver.answerRead(renewal, { delegation })
      }
      return true
    }
    expect(staysCachedFor(5_000)).toBe(true)
    expect(isCached(driver)).toBe(false)
  })

  test('does not revive an expired delegation when a late renewal arrives', () => {
    const driver = cachingClient()
    readAndCache(driver)
    readAndCache(driver, 'other')
    driver.nowMs += LAST_HIT_MS
    driver.get({ key: 'other' }) // this hit sends a renewal
    const renewal = driver.takeOne()
    driver.nowMs += 1
    driver.answerRead(renewal, { delegation })
    expect(isCached(driver)).toBe(false)
  })

  // `recalls: 1` tells the client that the replica has sent a recall, which the client has not received.
  test('renews no earlier delegation after a recall was lost, but caches later reads', () => {
    const driver = cachingClient()
    readAndCache(driver)
    readAndCache(driver, 'other')
    driver.nowMs += 500
    driver.get({ key: 'other' }) // this hit sends a renewal
    const answerAfterRecall = () =>
      driver.answerRead(driver.takeOne(), { delegation: { ...delegation, recalls: 1 } })
    answerAfterRecall()

    // The key leaves the cache when its first delegation ends.
    driver.nowMs += LAST_HIT_MS - 500
    expect(isCached(driver)).toBe(true)
    expect(driver.take()).toEqual([])
    driver.nowMs += 1
    expect(isCached(driver)).toBe(false)

    // The answer to that miss is cached, and a renewal keeps it beyond `TRUSTED_MS`.
    answerAfterRecall()
    driver.nowMs += 500
    expect(isCached(driver)).toBe(true)
    answerAfterRecall()
    driver.nowMs += 800
    expect(isCached(driver)).toBe(true)
  })

  test('empties its cache when the machine has slept, and does not cache the answer to an earlier read', () => {
    const driver = cachingClient()
    const { to, message } = readAndCache(driver)
    driver.get({ key: 'asked' })
    const asked = driver.takeOne()
    driver.step({ type: 'suspended' })
    expect(driver.takeOne()).toEqual({ to, message: returnedMessage(message.call) })
    expect(isCached(driver)).toBe(false)
    driver.take()
    driver.answerRead(asked, { delegation })
    driver.take()
    expect(isCached(driver, 'asked')).toBe(false)
  })

  test('does not give a new key the expiry time of a delegation from before the machine has slept', () => {
    const driver = Driver.knowing(
      { ...map, chains: [fakeChain({ chain: 'c0', servers: ['n1'] })] },
      { cache },
    )
    readAndCache(driver)
    driver.step({ type: 'suspended' })
    driver.after(10)
    driver.take()
    driver.get()
    driver.answerRead(driver.takeOne(), { delegation: { ms: 100, recalls: 0 } })
    expect(isCached(driver)).toBe(true)
    driver.after(200)
    expect(isCached(driver)).toBe(false)
  })

  test('asks the head, which alone delegates', () => {
    const driver = cachingClient()
    for (const key of ['a', 'b', 'c']) driver.get({ key })
    expect(driver.take().map(({ to }) => to)).toEqual(['n1', 'n1', 'n1'])
  })

  test.each([
    ['its policy prefers another replica', 'tail'],
    ['the head is distant', 'nearest'],
  ] as const)('does not wait for the head if %s, and fills its cache meanwhile', (_, policy) => {
    const driver = cachingClient({ draw: () => 0.5 })
    for (const [server, ms] of Object.entries({ n1: 80, n2: 2, n3: 1 }))
      driver.state.health.onReadReply(server, ms)
    const id = driver.get({ policy })
    const [fill, read] = driver.take() as [Sent, Sent]
    expect(fill).toMatchObject({ to: 'n1', message: { delegate: true } })
    expect(read.message).not.toHaveProperty('delegate')
    driver.answerRead(read)
    expect(driver.ending(id)).toBe('values')
    driver.answerRead(fill, { delegation, at: 7 })
    expect(isCached(driver)).toBe(true)
    // A later weak read must not be older than the cached answer.
    driver.get({ consistency: { type: 'eventual' } })
    expect(driver.takeOne().message).toMatchObject({ options: { atLeast: 7 } })
  })

  test('spreads its misses over the replicas while the cache does not pay off, and returns to the head when it does', () => {
    const driver = cachingClient()
    /** Reads the keys, and returns how many of the reads have asked for a delegation. */
    function readAll(keys: readonly string[]): number {
      let delegationRequests = 0
      for (const key of keys) {
        driver.get({ key })
        const sent = driver.take().find(({ message }) => message.type === 'read')
        if (sent === undefined) continue // a cache hit
        const wantsDelegation = 'delegate' in sent.message
        driver.answerRead(sent, wantsDelegation ? { delegation } : {})
        if (wantsDelegation) delegationRequests++
      }
      return delegationRequests
    }
    const distinctKeys = (from: number) => Array.from({ length: 1700 }, (_, i) => `key${from + i}`)

    // Without hits, one read asks for a delegation after every 16 that do not: 100 of 1,700.
    readAll(distinctKeys(0))
    expect(readAll(distinctKeys(2000))).toBe(100)

    // After many hits, every miss asks again.
    readAll(new Array(100).fill('hot'))
    expect(readAll(['a', 'b', 'c'])).toBe(3)
  })

  test('returns its delegation when it is closed', () => {
    const driver = cachingClient()
    const { to, message } = readAndCache(driver)
    driver.step({ type: 'close' })
    expect(driver.takeOne()).toEqual({ to, message: returnedMessage(message.call) })
  })
})
