import { type ChainConfig, lastMoveOf } from '../../protocol/chain-config.ts'
import type { ClusterMap } from '../../protocol/cluster.ts'
import type { ChainId, ServerId } from '../../protocol/ids.ts'
import { asServerId } from '../../protocol/ids.ts'
import type { Readers } from '../../protocol/replication.ts'
import { SLOT_COUNT } from '../../protocol/slots.ts'
import type { Address } from '../../protocol/transport.ts'
import type { ReadPolicy, Rng } from './events.ts'
import type { Health } from './health.ts'

/** The route to one chain. A newer configuration replaces it. */
interface ChainRoute {
  readonly config: ChainConfig
  readonly head: ServerId | null
  /** Servers that may answer a read, by policy. Empty only if nobody serves. */
  readonly readers: Readonly<Record<ReadPolicy, readonly ServerId[]>>
}

type SetAddress = (server: ServerId, address: Address | null) => void

/** How often `nearest` measures another replica than the fastest one. */
const EXPLORE = 1 / 64

/**
 * A client with this many requests on the way reads from one replica for `STAY_MS`, and then from the next.
 * If it split each batch over all replicas, every one of them would be woken for a few reads.
 */
const STAY_OUTSTANDING_MIN = 16
const STAY_MS = 20

/**
 * Knows the newest configuration of every chain and the addresses of its servers, and so where a request
 * goes.
 */
export class Routing {
  readonly #zone: string | null
  readonly #rng: Rng
  readonly #chains = new Map<ChainId, ChainRoute>()
  readonly #slots: (ChainId | null)[] = new Array(SLOT_COUNT).fill(null)
  readonly #addresses = new Map<ServerId, Address & { readonly zone: string }>()
  #cursor: number
  #movedOnAtMs = Number.NEGATIVE_INFINITY
  #stays = false
  /** The cluster of the first map, unless it was given. Maps of other clusters are ignored. */
  clusterId: string | null
  /** The members that answer strong reads in this cluster, whatever policy a client has. */
  #readers: Readers = 'any'
  /** Whether the replicas of this cluster delegate reads to clients. */
  delegates = false

  /** @param zone - the client's own failure domain, for `nearest`; null: it does not matter. */
  constructor(options: { zone: string | null; rng: Rng; clusterId: string | null }) {
    this.clusterId = options.clusterId
    this.#zone = options.zone
    this.#rng = options.rng
    // Clients that start together must not all begin at the head.
    this.#cursor = Math.floor(options.rng.next() * 1_000)
  }

  get known(): boolean {
    return this.#chains.size > 0
  }

