/** The configurations and addresses that this server knows, for its replicas, its links and its clients. */

import {
  type ChainConfig,
  lastMembersOf,
  lastSlotMoveNumber,
  toServerIds,
} from '../../protocol/chain-config.ts'
import type { ClusterMap, ServerAddressAndLocation, ServerRegistration } from '../../protocol/cluster.ts'
import { keysOfCommand } from '../../protocol/command-keys.ts'
import type { ChangefeedCommand, Failure, ReadCommand, WriteCommand } from '../../protocol/commands.ts'
import type { ChainId, Key, ServerId } from '../../protocol/ids.ts'
import {
  findUnsupportedFeature,
  type ReplicationProtocolTraits,
  supportsFeature,
  unsupportedFeatureMessage,
} from '../../protocol/replication.ts'
import { rangesContainSlot, SLOT_COUNT, slotOfKey } from '../../protocol/slots.ts'
import type { Address } from '../../protocol/transport.ts'
import type { DataServerEnvironment } from './environment.ts'

interface RedisListener extends Address {
  /** The second Redis port, or 0 if there is none. */
  readonly replicaPort: number
  /** Whether the listener answers for all chains. */
  readonly isProxy: boolean
}

export class ClusterView {
  /**
   * Callbacks that get the keys of every request, to count the load of each slot. They are in this class
   * because the requests of all client protocols pass through `refusalOf`. The fast path calls them itself.
   */
  readonly keyCounters = new Set<(keys: readonly Key[]) => void>()
  /** Addresses of the http listeners. */
  readonly httpListeners = new Map<ServerId, Address>()
  readonly protocol: ReplicationProtocolTraits
  /** Counts the configurations that have changed the head or the tail of a chain. */
  headOrTailChanges = 0
  /** Called after each newer configuration. */
  onConfig: () => void = () => {}
  readonly #clusterId: string
  readonly #savedState: DataServerEnvironment['savedState']
  readonly #chains = new Map<ChainId, ChainConfig>()
  readonly #addresses = new Map<ServerId, ServerAddressAndLocation>()
  readonly #waitingForConfig: (() => void)[] = []
  /** Addresses of the Redis listeners. */
  readonly #redisListeners = new Map<ServerId, RedisListener>()
  #registered: readonly string[] = []
  /** The cached value of `map`, or null if it must be built again. */
  #map: ClusterMap | null = null
  /** The configurations that the map for clients contains. */
  readonly #configsInMap = new Map<ChainId, ChainConfig>()
  /** Callbacks that wait until the new configurations of both chains of a slot move are known. */
  readonly #waitingForMove: (() => void)[] = []

  constructor(
    protocol: ReplicationProtocolTraits,
    clusterId: string,
    savedState?: DataServerEnvironment['savedState'],
  ) {
    this.protocol = protocol
    this.#clusterId = clusterId
    this.#savedState = savedState
  }

