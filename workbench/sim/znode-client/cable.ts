import type {
  CoordinatorSocket,
  CoordinatorSocketEvents,
  SessionPlatform,
} from '../../../client/coordinator/platform.ts'

/**
 * Simulates a ZooKeeper client's network cable. `breakConnection` makes the client reconnect to the next
 * coordinator. After `unplug`, the client reaches no coordinator until `plugIn`.
 */
export class SimNetworkCable {
  #connection: { readonly socket: CoordinatorSocket; readonly events: CoordinatorSocketEvents } | null = null
  #isUnplugged = false

  /** Returns a platform whose connections go through this cable. */
  over(platform: SessionPlatform): SessionPlatform {
    return {
      ...platform,
      dial: (address, events) => {
        if (this.#isUnplugged) {
          // The attempt fails a moment later, because the caller must get its socket first.
          platform.timers.after(1, () => events.onClose('nobody hears'))
          return { write: () => {}, destroy: () => {} }
        }
        const socket = platform.dial(address, events)
        this.#connection = { socket, events }
        return socket
      },
    }
  }

  /** Breaks the connection. Call it only from a timer of the client's process. */
  breakConnection(): void {
    const connection = this.#connection
    this.#connection = null
    connection?.socket.destroy()
    connection?.events.onClose('the client moves on')
  }

  /** Cuts the client off from all coordinators from now on. */
  unplug(): void {
    this.#isUnplugged = true
    this.breakConnection()
  }

  plugIn(): void {
    this.#isUnplugged = false
  }
}
