/**
 * The status that a coordinator reports at `/status`. Readiness, metrics and the live view all use this one
 * type.
 */
import * as v from 'valibot'
import type { SchemaOutput } from '../../protocol/json.ts'
import { diskSpaceSchema } from '../../protocol/status.ts'
import { managerStatusSchema } from '../manager-process/status.ts'

const number = v.number()
const text = v.string()

/**
 * Why a coordinator neither votes nor acknowledges. `waiting`: the ensemble has not admitted a data directory
 * for it yet. `refused`: the ensemble has admitted a different directory.
 */
export const ADMISSION_PROBLEMS = ['waiting', 'refused'] as const
export type AdmissionProblem = (typeof ADMISSION_PROBLEMS)[number]

export const REPLACE_COORDINATOR_ADVICE =
  'see `catenary coordinator replace --help`. A node replaces its coordinator by itself, once the others have a majority'

/** Says what is wrong and what to do. The text follows the name of the coordinator. */
export const describeAdmissionProblem = (problem: AdmissionProblem): string =>
  problem === 'waiting'
    ? 'has a new data directory, and does not vote until a leader admits it. If this lasts, start the other coordinators, and check that `catenary coordinator list` has it'
    : `has lost the data directory that the ensemble admitted, so it has forgotten its votes and takes no part. Put that directory back. If it is lost for good, ${REPLACE_COORDINATOR_ADVICE}`

/** The part of a coordinator's status that covers Raft, the znodes and the clients. */
export type CoordinatorMemberStatus = SchemaOutput<typeof memberStatusSchema>
const memberStatusSchema = v.object({
  member: text,
  /** The error that has stopped this member, or `null` if it is running. */
  failure: v.nullable(text),
  /** Why this member neither votes nor acknowledges. Absent if it takes part normally. */
  admission: v.optional(v.picklist(ADMISSION_PROBLEMS)),

  // The state of Raft.
  role: v.picklist(['leader', 'follower', 'candidate', 'pre-candidate', 'learner']),
  term: number,
  leader: v.nullable(text),
  /** The member that this member voted for in this term. */
  votedFor: v.nullable(text),
  /** Number of leaders that this member has seen since it started, including itself. */
  elections: number,
  /** Terms of the newest few entries of the log, oldest first. */
  recentTerms: v.array(v.object({ index: number, term: number })),
  commit: number,
  applied: number,
  lastIndex: number,
  snapshotIndex: number,
  /**
   * The log that a restart must replay: the entries since the last snapshot, and the bytes of their commands.
   */
  logEntries: number,
  logBytes: number,
  /** Each peer's last matching log index, and how many entries it lacks. Empty except at the leader. */
  peers: v.array(v.object({ member: text, match: number, lag: number })),

  // Numbers about the znodes and sessions.
  sessions: number,
  znodes: number,
  ephemerals: number,
  /** Size of all paths and data. The number may be some seconds old. */
  dataBytes: number,

  // The clients of this member.
  connections: number,
  watches: number,
  /** Requests that are not answered yet. */
  outstanding: number,
  /** Packets received since the start, or since ZooKeeper's `srst` command reset the statistics. */
  packetsReceived: number,
  packetsSent: number,
  /** Time from the arrival of a packet to its reply, by operation. */
  latency: v.record(
    text,
    v.object({ count: number, meanMs: number, p50Ms: number, p99Ms: number, maxMs: number }),
  ),
})

export type CoordinatorStatus = SchemaOutput<typeof coordinatorStatusSchema>
export const coordinatorStatusSchema = v.object({
  ...memberStatusSchema.entries,
  /** The release of Catenary that this process runs. */
  version: text,
  /** The client addresses of all members. */
  ensemble: v.array(text),
  disk: diskSpaceSchema,
  /** The manager's status, or null if this process runs no manager. */
  manager: v.nullable(managerStatusSchema),
})

/** The report that a node's coordinator sends to its node, several times a second. */
export interface CoordinatorReport {
  /** The reason that `/syncedz` gives, or null. */
  readonly unsynced: string | null
  /** Why the coordinator's data directory counts as damaged or lost, or null. */
  readonly loss: string | null
}

/** @returns null if the coordinator is ready, else the reason that `/readyz` gives. */
export function whyCoordinatorNotReady({
  failure,
  admission,
  leader,
}: CoordinatorMemberStatus): string | null {
  if (failure !== null) return failure
  if (admission !== undefined) return `this coordinator ${describeAdmissionProblem(admission)}`
  return leader === null ? 'no leader of the coordinators is known' : null
}

/** @returns null if the coordinator has caught up with its leader, else the reason that `/syncedz` gives. */
export function whyCoordinatorNotSynced(status: CoordinatorMemberStatus): string | null {
  const hasEntryOfLeader = status.recentTerms.at(-1)?.term === status.term
  // A member whose log has just been replaced by a snapshot has no entry, but has caught up too.
  const isCaughtUp = hasEntryOfLeader || (status.recentTerms.length === 0 && status.snapshotIndex > 0)
  return whyCoordinatorNotReady(status) ?? (isCaughtUp ? null : 'it has not caught up with the leader')
}