  /**
   * Keeps the newest configuration of each chain, and runs the callbacks that wait for a newer one.
   * @returns whether `config` is newer than the known one.
   */
  learnConfig(config: ChainConfig): boolean {
    const known = this.#chains.get(config.chain)
    if (known !== undefined && known.epoch >= config.epoch) return false
    if (known !== undefined && headAndTailOf(known) !== headAndTailOf(config)) this.headOrTailChanges++
    this.#chains.set(config.chain, config)
    this.#updateClientMap()
    this.onConfig()
    for (const run of this.#waitingForConfig.splice(0)) run()
    return true
  }

  /** Calls `run` once, when a newer configuration of any chain has been learnt. */
  afterNextConfig(run: () => void): void {
    this.#waitingForConfig.push(run)
  }

  /**
   * Updates the cluster map that clients get. At the end of a slot move, both chains get a new configuration,
   * and the two arrive here one after the other. The map keeps both old configurations until both new ones
   * have arrived. So every slot always has exactly one owner in the map.
   */
  #updateClientMap(): void {
    for (const config of this.#chains.values())
      if (!this.#awaitsMovePartner(config)) this.#configsInMap.set(config.chain, config)
    this.#map = null
    if (!this.isBetweenMaps) for (const run of this.#waitingForMove.splice(0)) run()
  }

  /** Whether this configuration ends a slot move, and the other chain's new one has not arrived yet. */
  #awaitsMovePartner({ moved }: ChainConfig): boolean {
    const other = moved === undefined ? undefined : this.#chains.get(moved.with)
    return moved !== undefined && other !== undefined && lastSlotMoveNumber(other) < moved.number
  }

  /**
   * Whether a slot move between two chains has ended, but this server has received the new configuration of
   * only one of them.
   */
  get isBetweenMaps(): boolean {
    return this.chains.some((config) => this.#awaitsMovePartner(config))
  }

  /**
   * Calls `run` once the new configurations of both chains of every finished slot move have arrived. Call it
   * only while `isBetweenMaps` is true, because `run` always waits for a further configuration.
   */
  afterMove(run: () => void): void {
    this.#waitingForMove.push(run)
  }

  /**
   * Records a server's addresses, and returns whether they have changed. The addresses are kept even after
   * that server's registration has expired, so that it can still be reached while the coordinators are down.
   */
  learnServer(registration: ServerRegistration): boolean {
    const { server, host, port, zone, site } = registration
    this.httpListeners.set(server, { host, port: registration.httpPort })
    const hasNewRedisPorts = this.#learnRedisListener(registration)
    const known = this.#addresses.get(server)
    const isSame = known?.host === host && known.port === port && known.zone === zone && known.site === site
    if (isSame && !hasNewRedisPorts) return false
    this.#addresses.set(server, { host, port, zone, ...(site !== undefined && { site }) })
    this.#map = null
    return true
  }

  /** @returns whether the server's Redis ports have changed. */
  #learnRedisListener(registration: ServerRegistration): boolean {
    const { server, host, redisPort: port = 0, redisReplicaPort: replicaPort = 0 } = registration
    const isProxy = registration.isRedisProxy === true
    const known = this.#redisListeners.get(server)
    if (port === 0) this.#redisListeners.delete(server)
    else this.#redisListeners.set(server, { host, port, replicaPort, isProxy })
    return (known?.port ?? 0) !== port || (known?.replicaPort ?? 0) !== replicaPort
  }

  /** Notes which servers are registered now. */
  learnRegistered(servers: readonly string[]): void {
    const listed = () => this.#currentAddresses.map(([server]) => server).join()
    const before = listed()
    this.#registered = servers
    if (listed() !== before) this.#map = null
  }

  /**
   * The addresses for clients. A former server is omitted once a registered one has its address, for example
   * after a machine was replaced. Otherwise all clients would keep dialling it, and reach the wrong server.
   * Members of a chain are never omitted. Port 0 means that the transport needs no address.
   */
  get #currentAddresses(): [ServerId, ServerAddressAndLocation][] {
    const all = [...this.#addresses]
    const registered = all.filter(([server]) => this.#registered.includes(server))
    const members = this.chains.flatMap((config) => config.members.map(({ server }) => server))
    const isReplaced = ([server, { host, port }]: (typeof all)[number]) =>
      port !== 0 &&
      !this.#registered.includes(server) &&
      !members.includes(server) &&
      registered.some(([, other]) => other.host === host && other.port === port)
    return all.filter((entry) => !isReplaced(entry))
  }

  /** Whether a server accepts the writes of a chain. */
  acceptsWrites(server: ServerId, { members }: ChainConfig): boolean {
    return this.protocol.writers === 'any'
      ? members.some((member) => member.server === server && member.serving)
      : members[0]?.server === server
  }

  /** Whether `server` holds every chain alone, and no other server is registered. */
  isOnlyServer(server: ServerId): boolean {
    const { chains } = this
    const members = chains.flatMap((config) => [...lastMembersOf(config), ...toServerIds(config.members)])
    return chains.length > 0 && [...members, ...this.#registered].every((other) => other === server)
  }

  /** Whether a registration of `server` has ever been seen. */
  knows(server: ServerId): boolean {
    return this.#addresses.has(server)
  }

  /** The Redis listeners of all servers that have ever been seen. */
  get redisListeners(): ReadonlyMap<ServerId, Address & { readonly isProxy: boolean }> {
    return this.#redisListeners
  }

  /** Returns where Redis clients reach a server; null if it has no such listener. */
  redisAddress(server: ServerId): Address | null {
    return this.#redisListeners.get(server) ?? null
  }

  /**
   * Returns the address of a server's second Redis port, or null if it has none. That port serves the chains
   * in which the server is not the head.
   */
  redisReplicaAddress(server: ServerId): Address | null {
    const { host = '', replicaPort = 0 } = this.#redisListeners.get(server) ?? {}
    return replicaPort === 0 ? null : { host, port: replicaPort }
  }

  config(chain: ChainId): ChainConfig | null {
    return this.#chains.get(chain) ?? null
  }

  get chains(): readonly ChainConfig[] {
    return [...this.#chains.values()]
  }

  /**
   * The newest configuration of each chain that this server has seen, including those from before a restart.
   */
  get newestConfigs(): readonly ChainConfig[] {
    const newest = new Map(this.#savedState?.configurations.map((config) => [config.chain, config]))
    for (const config of this.#chains.values())
      if (config.epoch >= (newest.get(config.chain)?.epoch ?? 0)) newest.set(config.chain, config)
    return [...newest.values()]
  }

  /** Whether this server has recorded on disk that a chain was removed. It never hosts that chain again. */
  isRemoved(chain: ChainId): boolean {
    return (
      this.#savedState?.configurations.some((config) => config.chain === chain && config.removed) === true
    )
  }

  /** The map that clients get. It stays the same object until something in it may have changed. */
  get map(): ClusterMap {
    const generation = this.#savedState?.options?.generation
    if (this.#map?.generation !== generation) this.#map = null
    this.#map ??= {
      clusterId: this.#clusterId,
      ...(generation !== undefined && { generation }),
      readers: this.protocol.readers,
      ...(this.protocol.writers === 'any' && { writers: 'any' }),
      ...(supportsFeature(this.protocol, 'delegations') && { delegates: true }),
      ...(this.protocol.answersEarly === true && { answersEarly: true }),
      chains: [...this.#configsInMap.values()],
      addresses: Object.fromEntries(this.#currentAddresses),
    }
    return this.#map
  }

  /**
   * Returns why a command must not be passed to the replica of this chain, or null if it may. Call it once for
   * each request, because it also passes the keys to `keyCounters`.
   */
  refusalOf(chain: ChainId, command: ReadCommand | WriteCommand | ChangefeedCommand): Failure | null {
    const missing = findUnsupportedFeature(this.protocol, command)
    if (missing !== null)
      return { type: 'failure', code: 'BAD_ARGUMENT', message: unsupportedFeatureMessage(missing) }
    const config = this.#chains.get(chain)
    if (config !== undefined) {
      const keys = command.type === 'changes' ? [] : keysOfCommand(command)
      if (this.keyCounters.size > 0) for (const count of this.keyCounters) count(keys)
      if (ownsOrReceivesKeys(config, keys)) return null
    }
    return { type: 'failure', code: 'WRONG_CHAIN', message: `not all keys belong to ${chain}` }
  }
}

/**
 * Whether every key is in a slot that this chain owns or is receiving. A client with an old map may ask the
 * wrong chain. For slots that are moving, the replica makes the final check.
 */
function ownsOrReceivesKeys({ chain, slots, moving }: ChainConfig, keys: readonly Key[]): boolean {
  const ranges = moving?.to === chain ? [...slots, ...moving.slots] : slots
  // If the chain has all slots, no key has to be hashed.
  const [first] = ranges
  if (ranges.length === 1 && first?.[0] === 0 && first[1] === SLOT_COUNT - 1) return true
  return keys.every((key) => rangesContainSlot(ranges, slotOfKey(key)))
}

const headAndTailOf = ({ members }: ChainConfig): string => `${members[0]?.server} ${members.at(-1)?.server}`
