import type { Replica } from '../../../../chain/state.ts'
import type { RaftNodeState } from '../../../../coordinator/raft/state.ts'
import type { SimCluster } from '../../../sim/cluster.ts'
import type { TimelineMarkKind } from './view.ts'

/** Receives each new mark on the timeline, with a description of its event. */
export type TimelineMarkListener = (kind: TimelineMarkKind, text: string) => void

/**
 * The process whose state has changed. `cause` is `disk` if its disk has finished a sync. After a timer or a
 * message, `cause` is the kind of the process.
 */
export interface ChangedProcessAndCause {
  readonly processName: string
  readonly cause: 'server' | 'disk' | 'coordinator'
}

/**
 * Detects the events that a visitor may want to jump to. It runs after each event and compares only a few
 * numbers, so that a long run stays fast.
 */
export class TimelineMarkDetector {
  readonly #cluster: SimCluster
  readonly #onMark: TimelineMarkListener
  readonly #wasAlive = new Map<string, boolean>()
  /** The newest term in which each coordinator was the leader. */
  readonly #ledTerms = new Map<string, number>()
  readonly #epochs = new Map<string, number>()
  /**
   * A checksum of each process's state, made from numbers such as its term or epoch and its log positions. A
   * different checksum shows that the process has changed, for example because of a timer or a disk sync.
   */
  readonly #checksums = new Map<string, number>()
  /** The number of version queries and barriers that each replica had sent at the previous call. */
  readonly #queryCounts = new Map<string, number>()

  constructor(cluster: SimCluster, onMark: TimelineMarkListener) {
    this.#cluster = cluster
    this.#onMark = onMark
  }

  /**
   * Reports a mark for each crash, restart, election, dirty read and reconfiguration since the last call.
   * @returns the process that has changed since then, or null if none has.
   */
  detectChanges(): ChangedProcessAndCause | null {
    let changed: ChangedProcessAndCause | null = null
    for (const coordinator of this.#cluster.coordinators) {
      const { name, raft } = coordinator
      this.#markCrashOrRestart(name)
      if (raft === null) continue
      const leads = raft.role.type === 'leader'
      if (leads && this.#ledTerms.get(name) !== raft.term) {
        this.#ledTerms.set(name, raft.term)
        this.#onMark('election', `${name} leads term ${raft.term}`)
      }
      const checksum = raftChecksum(raft)
      if (this.#updateChecksum(name, checksum)) changed = { processName: name, cause: 'coordinator' }
    }
    for (const server of this.#cluster.servers) {
      this.#markCrashOrRestart(server.name)
      for (const replica of server.replicas?.values() ?? []) {
        const { chain, counters, walDurable } = replica
        const subject = `${server.name} ${chain}`
        const queries = counters.versionQueries + counters.barriers
        const before = this.#queryCounts.get(subject) ?? 0
        if (queries > before) this.#onMark('dirty-read', `${server.name} asks what is committed`)
        if (queries !== before) this.#queryCounts.set(subject, queries)
        const checksum = replicaChecksum(replica)
        if (this.#updateChecksum(subject, checksum)) changed = { processName: server.name, cause: 'server' }
        if (this.#updateChecksum(`${subject} disk`, walDurable))
          changed = { processName: server.name, cause: 'disk' }
      }
    }
    this.#markReconfigurations()
    return changed
  }

  #markCrashOrRestart(name: string): void {
    const alive = this.#cluster.process(name)?.alive === true
    const before = this.#wasAlive.get(name)
    if (before === alive) return
    this.#wasAlive.set(name, alive)
    if (before !== undefined)
      this.#onMark(alive ? 'restart' : 'crash', alive ? `${name} starts` : `${name} is down`)
  }

  /** Stores the checksum, and returns whether it differs from the previous one. */
  #updateChecksum(subject: string, checksum: number): boolean {
    if (this.#checksums.get(subject) === checksum) return false
    this.#checksums.set(subject, checksum)
    return true
  }

  #markReconfigurations(): void {
    for (const chain of this.#cluster.chains) {
      const config = this.#cluster.config(chain)
      if (config === null || this.#epochs.get(chain) === config.epoch) continue
      this.#epochs.set(chain, config.epoch)
      const members = config.members.map(({ server, serving }) =>
        serving ? server : `${server} (not yet serving)`,
      )
      const joining = config.joining === null ? '' : `, ${config.joining.server} joins`
      this.#onMark('reconfiguration', `${chain} epoch ${config.epoch}: ${members.join(' > ')}${joining}`)
    }
  }
}

// The factors of both checksums are arbitrary. They only make it unlikely that two changes cancel each other.

/** The names of the roles differ in length, so the length stands for the role. */
const raftChecksum = ({ term, commit, log, role }: RaftNodeState): number =>
  term * 1e9 + commit * 1e3 + log.last * 7 + role.type.length

const replicaChecksum = ({ config, log, serving }: Replica): number =>
  (config?.epoch ?? 0) * 1e9 + log.last * 1e5 + log.commit.seq * 11 + (serving ? 1 : 0)
