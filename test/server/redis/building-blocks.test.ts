/** Unit tests of the Redis listener's building blocks: parsing, globs, numbers, encoding and write limits. */
import { describe, expect, test } from 'vitest'
import { decodeClientBatch, encodeClientBatch } from '../../../protocol/codec/client-codec.ts'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { CommandPipeline } from '../../../server/redis/connection/pipeline.ts'
import type { RedisSession } from '../../../server/redis/connection/session.ts'
import { WritesInFlight } from '../../../server/redis/connection/writes-in-flight.ts'
import { matchesGlob } from '../../../server/redis/keys/glob.ts'
import { REDIS_LISTENER_LIMITS } from '../../../server/redis/listener/settings.ts'
import { RedisProgram } from '../../../server/redis/programs/program.ts'
import { lookUpCommand } from '../../../server/redis/registry.ts'
import { splitInlineCommand } from '../../../server/redis/resp/inline-command.ts'
import { addDecimals, parseInt64OrNull } from '../../../server/redis/resp/numbers.ts'
import { ReplyWriter } from '../../../server/redis/resp/reply-writer.ts'
import { RespRequestArguments, RespRequestReader } from '../../../server/redis/resp/request-reader.ts'
import { programServices } from '../../support/program-host.ts'
import { encodeRequest } from '../../support/redis-wire.ts'

const LIMITS = { bulkBytesMax: 1024, requestBytesMax: 4096 }

/** Parses requests from bytes that arrive in chunks of this size. */
function parseInChunks(bytes: Buffer, size: number): string[][] {
  const reader = new RespRequestReader(LIMITS)
  const found: string[][] = []
  for (let at = 0; at < bytes.length; at += size) {
    reader.push(bytes.subarray(at, at + size))
    while (reader.next()) found.push(reader.args.texts(0))
  }
  expect(reader.pendingBytes).toBe(0)
  return found
}

describe('requests', () => {
  const requests = [['PING'], ['SET', 'key', ''], ['MGET', ...Array.from({ length: 40 }, (_, i) => `k${i}`)]]
  const bytes = Buffer.concat([
    ...requests.map(encodeRequest),
    Buffer.from('*0\r\n  \r\nset "a b" c\r\n'), // two empty requests, which are skipped, and an inline one
    ...requests.map(encodeRequest),
  ])

  test('are parsed alike from chunks of any size', () => {
    for (const size of [1, 2, 3, 7, 64, 100_000])
      expect(parseInChunks(bytes, size)).toEqual([...requests, ['set', 'a b', 'c'], ...requests])
  })

  test('that are kept are not overwritten by later input', () => {
    const reader = new RespRequestReader(LIMITS)
    reader.push(encodeRequest(['SET', 'a', '1']))
    expect(reader.next()).toBe(true)
    const kept = reader.args.keep()
    reader.push(encodeRequest(['GET', 'zzz']))
    expect(reader.next()).toBe(true)
    expect(kept.texts(0)).toEqual(['SET', 'a', '1'])
  })

  test('that are too long in total are refused before all their bytes arrive', () => {
    const reader = new RespRequestReader(LIMITS)
    // The header of the fifth of nine arguments announces 1,000 more bytes, which exceed `requestBytesMax`.
    reader.push(Buffer.from(`*9\r\n${`$1000\r\n${'x'.repeat(1000)}\r\n`.repeat(4)}$1000\r\n`))
    expect(() => reader.next()).toThrow('too big request')
  })

  test('that are inline may have quotes and escapes', () => {
    expect(splitInlineCommand(String.raw`a "b\x41\n" 'c\'d' ""`)).toEqual(['a', 'bA\n', "c'd", ''])
    expect(splitInlineCommand('a "b')).toBeNull()
  })
})

test.each([
  { pattern: '*', text: '', matches: true },
  { pattern: 'h?llo', text: 'hello', matches: true },
  { pattern: 'h?llo', text: 'hllo', matches: false },
  { pattern: 'h*llo', text: 'heeello', matches: true },
  { pattern: 'h[ae]llo', text: 'hallo', matches: true },
  { pattern: 'h[^e]llo', text: 'hello', matches: false },
  { pattern: 'h[a-c]llo', text: 'hbllo', matches: true },
  { pattern: 'a\\*b', text: 'a*b', matches: true },
  { pattern: 'a\\*b', text: 'axb', matches: false },
  { pattern: '*a*b*c', text: 'xxaxxbxxc', matches: true },
  { pattern: '[', text: 'x', matches: false },
])('the glob $pattern matches $text: $matches', ({ pattern, text, matches }) => {
  expect(matchesGlob(pattern, text)).toBe(matches)
})

