/**
 * Tests what a client does while a server is silent. A hedge is a second attempt of a read at another
 * replica, sent while the first is still unanswered.
 *
 * `driver.ending(id)` is the type of an operation's result, which is `values` for a successful read.
 */
import { describe, expect, test } from 'vitest'
import { CLIENT_TICK_MS, DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import { DEFAULT_CACHE_LIMITS } from '../../../client/core/read-cache.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, identityOf, type Sent } from './driver.ts'

const mapOf = (epoch: number, ...servers: string[]) => fakeMap([fakeChain({ chain: 'c0', servers, epoch })])
/** The head is n1, and the tail is n3. */
const map = mapOf(1, 'n1', 'n2', 'n3')
/** A read is hedged after two ticks of silence. */
const HEDGE_AFTER_MS = 2 * CLIENT_TICK_MS
/** For how long reads avoid a replica that was slow for the first time. */
const FIRST_AVOIDED_MS = DEFAULT_CLIENT_LIMITS.suspectMs / 8
/** Long enough for the client to notice the silence, but too short for an attempt to time out. */
const LONG_SILENCE_MS = DEFAULT_CLIENT_LIMITS.tryTimeoutMs * 0.8
const targetsOf = (sent: readonly Sent[]) => sent.map(({ to }) => to)

/** Lets time pass, tick by tick, and returns what the client has sent. */
function passTime(driver: Driver, ms: number): Sent[] {
  for (let passedMs = 0; passedMs < ms; passedMs += CLIENT_TICK_MS) driver.after(CLIENT_TICK_MS)
  return driver.take()
}

/** Runs reads one after another, each of which takes `latencyMs`. Returns the server of each. */
function runReads(driver: Driver, { count, latencyMs = 1 }: { count: number; latencyMs?: number }): string[] {
  return Array.from({ length: count }, () => {
    driver.get()
    const sent = driver.takeOne()
    driver.nowMs += latencyMs
    driver.answerRead(sent)
    return sent.to
  })
}

/** Sends a read to n1, which stays silent, and returns the read's id, its first attempt and its hedge. */
function startHedgedRead(driver: Driver): { id: number; first: Sent; hedge: Sent } {
  const id = driver.get({ policy: 'head' })
  const first = driver.takeOne()
  const [hedge = expect.fail('no hedge was sent'), ...more] = passTime(driver, HEDGE_AFTER_MS)
  expect(first.to).toBe('n1')
  expect(hedge.message.type).toBe('read')
  expect(more).toEqual([])
  return { id, first, hedge }
}

describe('hedged reads', () => {
  test('a read is hedged after two ticks of silence, and the silent replica is avoided for a while', () => {
    const driver = Driver.knowing(map)
    const { id, first, hedge } = startHedgedRead(driver)
    driver.answerRead(hedge)
    expect(driver.ending(id)).toBe('values')
    driver.answerRead(first)
    expect(runReads(driver, { count: 6 })).not.toContain('n1')
    driver.nowMs += FIRST_AVOIDED_MS
    expect(runReads(driver, { count: 6 })).toContain('n1')
  })

  test('a replica that is slow again is avoided twice as long', () => {
    const driver = Driver.knowing(map)
    for (const avoidedMs of [FIRST_AVOIDED_MS, 2 * FIRST_AVOIDED_MS, 4 * FIRST_AVOIDED_MS]) {
      const { first, hedge } = startHedgedRead(driver)
      driver.answerRead(hedge)
      driver.answerRead(first)
      driver.nowMs += avoidedMs - 10 // the three reads run just before the end of that time
      expect(runReads(driver, { count: 3 })).not.toContain('n1')
      driver.nowMs += 10
    }
  })

  test('if a slow first attempt is answered before its hedge, an equally slow read is not hedged', () => {
    const driver = Driver.knowing(map)
    runReads(driver, { count: 6 }) // the client learns that all replicas are usually fast
    const { id, first } = startHedgedRead(driver)
    const latencyMs = 2 * HEDGE_AFTER_MS
    driver.nowMs += latencyMs - HEDGE_AFTER_MS
    driver.answerRead(first)
    expect(driver.ending(id)).toBe('values')
    driver.get({ policy: 'head' })
    expect(targetsOf(passTime(driver, latencyMs))).toEqual(['n1']) // only the first attempt
  })

  test('a read at a distant replica is hedged only after three times its usual latency', () => {
    const driver = Driver.knowing(map)
    const latencyMs = 80
    runReads(driver, { count: 6, latencyMs })
    driver.get()
    driver.take()
    expect(passTime(driver, 3 * latencyMs)).toHaveLength(0)
    expect(passTime(driver, CLIENT_TICK_MS)).toHaveLength(1)
  })

  test('a replica that answers other reads is not silent, however long its queue is', () => {
    const driver = Driver.knowing(map)
    for (let i = 0; i < 40; i++) driver.get({ policy: 'head' })
    const queue = driver.take()
    expect(queue).toHaveLength(40)
    for (const sent of queue) {
      expect(passTime(driver, CLIENT_TICK_MS)).toEqual([])
      driver.answerRead(sent)
    }
  })

  test('a stall of the client itself does not count as silence of a replica', () => {
    const driver = Driver.knowing(map)
    driver.get()
    driver.take()
    driver.after(LONG_SILENCE_MS) // the client gets only one tick, at the end of this time
    expect(driver.take()).toEqual([])
  })

  test('all reads at a frozen replica are hedged at once', () => {
    const driver = Driver.knowing(map)
    for (let i = 0; i < 100; i++) driver.get({ policy: 'head' })
    driver.take()
    expect(passTime(driver, HEDGE_AFTER_MS)).toHaveLength(100)
  })

  test('if all replicas are stalled, each gets at most one hedge per tick', () => {
    const driver = Driver.knowing(map)
    const otherReplicas = ['n2', 'n3']
    for (const server of otherReplicas) driver.state.health.suspect(server)
    for (let i = 0; i < 100; i++) driver.get({ policy: 'head' })
    driver.take()
    const tickCount = 10
    const targets = targetsOf(passTime(driver, tickCount * CLIENT_TICK_MS))
    expect(targets.length).toBeGreaterThan(0)
    expect(targets.length).toBeLessThanOrEqual(tickCount * otherReplicas.length)
  })

  test('the policy `tail` asks no other replica', () => {
    const driver = Driver.knowing(map)
    driver.get({ policy: 'tail' })
    driver.take()
    expect(passTime(driver, LONG_SILENCE_MS).map(({ message }) => message.type)).not.toContain('read')
  })

  test('only the first answer to a hedged read is cached, and later hedges carry its seq', () => {
    const driver = Driver.knowing({ ...map, delegates: true }, { cache: DEFAULT_CACHE_LIMITS })
    const { first, hedge } = startHedgedRead(driver)
    // Both answers may be cached. `at` is the seq at which a replica has read the key.
    const delegation = { ms: 1_000, recalls: 0 }
    driver.answerRead(hedge, { at: 7, delegation })
    driver.answerRead(first, { at: 6, delegation })
    const cachedRead = driver.get()
    expect(driver.results.get(cachedRead)).toMatchObject({ at: 7 })

    // An eventual read and its hedge both demand seq 7 or later.
    driver.get({ consistency: { type: 'eventual' } })
    expect(passTime(driver, HEDGE_AFTER_MS).map(({ message }) => message)).toMatchObject([
      { options: { atLeast: 7 } },
      { options: { atLeast: 7 } },
    ])
  })
})

describe('writes during a failover', () => {
  /** In epoch 2, n2 is the head. A map with `call: 0` answers no request. */
  const newMapReply = { type: 'map-reply', call: 0, map: mapOf(2, 'n2', 'n3') } as const

  test('if the head freezes, the client gets a map elsewhere, and resends in order to the new head', () => {
    const driver = Driver.inSession(map)
    for (let i = 0; i < 3; i++) driver.put()
    const firstAttempts = driver.take()
    expect(passTime(driver, LONG_SILENCE_MS).map(({ to, message }) => `${to} ${message.type}`)).toEqual([
      'n2 map-request',
      'n3 map-request',
    ])
    driver.reply('n3', newMapReply)
    const retries = driver.take()
    expect(targetsOf(retries)).toEqual(['n2', 'n2', 'n2'])
    expect(retries.map(identityOf)).toEqual(firstAttempts.map(identityOf))
  })

  test('if the head dies, a new head that is not ready yet costs only the shortest pause', () => {
    const driver = Driver.inSession(map)
    driver.put()
    // The attempts at the dead head fail, so the pause between them grows.
    for (let i = 0; i < 15; i++) {
      driver.down('n1')
      passTime(driver, CLIENT_TICK_MS)
    }
    driver.reply('n3', newMapReply)
    const [sent = expect.fail('the write was not sent again')] = driver.takeRequests()
    expect(sent.to).toBe('n2')
    driver.fails(sent, 'NOT_HEAD')
    // The shortest pause, `backoffFirstMs`, is one tick.
    const retries = passTime(driver, CLIENT_TICK_MS).filter(({ message }) => message.type === 'write')
    expect(retries).toHaveLength(1)
  })

  test('a write without a session is not sent to the new head', () => {
    const driver = Driver.knowing(map, { exactlyOnce: false })
    driver.put()
    expect(targetsOf(driver.take())).toEqual(['n1'])
    driver.reply('n3', newMapReply)
    expect(driver.take()).toEqual([])
  })

  test('a write is not sent again if the new map keeps its head', () => {
    const driver = Driver.inSession(map)
    driver.put()
    expect(targetsOf(driver.take())).toEqual(['n1'])
    driver.reply('n3', { ...newMapReply, map: mapOf(2, 'n1', 'n2') })
    expect(driver.take()).toEqual([])
  })
})

test('a client whose map lacks addresses also asks its bootstrap addresses for the map', () => {
  // n1 has restarted and reaches no coordinator. It knows its chain's members, but only its own address.
  const { n1 } = map.addresses as Record<string, unknown>
  const incompleteMap = { ...map, addresses: { n1 } } as typeof map
  /** Refuses a read for three seconds, and returns the peers that the client asks for the map meanwhile. */
  const peersAsked = (known: typeof map) => {
    const driver = Driver.knowing(known)
    const targets = new Set<string>()
    driver.get({ policy: 'head' })
    for (let ms = 0; ms < 3000; ms += CLIENT_TICK_MS)
      for (const { to, message } of passTime(driver, CLIENT_TICK_MS)) {
        if (message.type !== 'map-request') {
          driver.fails({ to, message }, 'NOT_SERVING')
          continue
        }
        targets.add(to)
        driver.reply(to, { type: 'map-reply', call: message.call, map: known })
      }
    return [...targets].sort()
  }
  expect(peersAsked(map)).toEqual(['n1', 'n2', 'n3'])
  // The driver's bootstrap addresses, which an application would give to `connect`, are `@a` and `@b`.
  expect(peersAsked(incompleteMap)).toEqual(['@a', '@b', 'n1'])
})