  /** All chains, also those that have been removed. */
  get chains(): ChainId[] {
    return [...this.#chains.keys()].sort()
  }

  get configs(): ChainConfig[] {
    return [...this.#chains.values()].map(({ config }) => config)
  }

  /** All servers that can be reached, in the order of their names. */
  get servers(): ServerId[] {
    return [...this.#addresses.keys()].sort()
  }

  chainOfSlot(slot: number): ChainId | null {
    return this.#slots[slot] ?? null
  }

  /** Returns the number of a chain's last move of slots, for scans. */
  lastMoveOf(chain: ChainId): number {
    const route = this.#chains.get(chain)
    return route === undefined ? 0 : lastMoveOf(route.config)
  }

  /** Returns the version after which a removed chain has no changes; null: the chain was not removed. */
  endOf(chain: ChainId | null): number | null {
    const config = chain === null ? undefined : this.#chains.get(chain)?.config
    return config?.removed ? (config.givenUpTo ?? 0) : null
  }

  route(chain: ChainId): ChainRoute | null {
    return this.#chains.get(chain) ?? null
  }

  /**
   * Takes over what is newer in a map. A map may know one chain better and another worse, because servers
   * hear of configurations at different times.
   *
   * @returns the chains that have a newer configuration now.
   */
  adopt(map: ClusterMap, setAddress: SetAddress): ChainId[] {
    this.clusterId ??= map.clusterId
    if (map.clusterId !== this.clusterId) return []
    this.#readers = map.readers ?? 'any'
    this.delegates = map.delegates ?? false
    for (const [server, address] of Object.entries(map.addresses)) {
      this.#adoptAddress(asServerId(server), address, setAddress)
    }
    const newer = map.chains.filter(
      ({ chain, epoch }) => epoch > (this.#chains.get(chain)?.config.epoch ?? -1),
    )
    for (const config of newer) this.#chains.set(config.chain, this.#routeOf(config))
    if (newer.length > 0) this.#fillSlots()
    this.#forgetUnknownServers(map, setAddress)
    return newer.map((config) => config.chain)
  }

  #adoptAddress(
    server: ServerId,
    address: Address & { readonly zone: string },
    setAddress: SetAddress,
  ): void {
    const before = this.#addresses.get(server)
    this.#addresses.set(server, address)
    if (before?.host !== address.host || before.port !== address.port) setAddress(server, address)
  }

  /**
   * Forgets servers that the map does not know, except members of a chain: the map may be older than ours.
   */
  #forgetUnknownServers(map: ClusterMap, setAddress: SetAddress): void {
    const members = new Set(
      [...this.#chains.values()].flatMap(({ config }) => config.members.map((m) => m.server)),
    )
    for (const server of this.#addresses.keys()) {
      if (members.has(server) || Object.hasOwn(map.addresses, server)) continue
      this.#addresses.delete(server)
      setAddress(server, null)
    }
  }

  #routeOf(config: ChainConfig): ChainRoute {
    const servers = config.members.filter((member) => member.serving && !member.leaving).map((m) => m.server)
    // Ask a member that is leaving only if nobody else serves.
    const serving =
      servers.length > 0 ? servers : config.members.filter((m) => m.serving).map((m) => m.server)
    const spread = this.#whoReads(serving)
    const near = spread.filter((server) => this.#addresses.get(server)?.zone === this.#zone)
    const tail = spread.slice(-1)
    return {
      config,
      head: config.members[0]?.server ?? null,
      readers: {
        spread,
        head: spread.slice(0, 1),
        tail,
        nearest: near.length > 0 ? near : spread,
        'no-tail': spread.length > 1 ? spread.slice(0, -1) : spread,
      },
    }
  }

  #whoReads(serving: readonly ServerId[]): readonly ServerId[] {
    if (this.#readers === 'any') return serving
    return this.#readers === 'head' ? serving.slice(0, 1) : serving.slice(-1)
  }

  #fillSlots(): void {
    this.#slots.fill(null)
    // Sort by epoch, so that if two chains claim a slot, the one that was configured later has it. Maps never
    // say so: they show both chains of a move as they were before it, or both as they are after it.
    const routes = [...this.#chains.values()].sort((a, b) => a.config.epoch - b.config.epoch)
    for (const { config } of routes) {
      for (const [first, last] of config.slots) this.#slots.fill(config.chain, first, last + 1)
    }
  }

  /** Decides whether the next read goes to the same replica as the last one. */
  nextRead({ nowMs, outstandingCount }: { readonly nowMs: number; readonly outstandingCount: number }): void {
    this.#stays = outstandingCount >= STAY_OUTSTANDING_MIN && nowMs - this.#movedOnAtMs < STAY_MS
    if (!this.#stays) this.#movedOnAtMs = nowMs
  }

  /**
   * Chooses the replica for a read.
   *
   * @param avoid - the replica that has just failed this read. It is chosen only if there is no other.
   */
  reader(route: ChainRoute, policy: ReadPolicy, health: Health, avoid: string | null): ServerId | null {
    const candidates = route.readers[policy]
    const first =
      policy === 'nearest'
        ? this.#fastest(candidates, health, avoid)
        : this.#roundRobin(candidates, health, avoid)
    if (first !== null) return first
    // A policy narrows the choice while all is well. It is no reason to fail a read that another replica
    // could answer.
    const others = policy === 'tail' ? candidates : route.readers.spread
    return (
      this.#roundRobin(others, health, avoid) ??
      others.find((server) => server !== avoid) ??
      others[0] ??
      null
    )
  }

  #roundRobin(candidates: readonly ServerId[], health: Health, avoid: string | null): ServerId | null {
    const count = candidates.length
    const start = this.#stays ? this.#cursor - 1 : this.#cursor++
    for (let i = 0; i < count; i++) {
      const server = candidates[(start + i) % count]
      if (server !== undefined && server !== avoid && !health.isSuspect(server)) return server
    }
    return null
  }

  #fastest(candidates: readonly ServerId[], health: Health, avoid: string | null): ServerId | null {
    if (candidates.length > 1 && this.#rng.next() < EXPLORE)
      return this.#roundRobin(candidates, health, avoid)
    let best: ServerId | null = null
    for (const server of candidates) {
      if (server === avoid || health.isSuspect(server)) continue
      if (best === null || health.latencyMs(server) < health.latencyMs(best)) best = server
    }
    return best
  }
}
