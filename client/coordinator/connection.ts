import type { TimerHandle, Timers } from '../../protocol/timers.ts'
import type { Address } from '../../protocol/transport.ts'
import { PacketSplitter } from '../../protocol/zookeeper/packet-splitter.ts'
import {
  decodeConnectResponse,
  encodeConnectRequest,
  isSessionRefusal,
} from '../../protocol/zookeeper/packets.ts'
import type { ConnectRequest, ConnectResponse } from '../../protocol/zookeeper/records.ts'
import type { CoordinatorSocket, SessionPlatform } from './platform.ts'

export interface CoordinatorConnectionEvents {
  /**
   * The coordinator has answered the ConnectRequest. A `timeoutMs` of 0 or less means that the session has
   * expired.
   */
  onOpen(response: ConnectResponse): void
  onPacket(packet: Uint8Array): void
  /**
   * Called exactly once, as the last event, whichever side has closed. `hasTimedOut` is true if the
   * connection did not open in time, and `isRefusal` if it cannot open until somebody changes a setting.
   */
  onClose(reason: string, how: { readonly hasTimedOut: boolean; readonly isRefusal: boolean }): void
}

/** The size of the longest reply that we accept. A list of children can be much longer than any request. */
const REPLY_BYTES_MAX = 64 * 1024 * 1024

/**
 * One connection to one coordinator. It is *open* once the coordinator has answered the ConnectRequest. It
 * closes itself if that answer is late or malformed, or if the bytes cannot be split into packets.
 */
export class CoordinatorConnection {
  readonly #socket: CoordinatorSocket
  readonly #timers: Timers
  readonly #events: CoordinatorConnectionEvents
  readonly #splitter = new PacketSplitter(REPLY_BYTES_MAX)
  readonly #openTimer: TimerHandle
  #hasOpened = false
  #isClosed = false
  /** When bytes were last received, or when the connection was dialled if none were. */
  receivedAtMs: number
  /** When `send` last wrote a packet, or when the connection was dialled if it has written none. */
  sentAtMs: number

  constructor(options: {
    readonly platform: SessionPlatform
    readonly address: Address
    readonly request: ConnectRequest
    /**
     * Returns the packets with the client's credentials. They are sent right after the ConnectRequest,
     * without waiting for its reply.
     */
    readonly authPackets: () => readonly Uint8Array[]
    /** Timeout for connecting and for receiving the reply to the ConnectRequest, together. */
    readonly openTimeoutMs: number
    readonly events: CoordinatorConnectionEvents
  }) {
    const { platform, address, request, authPackets, openTimeoutMs, events } = options
    this.#timers = platform.timers
    this.#events = events
    this.receivedAtMs = this.#timers.nowMs()
    this.sentAtMs = this.receivedAtMs
    this.#socket = platform.dial(address, {
      onConnect: () => {
        for (const packet of [encodeConnectRequest(request), ...authPackets()]) this.send(packet)
      },
      onData: (chunk) => this.#onData(chunk),
      onClose: (reason, isRefusal = false) => this.close(reason, { isRefusal }),
    })
    this.#openTimer = this.#timers.after(openTimeoutMs, () =>
      this.close(`no answer in ${openTimeoutMs} ms`, { hasTimedOut: true }),
    )
  }

  send(packet: Uint8Array): void {
    if (this.#isClosed) return
    this.sentAtMs = this.#timers.nowMs()
    this.#socket.write(packet)
  }

  /** Keeps the session alive during long work. See `CoordinatorSocket.keepAlive`. */
  keepAlive(ping: Uint8Array): void {
    if (!this.#isClosed) this.#socket.keepAlive?.(ping)
  }

  close(reason: string, { hasTimedOut = false, isRefusal = false } = {}): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#openTimer.cancel()
    this.#socket.destroy()
    this.#events.onClose(reason, { hasTimedOut, isRefusal })
  }

  #onData(chunk: Uint8Array): void {
    if (this.#isClosed) return
    this.receivedAtMs = this.#timers.nowMs()
    let packets: Uint8Array[]
    try {
      packets = this.#splitter.push(chunk)
    } catch (error) {
      this.close(`cannot split the received bytes into packets: ${String(error)}`)
      return
    }
    for (const packet of packets) {
      if (this.#isClosed) return
      if (this.#hasOpened) this.#events.onPacket(packet)
      else this.#onConnectResponse(packet)
    }
  }

  #onConnectResponse(packet: Uint8Array): void {
    let response: ConnectResponse
    try {
      if (isSessionRefusal(packet)) return this.close('it serves only admins', { isRefusal: true })
      response = decodeConnectResponse(packet)
    } catch (error) {
      this.close(`malformed reply to the connect request: ${String(error)}`)
      return
    }
    this.#hasOpened = true
    this.#openTimer.cancel()
    this.#events.onOpen(response)
  }
}
