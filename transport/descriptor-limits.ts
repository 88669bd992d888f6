/**
 * Divides the file descriptors of this process, so that connections from outside cannot take those that its
 * files and peers need. Only Linux says what the limit is. Elsewhere, the listeners' own limits apply alone.
 */
import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'

/** Half of the descriptors are reserved for files and peers, but no more than this. */
const RESERVE_MAX = 8192

/** The most open files that this process may have, or null if that is not known. */
export const DESCRIPTORS_MAX = readLimit()

const limit = DESCRIPTORS_MAX ?? Number.POSITIVE_INFINITY
/** The size of each `AdminReserve`. */
export const ADMIN_RESERVE = Math.min(64, Math.ceil(limit / 32))
/**
 * The most connections that all clients together may have, without those of three reserves: for admins at the
 * native port, for admins at the Redis port, and for Redis connections that may yet log in as an admin.
 */
export const CLIENT_DESCRIPTORS_MAX =
  DESCRIPTORS_MAX === null ? limit : limit - Math.min(Math.ceil(limit / 2), RESERVE_MAX) - 3 * ADMIN_RESERVE
let clientDescriptorsLeft = CLIENT_DESCRIPTORS_MAX

function readLimit(): number | null {
  try {
    const [, max] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? []
    return max === undefined ? null : Number(max)
  } catch {
    return null
  }
}

/** Counts a client's connection until it closes. Returns false if no descriptor is left for clients. */
export function takeClientDescriptor(socket: Socket): boolean {
  if (clientDescriptorsLeft < 1) return false
  if (socket.closed) return true // no `close` event would give the descriptor back
  clientDescriptorsLeft -= 1
  socket.once('close', () => {
    clientDescriptorsLeft += 1
  })
  return true
}

/** Connections that a port takes beyond its limits, so that an admin can still look at a full server. */
export class AdminReserve {
  #taken = 0

  /** Counts a connection until it closes. Returns false if this share of the reserve is used up. */
  take(socket: Socket, share = 1): boolean {
    if (this.#taken >= share * ADMIN_RESERVE || socket.closed) return false
    this.#taken += 1
    socket.once('close', () => {
      this.#taken -= 1
    })
    return true
  }
}

/**
 * Returns a listener's limit on connections that have not yet identified themselves as a peer or a client.
 * They use reserved descriptors, and a process has several such limits. So each gets at most a sixteenth of
 * all descriptors.
 */
export const unidentifiedConnectionsMax = (defaultMax: number): number =>
  Math.min(defaultMax, Math.ceil(limit / 16))
