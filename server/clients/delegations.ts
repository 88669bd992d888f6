/**
 * The server's part in client caches. A delegation lets a client answer reads of one key from its cache. Only
 * the replicas know which keys are delegated to which clients.
 */
import type { CacheDelegationHolder } from '../../chain/events.ts'
import { CHAIN_LIMITS } from '../../chain/limits.ts'
import { hasRoleOnPrefix, type Principal, sessionOwnerName } from '../../protocol/access.ts'
import type { ClientToServerMessage } from '../../protocol/client-messages.ts'
import { keysOfCommand } from '../../protocol/command-keys.ts'
import type { ReadCommand } from '../../protocol/commands.ts'
import type { ChainId, Key } from '../../protocol/ids.ts'
import { supportsFeature } from '../../protocol/replication.ts'
import type { DataServerComponents } from '../context.ts'

/**
 * When the server asks a client to stop caching a key, the client should confirm within this time. If it
 * takes longer, its user may not cache keys for a while.
 */
const PROMPT_MS = 20
/**
 * A penalty for a client that is late to confirm that it has stopped caching a key. Its user may cache no new
 * keys for a while: the client's delay multiplied by this factor.
 */
const PAUSE_FACTOR = 10
const END_POLL_MS = 10

/**
 * Identifies one delegation: a client's right to cache one key. The chain and the key are needed too, because
 * the client chooses the request number `call` and may use the same one many times.
 */
interface Held extends CacheDelegationHolder {
  readonly chain: ChainId
  readonly key: Key
}

interface User {
  /** When each unanswered recall (a request to stop caching a key) was sent to this user, oldest first. */
  readonly recalls: Map<string, number>
  pausedUntilMs: number
}

export class CacheDelegationRelay {
  readonly #server: DataServerComponents
  readonly #slowHolders: SlowHolders
  /** The longest time for which a client may answer reads of a key from its cache. */
  readonly longestMs: number
  #isEnding = false

  constructor(server: DataServerComponents) {
    this.#server = server
    this.longestMs = server.options.limits?.delegationMs ?? CHAIN_LIMITS.delegationMs
    this.#slowHolders = new SlowHolders(this.longestMs, () => server.ports.clock.nowMs())
  }

  /**
   * Whether any client may still answer reads from its cache, with a permission (a delegation) from this
   * server.
   */
  get mayExist(): boolean {
    return [...this.#server.replicas.values()].some(({ delegationCount = 0 }) => delegationCount > 0)
  }

  /** Grants no more delegations, and resolves when all have expired. That takes at most `longestMs`. */
  async end(): Promise<void> {
    this.#isEnding = true
    const { timers } = this.#server.ports
    while (this.mayExist) await new Promise<void>((resolve) => timers.after(END_POLL_MS, resolve))
  }

  /**
   * Whether the client may cache the result of this read (get a delegation). A write of the key must then
   * wait until the client stops caching it. So a user without the right to write the key may not cache it,
   * because that user could delay the writers.
   */
  mayGive(client: string, principal: Principal, command: ReadCommand): boolean {
    if (this.#isEnding || !supportsFeature(this.#server.options.protocol, 'delegations')) return false
    if (!keysOfCommand(command).every((key) => hasRoleOnPrefix(principal, 'write', key))) return false
    return principal.member || this.#slowHolders.admits(sessionOwnerName(principal), client)
  }

  /**
   * Asks a client to return a delegation. If the client has disconnected, the write waits until the
   * delegation expires.
   */
  recall({ client, call }: CacheDelegationHolder, chain: ChainId, key: Key): void {
    this.#slowHolders.recalled({ client, call, chain, key })
    this.#server.outgoing.toClient(client, { type: 'recall', call, chain, key })
  }

  onReturned(
    client: string,
    { call, chain, key }: ClientToServerMessage & { type: 'returned' },
    principal: Principal,
  ): void {
    if (!principal.member && this.#slowHolders.isOfOtherUser(sessionOwnerName(principal), client)) return
    this.#slowHolders.returned({ client, call, chain, key })
    this.#server.replicas.get(chain)?.step({ type: 'returned', key, holder: { client, call } })
  }
}

/**
 * Keeps one user from delaying the writes of others again and again. A write waits until the delegations of
 * its keys have been returned. So a user who returns a delegation late, or never, gets no new ones for a
 * while. The replica then answers that user's reads, as without a cache.
 */
class SlowHolders {
  readonly #delegationMs: number
  readonly #nowMs: () => number
  readonly #users = new Map<string, User>()
  /**
   * The clients that may have delegations, ordered by the time of their last grant. They may have
   * disconnected.
   */
  readonly #clients = new Map<string, { readonly user: User; readonly untilMs: number }>()

  constructor(delegationMs: number, nowMs: () => number) {
    this.#delegationMs = delegationMs
    this.#nowMs = nowMs
  }

  /**
   * Returns whether this client may cache another key now. It may not if its user has recently been slow to
   * give up cached keys. If it may, the client is remembered as a possible holder of cached keys.
   */
  admits(owner: string, client: string): boolean {
    if (this.isOfOtherUser(owner, client)) return false
    const nowMs = this.#nowMs()
    const user = this.#users.get(owner) ?? { recalls: new Map(), pausedUntilMs: 0 }
    this.#users.set(owner, user)
    this.#endUnreturned(user, nowMs)
    const [oldestMs = nowMs] = user.recalls.values()
    if (nowMs < user.pausedUntilMs || nowMs - oldestMs > PROMPT_MS) return false
    this.#clients.delete(client)
    for (const [name, { untilMs }] of this.#clients) {
      if (untilMs > nowMs) break
      this.#clients.delete(name)
    }
    // Remember the client for twice as long as it may cache a key. The server may ask it to give up the key
    // just before that time ends, and must still recognize the client when the answer arrives.
    this.#clients.set(client, { user, untilMs: nowMs + 2 * this.#delegationMs })
    return true
  }

  recalled(held: Held): void {
    const recalls = this.#clients.get(held.client)?.user.recalls
    if (recalls?.has(nameOf(held)) === false) recalls.set(nameOf(held), this.#nowMs())
  }

  /**
   * Whether another user was recently connected under the same client name, and may still cache keys under
   * that name.
   */
  isOfOtherUser(owner: string, client: string): boolean {
    const known = this.#clients.get(client)
    return known !== undefined && known.user !== this.#users.get(owner) && known.untilMs > this.#nowMs()
  }

  /**
   * Records that a client has stopped caching a key. This counts as the answer to our request to stop (a
   * recall) only if client, call, chain and key all match. Only then can the waiting write proceed.
   */
  returned(held: Held): void {
    const user = this.#clients.get(held.client)?.user
    if (user !== undefined) this.#end(user, nameOf(held), this.#nowMs())
  }

  #endUnreturned(user: User, nowMs: number): void {
    for (const [name, sinceMs] of user.recalls) {
      if (nowMs - sinceMs < this.#delegationMs) break
      this.#end(user, name, nowMs)
    }
  }

  #end(user: User, name: string, nowMs: number): void {
    const sinceMs = user.recalls.get(name) ?? nowMs
    user.recalls.delete(name)
    const waitedMs = Math.min(nowMs - sinceMs, this.#delegationMs)
    if (waitedMs > PROMPT_MS)
      user.pausedUntilMs = Math.max(user.pausedUntilMs, sinceMs + waitedMs * (1 + PAUSE_FACTOR))
  }
}

const nameOf = ({ client, call, chain, key }: Held): string => JSON.stringify([client, call, chain, key])
