/** A minimal implementation of our framing: a handshake frame (hello), then payloads. */

import { type AddressInfo, createServer, type Server } from 'node:net'
import {
  decodeHello,
  encodeFrame,
  encodeHello,
  FrameSplitter,
  type Hello,
} from '../../../../protocol/frame.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../../../protocol/versions.ts'

const HOST = '127.0.0.1'
const FRAME_BYTES_MAX = 64 * 1024 * 1024
const HELLO: Hello = {
  from: 'bare',
  to: '',
  cluster: 'bare',
  listens: false,
  auth: 'none',
  versions: SUPPORTED_PROTOCOL_VERSIONS,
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

/** Listens on a free port for connections that begin with our hello. */
export async function listenBare(
  onConnection: (send: Send) => OnPayload,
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
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve))
  return { port: (server.address() as AddressInfo).port, server }
}
