/**
 * Real data servers in this process, on an in-memory network. Each has a Redis proxy and a port for Redis
 * Cluster clients. The test acts as the chain manager, and can advance the listeners' clocks.
 */

import { vi } from 'vitest'
import { Client } from '../../client/client.ts'
import { DEFAULT_CLIENT_LIMITS } from '../../client/core/limits.ts'
import { createClientState } from '../../client/core/state.ts'
import { ClientEngine } from '../../client/engine.ts'
import { type ChainConfig, lastSlotMoveNumber } from '../../protocol/chain-config.ts'
import type { ReplicaReport } from '../../protocol/cluster.ts'
import { asChainId, asEpoch, asIncarnation, asServerId, type ChainId } from '../../protocol/ids.ts'
import { mergeRanges, type SlotRange, subtractRanges } from '../../protocol/slots.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { DataServer } from '../../server/data/data-server.ts'
import { createMessageSender } from '../../server/data/network/outgoing.ts'
import { nodeRedisListenerEnvironment } from '../../server/redis/listener/node-environment.ts'
import { type NodeRedisListener, openRedisListener } from '../../server/redis/listener/node-listener.ts'
import { createProgramRunner } from '../../server/redis/programs/program.ts'
import { SharedProgramServices } from '../../server/redis/programs/program-services.ts'
import type { RedisStore } from '../../server/redis/routing/redis-store.ts'
import { ServerRedisStore } from '../../server/redis/routing/server-store.ts'
import { createMemoryNetwork } from './memory-network.ts'
import { CRAQ } from './protocols.ts'
import { RedisWire } from './redis-wire.ts'
import { environmentWithoutDisk } from './solo-server.ts'

export const WAIT_OPTIONS = { timeout: 60_000, interval: 5 }
const INCARNATION = asIncarnation(1)
const IDS = ['n1', 'n2', 'n3']

type ListenerKind = 'proxy' | 'cluster'

interface Node {
  readonly server: DataServer
  readonly listeners: Readonly<Record<ListenerKind, NodeRedisListener>>
}

export class MovingCluster {
  readonly network = createMemoryNetwork()
  /** Servers that receive no new configurations from the manager. */
  readonly uninformed = new Set<string>()
  readonly #nodes = new Map<string, Node>()
  readonly #configs = new Map<string, ChainConfig>()
  readonly #reports = new Map<string, ReplicaReport>()
  readonly #wires: RedisWire[] = []
  readonly #engines: ClientEngine[] = []
  /** The name of each proxy's client in the network. */
  readonly #clients = new Map<string, string>()
  readonly #bugs: unknown[] = []
  #heldAcks: { readonly to: string; readonly sends: (() => void)[] } | null = null
  #skippedMs = 0

