/** Decides which members are wrong if they differ. In doubt it accuses nobody. */
import type { ServerId } from '../../../protocol/ids.ts'
import { isSameRow, type ScrubDifference, type ScrubSummary } from '../../../protocol/scrub.ts'
import type { RowVerdict } from './scrub-state.ts'

export type SummariesByMember = ReadonlyMap<ServerId, ScrubSummary>

/** The members that have the same row. `found` is null if they lack it. */
interface Vote {
  readonly found: ScrubSummary | null
  readonly members: ServerId[]
}

const ROW_NAMES = { items: 'a key', expiries: 'an entry of the expiry index', sessions: 'a client session' }

/**
 * Compares the members in one row. Each summary covers at most one row, and a member whose row is another one
 * lacks this row.
 *
 * @returns null if all members agree.
 */
export function compareRow(
  { table, row, wasUndecided }: Omit<ScrubDifference, 'text'>,
  summaries: SummariesByMember,
): RowVerdict | null {
  const votes: Vote[] = []
  for (const [member, summary] of [...summaries].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const found = summary.last !== null && isSameRow(summary.last, row) ? summary : null
    const same = votes.find((vote) => vote.found?.digest === found?.digest)
    if (same === undefined) votes.push({ found, members: [member] })
    else same.members.push(member)
  }
  if (votes.length < 2) return null
  const majority = votes.find(({ members }) => 2 * members.length > summaries.size)
  const others = votes.filter((vote) => vote !== majority)
  // A joiner builds its own expiry index, so its vote there is never a copy of another vote.
  const mayBeCopied = wasUndecided && table !== 'expiries'
  const isDecided = majority !== undefined && others.every((vote) => outvotes(majority, vote, mayBeCopied))
  return {
    table,
    row,
    text: `${ROW_NAMES[table]} ${votes.map(describeVote).join(', and ')}`,
    wasUndecided: wasUndecided || !isDecided,
    outvoted: isDecided ? others.flatMap(({ members }) => members) : [],
  }
}

/**
 * Whether a majority may be believed. It may consist of copies of one bad row:
 * 1. A row of n2 is set back, and its checksum is valid.
 * 2. n3 is replaced, and the new member copies n2.
 * 3. n2 and n3 now agree, but only n1 is right.
 *
 * So an older version never outvotes a newer one. And if the members were once tied, only versions decide.
 */
function outvotes({ found: many }: Vote, { found: few }: Vote, mayBeCopied: boolean): boolean {
  if (many !== null && few !== null && many.version !== few.version) return many.version > few.version
  return !mayBeCopied
}

/**
 * Returns the members to rebuild, each with the reason. That is nobody if any row is undecided, or if every
 * member is wrong in some row, because a rebuild could then overwrite the only good copy of a row.
 */
export function accusedMembers(verdicts: readonly RowVerdict[], memberCount: number): Map<ServerId, string> {
  const accused = new Map<ServerId, string>()
  for (const { outvoted, text } of verdicts)
    for (const member of outvoted)
      if (!accused.has(member)) accused.set(member, `the other members have outvoted it in a scrub: ${text}`)
  const isSafe = accused.size < memberCount && verdicts.every(({ outvoted }) => outvoted.length > 0)
  return isSafe ? accused : new Map()
}

/** Describes a difference for the operator's log, with its key. Each character of the key is one byte. */
export const describeDifference = ({ table, row, text }: ScrubDifference): string =>
  `${text}. ${table === 'sessions' ? `Its id is ${row.number}` : `The key is ${JSON.stringify(row.key)}`}`

function describeVote({ found, members }: Vote): string {
  const state =
    found === null ? 'is missing' : found.version === 0 ? 'exists' : `has version ${found.version}`
  return `${state} at ${members.join(' and ')}`
}
