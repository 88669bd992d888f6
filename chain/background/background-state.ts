import type { Entry } from '../../protocol/entry.ts'
import type { Seq, SessionId } from '../../protocol/ids.ts'
import type { TombstoneCursor } from '../collections/tombstones.ts'
import type { Due } from '../store/clean-store.ts'
import { SOONEST } from '../store/memory-store.ts'

/** The pace of one kind of background work. */
export interface Pace {
  /** Steps that it may still make before the next tick. */
  stepsLeft: number
  /** Whether its last step has left work undone. */
  isBehind: boolean
  /** The entries of its steps that have not committed, oldest first. */
  readonly uncommitted: Seq[]
}

/** The progress of a head's background work in one epoch (see `background.ts`). */
export interface Background {
  readonly paces: Readonly<Record<'expiry' | 'parts' | 'sessions', Pace>>
  /** The keys that expire before this pair were deleted, or belong to other chains. */
  expiryFrom: Due
  partsFrom: TombstoneCursor | null
  /** The session after which the search for idle ones goes on; null: none is under way. */
  sessionsAfter: SessionId | null
}

const newPace = (): Pace => ({ stepsLeft: 0, isBehind: false, uncommitted: [] })

export const newBackground = (): Background => ({
  paces: { expiry: newPace(), parts: newPace(), sessions: newPace() },
  expiryFrom: SOONEST,
  partsFrom: null,
  sessionsAfter: null,
})

/**
 * Goes back for the keys of a committed entry that expire at a time which expiry has passed. Their time to
 * live was shorter than their commit took, or the clock was set back.
 */
export function rewindExpiry(background: Background, { writes, copied }: Entry): void {
  if (copied !== undefined) return // copies become this chain's own with a new epoch
  for (const { value, expiresAtWallMs: at } of writes)
    if (at !== 0 && value !== null && at <= background.expiryFrom.at)
      background.expiryFrom = { key: SOONEST.key, at }
}
