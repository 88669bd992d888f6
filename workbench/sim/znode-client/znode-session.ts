import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { type CoordinatorError, isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { openCoordinatorClient } from '../../../client/coordinator/session-client.ts'
import {
  createSimSessionEnvironment,
  SimIncarnation,
  type SimProcessAndNetwork,
} from '../control/session-environment.ts'
import type { SessionGuaranteeObserver } from '../observer/session-observer.ts'
import { SimNetworkCable } from './cable.ts'

interface ZnodeSessionOptions {
  readonly processAndNetwork: SimProcessAndNetwork
  /** Names of coordinators' processes. */
  readonly coordinators: readonly string[]
  readonly sessionTimeoutMs: number
  /** Whether the client itself replaces an expired session. If not, it is asked to after `RENEW_AFTER_MS`. */
  readonly renewExpired: boolean
  /** Checks the session guarantees of this client. A client that restarts gets a new observer. */
  readonly observer: SessionGuaranteeObserver
  /**
   * Called when the client learns that this session has ended, which means that its ephemerals are deleted.
   */
  readonly onEnded: (sessionId: bigint) => void
}

/** The result of a request, and its xid (ZooKeeper's request id). */
export interface ZnodeRequestResult<Result> {
  readonly xid: number
  readonly result: Promise<Result>
}

const RENEW_AFTER_MS = 100

/** Wraps the real coordinator client. When a session expires, it opens a new one, until it is closed. */
export class ZnodeSession {
  readonly cable = new SimNetworkCable()
  readonly incarnation: SimIncarnation
  /** The name of the client and of its observer. */
  readonly name: string
  readonly observer: SessionGuaranteeObserver
  readonly #client: CoordinatorClient
  readonly #options: ZnodeSessionOptions
  #xid = 0
  #sessionNumber = 1
  #id = 0n
  #closed = false

  constructor(options: ZnodeSessionOptions) {
    this.#options = options
    const { processAndNetwork, coordinators, sessionTimeoutMs, renewExpired, observer } = options
    this.observer = observer
    this.name = observer.name
    this.incarnation = new SimIncarnation(processAndNetwork)
    const platform = observer.watching(
      this.cable.over(createSimSessionEnvironment(processAndNetwork, this.incarnation)),
    )
    this.#client = openCoordinatorClient({ servers: coordinators, sessionTimeoutMs, renewExpired }, platform)
    this.#client.onState((state) => {
      if (state === 'connected') this.#id = this.#client.session.sessionId
      if (state === 'expired') this.#onExpired()
    })
  }

  /** The id of the current session, or 0n while there is none. */
  get id(): bigint {
    return this.#id
  }

  get closed(): boolean {
    return this.#closed
  }

  /** The client's name in the recorded history. It changes with each new session. */
  get nameInHistory(): string {
    return `${this.name}/${this.#sessionNumber}`
  }

  /**
   * Sends a request, and returns its result with its xid. `call` must send exactly one request,
   * because the xid is found by counting the calls.
   */
  send<Result>(call: (client: CoordinatorClient) => Promise<Result>): ZnodeRequestResult<Result> {
    return { xid: ++this.#xid, result: call(this.#client) }
  }

  /** Sends a request that is not recorded in the history. Errors of the operation are returned as values. */
  async attempt<Result>(
    call: (client: CoordinatorClient) => Promise<Result>,
  ): Promise<{ readonly value: Result; readonly error: null } | { readonly error: CoordinatorError }> {
    const { xid, result } = this.send(call)
    try {
      return { value: await result, error: null }
    } catch (error) {
      if (isCoordinatorError(error)) return { error }
      throw error
    } finally {
      this.observer.takeReply(xid)
    }
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.incarnation.timers.after(ms, () => resolve()))
  }

  /** Closes the session gracefully if a coordinator is reachable. Pending requests may never be answered. */
  close(): Promise<void> {
    this.#closed = true
    const id = this.#id
    const { xid, result } = this.send((client) => client.close())
    return result.then(() => {
      // Report the session as ended only if the request to close it succeeded. The coordinator refuses that
      // request if the session has meanwhile moved to another connection. The session then lasts until its
      // timeout.
      if (this.observer.takeReply(xid)?.err === 0) this.#options.onEnded(id)
    })
  }

  #onExpired(): void {
    const id = this.#id
    this.#sessionNumber++
    this.#id = 0n
    this.#options.onEnded(id)
    if (!this.#options.renewExpired) this.incarnation.timers.after(RENEW_AFTER_MS, () => this.#client.renew())
  }
}
