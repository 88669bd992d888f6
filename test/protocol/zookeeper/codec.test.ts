/**
 * Tests the codec of ZooKeeper's wire format, Jute. An encoded packet begins with its length in four bytes,
 * which `withoutLength` removes. An xid is the number of a request.
 */
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { JuteError, JuteReader, JuteWriter } from '../../../protocol/zookeeper/jute.ts'
import type { OpName, ZkRequest, ZkResponse } from '../../../protocol/zookeeper/ops.ts'
import { ACL_PERMISSION_BITS, ZK_OPERATIONS } from '../../../protocol/zookeeper/ops.ts'
import { DEFAULT_PACKET_BYTES_MAX, PacketSplitter } from '../../../protocol/zookeeper/packet-splitter.ts'
import {
  decodeConnectRequest,
  decodeRequest,
  decodeResponseBody,
  decodeWatchNotification,
  encodeReply,
  encodeRequest,
  splitReplyHeaderAndBody,
} from '../../../protocol/zookeeper/packets.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { isRefused } from '../refusal.ts'

const withoutLength = (packet: Uint8Array) => packet.subarray(4)
const utf8 = (text: string) => new TextEncoder().encode(text)
const acl = [{ perms: ACL_PERMISSION_BITS.all, id: { scheme: 'world', id: 'anyone' } }]
const stat = {
  czxid: 1,
  mzxid: 2 ** 40,
  ctime: 1_700_000_000_000,
  mtime: 4,
  version: 5,
  cversion: -6,
  aversion: 7,
  ephemeralOwner: 0x01ff_ffff_ffff_ffffn,
  dataLength: 8,
  numChildren: 9,
  pzxid: -1,
}

// One request and one response of each operation. The codec does not interpret their values, so those are
// arbitrary. Some are edge cases, such as null, empty or negative values.
const REQUESTS: { [N in OpName]: Extract<ZkRequest, { type: N }> } = {
  create: { type: 'create', path: '/é', data: null, acl, flags: 3 },
  create2: { type: 'create2', path: '/a', data: new Uint8Array(0), acl: [], flags: 0 },
  delete: { type: 'delete', path: '/a', version: -1 },
  exists: { type: 'exists', path: '/a', watch: true },
  getData: { type: 'getData', path: '', watch: false },
  setData: { type: 'setData', path: '/a', data: utf8('x'), version: 2 ** 31 - 1 },
  getChildren: { type: 'getChildren', path: '/', watch: true },
  getChildren2: { type: 'getChildren2', path: '/', watch: true },
  sync: { type: 'sync', path: '/' },
  ping: { type: 'ping' },
  check: { type: 'check', path: '/a', version: 0 },
  multi: {
    type: 'multi',
    ops: [
      { type: 'create', path: '/m', data: utf8('m'), acl, flags: 0 },
      { type: 'create2', path: '/m', data: null, acl, flags: 1 },
      { type: 'setData', path: '/m', data: null, version: 1 },
      { type: 'delete', path: '/m', version: 2 },
    ],
  },
  checkWatches: { type: 'checkWatches', path: '/a', watcherType: 3 },
  removeWatches: { type: 'removeWatches', path: '/a', watcherType: 1 },
  setWatches2: {
    type: 'setWatches2',
    relativeZxid: 77,
    data: ['/a'],
    exist: [],
    child: [],
    persistent: ['/p'],
    persistentRecursive: ['/q', '/r'],
  },
  addWatch: { type: 'addWatch', path: '/a', mode: 1 },
  setWatches: { type: 'setWatches', relativeZxid: 77, data: ['/a', '/b'], exist: [], child: ['/c'] },
  getACL: { type: 'getACL', path: '/a' },
  setACL: { type: 'setACL', path: '/a', acl, version: -1 },
  createContainer: { type: 'createContainer', path: '/a', data: null, acl, flags: 4 },
  createTTL: { type: 'createTTL', path: '/a', data: null, acl, flags: 5, ttlMs: -1n },
  reconfig: {
    type: 'reconfig',
    joining: 'server.4=h:1:2;3',
    leaving: '1',
    newMembers: '',
    currentConfigId: -1,
  },
  multiRead: {
    type: 'multiRead',
    ops: [
      { type: 'getData', path: '/a', watch: false },
      { type: 'getChildren', path: '/b', watch: true },
    ],
  },
  auth: { type: 'auth', authType: 0, scheme: 'digest', auth: utf8('u:p') },
  sasl: { type: 'sasl', token: null },
  getEphemerals: { type: 'getEphemerals', prefix: '/a' },
  getAllChildrenNumber: { type: 'getAllChildrenNumber', path: '/a' },
  whoAmI: { type: 'whoAmI' },
  closeSession: { type: 'closeSession' },
}

