/**
 * A client can listen at another member than the head. That member answers a committed write before the ack
 * has reached the head, which is an early answer. `driver.ending(id)` is the type of an operation's result,
 * its error code and outcome, or `open` while it is pending.
 *
 * The chain is n1 (head), n2, n3 (tail). `listeningClient()` listens at n3, and has one write in flight: `id`
 * names that operation, and `write` and `listen` are the messages that the client has sent.
 */
import { describe, expect, test } from 'vitest'
import { NO_CALL } from '../../../client/core/events.ts'
import type { ClusterMap } from '../../../protocol/cluster.ts'
import { asServerId } from '../../../protocol/ids.ts'
import { Driver, type Sent } from './driver.ts'
import { answerEarly, listeningClient, mapWithEarlyAnswers, WRITTEN } from './early-answer-stories.ts'

const SESSION_ID = 100
/** The client begins to listen after this many slow writes. */
const SLOW_WRITES_TO_LISTEN = 3

/** A client that makes one write after the other, and the members that answer it. */
class Writer {
  readonly driver: Driver
  /** The `listen` message that is in force. */
  listen: Sent | null = null
  /** How often the client has begun to listen. */
  listenCount = 0
  readonly #map: ClusterMap

  constructor(map = mapWithEarlyAnswers(), options: Parameters<typeof Driver.knowing>[1] = {}) {
    this.#map = map
    this.driver = Driver.inSession(map, SESSION_ID, options)
  }

  /**
   * Makes writes, and returns how many have ended early. The head answers `headMs` after a write was sent.
   * The member at which the client listens answers after `earlyMs`, or never if `earlyMs` is null.
   */
  write(count: number, { earlyMs, headMs }: { earlyMs: number | null; headMs: number }): number {
    const { driver } = this
    let early = 0
    for (let i = 0; i < count; i++) {
      const [id, sentAtMs] = [driver.put(), driver.nowMs]
      const write = this.#take().find(({ message }) => message.type === 'write') ?? expect.fail('not sent')
      driver.nowMs += earlyMs ?? 0
      if (this.listen !== null && earlyMs !== null) answerEarly(driver, this.listen, write)
      if (driver.ending(id) === 'written') early++
      driver.nowMs = sentAtMs + headMs
      driver.reply(write.to, { type: 'write-reply', call: write.message.call, result: WRITTEN })
      expect(driver.ending(id)).toBe('written')
      this.#take()
    }
    return early
  }

