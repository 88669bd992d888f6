import type { Seq } from '../../protocol/ids.ts'

/** The pace of one kind of background work. */
export interface Pace {
  /** Steps that it may still make before the next tick. */
  stepsLeft: number
  /** Whether its last step has left work undone. */
  isBehind: boolean
  /** The entries of its steps that have not committed, oldest first. */
  readonly uncommitted: Seq[]
}

/** The paces of a head's background work in one epoch (see `background.ts`). */
export type Background = Readonly<Record<'expiry' | 'parts' | 'sessions', Pace>>

declare module '../state.ts' {
  interface Extensions {
    background: Background
  }
}

const newPace = (): Pace => ({ stepsLeft: 0, isBehind: false, uncommitted: [] })

export const newBackground = (): Background => ({ expiry: newPace(), parts: newPace(), sessions: newPace() })
