/** Attacks that make a server hold much memory at little cost to the client. */

import { encodeClientBatch } from '../../../protocol/codec/client-codec.ts'
import { encodeFrame, encodeHello } from '../../../protocol/frame.ts'
import { asChainId, asKey, asSeq } from '../../../protocol/ids.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../../protocol/versions.ts'
import { encodeConnectRequest } from '../../../protocol/zookeeper/packets.ts'
import { joined } from '../mutations.ts'
import type { ListenerName } from '../visit-maker.ts'

/** One attack: the behaviour of a group of concurrent connections. */
export interface Scenario {
  readonly port: ListenerName
  readonly what: string
  readonly count: number
  /** True: the clients never read their answers. */
  readonly isDeaf?: true
  /** Bytes that the nth client sends. */
  readonly says?: (n: number) => readonly Uint8Array[]
  /** Pause after each client, in ms. Default: none. */
  readonly gapMs?: number
  /** Bytes that every client then sends once a second, and for how many seconds. */
  readonly trickle?: { readonly bytes: Uint8Array; readonly seconds: number }
  /** How long the connections stay open. Default: 3 s. */
  readonly stayMs?: number
}

const MIB = 1024 * 1024
/** The key of an 8 MiB value that every client may read. */
export const LARGE_KEY = 'large'
const ASKED_AT_ONCE = 8

const hello = (to: string, from: string) =>
  encodeFrame(
    encodeHello({
      from,
      to,
      cluster: 'catenary',
      listens: false,
      auth: 'none',
      versions: SUPPORTED_PROTOCOL_VERSIONS,
    }),
  )
const named = (n: number) => hello('', `stranger-${n}`)

/** Builds the header of a long frame, and a part of its payload. */
function begunFrame(length: number, sent: number): Uint8Array {
  const bytes = new Uint8Array(4 + sent)
  new DataView(bytes.buffer).setUint32(0, length)
  return bytes
}

const ascii = (text: string) => Uint8Array.from(text, (character) => character.charCodeAt(0))

const largeGets = encodeFrame(
  encodeClientBatch(
    Array.from({ length: ASKED_AT_ONCE }, (_, call) => ({
      type: 'read',
      call,
      chain: asChainId('c0'),
      command: { type: 'get', keys: [asKey(LARGE_KEY)] },
      options: { consistency: { type: 'strong' }, atLeast: asSeq(0) },
    })),
  ),
)

const statusRequests = encodeFrame(
  encodeClientBatch(Array.from({ length: 16_384 }, (_, call) => ({ type: 'status-request', call }))),
)

/**
 * Builds two requests: a transaction with a million empty comparisons of four bytes each, and a get of a
 * million empty keys.
 */
function manyNothings(): Uint8Array {
  const count = [0x80, 0x80, 0x40] // 2^20
  const get = joined(Uint8Array.from([1, 2, 1, 2, 0x63, 0x30, 0, 0, ...count]), new Uint8Array(MIB))
  const compares = joined(
    Uint8Array.from([1, 4, 1, 2, 0x63, 0x30, 0, 7, ...count]),
    Uint8Array.from({ length: 2 * MIB }, (_, n) => n % 2),
    Uint8Array.of(0, 0),
  )
  return joined(encodeFrame(get), encodeFrame(compares))
}

const msgpackBomb = (): Uint8Array => {
  const arrays = Array.from({ length: 100 }, () => [0xdd, 1, 0xff, 0xff, 0xff]).flat()
  return encodeFrame(Uint8Array.from(arrays))
}

const nothings = manyNothings()
const arrays = msgpackBomb()
const sessionRequest = encodeConnectRequest({
  protocolVersion: 0,
  lastZxidSeen: 0,
  timeoutMs: 10_000,
  sessionId: 0n,
  password: new Uint8Array(16),
  readOnly: false,
})
const begunPacket = joined(sessionRequest, begunFrame(0xf0000, 0xe0000))
const begunSet = joined(ascii('*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$8388608\r\n'), new Uint8Array(8 * MIB - 10))
const manyGets = ascii(`GET ${LARGE_KEY}\r\n`.repeat(20))
const manyMetrics = ascii('GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(2000))
const statusRequest = ascii('GET /status HTTP/1.1\r\nHost: localhost\r\n')

export const SCENARIOS: readonly Scenario[] = [
  ...(['native', 'peer'] as const).flatMap((port): Scenario[] => [
    {
      port,
      what: '2000 hellos, a byte a second',
      count: 2000,
      trickle: { bytes: named(0), seconds: 8 },
    },
    {
      port,
      what: '120 frames of 64 MiB, 16 MiB of each sent',
      count: 120,
      gapMs: 20,
      says: (n) => [
        named(n),
        begunFrame(64 * MIB, 0),
        ...Array.from({ length: 16 }, () => new Uint8Array(MIB)),
      ],
    },
    {
      port,
      what: '4000 connections that say hello and no more',
      count: 4000,
      says: (n) => [named(n)],
    },
  ]),
  {
    port: 'native',
    what: '60 clients ask for 64 MiB each and never read',
    count: 60,
    isDeaf: true,
    says: (n) => [named(n), largeGets],
    gapMs: 20,
  },
  {
    port: 'native',
    what: '10 payloads of a million keys of no length each',
    count: 10,
    says: (n) => [named(n), nothings],
  },
  {
    port: 'native',
    what: '20 payloads that ask 16,384 times for the status',
    count: 20,
    isDeaf: true,
    says: (n) => [named(n), statusRequests],
    stayMs: 5000,
  },
  {
    port: 'peer',
    what: '1000 payloads of arrays that claim 256 MiB each',
    count: 1000,
    says: (n) => [named(n), arrays],
  },
  {
    port: 'zookeeper',
    what: '2000 greetings, a byte a second',
    count: 2000,
    trickle: { bytes: new Uint8Array(44), seconds: 14 },
  },
  {
    port: 'zookeeper',
    what: '2000 packets of 1 MiB, all but the end sent',
    count: 2000,
    says: () => [begunPacket],
    stayMs: 5000,
  },
  { port: 'redis', what: '4000 connections that say nothing', count: 4000 },
  {
    port: 'redis',
    what: '120 requests of 8 MiB, all but the end sent',
    count: 120,
    says: () => [begunSet],
    gapMs: 20,
  },
  {
    port: 'redis',
    what: '200 clients ask for 160 MiB each and never read',
    count: 200,
    isDeaf: true,
    says: () => [manyGets],
    gapMs: 10,
  },
  {
    port: 'http',
    what: '500 requests, a byte a second',
    count: 500,
    trickle: { bytes: statusRequest, seconds: 12 },
  },
  {
    port: 'http',
    what: '100 clients ask 2000 times for the metrics and never read',
    count: 100,
    isDeaf: true,
    says: () => [manyMetrics],
    stayMs: 5000,
  },
]
