import type { TimerHandle, Timers } from '../../protocol/timers.ts'
import type { Address } from '../../protocol/transport.ts'
import { PacketSplitter } from '../../protocol/zookeeper/packet-splitter.ts'
import { decodeConnectResponse, encodeConnectRequest } from '../../protocol/zookeeper/packets.ts'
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
   * connection did not open in time.
   */
  onClose(reason: string, hasTimedOut: boolean): void
}

/** Longest reply. It may exceed the limit for requests, because a list of children can be long. */
const REPLY_BYTES_MAX = 64 * 1024 * 1024

/** One connection to one coordinator, from connecting to closing. A malformed packet closes it. */
export class CoordinatorConnection {
  readonly #socket: CoordinatorSocket
  readonly #timers: Timers
  readonly #events: CoordinatorConnectionEvents
  readonly #splitter = new PacketSplitter(REPLY_BYTES_MAX)
  readonly #deadline: TimerHandle
  #isOpen = false
  #isClosed = false
  /** When the last packet was received, and when the last one was sent. */
  receivedAtMs: number
  sentAtMs: number

  constructor(options: {
    readonly platform: SessionPlatform
    readonly address: Address
    readonly request: ConnectRequest
    /**
     * Returns the packets to send right after the ConnectRequest, without waiting for its reply: the client's
     * logins.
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
      onClose: (reason) => this.close(reason),
    })
    this.#deadline = this.#timers.after(openTimeoutMs, () =>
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

  close(reason: string, { hasTimedOut = false } = {}): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#deadline.cancel()
    this.#socket.destroy()
    this.#events.onClose(reason, hasTimedOut)
  }

  #onData(chunk: Uint8Array): void {
    if (this.#isClosed) return
    this.receivedAtMs = this.#timers.nowMs()
    let packets: Uint8Array[]
    try {
      packets = this.#splitter.push(chunk)
    } catch (error) {
      this.close(`bad bytes: ${String(error)}`)
      return
    }
    for (const packet of packets) {
      if (this.#isClosed) return
      if (this.#isOpen) this.#events.onPacket(packet)
      else this.#onFirstPacket(packet)
    }
  }

  #onFirstPacket(packet: Uint8Array): void {
    let response: ConnectResponse
    try {
      response = decodeConnectResponse(packet)
    } catch (error) {
      this.close(`bad first packet: ${String(error)}`)
      return
    }
    this.#isOpen = true
    this.#deadline.cancel()
    this.#events.onOpen(response)
  }
}
