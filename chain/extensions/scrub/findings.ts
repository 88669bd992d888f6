/**
 * Updates the *findings* in a scrub's progress: the rows that differ, the keys whose difference was settled
 * lately, and the members that had stale rows.
 */
import type { ServerId } from '../../../protocol/ids.ts'
import {
  isOnlyHolder,
  isSameRow,
  type RefusedRange,
  type ScrubDifference,
  type ScrubProgress,
} from '../../../protocol/scrub.ts'
import type { RowVerdict } from './scrub-state.ts'

/** The limits of each list. The lists are part of every request of a scrub, and of every batch of a store. */
const LIST_LIMITS = { rowsMax: 256, keyBytesMax: 32 * 1024 } as const

type TableRow = Pick<ScrubDifference, 'table' | 'row'>

/** Returns a test for whether a finding or a range names the same row of the same table as `a`. */
export const isAbout = (a: TableRow) => (b: TableRow) => a.table === b.table && isSameRow(a.row, b.row)

export const isListFull = (list: readonly ScrubDifference[]): boolean =>
  list.length >= LIST_LIMITS.rowsMax ||
  list.reduce((bytes, { row }) => bytes + row.key.length, 0) >= LIST_LIMITS.keyBytesMax

/** Returns the progress after a comparison of one row. */
export function withVerdict(progress: ScrubProgress, verdict: RowVerdict, wallMs: number): ScrubProgress {
  const { difference } = verdict
  const isSame = isAbout(difference)
  const differences = [...progress.differences]
  const listedIndex = differences.findIndex(isSame)
  const index = listedIndex === -1 ? differences.length : listedIndex
  const settled = (progress.settled ?? []).filter((row) => !isSame(row))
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
 * Returns the progress without the votes of a server that is to be rebuilt. The rows whose right value has
 * already been decided are not changed. A *witness* is a member that may have the right row. If no other
 * witness has this server's row, only the operator can withdraw the vote, because damage elsewhere in a store
 * does not show that a sound row is wrong.
 */
export function withoutVotesOf(
  progress: ScrubProgress,
  server: ServerId,
  { isOperatorDecision }: { readonly isOperatorDecision: boolean },
): ScrubProgress {
  const { differences, stale, refusedRanges } = progress
  const withdraw = <Finding extends ScrubDifference | RefusedRange>(finding: Finding): Finding => {
    // Mutant: damage-decides-tie
    const keepsVote = !isOperatorDecision && isOnlyHolder(finding, server)
    if (keepsVote || finding.witnesses === undefined) return finding
    return { ...finding, witnesses: finding.witnesses.filter((witness) => witness !== server) }
  }
  return {
    ...progress,
    differences: differences.map((finding) =>
      finding.rightDigest === undefined ? withdraw(finding) : finding,
    ),
    ...(refusedRanges && { refusedRanges: refusedRanges.map(withdraw) }),
    ...(stale && { stale: stale.filter((member) => member.server !== server) }),
  }
}

/** Whether a member may have to be rebuilt. That is decided only after all members have read all rows. */
export const hasOpenFindings = ({ differences, stale = [], refusedRanges = [] }: ScrubProgress): boolean =>
  differences.length + stale.length + refusedRanges.length > 0
