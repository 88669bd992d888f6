import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import { decodeMessageBatch } from '../../../protocol/codec/batch.ts'
import {
  decodeClientBatch,
  decodeServerToClientBatch,
  encodeClientBatch,
  encodeServerToClientBatch,
} from '../../../protocol/codec/client-codec.ts'
import { decodeEntries, EntryBatch } from '../../../protocol/codec/entry-batch.ts'
import { CodecError, FieldReader } from '../../../protocol/codec/field-reader.ts'
import { beginPayload } from '../../../protocol/codec/field-writer.ts'
import { PAYLOAD_KIND } from '../../../protocol/codec/payloads.ts'
import type { PeerMessageWithChainId } from '../../../protocol/codec/peer-codec.ts'
import { decodePeerBatch, encodePeerBatch } from '../../../protocol/codec/peer-codec.ts'
import { asChainId, asKey, asMillis, asSessionId, asSessionRequestNumber } from '../../../protocol/ids.ts'
import { MILLIS_MAX } from '../../../protocol/limits.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { ENDLESS_COUNT, HUGE_COUNT, rawPayload, rawTime } from '../../support/raw-payload.ts'
import { isRefused } from '../refusal.ts'
import { chainItem, clientMessage, entry, serverMessage } from './arbitraries.ts'

const batchOf = <T>(item: fc.Arbitrary<T>) => fc.array(item, { maxLength: 6 })
const runs = { numRuns: 500 }

describe('round trip', () => {
  test('client messages are decoded as they were encoded', async () => {
    await fc.assert(
      fc.property(batchOf(clientMessage), (messages) => {
        expect(decodeClientBatch(encodeClientBatch(messages))).toEqual(messages)
      }),
      runs,
    )
  })

  test('server messages are decoded as they were encoded', async () => {
    await fc.assert(
      fc.property(batchOf(serverMessage), (messages) => {
        expect(decodeServerToClientBatch(encodeServerToClientBatch(messages))).toEqual(messages)
      }),
      runs,
    )
  })

  test('chain messages are decoded as they were encoded', async () => {
    await fc.assert(
      fc.property(batchOf(chainItem), (items) => {
        expect(decodePeerBatch(encodePeerBatch(items))).toEqual(items)
      }),
      runs,
    )
  })

  test('entries are decoded as they were encoded', async () => {
    await fc.assert(
      fc.property(batchOf(entry), (written) => {
        expect([...EntryBatch.of(written)]).toEqual(written)
      }),
      runs,
    )
  })

  test('a value of 8 MiB survives between small messages', () => {
    const value = new Uint8Array(8 * 1024 * 1024).fill(7)
    const request: ClientToServerMessage = { type: 'map-request', call: 3 }
    const [first, put, last] = decodeClientBatch(encodeClientBatch([request, putOf(value), request]))
    expect({ first, last }).toEqual({ first: request, last: request })
    // `toEqual` is too slow for long arrays.
    expect(Buffer.compare(valueOfPut(put), value)).toBe(0)
    // The large message has left nothing in the encoder's buffer.
    expect(decodeClientBatch(encodeClientBatch([request]))).toEqual([request])
  })
})

describe('a decoded reply shares no memory with its payload', () => {
  function expectIndependent(messages: readonly ServerToClientMessage[]): void {
    const original = encodeServerToClientBatch(messages)
    const payload = Buffer.from(original)
    const decoded = decodeServerToClientBatch(payload)
    payload.fill(0xaa)
    // `toEqual` is too slow for long arrays.
    expect(isDeepStrictEqual(decoded, decodeServerToClientBatch(original))).toBe(true)
  }

  /** Returns a deep copy in which every byte array has the given length. */
  function resized(part: unknown, bytes: number): unknown {
    if (part instanceof Uint8Array) return new Uint8Array(bytes)
    if (Array.isArray(part)) return part.map((item) => resized(item, bytes))
    if (part === null || typeof part !== 'object') return part
    return Object.fromEntries(Object.entries(part).map(([name, field]) => [name, resized(field, bytes)]))
  }

  // The reader treats values up to 512 bytes, larger ones, and those from 64 KiB in three different ways.
  test.each([1, 513, 70_000])('for every kind of reply, with values of %i bytes', async (bytes) => {
    await fc.assert(
      fc.property(serverMessage, (message) =>
        expectIndependent([resized(message, bytes) as ServerToClientMessage]),
      ),
      runs,
    )
  })
})

