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
  #present: { readonly link: CoordinatorSocket; readonly events: CoordinatorSocketEvents } | null = null
  #silent = false

  over(platform: SessionPlatform): SessionPlatform {
    return {
      ...platform,
      dial: (address, events) => {
        if (this.#silent) {
          platform.timers.after(1, () => events.onClose('nobody hears'))
          return { write: () => {}, destroy: () => {} }
        }
        const link = platform.dial(address, events)
        this.#present = { link, events }
        return link
      },
    }
  }

  /** Breaks the connection. Call it only from a timer of the client's process. */
  move(): void {
    const present = this.#present
    this.#present = null
    present?.link.destroy()
    present?.events.onClose('the client moves on')
  }

  /** Cuts the client off from all coordinators from now on. */
  silence(): void {
    this.#silent = true
    this.move()
  }

  speak(): void {
    this.#silent = false
  }
}
