import type { Address } from '../../protocol/transport.ts'
import { connectedEvent, dialSocket } from '../../transport/dial-socket.ts'
import { inMicrotask } from '../../transport/microtask.ts'
import { tlsFailureText, unexpectedTlsIn } from '../../transport/tls-mistakes.ts'
import type { TlsSource } from '../../transport/tls-options.ts'
import { endWithBug } from '../node-bug.ts'
import { nodeTimers } from '../node-timers.ts'
import type { Link, LinkEvents, SessionPlatform } from './platform.ts'

/**
 * The session platform for Node.js, with real sockets and timers.
 * @param tls - the TLS settings, or null for plain TCP.
 */
export const nodePlatformOver = (tls: TlsSource | null): SessionPlatform => ({
  timers: nodeTimers,
  random: () => Math.random(),
  uniqueId: () => crypto.randomUUID(),
  dial: (address, events) => dial(address, tls, events),
  onBug: endWithBug,
})

function dial(address: Address, tls: TlsSource | null, events: LinkEvents): Link {
  const socket = dialSocket(address, tls)
  let corked = false
  socket.on(connectedEvent(tls), () => events.onConnect())
  let reason = 'the member closed the connection'
  let isFirst = true
  socket.on('data', (chunk) => {
    const mistake = isFirst ? unexpectedTlsIn(chunk) : null
    isFirst = false
    if (mistake === null) return events.onData(chunk)
    reason = mistake
    socket.destroy()
  })
  socket.on('error', (error) => {
    reason = tlsFailureText(error)
  })
  socket.on('close', () => events.onClose(reason))
  return {
    /** Sends everything that is written before the next microtask together. */
    write(bytes) {
      if (!corked) {
        corked = true
        socket.cork()
        inMicrotask(() => {
          corked = false
          socket.uncork()
        })
      }
      socket.write(bytes)
    },
    destroy: () => socket.destroy(),
  }
}