const RESPONSES: { [N in OpName]: Extract<ZkResponse, { type: N }> } = {
  create: { type: 'create', path: '/a' },
  create2: { type: 'create2', path: '/a', stat },
  delete: { type: 'delete' },
  exists: { type: 'exists', stat },
  getData: { type: 'getData', data: null, stat },
  setData: { type: 'setData', stat },
  getChildren: { type: 'getChildren', children: ['a', 'b'] },
  getChildren2: { type: 'getChildren2', children: [], stat },
  sync: { type: 'sync', path: '/' },
  ping: { type: 'ping' },
  check: { type: 'check' },
  multi: {
    type: 'multi',
    results: [
      { type: 'create', path: '/a' },
      { type: 'create2', path: '/a', stat },
      { type: 'setData', stat },
      { type: 'delete' },
      { type: 'check' },
      { type: 'error', err: ZK_ERRORS.BadVersion },
    ],
  },
  checkWatches: { type: 'checkWatches' },
  removeWatches: { type: 'removeWatches' },
  setWatches2: { type: 'setWatches2' },
  addWatch: { type: 'addWatch', err: 0 },
  setWatches: { type: 'setWatches' },
  getACL: { type: 'getACL', acl, stat },
  setACL: { type: 'setACL', stat },
  createContainer: { type: 'createContainer', path: '/a', stat },
  createTTL: { type: 'createTTL', path: '/a', stat },
  reconfig: { type: 'reconfig', data: utf8('server.1=h'), stat },
  multiRead: {
    type: 'multiRead',
    results: [
      { type: 'getData', data: utf8('x'), stat },
      { type: 'error', err: ZK_ERRORS.NoNode },
      { type: 'getChildren', children: ['a'] },
    ],
  },
  auth: { type: 'auth' },
  sasl: { type: 'sasl', token: utf8('t') },
  getEphemerals: { type: 'getEphemerals', paths: ['/a', '/b'] },
  getAllChildrenNumber: { type: 'getAllChildrenNumber', total: 5 },
  whoAmI: { type: 'whoAmI', identities: [{ scheme: 'ip', user: '127.0.0.1' }] },
  closeSession: { type: 'closeSession' },
}

const names = Object.keys(ZK_OPERATIONS) as OpName[]

describe('every operation survives a round trip', () => {
  test.each(names)('%s', (name) => {
    const request = withoutLength(encodeRequest(9, REQUESTS[name]))
    expect(decodeRequest(request)).toEqual({ type: 'request', xid: 9, request: REQUESTS[name] })
    const { body } = splitReplyHeaderAndBody(
      withoutLength(encodeReply({ xid: 9, zxid: 1, err: 0 }, RESPONSES[name])),
    )
    expect(decodeResponseBody(name, body)).toEqual(RESPONSES[name])
    expect(body.remaining).toBe(0)
  })
})

test('op codes are distinct', () => {
  expect(new Set(names.map((name) => ZK_OPERATIONS[name].code)).size).toBe(names.length)
})

describe('scalars', () => {
  const readerOf = (write: (writer: JuteWriter) => void) => {
    const capacity = 1 // so that the writer has to grow
    const writer = new JuteWriter(capacity)
    write(writer)
    return new JuteReader(writer.take())
  }

  test('longs keep their sign and 53 bits', async () => {
    const safe = fc.integer({ min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER })
    await fc.assert(fc.property(safe, (n) => readerOf((w) => w.long(n)).long() === n))
  })

  // Both are 64 bits on the wire. `long` reads them as a number, and `id` as a bigint.
  test('a number beyond 53 bits is malformed as a long, but valid as an id', () => {
    const largest = 2n ** 63n - 1n
    expect(() => readerOf((w) => w.id(largest)).long()).toThrow(JuteError)
    expect(readerOf((w) => w.id(largest)).id()).toBe(largest)
    expect(readerOf((w) => w.id(-1n)).long()).toBe(-1)
  })

  test('strings survive a round trip, even with a byte order mark', async () => {
    const text = fc.string({ unit: 'grapheme' })
    await fc.assert(fc.property(text, (s) => readerOf((w) => w.ustring(s)).ustring() === s))
    expect(readerOf((w) => w.ustring('\ufeffa')).ustring()).toBe('\ufeffa')
  })

  test('a null string, which has the length -1, is read as empty', () => {
    expect(readerOf((w) => w.int(-1)).ustring()).toBe('')
  })

  test('null and empty buffers are kept apart', () => {
    expect(readerOf((w) => w.buffer(null)).buffer()).toBeNull()
    expect(readerOf((w) => w.buffer(new Uint8Array(0))).buffer()).toEqual(new Uint8Array(0))
  })

  test.each([-2, -(2 ** 31), 2 ** 31 - 1, 5])(
    'a length or count of %d with no bytes after it is refused',
    (length) => {
      expect(() => readerOf((w) => w.int(length)).buffer()).toThrow(JuteError)
      expect(() => readerOf((w) => w.int(length)).count()).toThrow(JuteError)
    },
  )
})