describe('fields', () => {
  test('counts survive a round trip up to the largest safe integer', async () => {
    const count = fc.oneof(
      fc.maxSafeNat(),
      fc.integer({ min: 0, max: 53 }).map((bits) => 2 ** bits - 1),
      fc.integer({ min: 0, max: 52 }).map((bits) => 2 ** bits),
    )
    await fc.assert(
      fc.property(fc.array(count), (counts) => {
        const to = beginPayload()
        for (const n of counts) to.count(n)
        const reader = new FieldReader(to.end())
        expect(counts.map(() => reader.count())).toEqual(counts)
        reader.end()
      }),
      runs,
    )
  })

  test.each([-1, 0.5, 128.5, Number.NaN, 2 ** 53])('%d is refused as a count', (n) => {
    expect(() => beginPayload().count(n)).toThrow(RangeError)
  })

  test('the writer accepts exactly the times that the reader accepts', () => {
    const times = [0, 1, 0.5, 8.64e15, MILLIS_MAX - 1, MILLIS_MAX].map(asMillis)
    const to = beginPayload()
    for (const ms of times) to.millis(ms)
    const reader = new FieldReader(to.end())
    expect(times.map(() => reader.millis())).toEqual(times)
    for (const ms of [-1, MILLIS_MAX + 1, Number.NaN, Number.POSITIVE_INFINITY])
      expect(() => beginPayload().millis(asMillis(ms))).toThrow(RangeError)
  })

  test('a name is decoded correctly, whichever names came before it', async () => {
    const name = fc.oneof(fc.constantFrom('c0', 'c1', 'c10', ''), fc.string({ unit: 'grapheme' }))
    await fc.assert(
      fc.property(fc.array(name), (names) => {
        const to = beginPayload()
        for (const text of names) to.name(text)
        const reader = new FieldReader(to.end())
        expect(names.map(() => reader.name())).toEqual(names)
      }),
      runs,
    )
  })

  test('a key with characters beyond one byte is refused', () => {
    expect(() => beginPayload().key(asKey('k\u0100'))).toThrow(RangeError)
  })

  test('an unfinished payload leaves no bytes in the next one', () => {
    beginPayload().key(asKey('given up'))
    const to = beginPayload()
    to.byte(7)
    expect(to.end()).toEqual(Uint8Array.of(7))
  })
})

describe('ownership', () => {
  test('a decoded value is a copy, and a plain Uint8Array even if the payload is a Buffer', () => {
    const payload = Buffer.from(encodeClientBatch([putOf(Uint8Array.of(1, 2, 3))]))
    const [message] = decodeClientBatch(payload)
    payload.fill(0)
    const value = valueOfPut(message)
    expect(value).toEqual(Uint8Array.of(1, 2, 3))
    expect(value.constructor).toBe(Uint8Array)
  })

  test('an encoded payload is not overwritten by the next ones', () => {
    const payloads = Array.from({ length: 2_000 }, (_, call) =>
      encodeClientBatch([{ type: 'map-request', call }]),
    )
    payloads.forEach((payload, call) => {
      expect(decodeClientBatch(payload)).toEqual([{ type: 'map-request', call }])
    })
  })
})

