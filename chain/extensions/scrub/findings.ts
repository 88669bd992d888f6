/** Keeps the lists of a scrub's progress: the rows that differ, and the keys that were settled lately. */
import type { ServerId } from '../../../protocol/ids.ts'
import { isSameRow, type ScrubDifference, type ScrubProgress } from '../../../protocol/scrub.ts'
import type { RowVerdict } from './scrub-state.ts'

/** The limits of each list. The lists are part of every request of a scrub, and of every batch of a store. */
const LISTED = { rowsMax: 256, keyBytesMax: 32 * 1024 } as const

type TableRow = Pick<ScrubDifference, 'table' | 'row'>

export const isAbout = (a: TableRow) => (b: TableRow) => a.table === b.table && isSameRow(a.row, b.row)

export const isListFull = (list: readonly ScrubDifference[]): boolean =>
  list.length >= LISTED.rowsMax ||
  list.reduce((bytes, { row }) => bytes + row.key.length, 0) >= LISTED.keyBytesMax

/** Returns the progress after a comparison of one row. */
export function withVerdict(progress: ScrubProgress, verdict: RowVerdict, wallMs: number): ScrubProgress {
  const { difference } = verdict
  const isSame = isAbout(difference)
  const differences = [...progress.differences]
  const found = differences.findIndex(isSame)
  const index = found === -1 ? differences.length : found
  const settled = (progress.settled ?? []).filter((one) => !isSame(one))
  const stale = [...(progress.stale ?? [])]
  if (verdict.type === 'agreed') differences.splice(index, 1)
  else differences[index] = difference
  if (verdict.type === 'agreed' && difference.table === 'items') {
    while (isListFull(settled)) settled.shift()
    settled.push({ ...difference, sinceWallMs: wallMs })
  }
  if (verdict.type === 'newest-wins')
    for (const server of verdict.outvoted)
      if (!stale.some((one) => one.server === server)) stale.push({ server, text: difference.text })
  return { ...progress, differences, settled, stale }
}

/** Returns the progress without the votes of a server that is to be rebuilt. A row that has won stays right. */
export function withoutVotesOf(progress: ScrubProgress, server: ServerId): ScrubProgress {
  const { differences, stale } = progress
  return {
    ...progress,
    differences: differences.map((one) =>
      one.rightDigest === undefined && one.witnesses !== undefined
        ? { ...one, witnesses: one.witnesses.filter((witness) => witness !== server) }
        : one,
    ),
    ...(stale && { stale: stale.filter((one) => one.server !== server) }),
  }
}

/** Whether a member may have to be rebuilt. That is decided only after all members have read all rows. */
export const hasOpenFindings = ({ differences, stale = [] }: ScrubProgress): boolean =>
  differences.length + stale.length > 0
