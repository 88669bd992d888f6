/**
 * Binds each member to one data directory. A membership names the directory of each member that the
 * ensemble has *admitted*, and only that directory counts towards a majority. Otherwise:
 * 1. A and B commit an entry while C is down.
 * 2. B starts again with an empty directory, and A stops.
 * 3. C returns, and B votes for it. C becomes the leader, although it lacks the committed entry.
 *
 * An admission is as safe as a change of one member (thesis §4.1): every majority before it is still a
 * majority after it. An admitted directory is never replaced; its member must be removed first. This file
 * does not decide which messages are dropped (see process/admission.ts).
 *
 * Departs: Raft assumes that a member never loses its disk.
 */
import type { RaftMemberId } from './ids.ts'
import { newestMembership, type RaftMember } from './membership.ts'
import type { RaftNodeState } from './state.ts'

/** Stands for the directory of a member that is not admitted. No directory has this id. */
export const NO_DIRECTORY = ''

/** Whether a membership admits directories. If it does not, every member counts under its id alone. */
export const admitsDirectories = (members: readonly RaftMember[]): boolean =>
  members.some(({ directory }) => directory !== undefined)

/**
 * Returns a member's admitted directory, or `NO_DIRECTORY` if it has none. Returns null if our newest
 * membership admits no directories at all.
 */
export function admittedDirectory({ memberships }: RaftNodeState, id: RaftMemberId): string | null {
  const { members } = newestMembership(memberships)
  if (!admitsDirectories(members)) return null
  // A member that is being removed is only in the previous membership, and must still learn of its removal.
  const hasId = (member: RaftMember) => member.id === id
  const member = members.find(hasId) ?? memberships.at(-2)?.members.find(hasId)
  return member?.directory ?? NO_DIRECTORY
}

/**
 * Whether our own log admits our directory, or admits no directories at all. A member that has lost its
 * directory and was added again receives the old memberships first. They still name the lost directory, and
 * the member must not become a candidate under them.
 */
// Mutant: stands-for-lost-directory
export function isSelfAdmitted(raft: RaftNodeState): boolean {
  const admitted = admittedDirectory(raft, raft.self)
  return admitted === null || admitted === raft.directory
}

/** Remembers the directory that a member says it has, so that a leader can admit it. */
export function notePeerDirectory(raft: RaftNodeState, peer: RaftMemberId, directory: string): void {
  if (newestMembership(raft.memberships).members.some(({ id }) => id === peer))
    raft.peerDirectories.set(peer, directory)
}

/**
 * Returns the members for the first membership that admits directories. Each gets its directory, if we know
 * it. Returns null unless we know the directories of a majority of the voters, because with fewer the
 * membership could never be committed.
 */
export function withKnownDirectories(
  raft: RaftNodeState,
  members: readonly RaftMember[],
): readonly RaftMember[] | null {
  const updated = members.map((member) => withKnownDirectory(raft, member))
  const voters = updated.filter(({ voter }) => voter)
  const admittedCount = voters.filter(({ directory }) => directory !== undefined).length
  return admittedCount * 2 > voters.length ? updated : null
}

/**
 * Returns the members with one more directory admitted: that of a member which has none yet, and has named
 * one. Returns null if there is no such member.
 */
export function withNextDirectory(raft: RaftNodeState): readonly RaftMember[] | null {
  const { members } = newestMembership(raft.memberships)
  const next = members.find(({ id, directory }) => directory === undefined && raft.peerDirectories.has(id))
  if (next === undefined) return null
  return members.map((member) => (member === next ? withKnownDirectory(raft, member) : member))
}

function withKnownDirectory(raft: RaftNodeState, member: RaftMember): RaftMember {
  const directory = member.id === raft.self ? raft.directory : raft.peerDirectories.get(member.id)
  return directory === null || directory === undefined ? member : { ...member, directory }
}

/** Gives each of `members` the directory that it has in `current`, so that no change replaces one. */
export function withCurrentDirectories(
  current: readonly RaftMember[],
  members: readonly RaftMember[],
): readonly RaftMember[] {
  return members.map((member) => {
    const directory = current.find(({ id }) => id === member.id)?.directory
    return directory === undefined ? member : { ...member, directory }
  })
}
