import type { ChainConfig } from '../protocol/chain-config.ts'
import type { Entry } from '../protocol/entry.ts'
import type { ChainId } from '../protocol/ids.ts'
import type { InvariantName } from '../protocol/invariants.ts'
import type { MakeHost } from '../server/hosting/replica-host.ts'
import type { SimProcess } from './kernel/process.ts'
import { CommittedLog } from './observer/committed-log.ts'
import { must } from './rules/violation.ts'
import type { SimDataServer } from './server/sim-data-server.ts'

/** Makes what keeps the copies alike, for one incarnation of a process. */
export type MakeSimHost = (process: SimProcess) => MakeHost

/**
 * The groups of a cluster where something else than a chain keeps the copies alike. It describes
 * them. It checks that all copies make the same of the same log, and that nothing takes effect
 * twice.
 */
export abstract class CopyGroups {
  /** All servers of the cluster, also those that are added later. */
  protected readonly servers: readonly SimDataServer[]
  protected readonly logs: ReadonlyMap<ChainId, CommittedLog>
  /** The promise that is broken where two copies differ. */
  protected abstract readonly sameness: InvariantName

  constructor(servers: readonly SimDataServer[], chains: readonly ChainId[]) {
    this.servers = servers
    this.logs = new Map(chains.map((chain) => [chain, new CommittedLog(chain)]))
  }

  /** The entries that a group has committed and applied so far. */
  committed(chain: string): CommittedLog {
    const log = this.logs.get(chain as ChainId)
    if (log === undefined) throw new RangeError(`no copies are called ${chain}`)
    return log
  }

  /** A copy applies an entry, perhaps not for the first time. */
  readonly onCommitted = (server: SimDataServer, chain: ChainId, entry: Entry): void => {
    const log = this.committed(chain)
    if (entry.seq === log.last + 1) {
      this.checkNext(server, chain, entry)
      return log.push(entry, server.name)
    }
    must(
      this.sameness,
      entry.seq <= log.last && log.isSame(entry),
      server.name,
      () =>
        `commits ${entry.epoch}/${entry.seq} of ${chain}; committed was something else, up to ${log.last}`,
    )
  }

  /** Called when the first copy commits an entry. */
  protected checkNext(_server: SimDataServer, _chain: ChainId, _entry: Entry): void {}

  /** Called after each event of a process. Names of other processes are ignored. */
  look(_name: string): void {}

  /** Looks at everything once more, which is slow. */
  abstract check(): void

  /**
   * The configuration as the members see it; null where the one counts that the coordinators have committed.
   */
  config(_chain: ChainId): ChainConfig | null {
    return null
  }

  /**
   * Whether all members serve, and nothing is under way.
   *
   * @param formed - the configuration that the coordinators have committed.
   */
  abstract isWhole(chain: ChainId, formed: ChainConfig | null, wanted: number): boolean

  describe(): string[] {
    return this.servers.flatMap((server) =>
      [...this.logs.keys()].map(
        (chain) => `${server.name} ${chain}: ${this.describeCopy(server, chain) ?? 'no part in it'}`,
      ),
    )
  }

  protected abstract describeCopy(server: SimDataServer, chain: ChainId): string | null
}

/** Whether a configuration has as many members as wanted, all of them serve, and nothing is under way. */
export function isFormed(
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
