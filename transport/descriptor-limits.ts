/**
 * Divides the file descriptors of this process, so that connections from outside cannot take those that its
 * files and peers need. Only Linux says what the limit is. Elsewhere, the listeners' own limits apply alone.
 */
import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'

/** The most descriptors that are kept from clients. With a low limit, half of it is. */
const RESERVE_MAX = 8192

/** The most open files that this process may have, or null if that is not known. */
export const DESCRIPTORS_MAX = readLimit()

const limit = DESCRIPTORS_MAX ?? Number.POSITIVE_INFINITY
/** The most connections that all clients together may have. */
export const CLIENT_DESCRIPTORS_MAX = limit - Math.min(Math.ceil(limit / 2), RESERVE_MAX)
let clientsLeft = CLIENT_DESCRIPTORS_MAX

function readLimit(): number | null {
  try {
    const [, max] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? []
    return max === undefined ? null : Number(max)
  } catch {
    return null
  }
}

/**
 * Counts a client's connection until it closes. Returns false if clients have all the descriptors they may.
 */
export function takeClientDescriptor(socket: Socket): boolean {
  if (clientsLeft < 1) return false
  if (socket.closed) return true
  clientsLeft -= 1
  socket.once('close', () => {
    clientsLeft += 1
  })
  return true
}

/**
 * Lowers a listener's bound on connections that may be a peer's, but have not shown it yet. These come out of
 * the reserve, and a process has several such bounds.
 */
export const unidentifiedConnectionsMax = (usual: number): number => Math.min(usual, Math.ceil(limit / 16))
