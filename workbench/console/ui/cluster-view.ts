/**
 * Converts the status of a real cluster to a `DrawnCluster`, from which the page also draws a
 * simulated cluster. The functions are pure.
 */

import type {
  ChainConfigView,
  ChainLogEntryView,
  CoordinatorView,
  ProcessView,
  RaftRole,
  ReplicaRole,
  ReplicaView,
  ServerView,
} from '../../learn/page/board/view.ts'
import type { DrawnCluster } from '../../learn/page/drawing/cluster-picture.ts'
import type {
  LiveClusterSnapshot,
  LiveCoordinatorStatus,
  LiveReplicaStatus,
  LiveServerStatus,
} from '../snapshot.ts'

/** The number of log entries that a server's card has room for. */
const LOG_ENTRIES_MAX = 9
const NOT_ASKED = 'the page does not know its address, so it is not asked'

/** Maps the role names that a server reports in `/status` to the names that the page uses. */
const ROLES: Readonly<Record<string, ReplicaRole>> = {
  head: 'head',
  middle: 'middle',
  tail: 'tail',
  'head and tail': 'only',
  joining: 'joining',
  'tail, not serving yet': 'tail',
  'member, not serving yet': 'middle',
  member: 'member',
  none: 'outside',
}
const RAFT_ROLES: readonly RaftRole[] = ['leader', 'follower', 'candidate', 'pre-candidate']

interface LeaseTiming {
  /**
   * The time at which the cluster's status arrived. It uses the same clock as the bars that show
   * the remaining time of each lease.
   */
  readonly atMs: number
  /** The length of a fresh lease, estimated as the longest remaining time seen so far. */
  readonly leaseLengthMs: number
}

/**
 * @param chain - the chain to draw. If it is null or unknown, the first chain is drawn. Servers that belong
 * only to other chains are omitted.
 */
export function liveSnapshotToClusterView(
  snapshot: LiveClusterSnapshot,
  chain: string | null,
  leaseTiming: LeaseTiming,
): DrawnCluster {
  const configs: ChainConfigView[] = [...snapshot.chains]
  const drawn = configs.find((each) => each.chain === chain) ?? configs[0] ?? null
  const inDrawnChain = new Set<string>(drawn?.members.map(({ server }) => server))
  if (drawn?.joining) inDrawnChain.add(drawn.joining)
  const onlyInOtherChains = new Set(
    configs
      .flatMap(({ members }) => members.map(({ server }) => server))
      .filter((server) => !inDrawnChain.has(server)),
  )
  const asked = new Set(snapshot.servers.map(({ name }) => name))
  const downFromStart = (wanted: 'server' | 'coordinator') =>
    snapshot.unidentified.filter(({ kind }) => kind === wanted).map(({ name }) => name)
  const withoutStatus = new Set([...inDrawnChain, ...downFromStart('server')])
  return {
    servers: [
      ...snapshot.servers
        .filter(({ name }) => !onlyInOtherChains.has(name))
        .map((each) => serverView(each, leaseTiming)),
      ...[...withoutStatus]
        .filter((name) => !asked.has(name) && !onlyInOtherChains.has(name))
        .map(unknownServer),
    ].sort(byName),
    coordinators: [
      ...snapshot.coordinators.map(coordinatorView),
      ...downFromStart('coordinator').map((name) => ({
        ...processView(name, false),
        manages: false,
        raft: null,
      })),
    ].sort(byName),
    clients: [],
    configs,
    links: [],
    messages: [],
  }
}

const byName = (a: ProcessView, b: ProcessView): number =>
  a.name.localeCompare(b.name, 'en', { numeric: true })

const processView = (name: string, answers: boolean): ProcessView => ({
  name,
  state: answers ? 'up' : 'silent',
  clockRate: 1,
  slowMs: 0,
})

const unknownServer = (name: string): ServerView => ({
  ...processView(name, false),
  replicas: [],
  lease: null,
})

function serverView(server: LiveServerStatus, { atMs, leaseLengthMs }: LeaseTiming): ServerView {
  const { name, answers, leaseMs, replicas } = server
  return {
    ...processView(name, answers),
    replicas: replicas.map(replicaView),
    lease: leaseMs > 0 ? { untilMs: atMs + leaseMs, lengthMs: leaseLengthMs } : null,
    mayGetLease: answers && server.hearsCoordinators,
  }
}

function replicaView(replica: LiveReplicaStatus): ReplicaView {
  const { chain, role, epoch, serving, last, durable, commit, waitingReads } = replica
  return {
    chain,
    epoch,
    serving,
    last,
    durable,
    commit,
    waitingReads,
    role: ROLES[role] ?? raftRole(role) ?? 'outside',
    leaving: replica.leaving,
    log: newestLogEntries(replica),
    keys: [],
    query: null,
  }
}

/**
 * Returns the newest log entries for display. The status reports only their seqs, so the entries have no
 * content.
 */
function newestLogEntries({ last, commit, epoch }: LiveReplicaStatus): ChainLogEntryView[] {
  const count = Math.min(LOG_ENTRIES_MAX, last)
  return Array.from({ length: count }, (_, i) => {
    const seq = last - count + 1 + i
    return { seq, epoch, text: 'an entry', state: seq > commit ? 'dirty' : 'clean' }
  })
}

const raftRole = (role: string): RaftRole | null => RAFT_ROLES.find((each) => each === role) ?? null

function coordinatorView(coordinator: LiveCoordinatorStatus): CoordinatorView {
  const { name, answers, role, term, leader, commit, lastIndex, votedFor, recentTerms, manager } = coordinator
  const raft = answers ? raftRole(role) : null
  return {
    ...processView(name, answers),
    manages: answers && manager?.leads === true,
    raft:
      raft === null
        ? null
        : {
            role: raft,
            term,
            leader,
            votedFor,
            commit,
            votes: [],
            last: lastIndex,
            log: recentTerms.map((each) => ({ ...each, text: 'an entry', committed: each.index <= commit })),
          },
  }
}

/** Returns the reason why there is no status from a process, or null if the process answers. */
export function missingStatusReason(snapshot: LiveClusterSnapshot, name: string): string | null {
  const process = [...snapshot.servers, ...snapshot.coordinators, ...snapshot.unidentified].find(
    (each) => each.name === name,
  )
  if (process === undefined) return NOT_ASKED
  return process.answers ? null : (process.error ?? 'no answer')
}
