/** A minimal implementation of our framing: a handshake frame (hello), then payloads in both directions. */

import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { decodeHello, encodeFrame, encodeHello, FrameSplitter, type Hello } from '../../../protocol/frame.ts'
import { VERSIONS } from '../../../protocol/versions.ts'

const HOST = '127.0.0.1'
const FRAME_BYTES_MAX = 64 * 1024 * 1024
const READ_BUFFER_BYTES = 256 * 1024
const HELLO: Hello = {
  from: 'bare',
  to: '',
  cluster: 'bare',
  listens: false,
  auth: 'none',
  versions: VERSIONS,
}

type OnPayload = (payload: Uint8Array) => void
type Send = (frame: Uint8Array) => void

/** Splits the incoming bytes into payloads. */
function splitting(onPayload: OnPayload): (chunk: Uint8Array) => void {
  const splitter = new FrameSplitter(FRAME_BYTES_MAX)
  return (chunk) => {
    splitter.push(chunk)
    for (let payload = splitter.next(); payload !== null; payload = splitter.next()) onPayload(payload)
  }
}

/**
 * Connects to a port. A payload's buffer may be overwritten once `onPayload` has returned.
 *
 * @throws if no server answers on that port.
 */
export function dialBare(port: number, onPayload: OnPayload): Promise<{ socket: Socket; send: Send }> {
  return new Promise((resolve, reject) => {
    let isGreeted = false
    const onChunk = splitting((payload) => {
      if (isGreeted) return onPayload(payload)
      isGreeted = true
      resolve({ socket, send: (frame) => void socket.write(frame) })
    })
    const buffer = Buffer.allocUnsafe(READ_BUFFER_BYTES)
    const callback = (bytes: number) => {
      onChunk(buffer.subarray(0, bytes))
      return true
    }
    const socket = connect({ port, host: HOST, noDelay: true, onread: { buffer, callback } })
    socket.once('error', reject)
    socket.once('close', () => reject(new Error('the connection was closed')))
    socket.write(encodeFrame(encodeHello(HELLO)))
  })
}

/**
 * Listens for connections that begin with our hello.
 *
 * @param port - Default: a free one.
 */
export async function listenBare(
  onConnection: (send: Send) => OnPayload,
  port = 0,
): Promise<{ port: number; server: Server }> {
  const server = createServer({ noDelay: true }, (socket) => {
    const send = (frame: Uint8Array) => void socket.write(frame)
    let handle: OnPayload = (hello) => {
      const { from, cluster } = decodeHello(hello)
      send(encodeFrame(encodeHello({ ...HELLO, to: from, cluster })))
      handle = onConnection(send)
    }
    socket.on('error', () => socket.destroy())
    socket.on(
      'data',
      splitting((payload) => handle(payload)),
    )
  })
  await new Promise<void>((resolve) => server.listen(port, HOST, resolve))
  return { port: (server.address() as AddressInfo).port, server }
}
