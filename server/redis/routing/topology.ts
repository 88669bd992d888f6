/**
 * The chains as a Redis Cluster: each head is the master of its slots, the other members are its replicas.
 */

import type { ChainConfig, Member } from '../../../protocol/chain-config.ts'
import type { ClusterMap } from '../../../protocol/cluster.ts'
import type { ChainId, Key, ServerId } from '../../../protocol/ids.ts'
import type { AnyKey } from '../../../protocol/key-bytes.ts'
import {
  countSlots,
  rangesContainSlot,
  SLOT_COUNT,
  type SlotRange,
  slotOfKey,
} from '../../../protocol/slots.ts'
import type { Address } from '../../../protocol/transport.ts'
import { sha1 } from '../programs/sha1.ts'
import { ERR_CROSS_SLOT, ERR_SLOT_NOT_SERVED, ReplyError } from '../resp/reply-error.ts'
import type { RedisStore } from './redis-store.ts'

export interface RedisChainRoute {
  readonly chain: ChainId
  readonly config: ChainConfig
  /** Whether this server is the head of the chain. */
  readonly isHead: boolean
  /** Whether this server accepts writes of the chain: as its head, or as any member if there is no leader. */
  readonly isWriter: boolean
  /** Whether this server answers reads of the chain. */
  readonly isReader: boolean
}

/** An address at which Redis clients find a member of a chain. */
export interface ChainMemberRedisEndpoint {
  readonly server: ServerId
  /** The Redis Cluster node id: 40 hexadecimal digits, the same at every server and after a restart. */
  readonly id: string
  readonly address: Address
}

/** A node as CLUSTER NODES lists it. */
export interface RedisClusterNode extends ChainMemberRedisEndpoint {
  /**
   * True if this node is a server's replica port. There the server appears as a replica, for the chains
   * of which it is not the head.
   */
  readonly isReplicaPort: boolean
  /** The hash slots of the chains whose head is this node's server. */
  readonly slots: readonly SlotRange[]
  /** The master of a replica; null for a master. */
  readonly master: ServerId | null
}

const servesAndStays = (member: Member) => member.serving && !member.leaving

export class RedisClusterTopology {
  readonly #store: RedisStore
  /** The cluster map from which the fields below were computed. */
  #map: ClusterMap | null = null
  /** The route of the only chain, if that has all slots. `#routeBySlot` is then empty. */
  #onlyRoute: RedisChainRoute | null = null
  #routeBySlot: (RedisChainRoute | null)[] = []
  #routes: RedisChainRoute[] = []
  #heads = new Set<ServerId>()

  constructor(store: RedisStore) {
    this.#store = store
  }

