/**
 * Updates the *findings* in a scrub's progress:
 * - `differences`: the rows in which the members differ.
 * - `settled`: the keys in which they agree again. This has nothing to do with the `settle` command.
 * - `stale`: the members that have had an older version of a row than the others.
 */
import type { ServerId } from '../../../protocol/ids.ts'
import {
  isOnlyHolder,
  isSameRow,
  type RefusedRange,
  type ScrubDifference,
  type ScrubFinding,
  type ScrubProgress,
} from '../../../protocol/scrub.ts'
import type { RowVerdict } from './scrub-state.ts'

/**
 * The limits of `differences`, and also of `settled`. They are small, because both lists are sent with every
 * request of a scrub, and written with every batch of a store.
 */
const LIST_LIMITS = { rowsMax: 256, keyBytesMax: 32 * 1024 } as const

type TableRow = Pick<ScrubDifference, 'table' | 'row'>

/** Returns a test for whether a finding or a range names the same row of the same table as `a`. */
export const namesSameRowAs = (a: TableRow) => (b: TableRow) => a.table === b.table && isSameRow(a.row, b.row)

export const isListFull = (list: readonly ScrubDifference[]): boolean =>
  list.length >= LIST_LIMITS.rowsMax ||
  list.reduce((bytes, { row }) => bytes + row.key.length, 0) >= LIST_LIMITS.keyBytesMax

/** Returns the progress after a comparison of one row. */
export function withVerdict(progress: ScrubProgress, verdict: RowVerdict, wallMs: number): ScrubProgress {
  const { difference } = verdict
  const isThisRow = namesSameRowAs(difference)
  const differences = [...progress.differences]
  const listedIndex = differences.findIndex(isThisRow)
  const index = listedIndex === -1 ? differences.length : listedIndex
  const settled = (progress.settled ?? []).filter((row) => !isThisRow(row))
  const stale = [...(progress.stale ?? [])]
  if (verdict.type === 'agreed') differences.splice(index, 1)
  else differences[index] = difference
  if (verdict.type === 'agreed' && difference.table === 'items') {
    while (isListFull(settled)) settled.shift()
    settled.push({ ...difference, sinceWallMs: wallMs })
  }
  if (verdict.type === 'newest-wins')
    for (const server of verdict.outvoted)
      if (!stale.some((member) => member.server === server)) stale.push({ server, text: difference.text })
  return { ...progress, differences, settled, stale }
}

/**
 * Returns the progress without the votes of a server that is damaged, or that the operator has given up. The
 * rows whose right value has already been decided are not changed. A *witness* is a member that may have the
 * right row. If no other witness has this server's row, only the operator can withdraw the vote, because
 * damage elsewhere in a store does not show that this row is wrong.
 *
 * If the server belongs to a majority that has not counted its rows yet, the members are tied from now on.
 */
export function withoutVotesOf(
  progress: ScrubProgress,
  server: ServerId,
  { isOperatorDecision }: { readonly isOperatorDecision: boolean },
): ScrubProgress {
  const { differences, stale, refusedRanges, trusted } = withoutMajoritiesOf(progress, server)
  const withdraw = <Finding extends ScrubFinding>(finding: Finding): Finding => {
    // Mutant: damage-decides-tie
    const keepsVote = !isOperatorDecision && isOnlyHolder(finding, server)
    if (keepsVote || finding.witnesses === undefined) return finding
    return { ...finding, witnesses: finding.witnesses.filter((witness) => witness !== server) }
  }
  return {
    ...progress,
    differences: differences.map((finding) =>
      finding.rightDigest === undefined || finding.majority !== undefined ? withdraw(finding) : finding,
    ),
    ...(refusedRanges && { refusedRanges: refusedRanges.map(withdraw) }),
    ...(trusted && { trusted: trusted.filter((member) => member !== server) }),
    ...(stale && { stale: stale.filter((member) => member.server !== server) }),
  }
}

// Mutant: failed-count-keeps-majority
function withoutMajoritiesOf(progress: ScrubProgress, server: ServerId): ScrubProgress {
  const differences = progress.differences.map((difference): ScrubDifference => {
    const { majority, rightDigest: _, ...tied } = difference
    return majority?.includes(server) ? { ...tied, wasUndecided: true } : difference
  })
  const refusedRanges = progress.refusedRanges?.map((range): RefusedRange => {
    const { majority, winners: _, ...tied } = range
    return majority?.includes(server) ? { ...tied, wasUndecided: true } : range
  })
  return { ...progress, differences, ...(refusedRanges && { refusedRanges }) }
}

/** Whether the scrub has found anything that may still lead to the rebuild of a member. */
export const hasOpenFindings = ({ differences, stale = [], refusedRanges = [] }: ScrubProgress): boolean =>
  differences.length + stale.length + refusedRanges.length > 0