  /**
   * @param chains - the members and slots of c0, c1 and so on.
   * @param registered - the listener that each server registers, and that gets the messages of other servers.
   */
  static async start(
    chains: readonly (readonly [string[], SlotRange[]])[],
    registered: ListenerKind = 'cluster',
  ): Promise<MovingCluster> {
    const cluster = new MovingCluster()
    for (const id of IDS) await cluster.#open(id, registered)
    for (const { server } of cluster.#nodes.values()) {
      if (registered === 'proxy') server.learnRegistered(IDS)
      for (const [id, { listeners }] of cluster.#nodes)
        server.learnServer({
          server: asServerId(id),
          incarnation: INCARNATION,
          host: '127.0.0.1',
          port: 1,
          httpPort: 1,
          redisPort: listeners[registered].port,
          ...(registered === 'proxy' && { redisReplicaPort: listeners.proxy.replicaPort }),
          isRedisProxy: registered === 'proxy',
          zone: '',
          dataId: id,
          holds: {},
          draining: false,
        })
    }
    for (const [i, [servers, slots]] of chains.entries()) cluster.addChain(`c${i}`, servers, slots)
    return cluster
  }

  async #open(id: string, registered: ListenerKind): Promise<void> {
    const onBug = (error: unknown) => void this.#bugs.push(error)
    const timers = {
      ...nodeRedisListenerEnvironment.timers,
      nowMs: () => performance.now() + this.#skippedMs,
    }
    const programs = new SharedProgramServices({ ...nodeRedisListenerEnvironment, timers })
    const server = new DataServer(
      {
        id: asServerId(id),
        incarnation: INCARNATION,
        clusterId: 'memory',
        fsync: 'never',
        programRunner: createProgramRunner(programs),
        protocol: CRAQ,
        onReport: (chain, report) => this.#reports.set(`${chain} ${id}`, report),
        onStorageFailed: onBug,
      },
      environmentWithoutDisk(onBug),
    )
    const events = { onPayload: server.incoming.onPayload, onDown: (peer: string) => server.onDown(peer) }
    const sender = createMessageSender(this.network.open(id, events), { messages: 0, payloads: 0, bytes: 0 })
    const toServer: typeof sender.toServer = (to, items) => {
      const held = this.#heldAcks
      const isHeld = ({ message }: (typeof items)[number]) => held?.to === to && message.type === 'ack'
      for (const ack of items.filter(isHeld)) held?.sends.push(() => sender.toServer(to, [ack]))
      const others = items.filter((item) => !isHeld(item))
      if (others.length > 0) sender.toServer(to, others)
    }
    server.listen({ ...sender, toServer }, null)
    server.renewLease(Number.MAX_SAFE_INTEGER)
    const open = (store: RedisStore, proxies: boolean) =>
      openRedisListener({
        store,
        programs,
        proxies,
        host: '127.0.0.1',
        port: 0,
        replicaPort: 0,
        version: 'test',
        onProtocolError: () => {},
        onBug,
      })
    const proxy = new ServerRedisStore(server, {
      environment: programs.environment,
      dial: (self, handlers) => {
        this.#clients.set(id, self)
        return this.network.open(self, handlers)
      },
    })
    const openCluster = () => open(new ServerRedisStore(server), false)
    // The listener that is opened last gets the messages.
    const listeners =
      registered === 'proxy'
        ? { cluster: await openCluster(), proxy: await open(proxy, true) }
        : { proxy: await open(proxy, true), cluster: await openCluster() }
    this.#nodes.set(id, { server, listeners })
  }

  node(id: string): Node {
    const node = this.#nodes.get(id)
    if (node === undefined) throw new Error(`there is no server ${id}`)
    return node
  }

  async connect(id: string, kind: 'proxy' | 'cluster' | 'replica' = 'proxy'): Promise<RedisWire> {
    const { listeners } = this.node(id)
    const wire = await RedisWire.open(
      kind === 'replica' ? listeners.cluster.replicaPort : listeners[kind].port,
    )
    this.#wires.push(wire)
    return wire
  }

  /** Holds back the acks to a server, until the returned function is called. All other messages pass. */
  holdAcks(to: string): () => void {
    const sends: (() => void)[] = []
    this.#heldAcks = { to, sends }
    return () => {
      this.#heldAcks = null
      for (const send of sends.splice(0)) send()
    }
  }

  /** Connects a native client, which reads at the head. */
  async client(options: Partial<Parameters<typeof createClientState>[0]> = {}): Promise<Client> {
    const state = createClientState({
      bootstrap: IDS,
      rng: nodeRedisListenerEnvironment.rng,
      zone: null,
      exactlyOnce: true,
      limits: DEFAULT_CLIENT_LIMITS,
      ...options,
    })
    const engine = new ClientEngine({ state, bootstrap: new Map(), loop: nodeRedisListenerEnvironment })
    const name = `client-${this.#engines.push(engine)}`
    await engine.start(this.network.open(name, engine.events), WAIT_OPTIONS.timeout)
    return new Client({ engine, timeoutMs: WAIT_OPTIONS.timeout, readPolicy: 'head' })
  }

  /** Advances the clocks of the listeners and proxies, but not those of the replicas. */
  skip(ms: number): void {
    this.#skippedMs += ms
  }

  /** Cuts a server and its proxy off from the manager and the other servers, and ends its lease. */
  cutOff(id: string): void {
    this.uninformed.add(id)
    this.node(id).server.dropLease()
    for (const own of [id, this.#clients.get(id) ?? id])
      for (const other of IDS) if (other !== id) this.network.break(own, other)
  }

  addChain(name: string, servers: readonly string[], slots: readonly SlotRange[] = []): void {
    const members = servers.map((server) => memberOf(server, true))
    const protocolVersion = SUPPORTED_PROTOCOL_VERSIONS.newest
    this.#publish({
      chain: asChainId(name),
      epoch: asEpoch(0),
      members,
      joining: null,
      slots,
      protocolVersion,
    })
  }

