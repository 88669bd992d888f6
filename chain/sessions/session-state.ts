import { asMillis, type Millis, type SessionId } from '../../protocol/ids.ts'
import type { Replica } from '../state.ts'
import { DirtySessions } from './dirty-sessions.ts'

/** What a head knows of client sessions, beyond the results in its store. */
interface ClientSessions {
  /** Read it through `dirtySessionsOf`. */
  readonly dirty: DirtySessions
  /** When the head last heard each session. */
  readonly heard: Map<SessionId, Millis>
  /** When the last search for idle sessions began. */
  searchedAt: Millis
  /** The session after which that search goes on; null: none is under way. */
  searchAfter: SessionId | null
}

declare module '../state.ts' {
  interface Extensions {
    readonly clientSessions: ClientSessions
  }
}

export const newClientSessions = (): ClientSessions => ({
  dirty: new DirtySessions(),
  heard: new Map(),
  // It must not begin as a small integer. Its first fraction, a minute later, would change the layout of this
  // object, and Node.js would compile the write path again while clients wait.
  searchedAt: asMillis(0.5),
  searchAfter: null,
})

export const dirtySessionsOf = ({ clientSessions, log }: Replica): DirtySessions =>
  clientSessions.dirty.catchUp(log)
