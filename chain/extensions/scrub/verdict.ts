/** Decides which members are wrong if they differ. If that is uncertain, no member is rebuilt. */
import type { ServerId } from '../../../protocol/ids.ts'
import {
  isSameRow,
  type ScrubDifference,
  type ScrubProgress,
  type ScrubSummary,
} from '../../../protocol/scrub.ts'
import { digestOfRows } from '../../store/row-digest.ts'
import { canCompareRange } from './refused-ranges.ts'
import type { RowVerdict } from './scrub-state.ts'

export type SummariesByMember = ReadonlyMap<ServerId, ScrubSummary>

/** One summary of a row, and all members that have voted for it. `found` is null if they lack the row. */
interface Vote {
  readonly found: ScrubSummary | null
  readonly members: ServerId[]
}

/**
 * Begins the damage report of an outvoted member. The report travels as text (`scrub-verdict`), so the
 * simulator recognises it by these words.
 */
export const OUTVOTED_IN_SCRUB = 'the other members have outvoted it in a scrub'

const ROW_NAMES = { items: 'a key', expiries: 'an entry of the expiry index', sessions: 'a client session' }

/**
 * Compares the members' copies of one row. Each summary covers at most one row. If it covers a different row,
 * the member lacks this one.
 *
 * @param listed - what earlier comparisons of this row have shown.
 * @param haveCounted - whether all voters have counted their rows. Until then, a majority may serve a key,
 * but its victory is provisional (`ScrubDifference.majority`).
 */
export function compareRow(
  listed: ScrubDifference,
  summaries: SummariesByMember,
  haveCounted: boolean,
): RowVerdict {
  const { table, row, wasUndecided } = listed
  const votes: Vote[] = []
  for (const [member, summary] of [...summaries].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const found = summary.last !== null && isSameRow(summary.last, row) ? summary : null
    const same = votes.find((vote) => vote.found?.digest === found?.digest)
    if (same === undefined) votes.push({ found, members: [member] })
    else same.members.push(member)
  }
  if (table === 'items' && mayRightRowBeAway(listed, votes)) return { type: 'undecided', difference: listed }

  const version = Math.max(...votes.map(({ found }) => found?.version ?? 0))
  const text = `${ROW_NAMES[table]} ${votes.map(describeVote).join(', and ')}`
  // After a tie, a new member may have copied one of the tied rows (see `outvotes`). That is not so in the
  // expiry index, which each member builds by itself.
  const mayBeCopied = wasUndecided && table !== 'expiries'
  const newest = onlyVoteWithVersion(votes, version)
  const winner = newest ?? trustedMajority(votes, mayBeCopied)

  const voters = votes.flatMap(({ members }) => members)
  const hasNewerVersion = newest !== undefined && votes.length > 1
  if (!hasNewerVersion && awaitsCounts(listed, { voters, winner }, haveCounted))
    return { type: 'undecided', difference: listed }

  const holdersAmong = (some: readonly Vote[]) =>
    some.filter(({ found }) => table === 'items' && found !== null).map(({ members }) => members)
  const { rightDigest: _, majority: __, ...earlier } = listed
  const open = { ...earlier, text, version, holders: holdersAmong(votes), witnesses: voters }
  if (winner === undefined) return { type: 'undecided', difference: { ...open, wasUndecided: true } }
  const rightDigest = digestOfVote(winner)
  const difference = { ...open, rightDigest, holders: holdersAmong([winner]), witnesses: winner.members }
  if (votes.length === 1) return { type: 'agreed', difference: { ...difference, text: listed.text } }
  const outvoted = voters.filter((member) => !winner.members.includes(member))
  if (newest !== undefined) return { type: 'newest-wins', difference, outvoted }
  const isProvisional = !haveCounted && rightDigest !== listed.rightDigest
  const provisional = { ...open, rightDigest, majority: winner.members }
  return { type: 'majority-wins', difference: isProvisional ? provisional : difference, outvoted }
}

/**
 * Whether a provisional majority must stay as it is. A member of it that is away may still fail its count, so
 * the outvoted row is kept, unless the voters outvote it without that member. But an absence makes no tie,
 * and the others go on serving.
 */
// Mutant: majority-wins-without-counts
function awaitsCounts(
  { majority, witnesses = [] }: ScrubDifference,
  { voters, winner }: { readonly voters: readonly ServerId[]; readonly winner: Vote | undefined },
  haveCounted: boolean,
): boolean {
  if (majority === undefined) return false
  if (!haveCounted) return true
  const hasOutvotedWitness = witnesses.some((witness) => !majority.includes(witness))
  const isComplete = majority.every((member) => voters.includes(member))
  return hasOutvotedWitness && !isComplete && (winner?.members.length ?? 0) < majority.length
}

