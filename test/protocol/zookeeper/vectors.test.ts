/**
 * Compares the codec with bytes that were recorded from ZooKeeper 3.8.0. Each group of hex digits is a field.
 * - A request is its length, its xid (the number of the request), its op code, and its body.
 * - A reply is its length, the xid, the zxid, an error code, and its body.
 * - A string or a buffer is its length and its bytes.
 * - In a multi, bars separate the parts. Each begins with an op code, a "done" flag and an error code.
 */
import { describe, expect, test } from 'vitest'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import {
  ACL_PERMISSION_BITS,
  RESERVED_XIDS,
  SYNC_CONNECTED_STATE,
  WATCH_EVENT_TYPES,
  type ZkRequest,
  type ZkResponse,
} from '../../../protocol/zookeeper/ops.ts'
import {
  decodeConnectRequest,
  decodeConnectResponse,
  decodeRequest,
  decodeResponseBody,
  decodeWatchNotification,
  encodeConnectRequest,
  encodeConnectResponse,
  encodeReply,
  encodeRequest,
  encodeWatchNotification,
  splitReplyHeaderAndBody,
} from '../../../protocol/zookeeper/packets.ts'
import type { Acl, Stat } from '../../../protocol/zookeeper/records.ts'

const LENGTH_BYTES = 4
const REPLY_HEADER_BYTES = 16
const STAT_BYTES = 68

/** Parses hexadecimal text. Spaces and bars are ignored: they only separate the fields for the reader. */
const fromHex = (hex: string) => Uint8Array.from(Buffer.from(hex.replace(/[\s|]/g, ''), 'hex'))
const hexOf = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')
const utf8 = (text: string) => new TextEncoder().encode(text)
const withoutLength = (packet: Uint8Array) => packet.subarray(LENGTH_BYTES)

const OPEN_ACL: Acl[] = [{ perms: ACL_PERMISSION_BITS.all, id: { scheme: 'world', id: 'anyone' } }]
const ZERO_LONG = '0000000000000000'
const ROOT_STAT: Stat = {
  czxid: 0,
  mzxid: 0,
  ctime: 0,
  mtime: 0,
  version: 0,
  cversion: -1,
  aversion: 0,
  ephemeralOwner: 0n,
  dataLength: 0,
  numChildren: 1,
  pzxid: 0,
}

const REQUESTS: Record<string, { xid: number; request: ZkRequest; hex: string }> = {
  'exists /': {
    xid: 1,
    request: { type: 'exists', path: '/', watch: false },
    hex: '0000000e 00000001 00000003 00000001 2f 00',
  },
  'create /a': {
    xid: 2,
    request: { type: 'create', path: '/a', data: utf8('hi'), acl: OPEN_ACL, flags: 0 },
    hex:
      '00000033 00000002 00000001 00000002 2f61 00000002 6869 00000001 0000001f 00000005 776f726c64 ' +
      '00000006 616e796f6e65 00000000',
  },
  'getData /a, watched': {
    xid: 3,
    request: { type: 'getData', path: '/a', watch: true },
    hex: '0000000f 00000003 00000004 00000002 2f61 01',
  },
  'setData /a': {
    xid: 4,
    request: { type: 'setData', path: '/a', data: utf8('yo'), version: 0 },
    hex: '00000018 00000004 00000005 00000002 2f61 00000002 796f 00000000',
  },
  'delete /nope': {
    xid: 5,
    request: { type: 'delete', path: '/nope', version: -1 },
    hex: '00000015 00000005 00000002 00000005 2f6e6f7065 ffffffff',
  },
  multi: {
    xid: 6,
    request: {
      type: 'multi',
      ops: [
        { type: 'check', path: '/a', version: 1 },
        { type: 'delete', path: '/nope', version: -1 },
      ],
    },
    hex:
      '0000003a 00000006 0000000e | 0000000d 00 ffffffff 00000002 2f61 00000001 | ' +
      '00000002 00 ffffffff 00000005 2f6e6f7065 ffffffff | ffffffff 01 ffffffff',
  },
  ping: { xid: RESERVED_XIDS.ping, request: { type: 'ping' }, hex: '00000008 fffffffe 0000000b' },
  closeSession: { xid: 7, request: { type: 'closeSession' }, hex: '00000008 00000007 fffffff5' },
}

interface ReplyVector {
  readonly header: { xid: number; zxid: number; err: number }
  readonly response: ZkResponse | null
  readonly hex: string
}

