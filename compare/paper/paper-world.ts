/**
 * A simulated world in which each message has a cost. The papers' figures are measured in it. It has no
 * coordinators: the code of each figure forms and changes its chains.
 */
import type { ReplicaEvent } from '../../chain/events.ts'
import { OPERATORS } from '../../protocol/access.ts'
import type { ReadCommand, ReadOptions, WriteCommand } from '../../protocol/commands.ts'
import { asRequestId, asSeq, type ChainId, type RequestId, type ServerId } from '../../protocol/ids.ts'
import { LAN } from '../../sim/kernel/network-model.ts'
import type { SimProcess } from '../../sim/kernel/process.ts'
import { Rng } from '../../sim/kernel/rng.ts'
import { SimTransport } from '../../sim/kernel/transport.ts'
import { World } from '../../sim/kernel/world.ts'
import { ChainManager } from './chain-manager.ts'
import type { Costs } from './costs.ts'
import { type Answer, LISTENER, type Packet, pricesOf } from './packets.ts'
import { PricedServer } from './priced-server.ts'

interface PaperWorldOptions {
  readonly seed: number
  readonly costs: Costs
  readonly servers: number
  /**
   * A client gives up a request to a dead server after this time, or as soon as the chain has a new
   * configuration.
   */
  readonly clientTimeoutUs?: number
  /**
   * Interval of the timer events (ticks) that replicas receive. If null, replicas get ticks only for a while
   * after each change of a chain. That is enough if servers fail but no messages are lost.
   */
  readonly tickUs?: number | null
}

/** The replica that a client asks. */
interface Destination {
  readonly server: ServerId
  readonly chain: ChainId
}

/** Called when a request completes. The answer is null if the server has died. */
export type Done = (answer: Omit<Answer, 'request'> | null) => void

const STRONG: ReadOptions = { consistency: { type: 'strong' }, atLeast: asSeq(0) }
/** Options for an eventually consistent read, which may return an uncommitted version. */
export const WEAK: ReadOptions = { consistency: { type: 'eventual' }, atLeast: asSeq(0) }

export class PaperWorld extends World {
  readonly costs: Costs
  readonly tickUs: number | null
  readonly servers: readonly PricedServer[]
  readonly manager = new ChainManager(this)
  readonly #clientTimeoutUs: number
  readonly #pending = new Map<RequestId, Destination & { readonly done: Done }>()
  /**
   * Readers and writers run on separate machines, so that a read never queues behind a large write in the
   * network card.
   */
  readonly #readers = this.#client('readers')
  readonly #writers = this.#client('writers')
  #requests = 0

  constructor({ seed, costs, servers, clientTimeoutUs = 1e6, tickUs = 50_000 }: PaperWorldOptions) {
    const latencyUs = [costs.latencyUs * (1 - costs.jitter), costs.latencyUs * (1 + costs.jitter)] as const
    const network = { ...LAN, latencyUs, slowShare: 0, prices: pricesOf(costs) }
    super({ rng: new Rng(seed), network })
    this.costs = costs
    this.tickUs = tickUs
    this.#clientTimeoutUs = clientTimeoutUs
    this.servers = Array.from(
      { length: servers },
      (_, i) => new PricedServer(this.addProcess(`n${i + 1}`), this),
    )
  }

  server(id: ServerId): PricedServer {
    const server = this.servers[Number(id.slice(1)) - 1]
    if (server === undefined) throw new RangeError(`there is no server ${id}`)
    return server
  }

  /** A client sends a read. It is strong by default. */
  read(to: Destination, command: ReadCommand, done: Done, options = STRONG): void {
    this.#ask(
      this.#readers,
      to,
      { type: 'read', request: asRequestId(++this.#requests), command, options },
      done,
    )
  }

  /** A client sends a write. */
  write(to: Destination, command: WriteCommand, done: Done): void {
    const request = asRequestId(++this.#requests)
    this.#ask(this.#writers, to, { type: 'write', request, owner: OPERATORS, identity: null, command }, done)
  }

  kill(server: ServerId): void {
    this.server(server).process.crash()
    for (const [request, pending] of this.#pending) if (pending.server === server) this.#giveUpLater(request)
  }

  /**
   * Makes the clients abandon their requests to dead members, once they know the chain's new configuration.
   */
  giveUpOnTheDead(chain: ChainId): void {
    for (const [request, pending] of this.#pending)
      if (pending.chain === chain && !this.process(pending.server)?.alive) this.#end(request, null)
  }

  protected override onBug(_: SimProcess, error: unknown): void {
    throw error
  }

  #client(name: string): SimTransport {
    const process = this.addProcess(name)
    process.start(() => {})
    const events = {
      onPayload: (_: string, answer: Answer) => this.#end(answer.request, answer),
      onDown: () => {},
    }
    return new SimTransport({ network: this.network, process, listener: LISTENER, listens: false, events })
  }

  #ask(
    client: SimTransport,
    to: Destination,
    event: ReplicaEvent & { request: RequestId },
    done: Done,
  ): void {
    const { server, chain } = to
    this.#pending.set(event.request, { server, chain, done })
    if (this.process(server)?.alive) client.send(server, { chain, event, weight: 1 } satisfies Packet)
    else this.#giveUpLater(event.request)
  }

  #giveUpLater(request: RequestId): void {
    this.scheduler.after(this.#clientTimeoutUs, () => this.#end(request, null))
  }

  #end(request: RequestId, answer: Answer | null): void {
    const pending = this.#pending.get(request)
    this.#pending.delete(request)
    pending?.done(answer)
  }
}
