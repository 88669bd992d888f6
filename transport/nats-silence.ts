/**
 * Finds a connection to a NATS broker that has gone silent, and makes the library dial again. A process that
 * only receives needs its connection, too, so it pings the broker even while it is idle.
 */
import type { Socket } from 'node:net'
import type { NatsConnection } from 'nats'
import { nodeTimers } from './node-timers.ts'

const PING_EVERY_MS = 1000
/** A ping waits behind the bytes that were sent before it. We assume that they leave at least at this rate. */
const BYTES_PER_MS_MIN = 16
/** The most extra time that a ping gets for the bytes that are queued before it. */
const QUEUE_MS_MAX = 20_000

/**
 * Returns the library's socket, which is not public. We need it because the library's `reconnect()` and pings
 * cannot end a silent connection that has unsent bytes: they first wait until those bytes have left.
 */
const socketOf = (connection: NatsConnection): Socket | undefined =>
  (connection as { protocol?: { transport?: { socket?: Socket } } }).protocol?.transport?.socket

/**
 * Watches a connection until it is closed.
 * @param limitMs - how long a ping may take if no bytes are queued before it.
 */
export function redialWhenSilent(connection: NatsConnection, limitMs: number): void {
  let socket: Socket | undefined
  let readBytes = 0
  /** The bytes that the broker has confirmed, and the rate at which it confirmed the last of them. */
  let confirmedBytes = 0
  let bytesPerMs = BYTES_PER_MS_MIN
  /**
   * The ping in flight. Its times grow by `PING_EVERY_MS` at each check and do not follow the clock, so that
   * a pause of this process does not count as silence.
   */
  let ping: { readonly sentBytes: number; ageMs: number; silentMs: number } | null = null

  const check = () => {
    if (connection.isClosed()) return timer.cancel()
    if (socketOf(connection) !== socket) {
      socket = socketOf(connection)
      confirmedBytes = 0
      ping = null
    }
    if (socket === undefined) return
    const wasHeard = socket.bytesRead !== readBytes
    readBytes = socket.bytesRead
    if (ping === null) return sendPing(socket.bytesWritten)
    ping.ageMs += PING_EVERY_MS
    ping.silentMs = wasHeard ? 0 : ping.silentMs + PING_EVERY_MS
    const queueMs = Math.min(QUEUE_MS_MAX, (ping.sentBytes - confirmedBytes) / bytesPerMs)
    // Adding half an interval rounds the deadline to the nearest check.
    if (ping.silentMs + PING_EVERY_MS / 2 >= limitMs + queueMs) socket.destroy()
  }
  /** @param sentBytes - all bytes written to the socket before the ping. Its answer confirms them. */
  const sendPing = (sentBytes: number) => {
    const sent = { sentBytes, ageMs: PING_EVERY_MS, silentMs: 0 }
    ping = sent
    const onEnded = (isAnswered: boolean) => {
      if (ping !== sent) return
      ping = null
      if (!isAnswered) return
      bytesPerMs = Math.max(BYTES_PER_MS_MIN, (sentBytes - confirmedBytes) / sent.ageMs)
      confirmedBytes = sentBytes
    }
    connection.flush().then(
      () => onEnded(true),
      () => onEnded(false),
    )
  }
  const timer = nodeTimers.every(PING_EVERY_MS, check)
  timer.unref?.()
}
