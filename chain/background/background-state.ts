import type { Seq } from '../../protocol/ids.ts'

/** The throttle of one kind of background work. */
export interface Pace {
  /** Steps that it may still make before the next tick. */
  stepsLeft: number
  /** Whether its last step has left work undone. */
  isBehind: boolean
  /** The seqs of this work's entries that have not committed yet, oldest first. */
  readonly uncommitted: Seq[]
}

/** The throttles of a head's background work in one epoch (see `background.ts`). */
export type Background = Readonly<Record<'expiry' | 'parts' | 'sessions', Pace>>

declare module '../state.ts' {
  interface Extensions {
    background: Background
  }
}

const newPace = (): Pace => ({ stepsLeft: 0, isBehind: false, uncommitted: [] })

export const newBackground = (): Background => ({ expiry: newPace(), parts: newPace(), sessions: newPace() })
