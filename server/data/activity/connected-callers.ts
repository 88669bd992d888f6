import type { Principal } from '../../../protocol/access.ts'
import {
  ACTIVITY_LIMITS,
  type ClientIdentity,
  clientGroupId,
  type OldPasswordClient,
} from '../../../protocol/activity.ts'
import { forgetOldest } from '../../../protocol/forget-oldest.ts'
import { type Caller, identifyCaller } from './caller.ts'

/** A client that has closed a connection on which it used an old password. */
interface ClosedClient {
  readonly client: ClientIdentity
  readonly principal: Principal
  readonly closedAtMs: number
}

/**
 * Knows the open connections of all listeners, to tell who still uses an old password (one that
 * `user passwd --keep-old` has kept). It also remembers such clients for a while after they have left,
 * because some open a new connection for each request.
 */
export class ConnectedCallers {
  readonly #open = new Set<Caller>()
  /** The clients that have closed a connection with an old password, the earliest first. */
  readonly #closed = new Map<string, ClosedClient>()
  readonly #nowMs: () => number

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  onOpened(caller: Caller): void {
    this.#open.add(caller)
  }

  onClosed(caller: Caller): void {
    this.#open.delete(caller)
    const { principal } = caller
    if (!principal?.usesOldPassword) return
    const client = identifyCaller(caller)
    const id = clientGroupId(client)
    this.#closed.delete(id) // so that `set` moves the client to the end
    this.#closed.set(id, { client, principal, closedAtMs: this.#nowMs() })
    forgetOldest(this.#closed, ACTIVITY_LIMITS.closedClientsMax)
  }

  /** Lists the clients that use an old password, or did so recently. It forgets the outdated entries. */
  withOldPassword(): OldPasswordClient[] {
    const nowMs = this.#nowMs()
    const found = new Map<string, OldPasswordClient>()
    for (const [id, { client, principal, closedAtMs }] of this.#closed) {
      const lastSeenMsAgo = nowMs - closedAtMs
      if (lastSeenMsAgo > ACTIVITY_LIMITS.closedClientMs || !principal.usesOldPassword)
        this.#closed.delete(id)
      else found.set(id, { client, openConnections: 0, lastSeenMsAgo })
    }
    for (const caller of this.#open) {
      if (!caller.principal?.usesOldPassword) continue
      const client = identifyCaller(caller)
      const id = clientGroupId(client)
      found.set(id, { client, openConnections: (found.get(id)?.openConnections ?? 0) + 1, lastSeenMsAgo: 0 })
    }
    return [...found.values()]
  }
}
