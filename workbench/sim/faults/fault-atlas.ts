/**
 * Decides whose files may be damaged, like TigerBeetle's fault atlas. Catenary guarantees to survive one
 * damaged server at a time. So a second server may be damaged only when the first is repaired and serves
 * again, or when no chain relies on the first. The exception: values may be damaged at several servers at
 * once, if their chains repair single rows.
 *
 * The guarantee is suspended while a single member takes writes (docs/using/GUARANTEES.md), so the atlas never
 * damages such a member. If a damaged member later becomes the only one, the run cannot be checked. A lone
 * member takes no writes, so it may lose its files.
 */
import {
  type ChainConfig,
  findMember,
  lastMembersOf,
  servingMembers,
} from '../../../protocol/chain-config.ts'
import type { ChainId, Key } from '../../../protocol/ids.ts'
import type { ReplicationProtocolName } from '../../../protocol/replication.ts'
import type { RowDamageKind } from '../server/damageable-store.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'

interface AtlasCluster {
  readonly chains: readonly ChainId[]
  readonly servers: readonly SimDataServer[]
  readonly shape: { readonly replication: ReplicationProtocolName }
  readonly observer: { onWiped(server: string): void }
  config(chain: string): ChainConfig | null
}

/** Ends a run in which the only member of a chain may have lost acknowledged writes. */
export class GuaranteeSuspended extends Error {}

/** Whether this server alone is known to hold all acknowledged writes of the chain (see `lastMembersOf`). */
export function isOnlyLastMember(config: ChainConfig, server: SimDataServer): boolean {
  const lastMembers = lastMembersOf(config)
  return lastMembers.length === 1 && lastMembers[0] === server.id
}

export class FaultAtlas {
  /** Why the guarantee is suspended, or null while it holds. */
  suspension: string | null = null
  readonly #cluster: AtlasCluster
  /** The servers that have lost files, each with the chains that it has not joined again since. */
  readonly #chainsToRejoin = new Map<SimDataServer, Set<ChainId>>()
  /** Maps each key that a store has skipped in its scans to the latest time at which it was missing. */
  readonly #missingUntilUs = new Map<Key, number>()

  constructor(cluster: AtlasCluster) {
    this.#cluster = cluster
  }

  /** Notes that scans may leave out this key until `untilUs`. */
  onRowMissing(key: Key, untilUs: number): void {
    this.#missingUntilUs.set(key, untilUs)
  }

  /**
   * Whether a scan that began at `sinceUs` may lack this key. Checksums cannot detect a missing row
   * (docs/using/GUARANTEES.md).
   */
  wasMissingSince(key: Key, sinceUs: number): boolean {
    const untilUs = this.#missingUntilUs.get(key)
    return untilUs !== undefined && untilUs >= sinceUs
  }

  /** Whether every chain repairs this kind of damage without a rebuild of its member. */
  isRepairedInPlace(kind: RowDamageKind | null): boolean {
    return (kind === 'item' || kind === 'session') && this.#hasChains
  }

  get #hasChains(): boolean {
    const { replication } = this.#cluster.shape
    return replication === 'craq' || replication === 'chain'
  }

  /**
   * Whether the files of this server may be damaged now.
   *
   * @param kind - the kind of damage to a row, or null if whole files are to be damaged.
   */
  mayDamage(server: SimDataServer, kind: RowDamageKind | null = null): boolean {
    const { chains, servers } = this.#cluster
    const ignoresValues = this.isRepairedInPlace(kind)
    return chains.every((chain) => {
      const config = this.#cluster.config(chain)
      if (config === null || isOnlyLastMember(config, server)) return false
      // No member could repair a lone member's row. And only the observer of chains can follow a lost entry.
      if (config.lone?.server === server.id && (kind !== null || !this.#hasChains)) return false
      const isReliedOn = ({ id }: SimDataServer) =>
        lastMembersOf(config).includes(id) || findMember(config, id) !== null || config.joining?.server === id
      return !servers.some(
        (other) => other !== server && isReliedOn(other) && this.isDamaged(other, chain, { ignoresValues }),
      )
    })
  }

  /**
   * Whether a server's data of a chain is damaged, whether or not the server knows it.
   *
   * @param options.ignoresValues - if true, damaged values do not count, because they are repaired in place.
   */
  isDamaged(server: SimDataServer, chain: ChainId, { ignoresValues = false } = {}): boolean {
    const store = server.stores.get(chain)
    // A crash would undo a repair that is not flushed, so such a repair counts as a damaged value.
    const damage = store?.damage ?? (store?.hasUnflushedRepairs ? 'item' : null)
    const hasDamagedRow = damage !== null && !(ignoresValues && damage === 'item')
    return (
      hasDamagedRow ||
      this.#chainsToRejoin.get(server)?.has(chain) === true ||
      server.damage.marks().has(chain)
    )
  }

  /** Notes that a server that is down has lost some of its files, or was given old copies of them. */
  onFilesLost(server: SimDataServer): void {
    this.#chainsToRejoin.set(server, new Set(this.#cluster.chains))
    this.#cluster.observer.onWiped(server.name)
  }

  /** Notes which servers have rejoined their chains, and sets `suspension`. Call it after each step. */
  update(): void {
    for (const [server, chains] of this.#chainsToRejoin) {
      for (const chain of chains) {
        const config = this.#cluster.config(chain)
        if (config === null) continue
        const member = findMember(config, server.id)
        const isServing = member?.serving && member.incarnation === server.server?.replicas.incarnation
        if (isServing && servingMembers(config).length > 1) chains.delete(chain)
        else if (isOnlyLastMember(config, server))
          this.suspension ??= `${server.name} has lost files, and is the only last member of ${chain}`
      }
      if (chains.size === 0) this.#chainsToRejoin.delete(server)
    }
  }
}
