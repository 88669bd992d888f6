import type {
  CoordinatorSocket,
  CoordinatorSocketEvents,
  SessionPlatform,
} from '../../../client/coordinator/platform.ts'

/**
 * Simulates a ZooKeeper client's network cable. Pulling it briefly makes the client reconnect to the next
 * coordinator. It can also stay unplugged for a while.
 */
export class SimNetworkCable {
  #connection: { readonly link: CoordinatorSocket; readonly events: CoordinatorSocketEvents } | null = null
  #isUnplugged = false

  /** Returns a platform whose connections go through this cable. */
  over(platform: SessionPlatform): SessionPlatform {
    return {
      ...platform,
      dial: (address, events) => {
        if (this.#isUnplugged) {
          platform.timers.after(1, () => events.onClose('nobody hears'))
          return { write: () => {}, destroy: () => {} }
        }
        const link = platform.dial(address, events)
        this.#connection = { link, events }
        return link
      },
    }
  }

  /** Breaks the connection. Call it only from a timer of the client's process. */
  breakConnection(): void {
    const connection = this.#connection
    this.#connection = null
    connection?.link.destroy()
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
