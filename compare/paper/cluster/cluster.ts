/**
 * Real replicas in virtual time, where each event has a price. The papers' figures are drawn from it. The
 * same seed and the same calls give the same numbers.
 */
import { OPERATORS } from '../../../protocol/access.ts'
import type { ChainConfig, Joiner, Member } from '../../../protocol/chain-config.ts'
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import type { ReadCommand, ReadOptions, WriteCommand } from '../../../protocol/commands.ts'
import {
  asEpoch,
  asRequestId,
  asSeq,
  asServerId,
  type ChainId,
  type RequestId,
  type ServerId,
} from '../../../protocol/ids.ts'
import { Rng } from '../../../sim/kernel/rng.ts'
import { Scheduler } from '../../../sim/kernel/scheduler.ts'
import type { Costs } from '../costs.ts'
import { type Answer, ChainServer, type Packet, type Result, type Surroundings } from './chain-server.ts'

interface ClusterOptions {
  readonly seed: number
  readonly costs: Costs
  readonly servers: number
  /** Site of each server, from n1 on. Absent: there is one site. */
  readonly sites?: readonly string[]
  /** Latency between two sites, one way. */
  readonly crossSiteUs?: number
  /**
   * A client gives up a request to a dead server after this time, or as soon as the chain has a new
   * configuration.
   */
  readonly clientTimeoutUs?: number
  /**
   * Interval of the replicas' ticks. Null: ticks come only for a while after each change of a chain, which is
   * enough where nothing is lost but servers.
   */
  readonly tickUs?: number | null
}

/** The end of a request. `result` is null where its server died. */
export interface Outcome {
  readonly result: Result | null
  readonly asked: boolean
  readonly atUs: number
  readonly tookUs: number
}

/** The replica that a client asks, and the site of the client. */
interface Destination {
  readonly server: ServerId
  readonly chain: ChainId
  readonly site?: string | undefined
}

interface Pending extends Destination {
  readonly beganUs: number
  readonly done: (outcome: Outcome) => void
}

const STRONG: ReadOptions = { consistency: { type: 'strong' }, atLeast: asSeq(0) }
/** Reads what the replica knows, committed or not. */
export const WEAK: ReadOptions = { consistency: { type: 'eventual' }, atLeast: asSeq(0) }
const HOME = 'home'

export class PaperCluster implements Surroundings {
  readonly scheduler = new Scheduler()
  readonly rng: Rng
  readonly costs: Costs
  readonly servers: readonly ChainServer[]
  /** Configurations at the coordinator. Replicas and clients hear of them a moment later. */
  readonly configs = new Map<ChainId, ChainConfig>()
  /** Configurations that clients know. */
  readonly map = new Map<ChainId, ChainConfig>()
  onReport: ((chain: ChainId, report: ReplicaReport) => void) | null = null
  readonly #options: ClusterOptions
  readonly #byId: ReadonlyMap<ServerId, ChainServer>
  readonly #pending = new Map<RequestId, Pending>()
  /** Arrival of the newest message on each link. Links keep the order of messages. */
  readonly #arrivals = new Map<string, number>()
  readonly #jitter: Rng
  #requests = 0

  constructor(options: ClusterOptions) {
    this.#options = options
    this.costs = options.costs
    this.rng = new Rng(options.seed)
    this.#jitter = this.rng.fork('jitter')
    this.servers = Array.from(
      { length: options.servers },
      (_, i) => new ChainServer(asServerId(`n${i + 1}`), options.sites?.[i] ?? HOME, this),
    )
    this.#byId = new Map(this.servers.map((server) => [server.id, server]))
    const { tickUs = 50_000 } = options
    if (tickUs !== null) this.#tickEvery(tickUs)
  }

  get nowUs(): number {
    return this.scheduler.nowUs
  }

  server(id: ServerId): ChainServer {
    const server = this.#byId.get(id)
    if (server === undefined) throw new RangeError(`there is no server ${id}`)
    return server
  }

  /** Lets this much virtual time pass. */
  run(us: number): void {
    this.scheduler.runFor(us)
  }

  /**
   * Forms a new chain of these servers, head first. It serves after `run` has given its links time to be
   * made.
   */
  form(chain: ChainId, servers: readonly ChainServer[]): void {
    const members = servers.map(({ id, incarnation }): Member => {
      return { server: id, incarnation, serving: true, leaving: false }
    })
    this.publish(chain, members)
  }