const digestOfVote = ({ found }: Vote): number => found?.digest ?? digestOfRows([])

/** Whether the votes prove nothing, because the only good copy may be at a server that has not voted. */
// Mutant: survivors-end-difference
function mayRightRowBeAway(
  { rightDigest, version = 0, witnesses = [] }: ScrubDifference,
  votes: readonly Vote[],
): boolean {
  if (votes.some((vote) => digestOfVote(vote) === rightDigest)) return false
  if (votes.every(({ found }) => found !== null && found.version < version)) return true
  return witnesses.some((witness) => !votes.some(({ members }) => members.includes(witness)))
}

/**
 * Returns the only vote with `version`, the newest one, or undefined if there is none. All members have read
 * the row at the same entry, and a lost write can only leave an older version. Versions decide nothing if a
 * member lacks the row or has version 0, as lost rows and the rows of the expiry index do.
 */
// Mutant: only-majorities-win
function onlyVoteWithVersion(votes: readonly Vote[], version: number): Vote | undefined {
  if (votes.some(({ found }) => found === null || found.version === 0)) return undefined
  const winners = votes.filter(({ found }) => found?.version === version)
  return winners.length === 1 ? winners[0] : undefined
}

/** Returns the vote of more than half of the members, if it outvotes every other vote. */
function trustedMajority(votes: readonly Vote[], mayBeCopied: boolean): Vote | undefined {
  const voterCount = votes.flatMap(({ members }) => members).length
  const majority = votes.find(({ members }) => 2 * members.length > voterCount)
  return majority && votes.every((vote) => vote === majority || outvotes(majority, vote, mayBeCopied))
    ? majority
    : undefined
}

/** Returns the members whose summary of a range is not that of a majority. */
export function membersOutsideMajority(summaries: SummariesByMember): ServerId[] {
  const all = [...summaries.values()]
  const isMajority = ({ digest }: ScrubSummary) =>
    2 * all.filter((other) => other.digest === digest).length > all.length
  return [...summaries].flatMap(([member, summary]) => (isMajority(summary) ? [] : member))
}

/**
 * Whether the majority's row wins against that of a minority. The majority may have copies of one bad row:
 * 1. A row of n2 falls back to an older version, and its checksum is valid.
 * 2. n3 is replaced, and the new member copies n2.
 * 3. n2 and n3 now agree, but only n1 is right.
 *
 * So an older version never outvotes a newer one. And if the members were once tied, only versions decide.
 */
function outvotes({ found: majorityRow }: Vote, { found: minorityRow }: Vote, mayBeCopied: boolean): boolean {
  if (majorityRow !== null && minorityRow !== null && majorityRow.version !== minorityRow.version)
    return majorityRow.version > minorityRow.version
  return !mayBeCopied
}

/**
 * Returns the members to rebuild, each with the reason. The result is empty if a rebuild could overwrite the
 * only good copy of a row: if any row is undecided, if every member may be wrong in some row, or if a witness
 * of a refused range is away.
 */
export function accusedMembers(
  verdicts: readonly RowVerdict[],
  { stale = [], unlisted = [], refusedRanges = [] }: ScrubProgress,
  voters: readonly ServerId[],
): Map<ServerId, string> {
  const outvoted = verdicts.flatMap((verdict) =>
    'outvoted' in verdict
      ? verdict.outvoted.map((server) => ({ server, text: verdict.difference.text }))
      : [],
  )
  const accused = new Map<ServerId, string>()
  for (const { server, text } of [...stale, ...outvoted])
    if (voters.includes(server) && !accused.has(server)) accused.set(server, `${OUTVOTED_IN_SCRUB}: ${text}`)
  const hasRightMember = voters.some((voter) => !accused.has(voter) && !unlisted.includes(voter))
  const areRangesCompared = refusedRanges.every((range) => canCompareRange(range, voters))
  // Mutant: only-good-copy-rebuilt
  const isSafe = hasRightMember && areRangesCompared && verdicts.every(({ type }) => type !== 'undecided')
  return isSafe ? accused : new Map()
}

/** Describes a difference for the operator's log, with its key. Each character of the key is one byte. */
export const describeDifference = ({ table, row, text }: ScrubDifference): string =>
  `${text}. ${table === 'sessions' ? `Its id is ${row.number}` : `The key is ${JSON.stringify(row.key)}`}`

function describeVote({ found, members }: Vote): string {
  const where = members.join(' and ')
  if (found === null) return `is missing at ${where}`
  return found.version === 0 ? `exists at ${where}` : `has version ${found.version} at ${where}`
}
