/** Collects a coordinator's status, for `/status` and for ZooKeeper's admin commands such as `srvr`. */
import { asLogIndex } from '../raft/ids.ts'
import { type RaftNodeState, raftStatus } from '../raft/state.ts'
import type { ConnectionWatchRegistry } from '../znodes/watches.ts'
import type { ZookeeperServerFacts } from '../zookeeper/server-view.ts'
import type { ZookeeperListener } from '../zookeeper/zookeeper-listener.ts'
import type { CoordinatorStateMachine } from './state-machine.ts'
import type { AdmissionProblem, CoordinatorMemberStatus } from './status.ts'

/** The parts of a member that its status is read from. */
export interface MemberStatusSource {
  readonly raft: RaftNodeState
  readonly machine: CoordinatorStateMachine
  readonly watches: ConnectionWatchRegistry
  readonly listener: ZookeeperListener
  /** The number of leaders that the member has seen since it started. */
  readonly elections: number
  readonly upMs: number
  /** Whether the member can open sessions now. */
  readonly serving: boolean
  /** Why the member takes no part in Raft, or null if it does. */
  readonly admission: AdmissionProblem | null
  readonly failure: Error | null
}

export function buildMemberStatus(source: MemberStatusSource): CoordinatorMemberStatus {
  const { raft, machine, watches, listener, admission, failure } = source
  const { self, role, term, leader, commit, last, snapshot, peers } = raftStatus(raft)
  const { entries, bytes } = machine.sinceSnapshot
  return {
    member: self,
    role,
    term,
    leader,
    votedFor: raft.votedFor,
    recentTerms: recentTerms(raft),
    commit,
    applied: machine.applied.lastIndex,
    lastIndex: last,
    snapshotIndex: snapshot.lastIndex,
    sessions: machine.tree.sessions.size,
    connections: listener.connectionCount,
    znodes: machine.tree.nodes.size,
    watches: watches.count,
    ephemerals: ephemeralCount(machine),
    dataBytes: machine.tree.dataBytes,
    logEntries: entries,
    logBytes: bytes,
    elections: source.elections,
    outstanding: listener.outstanding,
    packetsReceived: listener.traffic.received,
    packetsSent: listener.traffic.sent,
    latency: latencyByOperation(listener),
    peers: peers.map(({ member, match }) => ({ member, match, lag: last - match })),
    failure: failure?.message ?? null,
    ...(admission !== null && { admission }),
  }
}

/** The status lists the index and term of at most this many of the newest log entries. */
const RECENT_TERMS_MAX = 9

function recentTerms({ log }: RaftNodeState): CoordinatorMemberStatus['recentTerms'] {
  const from = Math.max(log.base.lastIndex + 1, log.last - RECENT_TERMS_MAX + 1)
  if (from > log.last) return []
  return log.slice(asLogIndex(from), log.last).map(({ index, term }) => ({ index, term }))
}

function latencyByOperation({ traffic }: ZookeeperListener): CoordinatorMemberStatus['latency'] {
  const rows = [...traffic.byOperation].map(([op, histogram]) => [
    op,
    {
      count: histogram.count,
      meanMs: roundToMicroseconds(histogram.meanMs),
      p50Ms: roundToMicroseconds(histogram.percentileMs(0.5)),
      p99Ms: roundToMicroseconds(histogram.percentileMs(0.99)),
      maxMs: roundToMicroseconds(histogram.maxMs),
    },
  ])
  return Object.fromEntries(rows)
}

const roundToMicroseconds = (ms: number) => Math.round(ms * 1000) / 1000

function ephemeralCount({ tree }: CoordinatorStateMachine): number {
  let count = 0
  for (const session of tree.sessions.values()) count += session.ephemerals.size
  return count
}

/** Collects the numbers that ZooKeeper's admin commands (four-letter words such as `srvr`) report. */
export function collectZookeeperServerFacts({
  raft,
  machine,
  elections,
  upMs,
  serving,
  admission,
}: MemberStatusSource): ZookeeperServerFacts {
  const { tree } = machine
  const { peers, commit, snapshot } = raftStatus(raft)
  return {
    serving,
    ...(admission !== null && { admission }),
    mode: modeOf(raft),
    zxid: tree.zxid,
    nodeCount: tree.nodes.size,
    ephemeralsCount: ephemeralCount(machine),
    sessionCount: tree.sessions.size,
    dataBytes: tree.dataBytes,
    elections,
    logEntries: machine.sinceSnapshot.entries,
    snapshotIndex: snapshot.lastIndex,
    upMs,
    followers:
      raft.role.type === 'leader'
        ? { count: peers.length, synced: peers.filter(({ match }) => match >= commit).length }
        : null,
  }
}

/** Returns ZooKeeper's name for this member's role. */
function modeOf(raft: RaftNodeState): 'leader' | 'follower' | 'observer' | 'standalone' {
  if (raft.role.type !== 'leader' && !raft.voters.includes(raft.self)) return 'observer'
  if (raft.voters.length === 1) return 'standalone'
  return raft.role.type === 'leader' ? 'leader' : 'follower'
}