  /** Computes the routes and the heads again if the cluster's map has changed. */
  #refresh(): void {
    const { map } = this.#store.view
    if (map === this.#map) return
    this.#map = map
    const self = this.#store.id
    this.#routes = map.chains
      .filter(({ removed }) => !removed)
      // If two chains list the same slot, the one with the higher epoch comes later, and gets its route.
      .sort((a, b) => a.epoch - b.epoch)
      .map((config) => ({
        chain: config.chain,
        config,
        isHead: config.members[0]?.server === self,
        isWriter: this.#store.view.acceptsWrites(this.#store.id, config),
        isReader: config.members.some((member) => member.server === self && servesAndStays(member)),
      }))
    this.#heads = new Set(
      map.chains.flatMap(({ members }) => members.slice(0, 1).map(({ server }) => server)),
    )
    this.#indexRoutesBySlot()
  }

  #indexRoutesBySlot(): void {
    const [route] = this.#routes
    const [range] = route?.config.slots ?? []
    const hasAllSlots = this.#routes.length === 1 && range?.[0] === 0 && range[1] === SLOT_COUNT - 1
    this.#onlyRoute = hasAllSlots ? (route ?? null) : null
    this.#routeBySlot = []
    if (hasAllSlots) return
    this.#routeBySlot = new Array<RedisChainRoute | null>(SLOT_COUNT).fill(null)
    for (const each of this.#routes)
      for (const [first, last] of each.config.slots) this.#routeBySlot.fill(each, first, last + 1)
  }

  get routes(): readonly RedisChainRoute[] {
    this.#refresh()
    return this.#routes
  }

  /** Whether one chain has all slots. */
  get isOneChain(): boolean {
    return this.routes.some(({ config }) => countSlots(config.slots) === SLOT_COUNT)
  }

  /** Whether this server is the head of any chain. */
  get isHeadOfAny(): boolean {
    this.#refresh()
    return this.#heads.has(this.#store.id)
  }

  routeOfSlot(slot: number): RedisChainRoute | null {
    this.#refresh()
    return this.#onlyRoute ?? this.#routeBySlot[slot] ?? null
  }

  /** Finds the chain that has a key, or returns null. With only one chain, it need not hash the key. */
  routeOfKey(key: AnyKey): RedisChainRoute | null {
    this.#refresh()
    if (this.#onlyRoute !== null) return this.#onlyRoute
    const slot = slotOfKey(key)
    return this.#incomingRoute(slot) ?? this.#routeBySlot[slot] ?? null
  }

  /**
   * Returns the same object for keys that one request can use together: their slot move, or else their route.
   * Keys that are moving are kept apart from those that stay, because the move may end before the request
   * arrives.
   */
  requestGroupOf(key: Key): RedisChainRoute | ChainConfig['moving'] | null {
    const route = this.routeOfKey(key)
    const move = route?.config.moving
    return move !== undefined && rangesContainSlot(move.slots, slotOfKey(key)) ? move : route
  }

  /** Whether these keys belong to more than one request group (see `requestGroupOf`). */
  needSeveralRequests(keys: readonly Key[]): boolean {
    this.#refresh()
    if (keys.length < 2 || (this.#onlyRoute !== null && this.#onlyRoute.config.moving === undefined))
      return false
    const group = this.requestGroupOf(keys[0] as Key)
    return keys.some((key) => this.requestGroupOf(key) !== group)
  }

  /**
   * Finds the chain that has all these keys.
   *
   * @param mustShare - what all keys must have in common. In Redis Cluster, that is the slot.
   * @throws {ReplyError} the keys are in different slots or chains, or no server has them.
   */
  routeOf(keys: readonly Key[], mustShare: 'slot' | 'chain'): RedisChainRoute {
    this.#refresh()
    const [first] = keys
    if (this.#onlyRoute !== null && (keys.length < 2 || mustShare === 'chain')) return this.#onlyRoute
    const slot = slotOfKey(first as Key)
    const route = this.#incomingRoute(slot) ?? this.#onlyRoute ?? this.#routeBySlot[slot] ?? null
    if (route === null) throw new ReplyError(ERR_SLOT_NOT_SERVED)
    for (let i = 1; i < keys.length; i++) {
      const other = slotOfKey(keys[i] as Key)
      if (other === slot) continue
      if (mustShare === 'slot' || (this.#incomingRoute(other) ?? this.#routeBySlot[other]) !== route)
        throw new ReplyError(ERR_CROSS_SLOT)
    }
    return route
  }

  /**
   * If a slot is moving to a chain whose head is this server, returns that chain. A client may learn of the
   * finished move before this server does, so its request is accepted. If the move has not finished after
   * all, the replica redirects the client.
   */
  #incomingRoute(slot: number): RedisChainRoute | null {
    const move = this.#routeBySlot[slot]?.config.moving
    if (move === undefined || !rangesContainSlot(move.slots, slot)) return null
    return this.#routes.find(({ chain, isHead }) => chain === move.to && isHead) ?? null
  }

  /**
   * Returns the MOVED error that sends a client to the head, or TRYAGAIN or CLUSTERDOWN if there is no other
   * server to send it to. As in Redis, an IPv6 address has no brackets.
   */
  redirection(key: Key): string {
    const slot = slotOfKey(key)
    const config = this.routeOfSlot(slot)?.config
    const head = config?.members[0]?.server
    if (head === this.#store.id && config?.moving !== undefined)
      return 'TRYAGAIN the slot is on its way to another chain'
    const address = head === undefined || head === this.#store.id ? null : this.addressOf(head)
    return address === null ? ERR_SLOT_NOT_SERVED : `MOVED ${slot} ${address.host}:${address.port}`
  }

  /** Whether this server is the lone member of the key's chain. */
  isLoneMemberFor(key: Key): boolean {
    return this.routeOfSlot(slotOfKey(key))?.config.lone?.server === this.#store.id
  }

  addressOf(server: ServerId): Address | null {
    return this.#store.view.redisAddress(server)
  }

  /** Computes the Redis Cluster node id of a server's main port or replica port. */
  idOf(server: ServerId, isReplicaPort = false): string {
    const name = `${this.#store.view.map.clusterId}/${server}${isReplicaPort ? '/follows' : ''}`
    return sha1(name)
  }

  /**
   * Lists the Redis addresses of a chain's serving members, head first. Members whose Redis port is unknown
   * are left out.
   *
   * Some clients cache forever whether an address is a master or a replica. So a server that is the head of
   * one chain uses its replica port for its other chains.
   */
  endpointsOf(config: ChainConfig): ChainMemberRedisEndpoint[] {
    this.#refresh()
    return config.members.flatMap((member, i) => {
      if (i > 0 && !servesAndStays(member)) return []
      const isReplicaPort = i > 0 && this.#heads.has(member.server)
      const endpoint = this.#endpointOf(member.server, { isReplicaPort })
      return endpoint === null ? [] : [endpoint]
    })
  }

  #endpointOf(
    server: ServerId,
    { isReplicaPort }: { isReplicaPort: boolean },
  ): ChainMemberRedisEndpoint | null {
    const { view } = this.#store
    const address = isReplicaPort ? view.redisReplicaAddress(server) : view.redisAddress(server)
    return address === null ? null : { server, id: this.idOf(server, isReplicaPort), address }
  }

  /** The nodes for CLUSTER NODES: each server's main port, and its replica port if it has both roles. */
  get nodes(): RedisClusterNode[] {
    const { routes } = this
    const members = routes.flatMap(({ config }) => this.endpointsOf(config).map(({ server }) => server))
    const servers = [...new Set([...members, this.#store.id])].sort()
    return servers.flatMap((server, i) => {
      const asHead = routes.filter(({ config }) => config.members[0]?.server === server)
      const asReplica = routes.filter(({ config }) =>
        config.members.slice(1).some((m) => m.server === server),
      )
      // In Redis Cluster a replica has exactly one master, but a server may be behind the heads of several
      // chains. Pick one of these heads, and vary the choice by server, so that the replicas are spread over
      // the masters.
      const master = asReplica[i % Math.max(1, asReplica.length)]?.config.members[0]?.server ?? null
      const slots = asHead.flatMap(({ config }) => config.slots)
      const mainEndpoint = this.#endpointOf(server, { isReplicaPort: false })
      const replicaEndpoint =
        asHead.length > 0 && asReplica.length > 0 ? this.#endpointOf(server, { isReplicaPort: true }) : null

      const nodes: RedisClusterNode[] = []
      if (mainEndpoint !== null)
        nodes.push({
          ...mainEndpoint,
          isReplicaPort: false,
          slots,
          master: asHead.length > 0 ? null : master,
        })
      if (replicaEndpoint !== null) nodes.push({ ...replicaEndpoint, isReplicaPort: true, slots: [], master })
      return nodes
    })
  }

  /** The highest epoch of any chain. */
  get epoch(): number {
    return Math.max(0, ...this.routes.map(({ config }) => config.epoch))
  }

  get slotsAssigned(): number {
    let count = 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (this.routeOfSlot(slot) !== null) count++
    return count
  }
}
