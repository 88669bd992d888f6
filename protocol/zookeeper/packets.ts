/**
 * Whole packets. Functions that encode return a packet with its length, ready for the socket. Functions that
 * decode take one packet as `PacketSplitter` yields it, without the length.
 */

import { ZK_ERRORS } from './errors.ts'
import type { JuteWriter, RecordLayout, RecordOfLayout } from './jute.ts'
import {
  encodeWithSharedWriter,
  JuteError,
  JuteReader,
  readRecord,
  writeRecord,
  writeUntypedRecord,
} from './jute.ts'
import type { OpName, ZkRequest, ZkResponse, ZkResponseOfOp } from './ops.ts'
import { opNameForCode, RESERVED_XIDS, ZK_OPERATIONS } from './ops.ts'
import { PACKET_LENGTH_BYTES } from './packet-splitter.ts'
import type { ConnectRequest, ConnectResponse, ReplyHeader, WatcherEvent } from './records.ts'
import { CONNECT_REQUEST, CONNECT_RESPONSE, REPLY_HEADER, REQUEST_HEADER, WATCHER_EVENT } from './records.ts'

/**
 * A decoded request of a ZooKeeper client. The first packet of a connection opens the session, and all later
 * packets are such requests.
 */
type DecodedRequest =
  | { readonly type: 'request'; readonly xid: number; readonly request: ZkRequest }
  /**
   * The operation code is unknown. The server replies with the error Unimplemented, and closes the
   * connection.
   */
  | { readonly type: 'unknown-op'; readonly xid: number; readonly code: number }
  /**
   * The request's body cannot be decoded. The server replies with the error MarshallingError, and the
   * connection stays open.
   */
  | { readonly type: 'malformed'; readonly xid: number; readonly message: string }

/**
 * Decodes a request. Bytes after the record are ignored, as ZooKeeper does.
 *
 * @throws {JuteError} the header itself is cut short. There is no xid to answer, so the connection must be
 * closed.
 */
export function decodeRequest(packet: Uint8Array): DecodedRequest {
  const reader = new JuteReader(packet)
  const { xid, code } = readRecord(reader, REQUEST_HEADER)
  const type = opNameForCode(code)
  if (type === undefined) return { type: 'unknown-op', xid, code }
  try {
    const request = { type, ...readRecord<RecordLayout>(reader, ZK_OPERATIONS[type].request) } as ZkRequest
    return { type: 'request', xid, request }
  } catch (error) {
    if (error instanceof JuteError) return { type: 'malformed', xid, message: error.message }
    throw error
  }
}

export function encodeRequest(xid: number, request: ZkRequest): Uint8Array {
  return encodeWithLength((writer) => {
    const row = ZK_OPERATIONS[request.type]
    writeRecord(writer, REQUEST_HEADER, { xid, code: row.code })
    writeUntypedRecord(writer, row.request, request)
  })
}

/** Encodes a reply. The body is sent only if `err` is 0: otherwise clients expect only the header. */
export function encodeReply(header: ReplyHeader, response: ZkResponse | null): Uint8Array {
  return encodeWithLength((writer) => {
    writeRecord(writer, REPLY_HEADER, header)
    if (header.err === 0 && response !== null)
      writeUntypedRecord(writer, ZK_OPERATIONS[response.type].response, response)
  })
}

/** Encodes a watch event. Its zxid is -1, as in ZooKeeper's own servers. Clients ignore it. */
export function encodeWatchNotification(event: WatcherEvent): Uint8Array {
  return encodeWithLength((writer) => {
    writeRecord(writer, REPLY_HEADER, { xid: RESERVED_XIDS.notification, zxid: -1, err: 0 })
    writeRecord(writer, WATCHER_EVENT, event)
  })
}

/**
 * Splits a server's packet into its header and a reader positioned at the body. If the xid is
 * `RESERVED_XIDS.notification`, read the body with `decodeWatchNotification`. Otherwise, if `err` is 0, read
 * it with `decodeResponseBody` and the request's operation.
 */
export function splitReplyHeaderAndBody(packet: Uint8Array): {
  readonly header: ReplyHeader
  readonly body: JuteReader
} {
  const body = new JuteReader(packet)
  return { header: readRecord(body, REPLY_HEADER), body }
}

export function decodeResponseBody<N extends OpName>(type: N, body: JuteReader): ZkResponseOfOp<N> {
  return { type, ...readRecord<RecordLayout>(body, ZK_OPERATIONS[type].response) } as ZkResponseOfOp<N>
}

export const decodeWatchNotification = (body: JuteReader): WatcherEvent => readRecord(body, WATCHER_EVENT)

export const encodeConnectRequest = (request: ConnectRequest) => encodeRecordPacket(CONNECT_REQUEST, request)
export const encodeConnectResponse = (response: ConnectResponse) =>
  encodeRecordPacket(CONNECT_RESPONSE, response)
/** @throws {JuteError} the packet is malformed. The caller must close the connection. */
export const decodeConnectRequest = (packet: Uint8Array): ConnectRequest =>
  readRecord(new JuteReader(packet), CONNECT_REQUEST)
/** @throws {JuteError} the packet is malformed. The caller must close the connection. */
export const decodeConnectResponse = (packet: Uint8Array): ConnectResponse =>
  readRecord(new JuteReader(packet), CONNECT_RESPONSE)

function encodeRecordPacket<L extends RecordLayout>(layout: L, value: RecordOfLayout<L>): Uint8Array {
  return encodeWithLength((writer) => writeRecord(writer, layout, value))
}

function encodeWithLength(write: (writer: JuteWriter) => void): Uint8Array {
  return encodeWithSharedWriter((writer) => {
    writer.int(0) // a placeholder for the length, which is filled in below
    write(writer)
    writer.patchInt(0, writer.length - PACKET_LENGTH_BYTES)
  })
}

/**
 * Returns what our coordinators send in place of a ConnectResponse to a client that may have no session.
 *
 * Departs: ZooKeeper only closes such a connection, as it also does during an election. Only a client that
 * pings before it has a session gets this packet, because other clients could not read it.
 */
export const encodeSessionRefusal = (): Uint8Array =>
  encodeReply({ xid: RESERVED_XIDS.ping, zxid: 0, err: ZK_ERRORS.NoAuth }, null)

/** Whether the first packet of a connection is that refusal. A ConnectResponse begins with the number 0. */
export function isSessionRefusal(packet: Uint8Array): boolean {
  const { xid, err } = splitReplyHeaderAndBody(packet).header
  return xid === RESERVED_XIDS.ping && err === ZK_ERRORS.NoAuth
}
