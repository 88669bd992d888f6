import { asMillis, asSessionId, type Millis, type SessionId } from '../../../protocol/ids.ts'
import type { Replica } from '../../state.ts'
import { DirtySessionIndex } from './dirty-sessions.ts'

/** A head's state of client sessions, beyond the results in its store. */
interface ClientSessionsState {
  /**
   * The index of what dirty entries do to client sessions. Read it through `dirtySessionIndex`, which first
   * brings it up to date.
   */
  readonly dirty: DirtySessionIndex
  /** When the head last received a request of each session. */
  readonly lastRequestAt: Map<SessionId, Millis>
  /** When a search first found each session that has sent this head no request. */
  readonly firstSeenAt: Map<SessionId, Millis>
  /** When the last search for idle sessions began. */
  searchedAt: Millis
  /** The session after which the search continues, or null if no search is in progress. */
  searchAfter: SessionId | null
  /** The session that holds the time marks (`time-marks.ts`), or 0 until a search has found it. */
  timeMarksSession: SessionId
  /**
   * Whether the search has found an inactive session whose last entry is newer than all time marks. The
   * search then ends by appending a mark.
   */
  needsTimeMark: boolean
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly clientSessions: ClientSessionsState
  }
}

export const newClientSessionsState = (): ClientSessionsState => ({
  dirty: new DirtySessionIndex(),
  lastRequestAt: new Map(),
  firstSeenAt: new Map(),
  // Start with a fraction, not an integer. Otherwise the first real time would change the object's layout,
  // and Node.js would recompile the write path while clients wait.
  searchedAt: asMillis(0.5),
  searchAfter: null,
  timeMarksSession: asSessionId(0),
  needsTimeMark: false,
})

export const dirtySessionIndex = ({ clientSessions, log }: Replica): DirtySessionIndex =>
  clientSessions.dirty.catchUp(log)
