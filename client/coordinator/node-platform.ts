import type { Address } from '../../protocol/transport.ts'
import { dialSocket, socketConnectEventName } from '../../transport/dial-socket.ts'
import { runInMicrotask } from '../../transport/microtask.ts'
import { nodeTimers } from '../../transport/node-timers.ts'
import {
  adviceIfPeerUsesTls,
  isPermanentTlsError,
  outboundTlsFailureText,
} from '../../transport/tls-mistakes.ts'
import type { TlsSource } from '../../transport/tls-options.ts'
import { crashOnBug } from '../crash-on-bug.ts'
import type { CoordinatorSocket, CoordinatorSocketEvents, SessionPlatform } from './platform.ts'

/**
 * The session platform for Node.js, with real sockets and timers.
 * @param tls - the TLS settings, or null for plain TCP.
 */
export const createNodePlatform = (tls: TlsSource | null): SessionPlatform => ({
  timers: nodeTimers,
  random: () => Math.random(),
  uniqueId: () => crypto.randomUUID(),
  dial: (address, events) => dial(address, tls, events),
  onBug: crashOnBug,
})

function dial(address: Address, tls: TlsSource | null, events: CoordinatorSocketEvents): CoordinatorSocket {
  const socket = dialSocket(address, tls)
  let isCorked = false
  socket.on(socketConnectEventName(tls), () => events.onConnect())
  let closeReason = 'the coordinator closed the connection'
  let isRefusal = false
  let isFirstChunk = true
  socket.on('data', (chunk: Buffer) => {
    const tlsAdvice = isFirstChunk ? adviceIfPeerUsesTls(chunk) : null
    isFirstChunk = false
    if (tlsAdvice === null) return events.onData(chunk)
    closeReason = tlsAdvice
    isRefusal = true
    socket.destroy()
  })
  socket.on('error', (error) => {
    closeReason = outboundTlsFailureText(error)
    isRefusal = isPermanentTlsError(error)
  })
  socket.on('close', () => events.onClose(closeReason, isRefusal))
  return {
    /** Sends everything that is written before the next microtask together. */
    write(bytes) {
      if (!isCorked) {
        isCorked = true
        socket.cork()
        runInMicrotask(() => {
          isCorked = false
          socket.uncork()
        })
      }
      socket.write(bytes)
    },
    /** Sends the buffered bytes now, because the microtask cannot run while long work blocks the event loop. */
    keepAlive() {
      if (!isCorked) return
      socket.uncork()
      socket.cork()
    },
    destroy: () => socket.destroy(),
  }
}
