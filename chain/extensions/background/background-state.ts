import type { Seq } from '../../../protocol/ids.ts'

/** Limits how fast the head runs one kind of background work, such as the deletion of expired keys. */
export interface BackgroundThrottle {
  /** How many more steps this kind of background work may run before the next timer tick. */
  stepsLeft: number
  /** Whether the last step of this kind of background work stopped before all work was done. */
  isBehind: boolean
  /** The seqs of this work's entries that have not committed yet, oldest first. */
  readonly uncommitted: Seq[]
}

/**
 * The throttles of a head's background work in one epoch (see `background.ts`). The four kinds delete expired
 * keys, the parts of deleted collections, the parts of trimmed collections, and idle client sessions.
 */
export type BackgroundThrottles = Readonly<
  Record<'expiry' | 'purge' | 'trims' | 'sessions', BackgroundThrottle>
>

declare module '../../events.ts' {
  interface ReplicaOutbox {
    /**
     * Whether a step of background work may begin now. The iteration's time for such work may be used up,
     * because other chains share the event loop. After a false result, a `flush` event follows in the next
     * iteration. Default: true.
     */
    mayWork?(): boolean
  }
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    background: BackgroundThrottles
  }
}

const newThrottle = (): BackgroundThrottle => ({ stepsLeft: 0, isBehind: false, uncommitted: [] })

export const newBackgroundThrottles = (): BackgroundThrottles => ({
  expiry: newThrottle(),
  purge: newThrottle(),
  trims: newThrottle(),
  sessions: newThrottle(),
})
