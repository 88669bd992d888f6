import { asLogIndex } from '../../coordinator/raft/ids.ts'
import type { RaftNodeState } from '../../coordinator/raft/state.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainId } from '../../protocol/ids.ts'
import { QuorumHost } from '../protocols/quorum/quorum-host.ts'
import { RaftInvariantObserver } from './observer/raft-observer.ts'
import { ReplicaGroupObserver } from './replica-group-observer.ts'
import { assertInvariant } from './rules/violation.ts'
import type { SimDataServer } from './server/sim-data-server.ts'

/** Observes groups that replicate with Raft. Checks Raft's five properties and the read leases. */
export class QuorumObserver extends ReplicaGroupObserver {
  protected readonly agreementInvariant = 'StateMachineSafety'
  readonly #raftObservers = new Map(
    Array.from(this.logs.keys(), (chain) => [
      chain,
      new RaftInvariantObserver(asObservedCluster(this.servers, chain)),
    ]),
  )
  /** The clock of each member when its read lease was last checked. */
  readonly #lastClockMs = new WeakMap<QuorumHost, number>()

  override checkAfterEvent(name: string): void {
    const server = this.servers.find((one) => one.name === name)
    if (server === undefined) return
    for (const [chain, observer] of this.#raftObservers) {
      observer.checkAfterEvent(memberAt(server, chain))
      if (this.leasesHold) this.#checkReadLease(server, chain)
    }
  }

  /** CommitAtHolders: a member that holds a read lease has the newest committed entry in its log. */
  #checkReadLease(server: SimDataServer, chain: ChainId): void {
    const host = server.hosted(chain)
    // A member that has not read its clock in this event cannot know that its lease has ended.
    if (!(host instanceof QuorumHost) || this.#lastClockMs.get(host) === host.nowMs) return
    this.#lastClockMs.set(host, host.nowMs)
    const { raft } = host
    const committed = this.committed(chain)
    if (raft === null || !host.holdsReadLease || raft.commit >= committed.last) return
    // The committed entries of a Raft group carry their term in the field `epoch`.
    const term: number | null = raft.log.termAt(asLogIndex(committed.last))
    assertInvariant(
      'CommitAtHolders',
      term === committed.at(committed.last)?.epoch,
      server.name,
      () => `holds a read lease of ${chain}, and lacks the committed entry ${committed.last}`,
    )
  }

  checkWholeState(): void {
    for (const observer of this.#raftObservers.values()) observer.checkWholeState()
  }

  /** Returns the newest configuration that any member knows. It lists the leader first. */
  override config(chain: ChainId): ChainConfig | null {
    let newest: ChainConfig | null = null
    for (const server of this.servers) {
      const config = server.hosted(chain)?.config ?? null
      if (config !== null && config.epoch > (newest?.epoch ?? -1)) newest = config
    }
    return newest
  }

  /** Whether all members are up, follow one leader, and have committed the first entry of its term. */
  isWhole(chain: ChainId, committedConfig: ChainConfig | null): boolean {
    if (committedConfig === null || committedConfig.members.length === 0) return false
    const rafts = committedConfig.members.map(({ server }) => {
      const found = this.servers.find(({ id }) => id === server)
      return found === undefined ? null : raftAt(found, chain)
    })
    const leader = rafts.find((raft) => raft?.role.type === 'leader')
    if (leader == null || leader.role.type !== 'leader' || leader.commit < leader.role.noopIndex) return false
    const { noopIndex } = leader.role
    return rafts.every(
      (raft) => raft?.term === leader.term && raft.leader !== null && raft.commit >= noopIndex,
    )
  }

  protected describeReplica(server: SimDataServer, chain: ChainId): string | null {
    const raft = raftAt(server, chain)
    if (raft === null) return null
    const { role, term, leader, log, commit, writes } = raft
    return `${role.type} of term ${term}, led by ${leader}, last ${log.last}, durable ${writes.durableLast}, commit ${commit}`
  }
}

/** The server's Raft core for a group, or null if the process is down or is not in the group. */
function raftAt(server: SimDataServer, chain: ChainId): RaftNodeState | null {
  const hosted = server.hosted(chain)
  return hosted instanceof QuorumHost ? hosted.raft : null
}

const memberAt = (server: SimDataServer, chain: ChainId) => ({
  name: server.name,
  raft: raftAt(server, chain),
  tree: null,
})

/** Presents the servers of one Raft group as coordinators, which `RaftInvariantObserver` expects. */
const asObservedCluster = (servers: readonly SimDataServer[], chain: ChainId) => ({
  servers: [],
  get coordinators() {
    return servers.map((server) => memberAt(server, chain))
  },
})
