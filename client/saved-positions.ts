/**
 * The form in which a watch's positions are saved, for example `{ c0: 18, c0_ihv3k9x2ab: 17 }`. The first
 * field says where chain c0 resumes. The second says that the watch has seen entry 17 of c0 with the stamp
 * `ihv3k9x2ab` (`protocol/history.ts`).
 */
import { StoreError } from '../protocol/errors.ts'
import { asStamp, asVersion, type ChainId, type FeedPosition } from '../protocol/ids.ts'

type SavedPositions = Readonly<Record<string, number>>

/** A stamp is written in this base. */
const RADIX = 36

/** Returns the fields that are saved for one chain. */
export const toSavedFields = (chain: ChainId, fromSeq: number, seen: readonly FeedPosition[]) => [
  [chain, fromSeq] as const,
  ...seen.map(({ stamp, version }) => [`${chain}_${stamp.toString(RADIX)}`, version] as const),
]

/** Whether a field names an entry that the watch has seen, and not a chain. */
export const isSeenField = (name: string): boolean => name.includes('_')

/** Returns the entries of a chain that an earlier watch has seen. @throws {StoreError} `BAD_ARGUMENT`. */
export function parseSeenPositions(saved: SavedPositions, chain: ChainId): FeedPosition[] {
  return Object.entries(saved).flatMap(([name, seq]) => {
    if (!name.startsWith(`${chain}_`)) return []
    const digits = name.slice(chain.length + 1)
    const stamp = /^[0-9a-z]+$/.test(digits) ? Number.parseInt(digits, RADIX) : 0
    if (![stamp, seq].every((number) => Number.isSafeInteger(number) && number >= 1))
      throw new StoreError(
        'BAD_ARGUMENT',
        `fromSeq: ${name}=${seq} is not from the positions of an earlier watch`,
      )
    // Skip a field that the watch has passed. An application that saves fields one by one never deletes them.
    const lastHandledSeq = (saved[chain] ?? 1) - 1
    return seq < lastHandledSeq ? [] : [{ stamp: asStamp(stamp), version: asVersion(seq) }]
  })
}