describe('payload kinds', () => {
  test('decodeMessageBatch reports whether a payload is from a client, a server or a chain', () => {
    const ack = {
      type: 'ack',
      epoch: 1,
      attempt: 1,
      commit: 1,
      received: 1,
      echo: 0.5,
      belowMs: 0,
      readsPerSecond: 0,
    } as const
    const items = [{ chain: asChainId('c0'), message: ack }] as never
    const request: ClientToServerMessage = { type: 'map-request', call: 1 }
    const reply: ServerToClientMessage = { type: 'status-reply', call: 1, json: '{}' }
    expect(decodeMessageBatch(encodeClientBatch([request]))).toEqual({ type: 'client', messages: [request] })
    expect(decodeMessageBatch(encodeServerToClientBatch([reply]))).toEqual({
      type: 'server',
      messages: [reply],
    })
    expect(decodeMessageBatch(encodePeerBatch(items))).toEqual({ type: 'chain', items })
    // The decoder of one payload kind refuses the payload of another.
    expect(() => decodeServerToClientBatch(encodeClientBatch([request]))).toThrow(CodecError)
    expect(() => decodeClientBatch(encodeServerToClientBatch([reply]))).toThrow(CodecError)
  })
})

describe('malformed payloads', () => {
  // In `rawPayload`, a number is one byte, and a string is its length and its characters.
  const call = 1
  const epoch = 1

  // The first byte of some messages, as client-codec.ts and peer-codec.ts number them.
  const CLIENT_KIND = { strongGet: 0, get: 2, scan: 3, map: 5, unknown: 99 }
  const SERVER_KIND = { failed: 5, map: 6, status: 7 }
  const CHAIN_KIND = { ack: 1, config: 10 }

  // These are the first bytes of valid payloads with one message.
  const getStart = [PAYLOAD_KIND.client, CLIENT_KIND.strongGet, call, 'c0']
  const strongRead = [0, 0] // the consistency, and no minimum seq
  const getManyStart = [PAYLOAD_KIND.client, CLIENT_KIND.get, call, 'c0', ...strongRead]
  const scanStart = [PAYLOAD_KIND.client, CLIENT_KIND.scan, call, 'c0', ...strongRead]
  const mapRequestStart = [PAYLOAD_KIND.client, CLIENT_KIND.map]
  const failureStart = [PAYLOAD_KIND.server, SERVER_KIND.failed, call]
  const mapReplyStart = [PAYLOAD_KIND.server, SERVER_KIND.map, call]
  const statusReplyStart = [PAYLOAD_KIND.server, SERVER_KIND.status, call]
  const configStart = [PAYLOAD_KIND.chain, 'c0', CHAIN_KIND.config, epoch]
  const ackStart = [PAYLOAD_KIND.chain, 'c0', CHAIN_KIND.ack, epoch]

  // A length has seven bits in each byte, lowest first. The highest bit says that another byte follows.
  const lengthOf200 = [0xc8, 0x01]
  const lengthOfTwoMillion = [0xff, 0xff, 0x7f]
  const scanWithBadFlag = Object.values({ prefix: '', hasAfter: 2, after: '', limit: 1 })
  const invalidUtf8 = '\xc3\x28'

  const ackWithEcho = (ms: number) => {
    const fields = { attempt: 1, commit: 1, received: 1, belowMs: 1, readsPerSecond: 1, hasEcho: 1 }
    const spaceLimitCount = 0
    return rawPayload(...ackStart, ...Object.values(fields), rawTime(ms), spaceLimitCount)
  }

  const refused: [what: string, payload: Uint8Array, reason: string][] = [
    ['no bytes', new Uint8Array(0), 'expected a byte'],
    ['an unknown payload kind', rawPayload(9), 'unknown batch kind'],
    ['a payload of protocol version 1', rawPayload(0x94, 1, 4, 1, 0), 'unknown batch kind'],
    [
      'an unknown message kind',
      rawPayload(PAYLOAD_KIND.client, CLIENT_KIND.unknown, call, 'c0'),
      'unknown client message kind',
    ],
    ['a message cut short', rawPayload(...getStart), 'expected a byte'],
    [
      'a key longer than the payload',
      rawPayload(...getStart, ...lengthOf200, 'k'.charCodeAt(0)),
      'expected 200 bytes',
    ],
    ['a call number without a last byte', rawPayload(...mapRequestStart, ENDLESS_COUNT), 'expected a count'],
    ['a call number that is too large', rawPayload(...mapRequestStart, HUGE_COUNT), 'expected a count'],
    [
      'a list longer than the payload',
      rawPayload(...getManyStart, ...lengthOfTwoMillion, 'k'),
      'expected a shorter list',
    ],
    ['a flag that is neither 0 nor 1', rawPayload(...scanStart, ...scanWithBadFlag), 'expected a flag'],
    ['a text that is not UTF-8', rawPayload(...statusReplyStart, invalidUtf8), 'expected a text'],
    ['a map that is not JSON', rawPayload(...mapReplyStart, '{'), 'it is not JSON'],
    [
      'a map without chains',
      rawPayload(...mapReplyStart, '{"clusterId":"x","addresses":{}}'),
      'not a cluster map',
    ],
    ['an unknown error code', rawPayload(...failureStart, 'WHATEVER', 'text', 0), 'unknown error code'],
    ['a configuration without its fields', rawPayload(...configStart, '{}'), 'not a chain configuration'],
    ['a time that is not a number', ackWithEcho(Number.NaN), 'expected a time'],
    ['a time below the valid range', ackWithEcho(-1), 'expected a time'],
    ['an infinite time', ackWithEcho(Number.POSITIVE_INFINITY), 'expected a time'],
  ]

  test('the ack of the refused cases is accepted if its time is valid', () => {
    expect(decodeMessageBatch(ackWithEcho(5))).toMatchObject({
      items: [{ message: { type: 'ack', echo: 5 } }],
    })
  })

  test.each(refused)('%s is refused', (_, payload, reason) => {
    expect(() => decodeMessageBatch(payload)).toThrow(CodecError)
    expect(() => decodeMessageBatch(payload)).toThrow(reason)
  })

  test('an entry with trailing bytes is refused', () => {
    const fields = { epoch: 1, seq: 1, session: 0, flags: 0, writeCount: 0 }
    const emptyEntry = Object.values(fields)
    expect(decodeEntries(rawPayload(...emptyEntry)).unreadable).toBeNull()
    expect(decodeEntries(rawPayload(...emptyEntry, 0)).unreadable).not.toBeNull()
  })

  test('a message that is cut short is refused, unless it lacks only added fields', async () => {
    /** Returns the lengths at which the message ends before one of its added fields. */
    const lengthsWithoutAddedFields = ({ chain, message }: PeerMessageWithChainId) => {
      const constantBytes = message.type.startsWith('link-') ? 3 : 0 // `KNOWS_RUNS`, the last field
      const shorter = { ...message, scrub: undefined, withdraws: undefined }
      return [message, shorter, { ...shorter, keptRows: undefined, compared: undefined }].map(
        (cut) =>
          encodePeerBatch([{ chain, message: cut as unknown as typeof message }]).length - constantBytes,
      )
    }
    const expectPrefixesRefused = (payload: Uint8Array, validLengths: readonly number[] = []) => {
      // The first byte alone is a valid empty batch.
      for (let length = 2; length < payload.length; length++)
        if (
          !validLengths.includes(length) &&
          !isRefused(() => decodeMessageBatch(payload.subarray(0, length)), CodecError)
        )
          expect.fail(`the first ${length} of ${payload.length} bytes were accepted`)
    }
    const fewerRuns = { numRuns: 150 }
    await fc.assert(
      fc.property(clientMessage, (message) => {
        const payload = encodeClientBatch([message])
        const isOpening = message.type === 'write' && message.command.type === 'open-session'
        const isKeysOnly = message.type === 'read' && 'keysOnly' in message.command
        // These end with `ACCEPTS_RANDOM_ID` or `KEYS_ONLY`.
        expectPrefixesRefused(payload, isOpening || isKeysOnly ? [payload.length - 3] : [])
      }),
      fewerRuns,
    )
    await fc.assert(
      fc.property(serverMessage, (message) => {
        const older =
          message.type === 'failed'
            ? { ...message, failure: { ...message.failure, kind: undefined } }
            : message
        expectPrefixesRefused(encodeServerToClientBatch([message]), [
          encodeServerToClientBatch([older]).length,
        ])
      }),
      fewerRuns,
    )
    await fc.assert(
      fc.property(chainItem, (item) =>
        expectPrefixesRefused(encodePeerBatch([item]), lengthsWithoutAddedFields(item)),
      ),
      fewerRuns,
    )
  })

  test('random bytes throw nothing but CodecError', async () => {
    // `isRefused` throws every error that is not a CodecError.
    const anyKind = fc.constantFrom<number>(PAYLOAD_KIND.client, PAYLOAD_KIND.server, PAYLOAD_KIND.chain)
    await fc.assert(
      fc.property(anyKind, fc.uint8Array({ maxLength: 120 }), (first, rest) => {
        isRefused(() => decodeMessageBatch(rawPayload(first, rest)), CodecError)
      }),
      { numRuns: 10_000 },
    )
  })

  test('100,000 mutated payloads throw nothing but CodecError', async () => {
    const pool = [
      ...(await fc.sample(batchOf(clientMessage), { numRuns: 60, seed: 1 })).map(encodeClientBatch),
      ...(await fc.sample(batchOf(serverMessage), { numRuns: 60, seed: 2 })).map(encodeServerToClientBatch),
      ...(await fc.sample(batchOf(chainItem), { numRuns: 60, seed: 3 })).map(encodePeerBatch),
    ]
    const rng = new Rng(1)
    let refusals = 0
    for (let i = 0; i < 100_000; i++) {
      const payload = mutate(pool[i % pool.length] ?? new Uint8Array(0), rng)
      if (isRefused(() => decodeMessageBatch(payload), CodecError)) refusals++
    }
    expect(refusals, 'most mutations make a payload invalid').toBeGreaterThan(50_000)
  })
})