describe('malformed packets', () => {
  /** The header of a request has its xid and its op code. */
  const HEADER_BYTES = 8

  test('a request with an unknown op code, such as 0, is reported with its xid', () => {
    for (const code of [0, 999]) {
      const packet = new JuteWriter()
      const xid = 5
      packet.int(xid)
      packet.int(code)
      expect(decodeRequest(packet.take())).toEqual({ type: 'unknown-op', xid, code })
    }
  })

  test('a truncated body is reported with its xid, and a truncated header throws', () => {
    const packet = withoutLength(encodeRequest(5, REQUESTS.create))
    expect(decodeRequest(packet.subarray(0, HEADER_BYTES + 12))).toMatchObject({ type: 'malformed', xid: 5 })
    expect(() => decodeRequest(packet.subarray(0, HEADER_BYTES - 1))).toThrow(JuteError)
  })

  test('an operation that is not allowed in a multi makes the whole request malformed', () => {
    const changed = withoutLength(encodeRequest(5, REQUESTS.multi)).slice()
    // The code of the first operation follows the header.
    new DataView(changed.buffer).setInt32(HEADER_BYTES, ZK_OPERATIONS.getData.code)
    expect(decodeRequest(changed)).toMatchObject({ type: 'malformed', xid: 5 })
  })

  test('bytes after the record are ignored', () => {
    const packet = new Uint8Array([...withoutLength(encodeRequest(5, REQUESTS.exists)), 1, 2, 3])
    expect(decodeRequest(packet)).toMatchObject({ type: 'request', request: REQUESTS.exists })
  })

  test('100,000 mutated packets throw nothing but JuteError', () => {
    const requests = names.map((name) => withoutLength(encodeRequest(1, REQUESTS[name])))
    const replies = names.map((name) =>
      withoutLength(encodeReply({ xid: 1, zxid: 2, err: 0 }, RESPONSES[name])),
    )
    const validPackets = [...requests, ...replies]
    const rng = new Rng(20)
    let acceptedCount = 0
    let refusedCount = 0
    for (let round = 0; round < 100_000; round += 1) {
      const valid = validPackets[round % validPackets.length] ?? new Uint8Array(0)
      // Cut one packet in eight short. Then overwrite up to four bytes, often with 0xff for negative lengths.
      const packet = valid.slice(0, rng.below(8) === 0 ? rng.below(valid.length + 1) : valid.length)
      for (let flips = 1 + rng.below(4); flips > 0 && packet.length > 0; flips -= 1) {
        packet[rng.below(packet.length)] = rng.below(3) === 0 ? 0xff : rng.below(256)
      }
      for (const decode of decodersOf(packet, names[round % names.length] ?? 'ping')) {
        // `isRefused` throws every error that is not a JuteError.
        if (isRefused(decode, JuteError)) refusedCount += 1
        else acceptedCount += 1
      }
    }
    expect(refusedCount).toBeGreaterThan(1_000)
    expect(acceptedCount).toBeGreaterThan(1_000)
  })
})

/** Returns a function for each way to decode a packet. `name` is the operation that a reply would answer. */
const decodersOf = (packet: Uint8Array, name: OpName) => [
  () => decodeRequest(packet),
  () => decodeConnectRequest(packet),
  () => decodeResponseBody(name, splitReplyHeaderAndBody(packet).body),
  () => decodeWatchNotification(splitReplyHeaderAndBody(packet).body),
]

describe('the splitting of a stream into packets', () => {
  const encoded = names.map((name) => encodeRequest(3, REQUESTS[name]))
  const stream = new Uint8Array(encoded.flatMap((packet) => [...packet]))

  test('packets come out whole however the stream is cut', async () => {
    const cuts = fc.array(fc.integer({ min: 0, max: stream.length }), { maxLength: 40 })
    await fc.assert(
      fc.property(cuts, (unsorted) => {
        const splitter = new PacketSplitter()
        const at = [0, ...unsorted.sort((a, b) => a - b), stream.length]
        const packets = at.slice(1).flatMap((end, i) => splitter.push(stream.subarray(at[i], end)))
        expect(packets).toEqual(encoded.map(withoutLength))
      }),
    )
  })

  test('a packet may be as long as the limit, but a greater or negative length is refused', () => {
    const header = (length: number) => {
      const writer = new JuteWriter()
      writer.int(length)
      return writer.take()
    }
    const splitter = new PacketSplitter()
    expect(splitter.push(header(DEFAULT_PACKET_BYTES_MAX))).toEqual([])
    expect(splitter.push(new Uint8Array(DEFAULT_PACKET_BYTES_MAX))[0]).toHaveLength(DEFAULT_PACKET_BYTES_MAX)
    expect(() => new PacketSplitter().push(header(DEFAULT_PACKET_BYTES_MAX + 1))).toThrow(JuteError)
    expect(() => new PacketSplitter().push(header(-1))).toThrow(JuteError)
    // Read as a length, the letters of a four-letter command are far above the limit.
    expect(() => new PacketSplitter().push(utf8('ruok'))).toThrow(JuteError)
  })

  test('packets are copies: reusing the chunk does not change them', () => {
    const chunk = Uint8Array.from(stream)
    const packets = new PacketSplitter().push(chunk)
    chunk.fill(0)
    expect(packets).toEqual(encoded.map(withoutLength))
  })
})
