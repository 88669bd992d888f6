/**
 * Tests the client's cache. A delegation is the right to cache a key for a limited time, and only the head,
 * n1, grants one. A read that names no key reads `k`. `driver.nowMs += ms` moves the clock without a tick, so
 * no timeout fires. A `driver.take()` whose result is unused discards the messages that were sent so far.
 */
import { describe, expect, test } from 'vitest'
import { CLIENT_TICK_MS } from '../../../client/core/limits.ts'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const chain = fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })
const map = { ...fakeMap([chain]), delegates: true }
/** The cache has room for two keys. */
const cache = { keysMax: 2, bytesMax: 1_000_000 }
/** `recalls` counts the recalls (requests to return a delegation) that the replica has sent to the client. */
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
    const latencyMs = 500
    driver.nowMs += latencyMs
    driver.answerRead(sent, { delegation })
    driver.nowMs += LAST_HIT_MS - latencyMs
    expect(isCached(driver)).toBe(true)
    driver.nowMs += 1
    expect(isCached(driver)).toBe(false)
  })

  test('keeps no key beyond its expiry, even if the delegation is renewed', () => {
    const driver = cachingClient()
    driver.get()
    // The key expires in `keyMs`, which the client shortens by a tenth.
    const keyMs = 200
    driver.answerRead(driver.takeOne(), { delegation: { keyMs, ...delegation } })
    driver.nowMs += keyMs - keyMs / 10 - 1
    readAndCache(driver, 'other') // this answer renews all delegations of the replica
    expect(isCached(driver)).toBe(true)
    driver.nowMs += 1
    expect(isCached(driver)).toBe(false)
    expect(isCached(driver, 'other')).toBe(true)
  })

  test('does not cache the answer to an earlier attempt, whose time of sending it no longer knows', () => {
    const driver = cachingClient({ limits: { tryTimeoutMs: 100 } })
    driver.get()
    const first = driver.takeOne()
    driver.after(100) // the first attempt times out
    const [second] = driver.takeRequests()
    expect(second?.message.type).toBe('read')
    expect(second?.to).not.toBe(first.to)
    driver.answerRead(first, { delegation })
    expect(driver.takeRequests()).toEqual([{ to: first.to, message: returnedMessage(first.message.call) }])
    expect(isCached(driver)).toBe(false)
  })

  test('drops a cached key when it returns a second delegation of that key, which a hedged read has got', () => {
    const driver = cachingClient()
    driver.get({ policy: 'head' })
    driver.get({ policy: 'head' })
    const [first, second] = driver.take() as [Sent, Sent]
    driver.answerRead(first, { delegation })
    // After two ticks of silence, the client hedges: it sends the second read to another replica, too.
    driver.after(CLIENT_TICK_MS)
    driver.after(CLIENT_TICK_MS)
    expect(driver.takeOne().to).not.toBe(second.to)
    // The head's answer now belongs to an earlier attempt, so the client returns its delegation. At the
    // head, that delegation has replaced the first one, so the key may no longer be cached.
    driver.answerRead(second, { delegation })
    expect(driver.take()).toContainEqual({ to: second.to, message: returnedMessage(second.message.call) })
    expect(isCached(driver)).toBe(false)
  })

  test('answers a recall by returning the delegation, also if it no longer caches the key', () => {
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

  test('returns the delegation of a key before it writes that key', () => {
    const driver = cachingClient({ exactlyOnce: false }) // so the write need not wait for a session
    const { to, message } = readAndCache(driver)
    driver.put('k')
    const [returned, write] = driver.take()
    expect(returned).toEqual({ to, message: returnedMessage(message.call) })
    expect(write?.message.type).toBe('write')
  })

  test('makes room for a third key by returning the delegation of the key that has had no hit', () => {
    const driver = cachingClient()
    readAndCache(driver, 'a')
    const readOfB = readAndCache(driver, 'b')
    expect(isCached(driver, 'a')).toBe(true)
    readAndCache(driver, 'c')
    expect(driver.takeOne()).toEqual({ to: readOfB.to, message: returnedMessage(readOfB.message.call, 'b') })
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
    driver.nowMs += 2 // to 1 ms after the renewal is due
    expect(isCached(driver, 'a')).toBe(true)
    const renewal = driver.takeOne()
    expect(renewal).toMatchObject({ to: 'n1', message: { type: 'read', delegate: true } })

    // A hit sends no second renewal while the first is unanswered.
    expect(isCached(driver, 'a')).toBe(true)
    expect(driver.take()).toEqual([])

    // The answer also renews the other key, counted from the sending of the renewal.
    const latencyMs = 100
    driver.nowMs += latencyMs
    driver.answerRead(renewal, { delegation })
    driver.nowMs += LAST_HIT_MS - latencyMs
    expect(isCached(driver, 'b')).toBe(true)
    driver.nowMs += 1
    expect(isCached(driver, 'b')).toBe(false)
  })

  test('reads a key again after five seconds: the user may have lost the right to read it', () => {
    const driver = cachingClient()
    readAndCache(driver)
    readAndCache(driver, 'other')
    // `other` is hit first, so each renewal reads that key. `k` stays cached without being read again.
    for (let passedMs = 0; passedMs < 5_000; passedMs += 100) {
      expect(isCached(driver, 'other')).toBe(true)
      expect(isCached(driver, 'k')).toBe(true)
      for (const renewal of driver.take()) driver.answerRead(renewal, { delegation })
      driver.nowMs += 100
    }
    expect(isCached(driver, 'k')).toBe(false)
  })

  test('does not revive an expired delegation when a late renewal arrives', () => {
    const driver = cachingClient()
    readAndCache(driver)
    readAndCache(driver, 'other')
    driver.nowMs += LAST_HIT_MS
    driver.get({ key: 'other' }) // this hit sends a renewal
    const renewal = driver.takeOne()
    driver.nowMs += 1 // the delegation of `k` expires
    driver.answerRead(renewal, { delegation })
    expect(isCached(driver, 'k')).toBe(false)
  })

  // `recalls: 1` tells the client that the replica has sent a recall, which the client has not received.
  test('renews no earlier delegation after a recall was lost, but caches later reads', () => {
    const driver = cachingClient()
    readAndCache(driver)
    readAndCache(driver, 'other')
    const halfMs = delegation.ms / 2 // after this time, a renewal is due
    driver.nowMs += halfMs
    driver.get({ key: 'other' }) // this hit sends a renewal
    const answerAfterRecall = () =>
      driver.answerRead(driver.takeOne(), { delegation: { ...delegation, recalls: 1 } })
    answerAfterRecall()

    // `k` is not renewed, and leaves the cache when its first delegation ends.
    driver.nowMs += LAST_HIT_MS - halfMs
    expect(isCached(driver)).toBe(true)
    expect(driver.take()).toEqual([])
    driver.nowMs += 1
    expect(isCached(driver)).toBe(false)

    // The answer to that miss is cached, and a renewal keeps it beyond `TRUSTED_MS`.
    answerAfterRecall()
    driver.nowMs += halfMs
    expect(isCached(driver)).toBe(true) // this hit sends a renewal
    answerAfterRecall()
    driver.nowMs += LAST_HIT_MS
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

  test('does not extend a short delegation to the end of a longer one from before the machine has slept', () => {
    const driver = Driver.knowing(
      { ...map, chains: [fakeChain({ chain: 'c0', servers: ['n1'] })] },
      { cache },
    )
    readAndCache(driver)
    driver.step({ type: 'suspended' })
    driver.after(10)
    driver.take()
    driver.get()
    const shortDelegation = { ms: 100, recalls: 0 }
    driver.answerRead(driver.takeOne(), { delegation: shortDelegation })
    expect(isCached(driver)).toBe(true)
    driver.after(2 * shortDelegation.ms) // the first delegation would still last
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
    // With this random number, the policy `nearest` does not try a slower replica to measure it again.
    const driver = cachingClient({ draw: () => 0.5 })
    // The client has measured these latencies in ms, so the head n1 counts as distant.
    for (const [server, ms] of Object.entries({ n1: 80, n2: 2, n3: 1 }))
      driver.state.health.onReadReply(server, ms)
    const id = driver.get({ policy })
    // The client sends two reads. The first only fills the cache, and the caller waits for the second.
    const [fill, read] = driver.take() as [Sent, Sent]
    expect(fill).toMatchObject({ to: 'n1', message: { delegate: true } })
    expect(read.message).not.toHaveProperty('delegate')
    driver.answerRead(read)
    expect(driver.ending(id)).toBe('values')
    const cachedSeq = 7
    driver.answerRead(fill, { delegation, at: cachedSeq })
    expect(isCached(driver)).toBe(true)
    // A later weak read must not be older than the cached answer.
    driver.get({ consistency: { type: 'eventual' } })
    expect(driver.takeOne().message).toMatchObject({ options: { atLeast: cachedSeq } })
  })

  test('asks for few delegations while it has no hits, and for one at every miss after many hits', () => {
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
    const distinctKeys = (prefix: string) => Array.from({ length: 1700 }, (_, i) => `${prefix}${i}`)

    // A new client asks at every miss, until it has seen that its delegations bring no hits.
    readAll(distinctKeys('early'))
    // From then on, one read asks for a delegation after every 16 that do not: 100 of 1,700.
    expect(readAll(distinctKeys('late'))).toBe(100)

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