function valueOfPut(message: ClientToServerMessage | undefined): Uint8Array {
  if (message?.type !== 'write' || message.command.type !== 'put') throw new Error('the message is not a put')
  return message.command.value
}

function putOf(value: Uint8Array): ClientToServerMessage {
  const requestNumber = asSessionRequestNumber(1)
  const identity = { session: asSessionId(5), requestNumber, answeredBelow: requestNumber }
  const expiry = { type: 'set', atWallMs: asMillis(0) } as const
  const command = { type: 'put', key: asKey('k'), value, expiry, condition: null } as const
  return { type: 'write', call: 1, chain: asChainId('c0'), identity, command }
}

/** Replaces, drops or repeats some bytes of a payload. A new byte is often one that begins a long number. */
function mutate(payload: Uint8Array, rng: Rng): Uint8Array {
  let bytes = payload
  for (let changes = 1 + rng.below(3); changes > 0; changes--) {
    const at = rng.below(bytes.length)
    const change = rng.pick(['replace', 'drop', 'repeat', 'repeat'])
    if (change === 'replace') {
      bytes = bytes.slice()
      bytes[at] = rng.below(3) === 0 ? 0xc0 + rng.below(0x40) : rng.below(256)
    } else {
      const from = change === 'drop' ? at + rng.below(9) : Math.max(0, at - rng.below(17))
      bytes = Uint8Array.from(Buffer.concat([bytes.subarray(0, at), bytes.subarray(from)]))
    }
  }
  return bytes
}
