import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { Entry } from '../../protocol/entry.ts'
import type { ChainId } from '../../protocol/ids.ts'
import type { InvariantName } from '../../protocol/invariants.ts'
import type { ReplicaHostFactory } from '../../server/data/hosting/host-options.ts'
import type { SimProcess } from './kernel/process.ts'
import { CommittedLog } from './observer/committed-log.ts'
import { assertInvariant } from './rules/violation.ts'
import type { SimDataServer } from './server/sim-data-server.ts'

/** Returns the factory of a simulated server's replica hosts. It is called at each start of the server. */
export type SimReplicaHostFactory = (process: SimProcess) => ReplicaHostFactory

/**
 * Observes the replica groups of a cluster that runs a protocol other than chain replication. It reports
 * their configurations. It checks that all replicas apply the same log with the same results, and that no
 * write takes effect twice.
 */
export abstract class ReplicaGroupObserver {
  /** All servers of the cluster, also those that are added later. */
  protected readonly servers: readonly SimDataServer[]
  protected readonly logs: ReadonlyMap<ChainId, CommittedLog>
  /** The name of the invariant to report if two replicas have applied different entries. */
  protected abstract readonly agreementInvariant: InvariantName
  /** False if clocks may drift beyond their bound, so that leases promise nothing. */
  protected readonly leasesHold: boolean

  constructor(
    servers: readonly SimDataServer[],
    chains: readonly ChainId[],
    { leasesHold = true }: { readonly leasesHold?: boolean } = {},
  ) {
    this.leasesHold = leasesHold
    this.servers = servers
    this.logs = new Map(chains.map((chain) => [chain, new CommittedLog(chain)]))
  }

  /** The entries that a group has committed and applied so far. */
  committed(chain: string): CommittedLog {
    const log = this.logs.get(chain as ChainId)
    if (log === undefined) throw new RangeError(`there is no replica group named ${chain}`)
    return log
  }

  /** Called when a replica applies an entry. The replica may have applied the same entry before. */
  readonly onCommitted = (server: SimDataServer, chain: ChainId, entry: Entry): void => {
    if (this.maySkipWrites(server, chain)) return
    const log = this.committed(chain)
    if (entry.seq === log.last + 1) {
      this.checkFirstCommit(server, chain, entry)
      return log.push(entry, server.name)
    }
    assertInvariant(
      this.agreementInvariant,
      entry.seq <= log.last && log.isSame(entry),
      server.name,
      () =>
        `commits ${entry.epoch}/${entry.seq} of ${chain}, which does not match the committed log (up to ${log.last})`,
    )
  }

  /**
   * Whether a replica's store may get entries without some of their writes, because a snapshot brings those.
   * `checkWholeState` compares that store later.
   */
  protected maySkipWrites(_server: SimDataServer, _chain: ChainId): boolean {
    return false
  }

  /** Called when an entry is committed for the first time, by any replica. */
  protected checkFirstCommit(_server: SimDataServer, _chain: ChainId, _entry: Entry): void {}

  /**
   * Called after the process with this name has handled an event. A name that is not a data server's is
   * ignored.
   */
  checkAfterEvent(_name: string): void {}

  /** Checks the whole state again, which is slow. */
  abstract checkWholeState(): void

  /** The configuration as the members see it, or null to use the one that the coordinators have committed. */
  config(_chain: ChainId): ChainConfig | null {
    return null
  }

  /**
   * Whether all members serve, and no membership change is in progress.
   *
   * @param committedConfig - the configuration that the coordinators have committed.
   * @param wanted - the number of members that the group should have.
   */
  abstract isWhole(chain: ChainId, committedConfig: ChainConfig | null, wanted: number): boolean

  describe(): string[] {
    return this.servers.flatMap((server) =>
      [...this.logs.keys()].map(
        (chain) => `${server.name} ${chain}: ${this.describeReplica(server, chain) ?? 'no replica'}`,
      ),
    )
  }

  /** Describes the state of a replica for the report of a failure. Returns null if the server has none. */
  protected abstract describeReplica(server: SimDataServer, chain: ChainId): string | null
}

/**
 * Whether a configuration has the wanted number of members, all of them serve, and no change is in progress.
 */
export function isReplicaGroupWhole(
  config: ChainConfig | null,
  wanted: number,
  replicaAt: (server: string) => { readonly serving: boolean; readonly incarnation: number } | null,
): boolean {
  if (config === null || config.joining !== null || config.members.length < wanted) return false
  return config.members.every(({ server, incarnation, serving, leaving }) => {
    const replica = replicaAt(server)
    return serving && !leaving && replica?.serving === true && replica.incarnation === incarnation
  })
}