test('a glob with many stars does not take exponential time', () => {
  // With plain backtracking, this call would never return.
  expect(matchesGlob(`${'a*'.repeat(40)}b`, 'a'.repeat(2000))).toBe(false)
})

test('64-bit integers are parsed strictly', () => {
  expect(parseInt64OrNull('-9223372036854775808')).toBe(-(2n ** 63n))
  const tooLarge = String(2n ** 63n)
  for (const text of [tooLarge, '01', '+1', '-0', '', ' 1', '1.0']) expect(parseInt64OrNull(text)).toBeNull()
})

test('decimals are added exactly', () => {
  expect(addDecimals('0.1', '0.2')).toBe('0.3')
  expect(addDecimals('10.50', '-0.5')).toBe('10')
  expect(addDecimals('-1', '0.25')).toBe('-0.75')
  expect(addDecimals('5.0e3', '2.0e2')).toBe('5200')
  // JavaScript writes very small and very large numbers with an exponent.
  expect(addDecimals('9007199254740993', '1e-7')).toBe('9007199254740993.0000001')
  expect(addDecimals('9007199254740993', '1e+21')).toBe('1000009007199254740993')
  expect(addDecimals('-1.5E1', '2')).toBe('-13')
  expect(addDecimals('1', 'inf')).toBeNull()
})

test('a program between other writes of a batch is decoded as a call with its keys and payload', () => {
  const args = RespRequestArguments.of(['HSET', 'k', 'field', 'value'])
  const program = new RedisProgram([{ command: lookUpCommand(args), args }], {
    protocol: 2,
    principal: null,
    listener: { programServices, proxies: false },
  })
  const message = { type: 'write', call: 1, chain: asChainId('c0'), identity: null } as const
  const otherWrite = { ...message, command: { type: 'delete', key: asKey('k'), condition: null } } as const
  const sent = [otherWrite, { ...message, command: program }, otherWrite]
  const { keys, payload } = program
  expect(decodeClientBatch(encodeClientBatch(sent))).toEqual([
    otherWrite,
    { ...message, command: { type: 'call', keys, payload } },
    otherWrite,
  ])
})

test('the writes of one user leave room for those of others, however many connections that user has', () => {
  // The fake store below never answers a write, so every accepted write stays in flight.
  const routeFor = () => ({ chain: asChainId('c0'), isHead: true })
  const listener = {
    store: { activity: { inputBeganMs: 0 }, openLane: () => ({ mayFollow: () => true, write: () => {} }) },
    writesInFlight: new WritesInFlight(),
    programServices: { onWork: () => {} },
    wallMs: () => 0,
    routeFor,
  }
  const args = RespRequestArguments.of(['SET', 'k', 'v'])
  /** Opens connections as the user `name`, and adds writes to each until it takes no more. */
  const countAcceptedWrites = (name: string, connections: number): number => {
    const session = { listener, principal: { name, member: false, grants: [] }, tracking: null }
    let count = 0
    for (let i = 0; i < connections; i++) {
      const pipeline = new CommandPipeline(
        session as unknown as RedisSession,
        { receivedBytes: 0, takenBytes: 0 },
        () => {},
      )
      while (pipeline.add(lookUpCommand(args), args, new ReplyWriter(16))) count++
    }
    return count
  }
  const { writesMax, writesPerUserMax } = REDIS_LISTENER_LIMITS
  // The first connections use up the user's limit, and each later one may still send one write.
  const connections = 100
  const laterConnections = connections - writesPerUserMax / writesMax
  expect(countAcceptedWrites('mallory', connections)).toBe(writesPerUserMax + laterConnections)
  // Another user's connection still gets the full limit of one connection.
  expect(countAcceptedWrites('ann', 1)).toBe(writesMax)
})
