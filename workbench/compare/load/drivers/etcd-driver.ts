/**
 * gRPC for etcd over a plain socket, with one stream per operation. A stream that ends after a DATA frame is
 * a success. A stream that ends without one is an error; its message is in headers that this client does not
 * decode.
 */
import type { SingleRequestLoadOperation } from '../target.ts'
import { ByteQueue } from './byte-queue.ts'
import {
  type DriverConnection,
  INCOMPLETE,
  type StoreProtocolDriver,
  StoreProtocolError,
} from './connection.ts'
import {
  encodeGrpcHeaders,
  encodeUint32BigEndian,
  HTTP2_CONNECTION_STREAM_ID,
  HTTP2_FRAME_FLAGS,
  HTTP2_FRAME_HEADER_BYTES,
  HTTP2_FRAME_TYPES,
  HTTP2_MAX_FRAME_BYTES_DEFAULT,
  HTTP2_SETTING_IDS,
  HTTP2_WINDOW_BYTES_DEFAULT,
  writeConnectionPreface,
  writeHttp2Frame,
  writeWindowUpdate,
} from './http2-frames.ts'

/** The connection's flow-control window is replenished after this many bytes of replies. */
const REPLENISH_BYTES = 0x2000_0000
/** The code with which a client resets a stream that it no longer needs (RFC 9113 §7). */
const CANCEL_ERROR_CODE = 8
/** A gRPC message begins with a compression flag (1 byte) and its length (4). */
const GRPC_PREFIX_BYTES = 5
/** One entry of a SETTINGS frame has an id (2 bytes) and a value (4). */
const SETTING_BYTES = 6

/** The protobuf tags of the fields of `RangeRequest` and `PutRequest`: (number << 3) | wire type. */
const TAG = { key: 0x0a, valueOrRangeEnd: 0x12, limit: 0x18, serializable: 0x38 } as const

/** A request, or the rest of one, that flow control holds back. */
interface UnsentRequest {
  readonly streamId: number
  bytes: Uint8Array
  /** The flow-control window of the stream: how many more bytes the server accepts on it. */
  window: number
}

/** A client's streams have odd ids (RFC 9113 §5.1.1). */
const streamIdOf = (operationId: number) => 2 * operationId + 1
const operationIdOf = (streamId: number) => (streamId - 1) / 2

export class EtcdDriver implements StoreProtocolDriver {
  readonly #connection: DriverConnection
  readonly #authority: string
  readonly #serializable: boolean
  readonly #rangeHeaders: Uint8Array
  readonly #putHeaders: Uint8Array
  readonly #message = new ByteQueue()
  /** The ids of the HTTP/2 streams on which a DATA frame has arrived. */
  readonly #streamsWithData = new Set<number>()
  #unsent: UnsentRequest[] = []
  #connectionWindow = HTTP2_WINDOW_BYTES_DEFAULT
  #initialStreamWindow = HTTP2_WINDOW_BYTES_DEFAULT
  #frameBytesMax = HTTP2_MAX_FRAME_BYTES_DEFAULT
  /** The bytes of replies that have arrived since our last window update. */
  #receivedBytes = 0

  constructor(
    connection: DriverConnection,
    options: { readonly authority: string; readonly serializable: boolean },
  ) {
    this.#connection = connection
    this.#authority = options.authority
    this.#serializable = options.serializable
    this.#rangeHeaders = encodeGrpcHeaders('/etcdserverpb.KV/Range', options.authority)
    this.#putHeaders = encodeGrpcHeaders('/etcdserverpb.KV/Put', options.authority)
  }

  begin(): void {
    writeConnectionPreface(this.#connection.out)
  }

  request(operationId: number, operation: SingleRequestLoadOperation): void {
    const streamId = streamIdOf(operationId)
    const headers = 'value' in operation ? this.#putHeaders : this.#rangeHeaders
    writeHttp2Frame(
      this.#connection.out,
      HTTP2_FRAME_TYPES.headers,
      HTTP2_FRAME_FLAGS.endHeaders,
      streamId,
      headers,
    )
    this.#unsent.push({ streamId, bytes: this.#encode(operation), window: this.#initialStreamWindow })
    this.#send()
  }

  cancel(operationId: number): void {
    writeHttp2Frame(
      this.#connection.out,
      HTTP2_FRAME_TYPES.resetStream,
      HTTP2_FRAME_FLAGS.none,
      streamIdOf(operationId),
      encodeUint32BigEndian(CANCEL_ERROR_CODE),
    )
    this.#unsent = this.#unsent.filter(({ streamId }) => streamId !== streamIdOf(operationId))
  }

  parse(bytes: Buffer, at: number): number {
    if (bytes.length - at < HTTP2_FRAME_HEADER_BYTES) return INCOMPLETE
    // A frame's header has the length (3 bytes), the type (1), the flags (1) and the stream id (4).
    const from = at + HTTP2_FRAME_HEADER_BYTES
    const end = from + bytes.readUIntBE(at, 3)
    if (end > bytes.length) return INCOMPLETE
    const type = bytes[at + 3] ?? 0
    const flags = bytes[at + 4] ?? 0
    const streamId = bytes.readUInt32BE(at + 5)
    this.#onFrame(type, flags, streamId, bytes.subarray(from, end))
    return end
  }

  /** Encodes an operation as a gRPC message. */
  #encode(operation: SingleRequestLoadOperation): Uint8Array {
    const out = this.#message
    out.byte(0) // not compressed
    out.int32(0) // the length, which is filled in below
    out.byte(TAG.key)
    this.#putVarint(operation.key.length)
    out.text(operation.key)
    if ('value' in operation) {
      out.byte(TAG.valueOrRangeEnd)
      this.#putVarint(operation.value.length)
      out.put(operation.value)
    } else {
      // A range end of one zero byte means "to the last key".
      if (operation.type === 'scan') {
        for (const byte of [TAG.valueOrRangeEnd, 1, 0, TAG.limit]) out.byte(byte)
        this.#putVarint(operation.limit)
      }
      if (this.#serializable) for (const byte of [TAG.serializable, 1]) out.byte(byte)
    }
    const message = out.take()
    message.writeUInt32BE(message.length - GRPC_PREFIX_BYTES, 1)
    return message
  }

  /** Appends a protobuf varint: seven bits per byte, with the high bit set in all bytes but the last. */
  #putVarint(value: number): void {
    let rest = value
    for (; rest >= 128; rest >>>= 7) this.#message.byte((rest & 127) | 128)
    this.#message.byte(rest)
  }

