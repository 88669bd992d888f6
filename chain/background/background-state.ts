import type { Seq } from '../../protocol/ids.ts'

/** Limits how fast the head runs one kind of background work, such as the deletion of expired keys. */
export interface Pace {
  /** How many more steps this kind of background work may run before the next timer tick. */
  stepsLeft: number
  /** Whether the last step of this kind of background work stopped before all work was done. */
  isBehind: boolean
  /** The seqs of this work's entries that have not committed yet, oldest first. */
  readonly uncommitted: Seq[]
}

/** The throttles of a head's background work in one epoch (see `background.ts`). */
export type Background = Readonly<Record<'expiry' | 'parts' | 'trims' | 'sessions', Pace>>

declare module '../state.ts' {
  interface Extensions {
    background: Background
  }
}

const newPace = (): Pace => ({ stepsLeft: 0, isBehind: false, uncommitted: [] })

export const newBackground = (): Background => ({
  expiry: newPace(),
  parts: newPace(),
  trims: newPace(),
  sessions: newPace(),
})
