/**
 * A simulated server for the papers' figures. It hosts replicas of one or many chains. They run only the
 * protocol code, without the rest of a real server.
 */
import type { ReplicaEvent } from '../../chain/events.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { ReplicaReport } from '../../protocol/cluster.ts'
import { asServerId, type ChainId, type RequestId, type ServerId } from '../../protocol/ids.ts'
import type { Network } from '../../sim/kernel/network.ts'
import type { SimProcess } from '../../sim/kernel/process.ts'
import { SimTransport } from '../../sim/kernel/transport.ts'
import { BareReplica } from '../../sim/server/bare-replica.ts'
import type { Costs } from './costs.ts'
import { type Answer, LISTENER, type Packet } from './packets.ts'

/** The parts of the simulation that a server uses. */
interface Surroundings {
  readonly network: Network
  readonly costs: Costs
  /** Interval of the ticks, or null if the server does not tick by itself. */
  readonly tickUs: number | null
  readonly manager: { hear(chain: ChainId, report: ReplicaReport): void }
}

/**
 * The replicas of a server share its CPU and its network card. `pricesOf` gives each message's cost for both.
 */
export class PricedServer {
  readonly id: ServerId
  readonly process: SimProcess
  readonly world: Surroundings
  transport: SimTransport | null = null
  readonly #hosted = new Map<ChainId, PricedReplica>()

  constructor(process: SimProcess, world: Surroundings) {
    this.id = asServerId(process.name)
    this.process = process
    this.world = world
    this.start()
  }

  /** Starts a new incarnation of the server, with an empty disk. */
  start(): void {
    const { process } = this
    const { network, tickUs } = this.world
    const onPayload = (from: string, payload: unknown) =>
      this.hosted((payload as Packet).chain).take(payload as Packet, from)
    process.start(() => {
      this.#hosted.clear()
      const events = { onPayload, onDown: () => {} } // as in the papers, a broken connection is not reported
      this.transport = new SimTransport({ network, process, listener: LISTENER, listens: true, events })
      if (tickUs === null) return
      process.timers.every(tickUs / 1000, () => {
        for (const chain of this.#hosted.keys()) this.tell(chain, { type: 'tick' })
      })
    })
  }

  /**
   * Delivers an event other than a message to a replica. The event is queued behind the server's earlier
   * work, and takes no simulated CPU time.
   */
  tell(chain: ChainId, event: ReplicaEvent): void {
    this.process.run(() => this.hosted(chain).take({ chain, event, weight: 1 }, this.id))
  }

  /** Returns this server's replica of a chain, and creates it if necessary. */
  hosted(chain: ChainId): PricedReplica {
    const hosted = this.#hosted.get(chain) ?? new PricedReplica(chain, this)
    if (hosted.up) return hosted
    this.#hosted.set(chain, hosted)
    hosted.start(this.process.incarnation)
    return hosted
  }
}

/**
 * A replica in the simulation. Its event handling, disk syncs and messages take simulated time on its server.
 */
class PricedReplica extends BareReplica<MemoryStore> {
  readonly #chain: ChainId
  readonly #server: PricedServer
  /** The client that waits for each request. */
  readonly #clients = new Map<RequestId, string>()
  /** The packet that is being handled. */
  #packet: Packet | null = null
  /** Messages to send when the current batch of events (one iteration of the event loop) has been handled. */
  readonly #outgoing: { readonly to: string; readonly payload: Packet | Answer }[] = []
  #eventsInIteration = 0
  #isGathering = false
  #isSyncing = false

  constructor(chain: ChainId, server: PricedServer) {
    super({ chain, self: server.id, store: new MemoryStore() })
    this.#chain = chain
    this.#server = server
  }

  protected get clock() {
    const nowMs = this.#server.process.nowMs()
    return { nowMs, wallMs: nowMs }
  }

  take(packet: Packet, from: string): void {
    if ('request' in packet.event) this.#clients.set(packet.event.request, from)
    this.tellTime()
    this.#packet = packet
    this.handle(packet.event)
    this.#packet = null
    if (++this.#eventsInIteration >= this.#server.world.costs.eventsPerIteration) this.endIteration()
    else if (!this.#isGathering) this.#nextIteration()
  }

  /**
   * Ends the current batch of events (one iteration of the event loop), unless it is empty. The next batch
   * consists of the events that are in the server's queue now.
   */
  #nextIteration(): void {
    this.#isGathering = this.#eventsInIteration > 0
    if (!this.#isGathering) return
    this.endIteration()
    this.#server.process.run(() => this.#nextIteration())
  }

  override endIteration(): void {
    this.#eventsInIteration = 0
    if (!this.#isSyncing) this.#sync()
    super.endIteration()
    for (const { to, payload } of this.#outgoing.splice(0))
      this.#server.transport?.send(to, payload, 'result' in payload)
  }

  /**
   * Syncs the log to the simulated disk. Only one sync runs at a time. Records that are logged meanwhile are
   * covered together by the next sync (group commit).
   */
  #sync(): void {
    const { process, world } = this.#server
    const upTo = this.log.lastPosition
    const durable = this.log.durableEvent(upTo)
    if (durable === null) return
    const onSynced = () => {
      this.#isSyncing = false
      this.log.onSynced(upTo)
      this.log.dropBefore(upTo + 1) // safe: a restarted server never reads its old log
      if (world.costs.syncUs === 0) this.handle(durable)
      else this.#server.tell(this.#chain, durable)
    }
    this.#isSyncing = true
    if (world.costs.syncUs === 0) onSynced()
    else process.timers.after(world.costs.syncUs / 1000, onSynced)
  }

  send(to: ServerId, message: ChainMessage): void {
    const event = { type: 'message', from: this.id, message } as const
    this.#outgoing.push({ to, payload: { chain: this.#chain, event, weight: this.#weightOf(message) } })
  }

  #weightOf({ type }: ChainMessage): number {
    if (this.#server.world.costs.queries === 'shared') return 1
    if (type === 'version-query') return Math.max(1, this.replica?.query?.reads.length ?? 1)
    return type === 'version-reply' ? (this.#packet?.weight ?? 1) : 1
  }

  reply(request: RequestId, result: Answer['result']): void {
    const asked = this.#packet?.event.type !== 'read'
    this.#outgoing.push({ to: this.#clients.get(request) ?? '', payload: { request, result, asked } })
    this.#clients.delete(request)
  }

  report(report: ReplicaReport): void {
    this.#server.world.manager.hear(this.#chain, report)
  }

  override flushStore(): void {
    this.#server.process.timers.after(0, () => this.#server.tell(this.#chain, { type: 'store-flushed' }))
  }

  note(): void {}
}