  /**
   * Sends as much as the flow-control windows allow. A stream with a closed window does not block the others.
   */
  #send(): void {
    for (const request of this.#unsent) this.#sendDataFrames(request)
    this.#unsent = this.#unsent.filter(({ bytes }) => bytes.length > 0)
    this.#connection.flushSoon()
  }

  #sendDataFrames(request: UnsentRequest): void {
    while (request.bytes.length > 0) {
      const frameBytes = Math.min(
        request.bytes.length,
        this.#connectionWindow,
        request.window,
        this.#frameBytesMax,
      )
      if (frameBytes <= 0) return
      const flags = frameBytes === request.bytes.length ? HTTP2_FRAME_FLAGS.endStream : HTTP2_FRAME_FLAGS.none
      writeHttp2Frame(
        this.#connection.out,
        HTTP2_FRAME_TYPES.data,
        flags,
        request.streamId,
        request.bytes.subarray(0, frameBytes),
      )
      request.bytes = request.bytes.subarray(frameBytes)
      request.window -= frameBytes
      this.#connectionWindow -= frameBytes
    }
  }

  #onFrame(type: number, flags: number, streamId: number, payload: Buffer): void {
    switch (type) {
      case HTTP2_FRAME_TYPES.data:
        this.#streamsWithData.add(streamId)
        this.#replenishWindowIfDue(payload.length)
        if ((flags & HTTP2_FRAME_FLAGS.endStream) !== 0) this.#onStreamEnd(streamId)
        return
      case HTTP2_FRAME_TYPES.headers:
        if ((flags & HTTP2_FRAME_FLAGS.endStream) !== 0) this.#onStreamEnd(streamId)
        return
      case HTTP2_FRAME_TYPES.resetStream:
        return this.#connection.answer(
          operationIdOf(streamId),
          `${this.#authority} reset the stream with code ${payload.readUInt32BE()}`,
        )
      case HTTP2_FRAME_TYPES.settings:
        if ((flags & HTTP2_FRAME_FLAGS.ack) === 0) this.#onSettings(payload)
        return
      case HTTP2_FRAME_TYPES.ping:
        if ((flags & HTTP2_FRAME_FLAGS.ack) === 0)
          writeHttp2Frame(
            this.#connection.out,
            HTTP2_FRAME_TYPES.ping,
            HTTP2_FRAME_FLAGS.ack,
            HTTP2_CONNECTION_STREAM_ID,
            payload,
          )
        return this.#connection.flushSoon()
      case HTTP2_FRAME_TYPES.goAway:
        throw new StoreProtocolError('the server is going away')
      case HTTP2_FRAME_TYPES.windowUpdate:
        return this.#onWindowUpdate(streamId, payload.readUInt32BE())
      default:
        return // unknown frame types must be ignored (RFC 9113 §5.5)
    }
  }

  #replenishWindowIfDue(bytes: number): void {
    this.#receivedBytes += bytes
    if (this.#receivedBytes < REPLENISH_BYTES) return
    writeWindowUpdate(this.#connection.out, this.#receivedBytes)
    this.#receivedBytes = 0
    this.#connection.flushSoon()
  }

  #onStreamEnd(streamId: number): void {
    const hasData = this.#streamsWithData.delete(streamId)
    this.#connection.answer(
      operationIdOf(streamId),
      hasData ? null : `${this.#authority} refused: see its log`,
    )
  }

  /** Applies and acknowledges the server's settings. Its first SETTINGS frame completes the handshake. */
  #onSettings(settings: Buffer): void {
    for (let at = 0; at + SETTING_BYTES <= settings.length; at += SETTING_BYTES) {
      const id = settings.readUInt16BE(at)
      const value = settings.readUInt32BE(at + 2)
      if (id === HTTP2_SETTING_IDS.maxFrame) this.#frameBytesMax = value
      if (id !== HTTP2_SETTING_IDS.initialWindow) continue
      // A new initial window size also applies to streams that are already open (RFC 9113 §6.9.2).
      for (const request of this.#unsent) request.window += value - this.#initialStreamWindow
      this.#initialStreamWindow = value
    }
    writeHttp2Frame(
      this.#connection.out,
      HTTP2_FRAME_TYPES.settings,
      HTTP2_FRAME_FLAGS.ack,
      HTTP2_CONNECTION_STREAM_ID,
      new Uint8Array(0),
    )
    this.#connection.ready()
    this.#send()
  }

  #onWindowUpdate(streamId: number, bytes: number): void {
    if (streamId === HTTP2_CONNECTION_STREAM_ID) this.#connectionWindow += bytes
    for (const request of this.#unsent) if (request.streamId === streamId) request.window += bytes
    this.#send()
  }
}
