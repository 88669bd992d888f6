import type {
  CoordinatorSocket,
  CoordinatorSocketEvents,
  SessionPlatform,
} from '../../../client/coordinator/platform.ts'
import type { TimerHandle, Timers } from '../../../protocol/timers.ts'
import type { SimConnectionEndpoint } from '../kernel/connection.ts'
import type { Network } from '../kernel/network.ts'
import type { SimProcess } from '../kernel/process.ts'

/**
 * Name of the listener at which a coordinator accepts its clients. The connections carry bytes (Uint8Array)
 * both ways. Addresses are `<process>` or `<process>:<port>`.
 */
export const COORDINATOR_CLIENT_LISTENER_NAME = 'client'

/** The process in which simulated code runs, and the network that it uses. */
export interface SimProcessAndNetwork {
  readonly process: SimProcess
  readonly network: Network
}

const NO_TIMER: TimerHandle = { cancel: () => {} }
const NO_SOCKET: CoordinatorSocket = { write: () => {}, destroy: () => {} }

/**
 * Timers and connections for promise-based code in one incarnation of a process (its run from a start to a
 * crash). A promise callback may still run just after the crash, and must not affect the next incarnation. So
 * this class ignores all calls once its incarnation has ended.
 */
export class SimIncarnation {
  readonly #process: SimProcess
  readonly #network: Network
  readonly #incarnation: number

  constructor({ process, network }: SimProcessAndNetwork) {
    this.#process = process
    this.#network = network
    this.#incarnation = process.incarnation
  }

  get isOver(): boolean {
    return !this.#process.alive || this.#process.incarnation !== this.#incarnation
  }

  /** Timers that run by the process's own clock. */
  readonly timers: Timers = {
    nowMs: () => this.#process.nowMs(),
    after: (ms, run) => (this.isOver ? NO_TIMER : this.#process.promiseTimers.after(ms, run)),
    every: (ms, run) => (this.isOver ? NO_TIMER : this.#process.promiseTimers.every(ms, run)),
  }

  readonly onBug = (error: unknown): void => {
    if (!this.isOver) this.#process.bug(error)
  }

  /**
   * Tells the scheduler to run pending promise callbacks before the next event. Call it before code that
   * resolves or rejects promises. The timers and connections of this class call it automatically.
   */
  expectPromises(): void {
    this.#process.kernel.scheduler.expectPromises()
  }

  dial(host: string, events: CoordinatorSocketEvents): CoordinatorSocket {
    if (this.isOver) return NO_SOCKET
    const connection: SimConnectionEndpoint = this.#network.dial(
      this.#process,
      this.#network.resolveAddress(this.#process.name, host),
      COORDINATOR_CLIENT_LISTENER_NAME,
      {
        onOpen: () => events.onConnect(),
        onReceive: (payload) => {
          this.expectPromises()
          events.onData(payload as Uint8Array)
        },
        onDown: (reason) => {
          this.expectPromises()
          events.onClose(reason)
        },
      },
    )
    return {
      write: (bytes) => connection.send(bytes),
      destroy: () => {
        // Closing the connection rejects the promises of requests that wait for a reply. Tell the scheduler
        // to run their callbacks.
        this.expectPromises()
        connection.close()
      },
    }
  }
}

/**
 * Builds the simulated timers, random numbers and connections that the coordinators' client library needs
 * for a session.
 */
export function createSimSessionEnvironment(
  processAndNetwork: SimProcessAndNetwork,
  incarnation = new SimIncarnation(processAndNetwork),
): SessionPlatform {
  return {
    timers: {
      ...incarnation.timers,
      // This timer sends heartbeats, the most frequent event of a quiet cluster. For speed, it does not ask
      // the scheduler to run promise callbacks afterwards. That is safe: a heartbeat can settle a promise
      // only by closing the connection, and closing a connection already asks the scheduler.
      every: (ms, run) => (incarnation.isOver ? NO_TIMER : processAndNetwork.process.timers.every(ms, run)),
    },
    random: () => processAndNetwork.process.rng.fraction(),
    uniqueId: () => processAndNetwork.process.rng.fraction().toString(36).slice(2),
    dial: ({ host }, events) => incarnation.dial(host, events),
    onBug: incarnation.onBug,
  }
}