const REPLIES: Record<string, ReplyVector> = {
  'exists /': {
    header: { xid: 1, zxid: 1, err: 0 },
    response: { type: 'exists', stat: ROOT_STAT },
    hex:
      `00000054 00000001 0000000000000001 00000000 ${ZERO_LONG.repeat(4)} 00000000 ffffffff 00000000 ` +
      `${ZERO_LONG} 00000000 00000001 ${ZERO_LONG}`,
  },
  'create /a': {
    header: { xid: 2, zxid: 2, err: 0 },
    response: { type: 'create', path: '/a' },
    hex: '00000016 00000002 0000000000000002 00000000 00000002 2f61',
  },
  'delete /nope: NoNode': {
    header: { xid: 5, zxid: 4, err: ZK_ERRORS.NoNode },
    response: null,
    hex: '00000010 00000005 0000000000000004 ffffff9b',
  },
  'failed multi': {
    header: { xid: 6, zxid: 5, err: 0 },
    response: {
      type: 'multi',
      results: [
        // The check has succeeded. In a failed multi, such an operation has an error result with the code Ok.
        { type: 'error', err: ZK_ERRORS.Ok },
        { type: 'error', err: ZK_ERRORS.NoNode },
      ],
    },
    hex:
      '00000033 00000006 0000000000000005 00000000 | ffffffff 00 00000000 00000000 | ' +
      'ffffffff 00 ffffff9b ffffff9b | ffffffff 01 ffffffff',
  },
  ping: {
    header: { xid: RESERVED_XIDS.ping, zxid: 5, err: 0 },
    response: { type: 'ping' },
    hex: '00000010 fffffffe 0000000000000005 00000000',
  },
  closeSession: {
    header: { xid: 7, zxid: 6, err: 0 },
    response: { type: 'closeSession' },
    hex: '00000010 00000007 0000000000000006 00000000',
  },
}

describe('requests have the bytes that ZooKeeper 3.8.0 accepted', () => {
  test.each(Object.entries(REQUESTS))('%s', (_name, { xid, request, hex }) => {
    expect(hexOf(encodeRequest(xid, request))).toBe(hexOf(fromHex(hex)))
    expect(decodeRequest(withoutLength(fromHex(hex)))).toEqual({ type: 'request', xid, request })
  })
})

describe('replies have the bytes that ZooKeeper 3.8.0 sent', () => {
  test.each(Object.entries(REPLIES))('%s', (_name, { header: recordedHeader, response, hex }) => {
    expect(hexOf(encodeReply(recordedHeader, response))).toBe(hexOf(fromHex(hex)))
    const { header, body } = splitReplyHeaderAndBody(withoutLength(fromHex(hex)))
    expect(header).toEqual(recordedHeader)
    if (response !== null) expect(decodeResponseBody(response.type, body)).toEqual(response)
    expect(body.remaining).toBe(0)
  })

  test('the notification that the data of /a has changed', () => {
    const hex = '0000001e ffffffff ffffffffffffffff 00000000 00000003 00000003 00000002 2f61'
    const event = { type: WATCH_EVENT_TYPES.dataChanged, state: SYNC_CONNECTED_STATE, path: '/a' }
    expect(hexOf(encodeWatchNotification(event))).toBe(hexOf(fromHex(hex)))
    const { header, body } = splitReplyHeaderAndBody(withoutLength(fromHex(hex)))
    expect(header).toEqual({ xid: RESERVED_XIDS.notification, zxid: -1, err: 0 })
    expect(decodeWatchNotification(body)).toEqual(event)
  })

  test('the reply of getData is as long as its header, its data and its stat', () => {
    const data = utf8('hi')
    const reply = encodeReply({ xid: 3, zxid: 2, err: 0 }, { type: 'getData', data, stat: ROOT_STAT })
    const lengthField = Buffer.from(reply).readInt32BE(0)
    expect(lengthField).toBe(REPLY_HEADER_BYTES + LENGTH_BYTES + data.length + STAT_BYTES)
  })

  test('a reply with an error has no body', () => {
    const header = { xid: 1, zxid: 2, err: ZK_ERRORS.NoNode }
    const reply = encodeReply(header, { type: 'create', path: '/a' })
    expect(withoutLength(reply)).toHaveLength(REPLY_HEADER_BYTES)
  })
})

// The sizes in these titles do not count the four bytes of a packet's length.
describe('connecting', () => {
  const zeros = new Uint8Array(16)
  const request = {
    protocolVersion: 0,
    lastZxidSeen: 0,
    timeoutMs: 10_000,
    sessionId: 0n,
    password: zeros,
    readOnly: false,
  }

  test('a connect request has 45 bytes, and its response 37', () => {
    // After the length, the fields are in the order of `request`.
    const requestHex = `0000002d 00000000 ${ZERO_LONG} 00002710 ${ZERO_LONG} 00000010 ${hexOf(zeros)} 00`
    expect(hexOf(encodeConnectRequest(request))).toBe(hexOf(fromHex(requestHex)))
    expect(decodeConnectRequest(withoutLength(fromHex(requestHex)))).toEqual(request)

    // The response has the same fields, except `lastZxidSeen`.
    const responseHex =
      '00000025 00000000 00002710 01000041ff3d0000 00000010 99d117fcb2e514709f845c434b9ac187 00'
    const response = decodeConnectResponse(withoutLength(fromHex(responseHex)))
    expect(response).toMatchObject({ timeoutMs: 10_000, sessionId: 0x01000041ff3d0000n, readOnly: false })
    expect(hexOf(encodeConnectResponse(response))).toBe(hexOf(fromHex(responseHex)))
  })

  test('without readOnly, a connect request has 44 bytes, and its response 36', () => {
    const packet = encodeConnectRequest({ ...request, readOnly: null })
    expect(withoutLength(packet)).toHaveLength(44)
    expect(decodeConnectRequest(withoutLength(packet)).readOnly).toBeNull()
    const response = { protocolVersion: 0, timeoutMs: 0, sessionId: 0n, password: zeros, readOnly: null }
    expect(withoutLength(encodeConnectResponse(response))).toHaveLength(36)
  })
})
