/**
 * Chooses the id of a new client session (docs/internals/sessions.md). The seq of its entry would not do:
 * 1. Client A has session 8. The chain is reset to a log that ends at entry 5.
 * 2. Client B of the same user opens a session with entry 8, and writes.
 * 3. A sends a write with a request number that B has used. It gets B's result, and its write never happens.
 */
import { NON_USER_SESSION_OWNER } from '../../../protocol/access.ts'
import type { WriteResult } from '../../../protocol/commands.ts'
import type { SessionTableChange } from '../../../protocol/entry.ts'
import { asSeq, asSessionId, type Seq, type SessionId, type Version } from '../../../protocol/ids.ts'
import type { ClientWrite } from '../../events.ts'
import type { Replica } from '../../state.ts'
import type { CleanStore } from '../../store/clean-store.ts'
import { versionOfNextEntry } from '../versions/versions.ts'

/** What an entry needs to open a session, and the result that tells the client the session's id. */
interface SessionOpening {
  readonly sessions: SessionTableChange
  readonly result: WriteResult
}

type Opener = Pick<ClientWrite, 'owner' | 'randomSessionId'>

/** Returns the opening of a session by the head's next entry. */
export function openSessionAtHead(replica: Replica, opener: Opener): SessionOpening {
  const { log, store } = replica
  const seq = asSeq(log.last + 1)
  return openSession(store, opener, { seq, version: versionOfNextEntry(replica) })
}

/**
 * Returns the opening of a session by the entry with this seq and version. Without a random id, or if that is
 * in use, the id is the version, which a reset raises.
 */
export function openSession(
  store: CleanStore,
  { owner, randomSessionId }: Opener,
  { seq, version }: { readonly seq: Seq; readonly version: Version },
): SessionOpening {
  // Mutant: session-id-not-random
  const isRandom = randomSessionId !== undefined && store.results(randomSessionId) === null
  // Mutant: session-id-is-seq
  const id = isRandom ? randomSessionId : asSessionId(version)
  return {
    sessions: {
      opens: true,
      ...(id !== asSessionId(seq) && { id }),
      ...(owner !== NON_USER_SESSION_OWNER && { owner }),
    },
    result: { type: 'written', version, number: isRandom ? id : null },
  }
}

/** Makes an id from 13 random hexadecimal digits. It is at least 2^52, and so above every version. */
export const toRandomSessionId = (digits: string): SessionId => asSessionId(Number.parseInt(`1${digits}`, 16))