  removeChain(name: string): void {
    this.#publish({ ...this.#config(name), members: [], removed: true })
  }

  dropMember(name: string, id: string): void {
    const config = this.#config(name)
    this.#publish({ ...config, members: config.members.filter(({ server }) => server !== id) })
  }

  /** Drops all members but the head, which becomes a lone member. */
  leaveHeadAlone(name: string): void {
    const config = this.#config(name)
    const [head, ...others] = config.members
    const lone = {
      server: head.server,
      since: config.epoch + 1,
      partners: others.map(({ server }) => server),
    }
    this.#publish({ ...config, members: [head], needsTwoCopies: true, lone })
  }

  async addMember(name: string, id: string): Promise<void> {
    const { members } = this.#config(name)
    const reached = (state: string) => this.#reported(name, id, (report) => report.state === state)
    this.#publish({ ...this.#config(name), joining: { server: asServerId(id), incarnation: INCARNATION } })
    await reached('synced')
    this.#publish({ ...this.#config(name), joining: null, members: [...members, memberOf(id, false)] })
    await reached('serving')
    this.#publish({ ...this.#config(name), members: [...members, memberOf(id, true)] })
  }

  /**
   * Moves slots from one chain to another.
   * @param whenCopied - runs after the keys are copied, and before the target chain becomes their owner.
   */
  async move(
    from: string,
    to: string,
    slots: readonly SlotRange[],
    whenCopied = async () => {},
  ): Promise<void> {
    const number = 1 + Math.max(...[...this.#configs.values()].map(lastSlotMoveNumber))
    const moving = { number, from: asChainId(from), to: asChainId(to), slots }
    const [source, target] = [this.#config(from), this.#config(to)]
    this.#publish({ ...source, moving }, { ...target, moving })
    await this.#reported(from, source.members[0]?.server ?? '', ({ caughtUp }) => caughtUp === number)
    this.#publish({ ...source, moving: { ...moving, handover: true } })
    let givenUpTo = 0
    for (const { chain, members } of [source, target])
      for (const { server } of members) {
        const { took } = await this.#reported(chain, server, (report) => report.took?.move === number)
        givenUpTo = took?.version ?? givenUpTo
      }
    await whenCopied()
    const moved = (other: ChainId) => ({ number, with: other })
    this.#publish(
      { ...source, slots: subtractRanges(source.slots, slots), moved: moved(target.chain), givenUpTo },
      { ...target, slots: mergeRanges([...target.slots, ...slots]), moved: moved(source.chain) },
    )
  }

  /** @throws if a server or a listener has reported a bug. */
  async close(): Promise<void> {
    for (const wire of this.#wires) wire.close()
    for (const engine of this.#engines) await engine.close()
    for (const { listeners } of this.#nodes.values())
      for (const listener of Object.values(listeners)) await listener.close()
    for (const { server } of this.#nodes.values()) await server.stop()
    if (this.#bugs.length > 0) throw this.#bugs[0]
  }

  #config(name: string): ChainConfig {
    const config = this.#configs.get(name)
    if (config === undefined) throw new Error(`there is no chain ${name}`)
    return config
  }

  /** Publishes the configurations, each with the next epoch of its chain. */
  #publish(...configs: readonly ChainConfig[]): void {
    for (const config of configs) {
      const epoch = asEpoch((this.#configs.get(config.chain)?.epoch ?? 0) + 1)
      this.#configs.set(config.chain, { ...config, epoch })
      for (const [id, { server }] of this.#nodes)
        if (!this.uninformed.has(id)) void server.learnConfig({ ...config, epoch })
    }
  }

  #reported(chain: string, id: string, isWanted: (report: ReplicaReport) => boolean): Promise<ReplicaReport> {
    return vi.waitUntil(() => {
      const report = this.#reports.get(`${chain} ${id}`)
      return report?.epoch === this.#config(chain).epoch && isWanted(report) && report
    }, WAIT_OPTIONS)
  }
}

const memberOf = (id: string, serving: boolean) => ({
  server: asServerId(id),
  incarnation: INCARNATION,
  serving,
  leaving: false,
})

/** The texts and numbers in a reply, without its structure. */
export const wordsOf = (reply: string): string[] =>
  reply.split('\r\n').filter((line) => line !== '' && !/^[$*>]/.test(line))
