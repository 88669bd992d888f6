/**
 * Decides when refused connections mean that the client is at fault. Anybody may listen at one of the
 * addresses and claim that the password is wrong, so one refusal is decisive only if its peer has proved
 * that it belongs to the cluster. Such a peer is called *proved*.
 */
import { StoreError } from '../protocol/errors.ts'
import type { HandshakeRefusal } from '../protocol/transport.ts'
import { describePeer } from './bootstrap-peers.ts'

export interface Refusal {
  readonly reason: string
  readonly code: HandshakeRefusal
  /** Whether the peer has proved that it belongs to the cluster, before it refused. */
  readonly isProved: boolean
}

/** The refusals of the peers that a client was told to try. */
export class Refusals {
  readonly #peers: ReadonlySet<string>
  readonly byPeer = new Map<string, Refusal>()

  constructor(peers: Iterable<string>) {
    this.#peers = new Set(peers)
  }

  add(peer: string, refusal: Refusal): void {
    if (this.#peers.has(peer)) this.byPeer.set(peer, refusal)
  }

  /** Notes that a peer has accepted us after all. */
  delete(peer: string): void {
    this.byPeer.delete(peer)
  }

  /** The error if waiting cannot help: all peers, or a proved one, have refused. Otherwise null. */
  get final(): StoreError | null {
    return this.#errorIf(this.byPeer.size === this.#peers.size)
  }

  /** The error after the time has run out. It is null unless most peers, or a proved one, have refused. */
  get atTimeout(): StoreError | null {
    return this.#errorIf(this.byPeer.size > this.#peers.size / 2)
  }

  /** Says who has refused, and why. */
  get text(): string {
    return [...this.byPeer]
      .map(([peer, { reason }]) => {
        const name = describePeer(peer)
        return reason.startsWith(name) ? reason : `${name}: ${reason}`
      })
      .sort()
      .join('; ')
  }

  /** Builds the error if a proved peer, or enough peers, have refused. Mixed codes give `UNAUTHENTICATED`. */
  #errorIf(haveEnoughRefused: boolean): StoreError | null {
    const all = [...this.byPeer.values()]
    const proved = all.find(({ isProved }) => isProved)
    if (proved !== undefined) return new StoreError(proved.code, proved.reason)
    const [first] = all
    if (first === undefined || !haveEnoughRefused) return null
    const isUnanimous = all.length === this.#peers.size && all.every(({ reason }) => reason === first.reason)
    const code = all.every(({ code }) => code === first.code) ? first.code : 'UNAUTHENTICATED'
    return new StoreError(code, isUnanimous ? first.reason : this.text)
  }
}
