import { type ChainConfig, findMember } from '../../protocol/chain-config.ts'
import type { Entry } from '../../protocol/entry.ts'
import type { ChainId } from '../../protocol/ids.ts'
import { PrimaryBackupHost } from '../protocols/primary-backup/host.ts'
import { isPrimary, type PrimaryBackupState } from '../protocols/primary-backup/state.ts'
import { isReplicaGroupWhole, ReplicaGroupObserver } from './replica-group-observer.ts'
import { checkEntrySurvivesPowerCut } from './rules/committed-entries.ts'
import { assertInvariant } from './rules/violation.ts'
import type { SimDataServer } from './server/sim-data-server.ts'

/**
 * Observes primary/backup groups, which the manager forms and changes like chains. Checks that no entry is
 * committed while a member could still lose it, and that a backup that serves reads never commits an entry
 * before its primary does.
 */
export class PrimaryBackupObserver extends ReplicaGroupObserver {
  protected readonly agreementInvariant = 'CleanMeansCommitted'
  /** The highest commit point that any member of a group has had. */
  readonly #highestCommits = new Map<ChainId, number>()
  /** The members that were primaries after their last event. One event may both commit and end that role. */
  readonly #primaries = new WeakSet<PrimaryBackupState>()

  override checkAfterEvent(name: string): void {
    const server = this.servers.find((one) => one.name === name)
    if (server === undefined) return
    for (const chain of this.logs.keys()) {
      const state = stateAt(server, chain)
      if (state === null || !state.localReads) continue
      const { seq } = state.replica.log.commit
      const highest = this.#highestCommits.get(chain) ?? 0
      assertInvariant(
        'CommitAtPrimary',
        seq <= highest || isPrimary(state) || this.#primaries.has(state) || !state.replica.serving,
        name,
        () => `commits ${seq} of ${chain} as a backup; no primary has committed more than ${highest}`,
      )
      if (seq > highest) this.#highestCommits.set(chain, seq)
      if (isPrimary(state)) this.#primaries.add(state)
      else this.#primaries.delete(state)
    }
  }

  protected override maySkipWrites(server: SimDataServer, chain: ChainId): boolean {
    const isReceiving = server.stores.get(chain)?.meta.receivingSnapshot === true
    return isReceiving && stateAt(server, chain)?.replica.incoming?.skipped !== null
  }

  protected override checkFirstCommit(server: SimDataServer, chain: ChainId, entry: Entry): void {
    checkEntrySurvivesPowerCut(entry, server.name, stateAt(server, chain)?.config ?? null, (member) => {
      // The observer sees an entry only when a store applies it, which can be long after the commit. A member
      // may have joined in between. So a member that is not serving yet need not hold an entry of an earlier
      // epoch.
      if (!member.serving && entry.epoch < (stateAt(server, chain)?.config?.epoch ?? 0)) return true
      const found = this.servers.find(({ id }) => id === member.server)
      const replica = found === undefined ? null : (stateAt(found, chain)?.replica ?? null)
      return replica?.incarnation !== member.incarnation || found?.durablyHolds(chain, entry) !== null
    })
  }

  /** Compares each replica that has applied the newest committed entry with the committed log. */
  checkWholeState(): void {
    for (const [chain, log] of this.logs) {
      for (const server of this.servers) {
        const state = stateAt(server, chain)
        const isMember = state?.config != null && findMember(state.config, server.id) !== null
        if (state === null || !isMember || !state.replica.serving) continue
        if (state.replica.log.commit.seq === log.last) log.checkStore(state.replica.store, server.name)
      }
    }
  }

  isWhole(chain: ChainId, committedConfig: ChainConfig | null, wanted: number): boolean {
    return isReplicaGroupWhole(committedConfig, wanted, (name) => {
      const server = this.servers.find(({ id }) => id === name)
      return server === undefined ? null : (stateAt(server, chain)?.replica ?? null)
    })
  }

  protected describeReplica(server: SimDataServer, chain: ChainId): string | null {
    const state = stateAt(server, chain)
    if (state === null) return null
    const { serving, log, walDurable, reportState } = state.replica
    const role = isPrimary(state) ? 'primary' : 'backup'
    return `${role} in epoch ${state.config?.epoch}, serving ${serving}, last ${log.last}, durable ${walDurable}, commit ${log.commit.seq}, report ${reportState}`
  }
}

function stateAt(server: SimDataServer, chain: ChainId): PrimaryBackupState | null {
  const hosted = server.hosted(chain)
  return hosted instanceof PrimaryBackupHost ? hosted.state : null
}
