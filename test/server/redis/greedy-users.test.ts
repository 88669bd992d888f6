/**
 * An authenticated user must not be able to use up a server's CPU or memory with patterns, subscriptions or
 * scans.
 */

import { afterEach, describe, expect, test, vi } from 'vitest'
import type { Principal } from '../../../protocol/access.ts'
import type { RedisSession } from '../../../server/redis/connection/session.ts'
import { matchesGlob } from '../../../server/redis/keys/glob.ts'
import { encodePubSubMessageForServers } from '../../../server/redis/pubsub/channels.ts'
import { loneBroker } from '../../support/lone-broker.ts'

afterEach(() => {
  vi.restoreAllMocks()
})

const userNamed = (name: string): Principal => ({ name, member: false, grants: [] })

const sessionOf = (name: string) =>
  ({
    principal: userNamed(name),
    subscriptions: { channels: new Set(), patterns: new Set(), shardChannels: new Set() },
  }) as unknown as RedisSession

test('matching a pattern against a key does not take quadratic time', () => {
  const charCodeAt = vi.spyOn(String.prototype, 'charCodeAt')
  expect(matchesGlob(`*${'a'.repeat(1000)}b`, 'a'.repeat(4000))).toBe(false)
  expect(matchesGlob(`*${'?'.repeat(1000)}b`, 'a'.repeat(4000))).toBe(false)
  const steps = charCodeAt.mock.calls.length
  charCodeAt.mockRestore()
  expect(steps).toBeLessThan(100_000)
})

test('patterns that need many steps match what they should', () => {
  const many = 'a'.repeat(200)
  const cases: [string, string, boolean][] = [
    [`*${many}b`, `${many.repeat(5)}b`, true],
    [`*${many}[^b-c]*\\*?d`, `${many.repeat(5)}axx*yd`, true],
    [`*${many}[^b-c]*\\*?d`, `${many.repeat(5)}axx*yyd`, false],
    [`*${many}b*`, `${many.repeat(5)}bcd`, true],
    [`*${many}b`, `${many.repeat(5)}bc`, false],
  ]
  for (const [pattern, text, matches] of cases) expect(matchesGlob(pattern, text), pattern).toBe(matches)
})

describe('subscriptions', () => {
  test('of one user leave room for those of others', () => {
    const channels = loneBroker()
    const fill = (name: string): number => {
      for (let count = 0; count < 10_000; count++)
        try {
          channels.subscribe(sessionOf(name), 'patterns', `${name}${count}*`.padEnd(1000, 'x'))
        } catch {
          return count
        }
      return Number.POSITIVE_INFINITY
    }
    const mallory = fill('mallory')
    expect(mallory).toBeLessThan(2000)
    expect(fill('ann')).toBeGreaterThan(mallory / 3)
  })

  test('are given back when the connection ends', () => {
    const channels = loneBroker()
    for (let i = 0; i < 3000; i++) {
      const session = sessionOf('ann')
      channels.subscribe(session, 'patterns', 'x'.repeat(1000))
      channels.subscribe(session, 'patterns', 'x'.repeat(1000))
      channels.forget(session)
    }
    expect(channels.subscribersOf('patterns').size).toBe(0)
  })

  test('can be added without a pass over all existing ones', () => {
    const channels = loneBroker()
    const session = sessionOf('ann')
    const startsWith = vi.spyOn(String.prototype, 'startsWith')
    for (let i = 0; i < 1000; i++) channels.subscribe(session, 'channels', `news-${i}`)
    const looks = startsWith.mock.calls.length
    startsWith.mockRestore()
    expect(looks).toBeLessThanOrEqual(2000)
  })

  test('keyspace events are wanted for as long as somebody listens to them', () => {
    const channels = loneBroker()
    const [ann, bob] = [sessionOf('ann'), sessionOf('bob')]
    for (const session of [ann, bob]) channels.subscribe(session, 'patterns', '__key*')
    channels.forget(ann)
    expect(channels.eventsWanted).toBe(true)
    channels.forget(bob)
    expect(channels.eventsWanted).toBe(false)
  })

  test('names that are longer than any key are refused', () => {
    const channels = loneBroker()
    const name = 'x'.repeat(5000)
    expect(() => channels.subscribe(sessionOf('ann'), 'channels', name)).toThrow('more than')
    expect(() => encodePubSubMessageForServers('channels', name, new Uint8Array(0))).toThrow('more than')
  })
})
