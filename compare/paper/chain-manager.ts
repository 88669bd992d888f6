import type { Member } from '../../protocol/chain-config.ts'
import { tailOf } from '../../protocol/chain-config.ts'
import type { ReplicaReport } from '../../protocol/cluster.ts'
import type { ChainId, ServerId } from '../../protocol/ids.ts'
import type { PaperCluster } from './cluster/cluster.ts'

/**
 * The manager's part in a failure, by the rules of the chain (ARCHITECTURE §4). It drops a dead server once
 * the failure is noticed, and lets a server join at the tail. It appends the joiner when that has caught up,
 * and marks it as serving after the handoff.
 */
export class ChainManager {
  readonly #cluster: PaperCluster
  /** Servers that will join each chain next, in order. */
  readonly #waiting = new Map<ChainId, ServerId[]>()

  constructor(cluster: PaperCluster) {
    this.#cluster = cluster
    cluster.onReport = (chain, report) => this.#onReport(chain, report)
  }

  /** The session of this server has ended, so its chain drops it. */
  evict(chain: ChainId, server: ServerId): void {
    const config = this.#cluster.configs.get(chain)
    if (config === undefined) return
    const members = config.members.filter((member) => member.server !== server)
    const joining = config.joining?.server === server ? null : config.joining
    this.#cluster.publish(chain, members, joining)
    this.#next(chain)
  }

  /** Lets this server, which is alive and empty, become a member. */
  join(chain: ChainId, server: ServerId): void {
    this.#waiting.set(chain, [...(this.#waiting.get(chain) ?? []), server])
    this.#next(chain)
  }

  #next(chain: ChainId): void {
    const config = this.#cluster.configs.get(chain)
    const waiting = this.#waiting.get(chain)
    if (config === undefined || waiting === undefined || config.joining !== null) return
    if (config.members.some((member) => !member.serving || waiting[0] === member.server)) return
    const server = waiting.shift()
    if (server === undefined) return
    const { incarnation } = this.#cluster.server(server)
    this.#cluster.publish(chain, config.members, { server, incarnation })
  }

  #onReport(chain: ChainId, report: ReplicaReport): void {
    const config = this.#cluster.configs.get(chain)
    // It speaks of another epoch, so it is void (trap 14)
    if (config === undefined || report.epoch !== config.epoch) return
    const { server, incarnation } = report
    if (report.state === 'synced' && config.joining?.server === server) {
      const member: Member = { server, incarnation, serving: false, leaving: false }
      this.#cluster.publish(chain, [...config.members, member])
    } else if (report.state === 'serving' && tailOf(config)?.server === server) {
      const members = config.members.map((member) =>
        member.server === server ? { ...member, serving: true } : member,
      )
      this.#cluster.publish(chain, members)
      this.#next(chain)
    }
  }
}
