/**
 * The server's end of a tunnel (transport/tunnel.ts). A command of the CLI that reaches only this server, for
 * example through a forwarded port, uses tunnels to reach the other processes. A tunnel leads only to a port
 * of this cluster, where its user has to log in again.
 */
import { connect } from 'node:net'
import { pipeline } from 'node:stream'
import { isAdmin, type Principal } from '../../../protocol/access.ts'
import { formatAddress, parseHostPort } from '../../../protocol/address.ts'
import type { Transport } from '../../../protocol/transport.ts'
import { lookupForSocket as lookup } from '../../../transport/name-lookup.ts'
import { Tunnel } from '../../../transport/tunnel.ts'
import type { ClusterView } from '../cluster-view.ts'

/**
 * The most tunnels of one user. A target sees all tunnels as connections from this server, so without a limit
 * one user could use up the connections that the target allows this server.
 */
const TUNNELS_MAX = { operator: 64, other: 16 }
/** The first payload of a tunnel is its target, as `host:port`. Only this much of it is read. */
const TARGET_BYTES_MAX = 300
const TARGET_FORBIDDEN = 'the forwarded server opens no tunnel to this address for this user'

interface TunnelParts {
  readonly transport: () => Transport | undefined
  readonly view: Pick<ClusterView, 'map' | 'httpListeners'>
  readonly coordinators: () => readonly string[]
}

export class ServerTunnels {
  readonly #parts: TunnelParts
  readonly #open = new Map<string, { readonly tunnel: Tunnel; readonly user: string }>()

  constructor(parts: TunnelParts) {
    this.#parts = parts
  }

  onPayload(from: string, payload: Uint8Array, principal: Principal): void {
    const known = this.#open.get(from)
    if (known !== undefined) return known.tunnel.onPayload(payload)
    this.#openTunnel(from, payload, principal)
  }

  /** Connects a new tunnel to its target. A refused tunnel is destroyed, but stays known until `onDown`. */
  #openTunnel(from: string, firstPayload: Uint8Array, principal: Principal): void {
    const tunnel = new Tunnel((bytes) => this.#parts.transport()?.send(from, bytes))
    tunnel.on('error', () => {}) // an error ends only this tunnel
    const target = parseHostPort(Buffer.from(firstPayload.subarray(0, TARGET_BYTES_MAX)).toString())
    const refusal = target === null ? TARGET_FORBIDDEN : this.#whyRefused(formatAddress(target), principal)
    this.#open.set(from, { tunnel, user: principal.name })
    if (refusal !== null) tunnel.destroy(new Error(refusal))
    else if (target !== null)
      pipeline(tunnel, connect({ ...target, lookup, noDelay: true }), tunnel, () => {})
  }

  onDown(from: string): void {
    this.#open.get(from)?.tunnel.destroy()
    this.#open.delete(from)
  }

  /**
   * Returns why this user may not open a tunnel to `target`, or null. Every user may reach the native ports.
   * An operator (an admin, or a server of the cluster) may also reach the http ports and the coordinators.
   */
  #whyRefused(target: string, principal: Principal): string | null {
    const { view, coordinators } = this.#parts
    const isOperator = principal.member || isAdmin(principal)
    const allowed = Object.values(view.map.addresses).map(formatAddress)
    if (isOperator) allowed.push(...[...view.httpListeners.values()].map(formatAddress), ...coordinators())
    if (!allowed.includes(target)) return TARGET_FORBIDDEN
    const count = [...this.#open.values()].filter(({ user }) => user === principal.name).length
    return count < TUNNELS_MAX[isOperator ? 'operator' : 'other'] ? null : 'this user has too many tunnels'
  }
}
