/**
 * The members of the ensemble, which are stored in the log as a *membership* (a "configuration" in the Raft
 * thesis, §4). It is an ordinary log entry. A member uses it as soon as it is in that member's log, committed
 * or not. This file does not decide when a change is allowed.
 */

import * as v from 'valibot'
import type { LogEntry } from './entry.ts'
import type { LogIndex, RaftMemberId } from './ids.ts'
import { asRaftMemberId, NO_LOG_INDEX } from './ids.ts'

/** One member in a membership. */
export interface RaftMember {
  readonly id: RaftMemberId
  /**
   * False for a learner: it receives the log, but does not vote or count towards a majority (thesis §4.2.1).
   */
  readonly voter: boolean
  /** The member's network address. Raft only stores this text, and does not parse it. */
  readonly address: string
  /** The id of the member's data directory. Absent until the ensemble has admitted one (directories.ts). */
  readonly directory?: string
}

/**
 * A membership and the index of its log entry. Index 0 means the initial membership, given at startup.
 */
export interface Membership {
  readonly index: LogIndex
  /** Sorted by id. */
  readonly members: readonly RaftMember[]
}

/** The initial membership of a new ensemble. */
export const initialMembership = (voters: readonly RaftMemberId[]): Membership => ({
  index: NO_LOG_INDEX,
  members: sortById(voters.map((id) => ({ id, voter: true, address: '' }))),
})

export const votersIn = ({ members }: Membership): RaftMemberId[] =>
  members.flatMap(({ id, voter }) => (voter ? [id] : []))

function sortById(members: readonly RaftMember[]): RaftMember[] {
  return [...members].sort((a, b) => (a.id < b.id ? -1 : 1))
}

const MAGIC = 'CTNM'
const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** Encodes a membership as the command of a log entry. No other command begins with `MAGIC`. */
export function encodeMembership(members: readonly RaftMember[]): Uint8Array {
  return encoder.encode(MAGIC + JSON.stringify(sortById(members).map(raftMemberToArray)))
}

export const raftMemberToArray = ({ id, voter, address, directory }: RaftMember): unknown[] =>
  directory === undefined ? [id, voter, address] : [id, voter, address, directory]

/** Returns the members in a membership entry, or null for any other entry. */
export function decodeMembership(command: Uint8Array | null): readonly RaftMember[] | null {
  if (command === null || command.length < MAGIC.length) return null
  for (let n = 0; n < MAGIC.length; n += 1) if (command[n] !== MAGIC.charCodeAt(n)) return null
  return parseRaftMembers(JSON.parse(decoder.decode(command.subarray(MAGIC.length))))
}

const memberArraysSchema = v.array(v.tuple([v.string(), v.boolean(), v.string(), v.optional(v.string())]))

/**
 * Parses members from the arrays of `raftMemberToArray`, the form sent with a snapshot. Returns null for
 * invalid input.
 */
export function parseRaftMembers(raw: unknown): readonly RaftMember[] | null {
  if (!v.is(memberArraysSchema, raw)) return null
  const members = raw.map(([id, voter, address, directory]) => ({
    id: asRaftMemberId(id),
    voter,
    address,
    ...(directory !== undefined && { directory }),
  }))
  return new Set(members.map(({ id }) => id)).size === members.length ? sortById(members) : null
}

/** Returns the memberships that these entries contain. */
function membershipsIn(entries: readonly LogEntry[]): Membership[] {
  const found: Membership[] = []
  for (const { index, command } of entries) {
    const members = decodeMembership(command)
    if (members !== null) found.push({ index, members })
  }
  return found
}

/**
 * Number of recent memberships that are kept. Old ones are needed because a snapshot is sent together with
 * the membership that was in force at its last index.
 */
const KEPT_MEMBERSHIPS = 64

/** Adds the memberships in `entries` to a list of memberships, which is oldest first and never empty. */
export function extendMemberships(
  memberships: readonly Membership[],
  entries: readonly LogEntry[],
): readonly Membership[] {
  const added = membershipsIn(entries)
  return added.length === 0 ? memberships : [...memberships, ...added].slice(-KEPT_MEMBERSHIPS)
}

/** Drops the memberships at index `from` and later, which were never committed. At least one is kept. */
export function truncateMemberships(
  memberships: readonly Membership[],
  from: LogIndex,
): readonly Membership[] {
  const kept = memberships.filter(({ index }) => index < from)
  return kept.length === 0 ? memberships.slice(0, 1) : kept
}

/** Returns the newest membership of a list. */
export function newestMembership(memberships: readonly Membership[]): Membership {
  return memberships.at(-1) ?? { index: NO_LOG_INDEX, members: [] }
}

/**
 * Returns the membership in force at `lastIndex`. Returns null if it is no longer in the list, or is
 * the initial membership.
 */
export function membershipAt(memberships: readonly Membership[], lastIndex: LogIndex): Membership | null {
  const at = memberships.filter(({ index }) => index <= lastIndex).at(-1)
  return at === undefined || at.index === 0 ? null : at
}

/** Counts the members that are voters in one of the two memberships but not in the other. */
export function countChangedVoters(current: Membership, proposed: readonly RaftMember[]): number {
  const before = new Set(votersIn(current))
  const after = proposed.filter(({ voter }) => voter).map(({ id }) => id)
  const shared = after.filter((id) => before.has(id)).length
  return before.size + after.length - 2 * shared
}