  /** Returns the sent messages. Also answers map requests, and records where the client listens. */
  #take(): Sent[] {
    const all = this.driver.take()
    for (const sent of all) {
      const { to, message } = sent
      if (message.type === 'map-request')
        this.driver.reply(to, { type: 'map-reply', call: message.call, map: this.#map })
      if (message.type !== 'listen') continue
      this.listen = message.isOn ? sent : null
      if (message.isOn) this.listenCount++
    }
    return all
  }
}

/** The latencies of a chain across sites, where an early answer saves 20 ms. */
const DISTANT_LATENCIES = { earlyMs: 45, headMs: 65 }

describe('a client that wants early answers', () => {
  test('listens at the tail after a few slow writes, and continues while early answers are faster', () => {
    const writer = new Writer()
    const earlyCount = writer.write(100, DISTANT_LATENCIES)
    expect(earlyCount).toBe(100 - SLOW_WRITES_TO_LISTEN)
    expect(writer.listen?.to).toBe('n3')
    expect(writer.listenCount).toBe(1)
  })

  test.each([
    { host: 'the middle member', own: 'n2', expected: 'n2' },
    { host: 'the head', own: 'n1', expected: 'n3' },
    { host: 'a server outside the chain', own: 'n9', expected: 'n3' },
  ])('listens at $expected if it runs inside $host', ({ own, expected }) => {
    const writer = new Writer(mapWithEarlyAnswers(), { ownServer: asServerId(own) })
    writer.write(SLOW_WRITES_TO_LISTEN + 2, DISTANT_LATENCIES)
    expect(writer.listen?.to).toBe(expected)
  })

  test('waits only until a suspect tail has answered again, and not for more slow writes', () => {
    const writer = new Writer()
    const { health } = writer.driver.state
    writer.write(SLOW_WRITES_TO_LISTEN, DISTANT_LATENCIES)
    health.suspect('n3')
    writer.write(1, DISTANT_LATENCIES)
    expect(writer.listen).toBeNull()
    health.onReply('n3')
    expect(writer.write(1, DISTANT_LATENCIES)).toBe(1)
  })

  test('does not listen while writes are fast', () => {
    const writer = new Writer()
    writer.write(100, { earlyMs: 1, headMs: 5 })
    expect(writer.listenCount).toBe(0)
  })

  test('listens only for a rare trial if a slow disk causes the delay', () => {
    const writer = new Writer()
    // An early answer saves only 1 ms of 30, so the client ends each trial at once.
    const earlyCount = writer.write(2000, { earlyMs: 29, headMs: 30 })
    expect(earlyCount / 2000).toBeLessThan(0.01)
    expect(writer.listenCount).toBeGreaterThan(1)
  })

  test('stops listening when its member has stopped answering, and later tries again', () => {
    const writer = new Writer()
    writer.write(50, DISTANT_LATENCIES)
    expect(writer.listen?.to).toBe('n3')
    // The client gives up after three writes without an early answer.
    writer.write(3, { ...DISTANT_LATENCIES, earlyMs: null })
    expect(writer.listen).toBeNull()
    // The client pauses for a second, which is about 15 writes. So most of the next 50 end early.
    const earlyCount = writer.write(50, DISTANT_LATENCIES)
    expect(earlyCount).toBeGreaterThan(50 / 2)
  })

  test.each([
    ['if the protocol has no early answers', { ...mapWithEarlyAnswers(), answersEarly: false }],
    ['in a chain of one', mapWithEarlyAnswers(['n1'])],
  ])('does not listen %s', (_, map) => {
    const writer = new Writer(map)
    writer.write(20, DISTANT_LATENCIES)
    expect(writer.listenCount).toBe(0)
  })

  test('listens at the new tail after a failover, and ignores the old one', () => {
    const { driver, listen: oldListen } = listeningClient()
    // The tail n3 leaves in epoch 2.
    driver.reply('n1', { type: 'map-reply', call: NO_CALL, map: mapWithEarlyAnswers(['n1', 'n2'], 2) })
    const id = driver.put('other')
    const [write, listen] = driver.take() as [Sent, Sent]
    expect(listen).toMatchObject({ to: 'n2', message: { type: 'listen', session: SESSION_ID, isOn: true } })
    answerEarly(driver, oldListen, write)
    expect(driver.ending(id)).toBe('open')
    answerEarly(driver, listen, write)
    expect(driver.ending(id)).toBe('written')
  })
})

test('a write is not repeated if the member at which its client listens dies', () => {
  const { driver, id, write } = listeningClient()
  driver.down('n3')
  expect(driver.takeRequests()).toEqual([])
  driver.reply('n1', { type: 'write-reply', call: write.message.call, result: WRITTEN })
  expect(driver.ending(id)).toBe('written')
})

test('a write that was repeated ignores an early answer, and waits for the head', () => {
  const { driver, id, write, listen } = listeningClient()
  driver.down('n1')
  driver.after(100) // longer than the pause before a retry
  expect(driver.takeRequests()).toMatchObject([{ to: 'n1', message: { type: 'write' } }])
  answerEarly(driver, listen, write)
  expect(driver.ending(id)).toBe('open')
})

test('a failure from the head does not change a write that has ended early', () => {
  const { driver, id, write, listen } = listeningClient()
  answerEarly(driver, listen, write)
  driver.fails(write, 'CONNECTION_LOST')
  expect(driver.ending(id)).toBe('written')
  expect(driver.takeRequests()).toEqual([])
})
