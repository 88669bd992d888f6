/** Describes packets of ZooKeeper's client protocol. */
import { RESERVED_XIDS, WATCH_EVENT_TYPES } from '../../../../protocol/zookeeper/ops.ts'
import { PACKET_LENGTH_BYTES } from '../../../../protocol/zookeeper/packet-splitter.ts'
import {
  decodeRequest,
  decodeWatchNotification,
  splitReplyHeaderAndBody,
} from '../../../../protocol/zookeeper/packets.ts'
import type { InFlightMessageView } from '../../../sim/kernel/in-flight-message.ts'
import { formatOnOneLine } from './value-text.ts'
import type { MessageFieldView } from './view.ts'

/** The fields of a `MessageView` that are read from its packets. */
interface PartialDescription {
  readonly kind: string
  readonly label: string
  readonly routine: boolean
}

const UNDECODABLE: PartialDescription = { kind: 'bytes', label: 'bytes', routine: false }
const WATCH_EVENT_NAMES: Readonly<Record<number, string>> = {
  [WATCH_EVENT_TYPES.created]: 'created',
  [WATCH_EVENT_TYPES.deleted]: 'deleted',
  [WATCH_EVENT_TYPES.dataChanged]: 'data changed',
  [WATCH_EVENT_TYPES.childrenChanged]: 'children changed',
}

/** Returns the complete packets of one payload, without their length prefixes. */
function packetsOf(payload: unknown): Uint8Array[] {
  if (!(payload instanceof Uint8Array)) return []
  const view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength)
  const packets: Uint8Array[] = []
  for (let offset = 0; offset + PACKET_LENGTH_BYTES <= payload.length;) {
    const length = view.getInt32(offset)
    if (length < 0 || offset + PACKET_LENGTH_BYTES + length > payload.length) break
    packets.push(payload.subarray(offset + PACKET_LENGTH_BYTES, offset + PACKET_LENGTH_BYTES + length))
    offset += PACKET_LENGTH_BYTES + length
  }
  return packets
}

/** Describes all packets of one message. Pings and pongs are left out, unless it holds nothing else. */
export function describeZooKeeperMessage(inFlight: InFlightMessageView): PartialDescription {
  const all = packetsOf(inFlight.payload).map((packet) => describePacket(inFlight, packet))
  const shown = all.filter(({ routine }) => !routine)
  const first = shown[0] ?? all[0]
  if (first === undefined) return UNDECODABLE
  return {
    kind: first.kind,
    label: (shown.length > 0 ? shown : [first]).map(({ label }) => label).join(', '),
    routine: shown.length === 0,
  }
}

function describePacket(inFlight: InFlightMessageView, packet: Uint8Array): PartialDescription {
  try {
    // The client dials, so the dialler's packets are the requests.
    return inFlight.byDialler ? describeRequest(packet) : describeReply(packet)
  } catch {
    return UNDECODABLE
  }
}

function describeRequest(packet: Uint8Array): PartialDescription {
  const view = new DataView(packet.buffer, packet.byteOffset, packet.byteLength)
  // A connect request has no header. It begins with protocol version 0 and a zxid, whose high half is 0 here.
  if (packet.length >= 8 && view.getInt32(0) === 0 && view.getInt32(4) === 0)
    return { kind: 'connect', label: 'connect', routine: false }
  const decoded = decodeRequest(packet)
  if (decoded.type !== 'request') return { kind: 'bytes', label: decoded.type, routine: false }
  const { request } = decoded
  const path = 'path' in request ? ` ${request.path}` : ''
  return { kind: request.type, label: `${request.type}${path}`, routine: request.type === 'ping' }
}

function describeReply(packet: Uint8Array): PartialDescription {
  const view = new DataView(packet.buffer, packet.byteOffset, packet.byteLength)
  // A connect response begins with protocol version 0, where other replies have their xid.
  if (view.getInt32(0) === 0) return { kind: 'connected', label: 'connected', routine: false }
  const { header, body } = splitReplyHeaderAndBody(packet)
  if (header.xid === RESERVED_XIDS.ping) return { kind: 'pong', label: 'pong', routine: true }
  if (header.xid === RESERVED_XIDS.notification) {
    const { type, path } = decodeWatchNotification(body)
    return { kind: 'watch-event', label: `${WATCH_EVENT_NAMES[type] ?? 'event'} ${path}`, routine: false }
  }
  return {
    kind: 'reply',
    label: header.err === 0 ? `zxid ${header.zxid}` : `error ${header.err}`,
    routine: false,
  }
}

export function zookeeperMessageFields(inFlight: InFlightMessageView): readonly MessageFieldView[] {
  return packetsOf(inFlight.payload).flatMap((packet) => {
    try {
      return packetFields(inFlight, packet)
    } catch {
      return [{ name: 'bytes', value: String(packet.length) }]
    }
  })
}

function packetFields(inFlight: InFlightMessageView, packet: Uint8Array): MessageFieldView[] {
  const description = describePacket(inFlight, packet)
  if (description.kind === 'connect' || description.kind === 'connected' || description.kind === 'bytes')
    return [{ name: description.kind, value: `${packet.length} bytes` }]
  if (inFlight.byDialler) {
    const decoded = decodeRequest(packet)
    return Object.entries(
      decoded.type === 'request' ? { xid: decoded.xid, ...decoded.request } : decoded,
    ).map(([name, value]) => ({ name, value: formatOnOneLine(value) }))
  }
  const { header } = splitReplyHeaderAndBody(packet)
  return Object.entries(header).map(([name, value]) => ({ name, value: formatOnOneLine(value) }))
}
