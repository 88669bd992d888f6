import { ZK_ERRORS } from '../../protocol/zookeeper/errors.ts'
import type { ZkRequestOfOp } from '../../protocol/zookeeper/ops.ts'
import { type CoordinatorError, coordinatorErrorFromWireCode } from './errors.ts'

interface Login {
  readonly request: ZkRequestOfOp<'auth'>
  /** The addresses of the coordinators that have refused this login, but may belong to another cluster. */
  readonly refusedBy: Set<string>
  readonly onDone: () => void
  readonly onFail: (error: CoordinatorError) => void
}

/**
 * The client's logins. A coordinator forgets them when the connection closes, so they are sent again on each
 * new connection. Replies to auth requests arrive in order, but may overtake replies to other requests.
 */
export class LoginList {
  #logins: Login[] = []
  /** Auth requests sent on this connection that are not answered yet. */
  #sent: Login[] = []

  /**
   * Adds a login. Returns its auth request, and a promise for the coordinator's answer.
   *
   * @param isOpen - whether a connection is open, so that the caller sends the request now. Otherwise it is
   * sent when a connection opens.
   */
  add(
    credentials: { readonly scheme: string; readonly auth: Uint8Array },
    isOpen: boolean,
  ): { readonly request: ZkRequestOfOp<'auth'>; readonly done: Promise<void> } {
    const request = { type: 'auth', authType: 0, ...credentials } as const // ZooKeeper ignores `authType`
    const done = new Promise<void>((onDone, onFail) => {
      const login: Login = { request, refusedBy: new Set(), onDone, onFail }
      this.#logins.push(login)
      if (isOpen) this.#sent.push(login)
    })
    return { request, done }
  }

  /** Forgets what the last connection has sent, and returns an auth request for each login. */
  takeAllForNewConnection(): readonly ZkRequestOfOp<'auth'>[] {
    this.#sent = []
    return this.takeUnsent()
  }

  /**
   * Returns the auth requests that this connection has not sent yet. They are for logins that were added
   * while the connection was still opening.
   */
  takeUnsent(): readonly ZkRequestOfOp<'auth'>[] {
    const unsent = this.#logins.filter((login) => !this.#sent.includes(login))
    this.#sent.push(...unsent)
    return unsent.map(({ request }) => request)
  }

  /** Whether this connection has sent an auth request that is not answered yet. */
  get isWaiting(): boolean {
    return this.#sent.length > 0
  }

  /**
   * Handles the reply to the oldest pending auth request. A login that the ensemble refuses is not sent
   * again.
   *
   * @param err - ZooKeeper's error code. It is `Ok` if the login was accepted.
   * @param unverified - set if the coordinator may belong to another cluster. It holds that coordinator's
   * address, and the number of all addresses. The login then fails only once most addresses have refused it.
   */
  onReply(err: number, unverified: { readonly address: string; readonly count: number } | null): void {
    const login = this.#sent.shift()
    if (login === undefined) return
    if (err === ZK_ERRORS.Ok) {
      login.refusedBy.clear()
      login.onDone()
      return
    }
    if (unverified !== null) {
      login.refusedBy.add(unverified.address)
      const isRefusedByMajority = login.refusedBy.size > unverified.count / 2
      if (!isRefusedByMajority) return
    }
    this.#logins = this.#logins.filter((other) => other !== login)
    login.onFail(coordinatorErrorFromWireCode(err, `addAuth ${login.request.scheme}`))
  }

  /**
   * Fails all auth requests that wait for a reply. The logins themselves are kept, and are sent again in the
   * next session.
   */
  failAll(error: CoordinatorError): void {
    for (const { onFail } of this.#logins) onFail(error) // no effect on a login that was already answered
  }
}
