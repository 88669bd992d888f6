/**
 * Decides whose files may be damaged, like TigerBeetle's fault atlas. The store promises to survive one damaged
 * server at a time. So the next one's turn comes when the last one serves again and is whole, or when no chain
 * relies on it any more. Only values may be damaged at several servers at once, if their chains repair single
 * rows.
 *
 * A member that goes on alone suspends the promise (docs/using/GUARANTEES.md). The atlas damages no such member. But a
 * member may go on alone after it was damaged, and then nothing more can be checked.
 */
import {
  type ChainConfig,
  findMember,
  lastMembersOf,
  servingMembers,
} from '../../../protocol/chain-config.ts'
import type { ChainId, Key } from '../../../protocol/ids.ts'
import type { RowDamageKind } from '../server/damageable-store.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'

interface AtlasCluster {
  readonly chains: readonly ChainId[]
  readonly servers: readonly SimDataServer[]
  readonly shape: { readonly replication: string }
  readonly observer: { wiped(server: string): void }
  config(chain: string): ChainConfig | null
}

/** Thrown out of a run when a member goes on alone whose files may lack acknowledged writes. */
export class PromiseSuspended extends Error {}

export class FaultAtlas {
  /** Why the promise is suspended, or null while it holds. */
  suspension: string | null = null
  readonly #cluster: AtlasCluster
  /** The servers that have lost files, each with the chains that it has not joined again since. */
  readonly #lacking = new Map<SimDataServer, Set<ChainId>>()
  /** The keys that some store has left out of its ranges, each with the time by which that had ended. */
  readonly #missingUntilUs = new Map<Key, number>()

  constructor(cluster: AtlasCluster) {
    this.#cluster = cluster
  }

  onRowMissing(key: Key, untilUs: number): void {
    this.#missingUntilUs.set(key, untilUs)
  }

  /** Whether a scan that began then may lack this key. No checksum shows a missing row (docs/using/GUARANTEES.md). */
  wasMissingSince(key: Key, sinceUs: number): boolean {
    return (this.#missingUntilUs.get(key) ?? -1) >= sinceUs
  }

  /** Whether every chain repairs this kind of damage without a rebuild of its member. */
  isRepairedAlone(kind: RowDamageKind | null): boolean {
    const { shape } = this.#cluster
    const isChain = shape.replication === 'craq' || shape.replication === 'chain'
    return (kind === 'item' || kind === 'session') && isChain
  }

  /**
   * Whether the files of this server may be damaged now. @param kind - null unless a row is to be damaged.
   */
  mayDamage(server: SimDataServer, kind: RowDamageKind | null = null): boolean {
    const { chains, servers } = this.#cluster
    const ignoresValues = this.isRepairedAlone(kind)
    return chains.every((chain) => {
      const config = this.#cluster.config(chain)
      if (config === null || lastMembersOf(config).join() === server.id) return false
      const isReliedOn = ({ id }: SimDataServer) =>
        lastMembersOf(config).includes(id) || findMember(config, id) !== null || config.joining?.server === id
      return !servers.some(
        (other) => other !== server && isReliedOn(other) && this.isDamaged(other, chain, ignoresValues),
      )
    })
  }

  /** Whether a server's data of a chain is damaged, whether or not the server knows it. */
  isDamaged(server: SimDataServer, chain: ChainId, ignoresValues = false): boolean {
    const store = server.stores.get(chain)
    const damage = store?.damage ?? (store?.hasUnflushedRepairs ? 'item' : null)
    const hasDamagedRow = damage !== null && !(ignoresValues && damage === 'item')
    return hasDamagedRow || this.#lacking.get(server)?.has(chain) === true || server.damage.marks().has(chain)
  }

  /** Notes that a server that is down has lost some of its files, or has got old ones. */
  onFilesLost(server: SimDataServer): void {
    this.#lacking.set(server, new Set(this.#cluster.chains))
    this.#cluster.observer.wiped(server.name)
  }

  /** Follows the configurations. Call it after each step of a process. */
  look(): void {
    for (const [server, chains] of this.#lacking) {
      for (const chain of chains) {
        const config = this.#cluster.config(chain)
        if (config === null) continue
        const member = findMember(config, server.id)
        const isRunning = member?.serving && member.incarnation === server.server?.replicas.incarnation
        if (isRunning && servingMembers(config).length > 1) chains.delete(chain)
        else if (lastMembersOf(config).join() === server.id)
          this.suspension ??= `${server.name} has lost files, and is the only last member of ${chain}`
      }
      if (chains.size === 0) this.#lacking.delete(server)
    }
  }
}
