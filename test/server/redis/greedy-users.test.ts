/**
 * An authenticated user must not be able to use up a server's CPU or memory with patterns or subscriptions.
 */

import { afterEach, describe, expect, test, vi } from 'vitest'
import type { Principal } from '../../../protocol/access.ts'
import type { RedisSession } from '../../../server/redis/connection/session.ts'
import { matchesGlob } from '../../../server/redis/keys/glob.ts'
import { encodePubSubMessageForServers, type PubSubChannels } from '../../../server/redis/pubsub/channels.ts'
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

const PATTERN_BYTES = 1000
/**
 * How many such patterns all users together may have. They may take 4 MiB, and each counts as its length plus
 * an overhead of 100 bytes.
 */
const PATTERN_COUNT_MAX = (4 * 1024 * 1024) / (PATTERN_BYTES + 100)

/** Subscribes a session to long patterns until it is refused. @returns how many patterns it then has. */
function subscribeUntilRefused(channels: PubSubChannels, session: RedisSession): number {
  expect(() => {
    for (let i = 0; i < PATTERN_COUNT_MAX; i++)
      channels.subscribe(session, 'patterns', `${i}*`.padEnd(PATTERN_BYTES, 'x'))
  }).toThrow('too many subscriptions of this user')
  return session.subscriptions.patterns.size
}

describe('a pattern that needs much backtracking', () => {
  test.each(['a', '?'])('is matched in linear time, if it repeats %s 1,000 times', (element) => {
    const [pattern, text] = [`*${element.repeat(1000)}b`, 'a'.repeat(4000)]
    const charCodeAt = vi.spyOn(String.prototype, 'charCodeAt')
    const matches = matchesGlob(pattern, text)
    const charactersRead = charCodeAt.mock.calls.length
    charCodeAt.mockRestore()

    expect(matches).toBe(false)
    expect(charactersRead).toBeGreaterThanOrEqual(text.length)
    // Backtracking alone would read millions of characters.
    expect(charactersRead).toBeLessThan(10 * text.length)
  })

  test.each([
    { patternEnd: 'b', textEnd: 'b', matches: true },
    { patternEnd: 'b', textEnd: 'bc', matches: false },
    { patternEnd: 'b*', textEnd: 'bcd', matches: true },
    { patternEnd: '[^b-c]*\\*?d', textEnd: 'axx*yd', matches: true },
    { patternEnd: '[^b-c]*\\*?d', textEnd: 'axx*yyd', matches: false },
  ])(
    'and ends in $patternEnd matches a text that ends in $textEnd: $matches',
    ({ patternEnd, textEnd, matches }) => {
      expect(matchesGlob(`*${'a'.repeat(200)}${patternEnd}`, 'a'.repeat(1000) + textEnd)).toBe(matches)
    },
  )
})

describe('subscriptions', () => {
  test("a user's quota for patterns is half of what the other users have left", () => {
    const channels = loneBroker()
    expect(subscribeUntilRefused(channels, sessionOf('mallory'))).toBe(Math.floor(PATTERN_COUNT_MAX / 2))
    expect(subscribeUntilRefused(channels, sessionOf('ann'))).toBe(Math.floor(PATTERN_COUNT_MAX / 4))
  })

  test('a user gets the whole quota back when the connection ends, also after a repeated subscription', () => {
    const channels = loneBroker()
    const first = sessionOf('ann')
    // The second subscription to the same pattern must not be charged.
    for (let i = 0; i < 2; i++) channels.subscribe(first, 'patterns', 'x'.repeat(PATTERN_BYTES))
    const quota = subscribeUntilRefused(channels, first)

    channels.forget(first)

    expect(channels.subscribersOf('patterns').size).toBe(0)
    expect(subscribeUntilRefused(channels, sessionOf('ann'))).toBe(quota)
  })

  test('a new subscription does not compare all existing names with the prefix of keyspace events', () => {
    const count = 1000
    const channels = loneBroker()
    const session = sessionOf('ann')
    const startsWith = vi.spyOn(String.prototype, 'startsWith')
    for (let i = 0; i < count; i++) channels.subscribe(session, 'channels', `news-${i}`)
    const comparisons = startsWith.mock.calls.length
    startsWith.mockRestore()

    // Each new name is compared once or twice. Comparing all existing names would make 500,000 comparisons.
    expect(comparisons).toBeGreaterThanOrEqual(count)
    expect(comparisons).toBeLessThanOrEqual(2 * count)
  })

  test('keyspace events are wanted for as long as they have a subscriber', () => {
    const channels = loneBroker()
    const [ann, bob] = [sessionOf('ann'), sessionOf('bob')]
    for (const session of [ann, bob]) channels.subscribe(session, 'patterns', '__key*')
    channels.forget(ann)
    expect(channels.eventsWanted).toBe(true)
    channels.forget(bob)
    expect(channels.eventsWanted).toBe(false)
  })

  test('a channel with a name of 5,000 bytes can be neither subscribed nor published to', () => {
    const channels = loneBroker()
    const name = 'x'.repeat(5000)
    expect(() => channels.subscribe(sessionOf('ann'), 'channels', name)).toThrow('the channel has more than')
    expect(() => encodePubSubMessageForServers('channels', name, new Uint8Array(0))).toThrow(
      'the channel has more than',
    )
  })
})
