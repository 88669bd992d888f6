import type { Link, LinkEvents, SessionPlatform } from '../../client/coordinator/platform.ts'
import type { Timer, Timers } from '../../protocol/timers.ts'
import type { Link as SimLink } from '../kernel/connection.ts'
import type { Network } from '../kernel/network.ts'
import type { SimProcess } from '../kernel/process.ts'

/**
 * Name of the listener at which a coordinator accepts its clients. The links carry bytes (Uint8Array) both
 * ways. Addresses are `<process>` or `<process>:<port>`.
 */
export const CLIENT_LISTENER = 'client'

/** What simulated code runs on: the present incarnation of a process, on a network. */
export interface SimSite {
  readonly process: SimProcess
  readonly network: Network
}

const NO_TIMER: Timer = { cancel: () => {} }
const NO_LINK: Link = { write: () => {}, destroy: () => {} }

/**
 * Timers and links for promise-based code in one incarnation of a process. A promise callback may still run
 * just after the incarnation has ended. It must not affect the next incarnation, so this class ignores calls
 * from one that has ended.
 */
export class SimIncarnation {
  readonly #site: SimSite
  readonly #incarnation: number

  constructor(site: SimSite) {
    this.#site = site
    this.#incarnation = site.process.incarnation
  }

  get isOver(): boolean {
    return !this.#site.process.alive || this.#site.process.incarnation !== this.#incarnation
  }

  /** Timers that run by the process's own clock. */
  readonly timers: Timers = {
    nowMs: () => this.#site.process.nowMs(),
    after: (ms, run) => (this.isOver ? NO_TIMER : this.#site.process.promiseTimers.after(ms, run)),
    every: (ms, run) => (this.isOver ? NO_TIMER : this.#site.process.promiseTimers.every(ms, run)),
  }

  readonly onBug = (error: unknown): void => {
    if (!this.isOver) this.#site.process.bug(error)
  }

  /** Call this before code that settles promises from outside the timers and links of this class. */
  promised(): void {
    this.#site.process.kernel.scheduler.promised()
  }

  dial(host: string, events: LinkEvents): Link {
    if (this.isOver) return NO_LINK
    const { network, process } = this.#site
    const link: SimLink = network.dial(process, network.standIn(process.name, host), CLIENT_LISTENER, {
      onOpen: () => events.onConnect(),
      onReceive: (payload) => {
        this.promised()
        events.onData(payload as Uint8Array)
      },
      onDown: (reason) => {
        this.promised()
        events.onClose(reason)
      },
    })
    return {
      write: (bytes) => link.send(bytes),
      destroy: () => {
        // Requests that wait for a reply over this link fail now, which settles promises.
        this.promised()
        link.close()
      },
    }
  }
}

/** Everything that a coordinator session needs of a simulated process. */
export function sessionPlatform(site: SimSite, incarnation = new SimIncarnation(site)): SessionPlatform {
  return {
    timers: {
      ...incarnation.timers,
      // A heartbeat settles no promise, except by closing the link. It is the most frequent event of a quiet
      // cluster, so it must be cheap.
      every: (ms, run) => (incarnation.isOver ? NO_TIMER : site.process.timers.every(ms, run)),
    },
    random: () => site.process.rng.fraction(),
    uniqueId: () => site.process.rng.fraction().toString(36).slice(2),
    dial: ({ host }, events) => incarnation.dial(host, events),
    onBug: incarnation.onBug,
  }
}
