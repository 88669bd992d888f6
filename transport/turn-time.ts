/**
 * Bounds the time that all connections together take of one turn of the event loop. Otherwise a process with
 * many busy clients and little processor time would come to its timers too late, and lose its session.
 */
import type { Socket } from 'node:net'

const TURN_MS = 50

/** When the first connection was read in this turn; null: none was. */
let beganMs: number | null = null

/** Connections that found no time, the one that has waited longest first. */
const waiting: Socket[] = []

function endTurn(): void {
  beganMs = null
  resumeWaiting()
}

function resumeWaiting(): void {
  if (waiting.length === 0 || !hasTimeInTurn()) return
  waiting.shift()?.resume()
  process.nextTick(resumeWaiting) // by then the socket has handed over what it holds
}

/** Gives a chunk back to its socket, which is read again after all that wait already. */
export function readLater(socket: Socket, chunk: Uint8Array): void {
  socket.pause().unshift(chunk)
  waiting.push(socket)
}

/** Whether a connection may still be read in this turn. The first one always may. */
export function hasTimeInTurn(): boolean {
  if (beganMs !== null) return performance.now() - beganMs < TURN_MS
  beganMs = performance.now()
  setImmediate(endTurn)
  return true
}
