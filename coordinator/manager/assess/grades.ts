/** The result of assess.ts. The later stages, choose/ and step/, know nothing else about a server's health. */
import type { Member } from '../../../protocol/chain-config.ts'
import type { DemotionCause } from '../../../protocol/probation.ts'
import { type ChainContext, SERVING_MEMBERS_MIN } from '../chain-context.ts'

/** How well a server can work for one chain, from best to worst. The docs print this table. */
export const GRADES = {
  fine: 'It works, although it may be slow, or unable to be the head.',
  'refuses-writes': 'Its disk is nearly full, while two other servers have ample room.',
  'cannot-join':
    'It does not serve yet, and is drained, busy, short of room or not upgraded, or its join has failed.',
  'blocks-commits': 'It runs, but its disk hangs, it is cut off, or it reports that it cannot take part.',
  gone: 'Its process refuses connections. It may come back with a whole copy.',
  damaged: 'Some rows of its copy are damaged. It can serve only the keys that are not affected.',
  expired: 'Its session has ended, or it has restarted. This incarnation never comes back.',
} as const
export type Grade = keyof typeof GRADES

const GRADE_ORDER = Object.keys(GRADES)

/** Returns 0 if a server is fit, which means that its chain can commit with it. A higher number is worse. */
export const unfitness = ({ grade }: AssessedServer): number =>
  Math.max(0, GRADE_ORDER.indexOf(grade) - GRADE_ORDER.indexOf('refuses-writes'))

export const isFit = (server: AssessedServer): boolean => unfitness(server) === 0

/** Something that is wrong with a server. */
export interface Condition {
  readonly grade: Grade
  /** Continues a sentence that begins with the server's id. */
  readonly why: string
  /** The measurements. A note for operators leaves them out, because each new note is a write. */
  readonly evidence?: string
  /** Set if a server that leaves because of this condition gets a probation. */
  readonly cause?: DemotionCause
  /** How long the manager waits for further reports before it acts. Absent: it acts at once. */
  readonly hearingMs?: number
}

/**
 * A server with its role for one chain: a member, or a server that could become one. The role `member`
 * includes a new member, which is listed in the chain but does not serve yet.
 */
export interface ServerInRole extends Member {
  readonly role: 'member' | 'joiner' | 'spare'
}

export interface AssessedServer extends ServerInRole {
  /** The worst thing that is wrong with the server, or null. */
  readonly condition: Condition | null
  readonly grade: Grade
  /** Whether the hearing of its condition is still running. The manager does not act on it yet. */
  readonly isInHearing: boolean
  readonly mayBeHead: boolean
  /** The cause of the probation that keeps it out of the chain, or null if there is none. */
  readonly probation: DemotionCause | null
  /** Why it is to leave once its replacement serves, such as a drain, or null. */
  readonly whyRetiring: string | null
  /** Whether an operator has ordered it to leave without a replacement. */
  readonly isForcedOut: boolean
  /** An estimate of what it must copy before it can serve. It is infinite if that copy cannot end. */
  readonly bytesToCopy: number
  /** Whether it has proved too slow to catch up with the chain's writes, however little it lacks. */
  readonly isOutrun: boolean
  /** How long it must run before it may go ahead of other servers again, or 0 if it may now. */
  readonly holdBackMs: number
}

/** Functions that return the delay that a chain's slow servers and links add to a write, in milliseconds. */
export interface Delays {
  readonly provenDelayOf: (members: readonly ServerInRole[]) => number
  /** This also counts the delays that have not yet lasted long enough to be proven. */
  readonly suspectedDelayOf: (members: readonly ServerInRole[]) => number
}

export interface AssessedChain extends ChainContext, Delays {
  /** The members, head first. */
  readonly members: readonly AssessedServer[]
  /** The members that were not asked to leave. */
  readonly staying: readonly AssessedServer[]
  /** The joiner or the new member. A chain has at most one of them. */
  readonly newcomer: AssessedServer | undefined
  /** Returns all other registered servers. Those that are fit may join the chain. */
  readonly spares: () => readonly AssessedServer[]
  /** Members that accuse each other with equal evidence. Any one of them may leave to end the stall. */
  readonly dispute: { readonly among: readonly AssessedServer[]; readonly condition: Condition } | null
  /** Whether a hearing is running for the dispute, a staying member or the joiner. */
  readonly isInHearing: boolean
  /** Whether either of two servers reports that it cannot reach the other. */
  readonly isCut: (a: Member, b: Member) => boolean
}

/** Whether a chain of these members has a delay that is suspected, but not proven yet. */
export const isDelayInDoubt = (delays: Delays, members: readonly ServerInRole[]): boolean =>
  delays.suspectedDelayOf(members) > delays.provenDelayOf(members)

/** Says what is wrong with a server, for the log and for its probation. */
export const describeCondition = ({ why, evidence }: Condition): string =>
  evidence === undefined ? why : `${why} (${evidence})`

/**
 * A server counts as slow, or as short of room, only if a better chain could be formed from `servers`. That
 * chain is the *baseline* (see delays.ts and room.ts). Returns how many servers it must have.
 *
 * With only two servers the size is 1, so they are compared with each other. Neither is removed for being
 * worse, but operators are told, and the result breaks the tie in a dispute.
 */
export const baselineSize = ({ wanted }: ChainContext, servers: readonly ServerInRole[]): number =>
  servers.length > SERVING_MEMBERS_MIN ? Math.min(wanted, SERVING_MEMBERS_MIN) : 1
