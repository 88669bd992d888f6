import { connect, type Socket } from 'node:net'
import { encodeNewSessionRequest } from '../../compare/load/drivers/zookeeper-driver.ts'
import type { Address } from '../../protocol/transport.ts'
import { PacketSplitter } from '../../protocol/zookeeper/frames.ts'
import { RESERVED_XIDS } from '../../protocol/zookeeper/ops.ts'
import {
  decodeConnectResponse,
  encodeRequest,
  splitReplyHeaderAndBody,
} from '../../protocol/zookeeper/packets.ts'

/**
 * A minimal ZooKeeper session that only sets watches and sends pings. It needs little memory, so one process
 * can hold thousands.
 */
export class SilentSession {
  isOpen = true
  /** Number of watch events received so far. */
  events = 0
  readonly #socket: Socket

  private constructor(socket: Socket, timeoutMs: number) {
    this.#socket = socket
    const ping = encodeRequest(RESERVED_XIDS.ping, { type: 'ping' })
    const pings = setInterval(() => socket.write(ping), timeoutMs / 3)
    socket.once('close', () => {
      this.isOpen = false
      clearInterval(pings)
    })
  }

  /** @throws if the connection closes before all watches are set. */
  static open(
    { host, port }: Address,
    { timeoutMs, paths }: { readonly timeoutMs: number; readonly paths: readonly string[] },
  ): Promise<SilentSession> {
    const socket = connect(port, host)
    const splitter = new PacketSplitter()
    let session: SilentSession | null = null
    let isGreeted = false
    let awaited = paths.length
    return new Promise((resolve, reject) => {
      const onPacket = (packet: Uint8Array) => {
        if (!isGreeted) {
          isGreeted = true
          if (decodeConnectResponse(packet).timeoutMs <= 0) socket.destroy()
          for (const [n, path] of paths.entries())
            socket.write(encodeRequest(n + 1, { type: 'exists', path, watch: true }))
          return
        }
        const { xid } = splitReplyHeaderAndBody(packet).header
        if (xid === RESERVED_XIDS.notification && session !== null) session.events += 1
        if (xid > 0) awaited -= 1
        if (awaited > 0 || session !== null) return
        session = new SilentSession(socket, timeoutMs)
        resolve(session)
      }
      socket.on('error', () => {})
      socket.once('close', () => reject(new Error(`${host}:${port} has closed a connection`)))
      socket.on('data', (chunk) => splitter.push(chunk).forEach(onPacket))
      socket.write(encodeNewSessionRequest(timeoutMs))
    })
  }

  hangUp(): void {
    this.#socket.destroy()
  }
}