  /** The manager writes the next configuration. The servers that it concerns hear of it one message later. */
  publish(chain: ChainId, members: readonly Member[], joining: Joiner | null = null): void {
    const before = this.configs.get(chain)
    const epoch = asEpoch((before?.epoch ?? 0) + 1)
    const config: ChainConfig = { chain, epoch, slots: [], members, joining }
    this.configs.set(chain, config)
    const concerned = new Set(
      [before, config].flatMap((known) =>
        [...(known?.members ?? []), ...(known?.joining ? [known.joining] : [])].map(({ server }) => server),
      ),
    )
    const tell = (event: { type: 'tick' } | { type: 'config'; config: ChainConfig }) => {
      for (const id of concerned) this.server(id).handle(chain, event, 0)
    }
    this.scheduler.after(this.costs.latencyUs, () => {
      this.map.set(chain, config)
      this.#giveUpOnTheDead(chain)
      tell({ type: 'config', config })
    })
    if (this.#options.tickUs !== null || before === undefined) return
    for (let afterUs = 300_000; afterUs < 5e6; afterUs *= 2)
      this.scheduler.after(afterUs, () => tell({ type: 'tick' }))
  }

  kill(server: ServerId): void {
    this.server(server).crash()
    for (const [request, pending] of this.#pending)
      if (pending.server === server) this.#giveUp(request, pending)
  }

  /** A client sends a read. It is strong by default. */
  read(
    to: Destination,
    command: ReadCommand,
    done: (outcome: Outcome) => void,
    options: ReadOptions = STRONG,
  ): void {
    const request = this.#begin(to, done)
    this.#reach(to, 0, () =>
      this.server(to.server).handle(to.chain, { type: 'read', request, command, options }, this.costs.readUs),
    )
  }

  /** A client sends a write. */
  write(to: Destination, command: WriteCommand, done: (outcome: Outcome) => void): void {
    const request = this.#begin(to, done)
    const bytes = command.type === 'put' ? command.value.length : 0
    const event = { type: 'write', request, owner: OPERATORS, identity: null, command } as const
    const costUs = this.costs.writeUs + bytes * this.costs.byteUs
    this.#reach(to, bytes, () => this.server(to.server).handle(to.chain, event, costUs))
  }

  // For servers.

  deliver(packet: Packet, atUs: number): void {
    const to = this.server(packet.to)
    const link = `${packet.from}>${packet.to}`
    const latencyUs = this.#latencyUs(this.server(packet.from).site, to.site)
    const arrivesUs = Math.max(atUs + latencyUs, this.#arrivals.get(link) ?? 0)
    this.#arrivals.set(link, arrivesUs)
    this.scheduler.at(arrivesUs, () => to.receive(packet))
  }

  reply(request: RequestId, answer: Answer, atUs: number): void {
    const pending = this.#pending.get(request)
    if (pending === undefined) return
    const arrivesUs = atUs + this.#latencyUs(this.server(pending.server).site, pending.site)
    this.scheduler.at(arrivesUs, () => this.#end(request, pending, answer))
  }

  report(chain: ChainId, report: ReplicaReport): void {
    this.scheduler.after(this.costs.latencyUs, () => this.onReport?.(chain, report))
  }

  #begin(to: Destination, done: (outcome: Outcome) => void): RequestId {
    const request = asRequestId(++this.#requests)
    const pending = { ...to, beganUs: this.nowUs, done }
    this.#pending.set(request, pending)
    if (!this.server(to.server).alive) this.#giveUp(request, pending)
    return request
  }

  /** The client's own network card is as fast as a server's, and has nothing else to do. */
  #reach({ site, server }: Destination, bytes: number, arrive: () => void): void {
    const { headerBytes, bytesPerUs } = this.costs
    const latencyUs = this.#latencyUs(site, this.server(server).site)
    this.scheduler.after(latencyUs + (headerBytes + bytes) / bytesPerUs, arrive)
  }

  /** Clients hear that a chain has changed, and give up requests to its dead members. */
  #giveUpOnTheDead(chain: ChainId): void {
    for (const [request, pending] of this.#pending)
      if (pending.chain === chain && !this.server(pending.server).alive) this.#end(request, pending)
  }

  #giveUp(request: RequestId, pending: Pending): void {
    this.scheduler.after(this.#options.clientTimeoutUs ?? 1_000_000, () => this.#end(request, pending))
  }

  #end(request: RequestId, { beganUs, done }: Pending, answer: Answer | null = null): void {
    if (!this.#pending.delete(request)) return
    const atUs = this.nowUs
    done({ result: answer?.result ?? null, asked: answer?.asked ?? false, atUs, tookUs: atUs - beganUs })
  }

  #latencyUs(from = HOME, to = HOME): number {
    const { latencyUs, jitter } = this.costs
    const us = from === to ? latencyUs : (this.#options.crossSiteUs ?? latencyUs)
    return jitter === 0 ? us : us * (1 + jitter * (2 * this.#jitter.fraction() - 1))
  }

  #tickEvery(us: number): void {
    this.scheduler.after(us, () => {
      for (const server of this.servers) server.tick()
      this.#tickEvery(us)
    })
  }
}
