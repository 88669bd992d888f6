import type { ReplicaEvent } from '../../chain/events.ts'
import { type ChainConfig, type Joiner, type Member, tailOf } from '../../protocol/chain-config.ts'
import type { ReplicaReport } from '../../protocol/cluster.ts'
import { asEpoch, asIncarnation, type ChainId, type ServerId } from '../../protocol/ids.ts'
import type { Scheduler } from '../../sim/kernel/scheduler.ts'
import type { PricedServer } from './priced-server.ts'

/** The parts of the simulation that the chain manager uses. */
interface Surroundings extends Pick<PricedServer['world'], 'costs' | 'tickUs'> {
  readonly scheduler: Scheduler
  server(id: ServerId): PricedServer
  giveUpOnTheDead(chain: ChainId): void
}

/**
 * A simple chain manager for the simulations of the papers' figures. They call its methods directly. It
 * follows the rules of the real manager (ARCHITECTURE §4):
 * - It removes a dead server from its chain.
 * - It appends a joining server as the new tail once that server has copied the data.
 * - It marks the new tail as serving after the old tail has handed its role over.
 *
 * Each message to or from the manager takes one network delay.
 */
export class ChainManager {
  /** Configurations that the manager has written. */
  readonly configs = new Map<ChainId, ChainConfig>()
  /** Configurations that replicas and clients have received. */
  readonly map = new Map<ChainId, ChainConfig>()
  readonly #world: Surroundings
  /** Servers that will join each chain next, in order. */
  readonly #waiting = new Map<ChainId, ServerId[]>()

  constructor(world: Surroundings) {
    this.#world = world
  }

  /** Forms a new chain of these servers, head first. The chain serves as soon as its replicas are linked. */
  form(chain: ChainId, servers: readonly PricedServer[]): void {
    this.#publish(
      chain,
      servers.map((server) => ({ ...incarnationOf(server), serving: true, leaving: false })),
    )
  }

  /** Removes a server from a chain, because its death has been noticed. */
  evict(chain: ChainId, server: ServerId): void {
    const config = this.configs.get(chain)
    if (config === undefined) return
    const members = config.members.filter((member) => member.server !== server)
    const joining = config.joining?.server === server ? null : config.joining
    this.#publish(chain, members, joining)
    this.#next(chain)
  }

  /** Adds a server to a chain. The server is running, but has no data yet. */
  join(chain: ChainId, server: ServerId): void {
    this.#waiting.set(chain, [...(this.#waiting.get(chain) ?? []), server])
    this.#next(chain)
  }

  hear(chain: ChainId, report: ReplicaReport): void {
    this.#world.scheduler.after(this.#world.costs.latencyUs, () => this.#onReport(chain, report))
  }

  #next(chain: ChainId): void {
    const config = this.configs.get(chain)
    const waiting = this.#waiting.get(chain)
    if (config === undefined || waiting === undefined || config.joining !== null) return
    if (config.members.some((member) => !member.serving || waiting[0] === member.server)) return
    const server = waiting.shift()
    if (server === undefined) return
    this.#publish(chain, config.members, incarnationOf(this.#world.server(server)))
  }

  #onReport(chain: ChainId, report: ReplicaReport): void {
    const config = this.configs.get(chain)
    // Ignore a report about another epoch. An old "caught up" report must not count for the current
    // configuration (docs/PROTOCOL.md, trap 14).
    if (config === undefined || report.epoch !== config.epoch) return
    const { server, incarnation } = report
    if (report.state === 'synced' && config.joining?.server === server) {
      const member: Member = { server, incarnation, serving: false, leaving: false }
      this.#publish(chain, [...config.members, member])
    } else if (report.state === 'serving' && tailOf(config)?.server === server) {
      const members = config.members.map((member) =>
        member.server === server ? { ...member, serving: true } : member,
      )
      this.#publish(chain, members)
      this.#next(chain)
    }
  }

  #publish(chain: ChainId, members: readonly Member[], joining: Joiner | null = null): void {
    const { scheduler, costs, tickUs } = this.#world
    const before = this.configs.get(chain)
    const config: ChainConfig = {
      chain,
      epoch: asEpoch((before?.epoch ?? 0) + 1),
      slots: [],
      members,
      joining,
    }
    this.configs.set(chain, config)
    const named = [...(before?.members ?? []), before?.joining, ...members, joining]
    const concerned = new Set(named.flatMap((one) => one?.server ?? []))
    const tell = (event: ReplicaEvent) => {
      for (const id of concerned) this.#world.server(id).tell(chain, event)
    }
    scheduler.after(costs.latencyUs, () => {
      this.map.set(chain, config)
      this.#world.giveUpOnTheDead(chain)
      tell({ type: 'config', config })
    })
    if (tickUs !== null || before === undefined) return
    for (let afterUs = 300_000; afterUs < 5e6; afterUs *= 2)
      scheduler.after(afterUs, () => tell({ type: 'tick' }))
  }
}

const incarnationOf = ({ id, process }: PricedServer): Joiner => ({
  server: id,
  incarnation: asIncarnation(process.incarnation),
})
