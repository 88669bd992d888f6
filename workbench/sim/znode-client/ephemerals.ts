import type { ZnodeTree } from '../../../coordinator/znodes/tree.ts'
import { Violation } from '../rules/violation.ts'
import type { ZnodeSession } from './znode-session.ts'

const ROOT = '/ephemerals'

/**
 * Checks the invariant EphemeralOwner from the clients' side. An ephemeral znode must exist while its session
 * lasts. Once its client has learned that the session has ended, no client may find the znode. All clients of
 * a run share this object.
 */
export class EphemeralOwnerChecker {
  /** Sessions that their clients know to have ended. */
  readonly #ended = new Set<bigint>()
  #createdCount = 0

  onSessionEnded(sessionId: bigint): void {
    this.#ended.add(sessionId)
  }

  /** Creates an ephemeral, and checks that its session sees it, unless the session has ended meanwhile. */
  async create(session: ZnodeSession): Promise<void> {
    const path = `${ROOT}/${session.name.replaceAll('/', '-')}-${++this.#createdCount}`
    // Each new session has a new `nameInHistory`, so a change of it shows that this session has ended.
    const { nameInHistory } = session
    await session.attempt((client) => client.create(ROOT, null))
    const created = await session.attempt((client) => client.create(path, null, { ephemeral: true }))
    if (created.error !== null || session.nameInHistory !== nameInHistory) return
    const { id } = session
    const found = await session.attempt((client) => client.exists(path))
    if (found.error !== null || session.nameInHistory !== nameInHistory || session.closed) return
    if (found.value?.ephemeralOwner === id) return
    const problem = found.value === null ? 'is not there' : `belongs to ${hex(found.value.ephemeralOwner)}`
    throw new Violation(
      'EphemeralOwner',
      session.name,
      `${path} of session ${hex(id)}, which is alive, ${problem}`,
    )
  }

  /**
   * Checks that no ephemeral znode belongs to a session that is known to have ended. It syncs first, so that
   * it does not read a stale tree.
   */
  async checkNoOrphans(session: ZnodeSession): Promise<void> {
    const endedSessions = new Set(this.#ended)
    const [synced, listed] = await Promise.all([
      session.attempt((client) => client.sync('/')),
      session.attempt((client) => client.getChildren(ROOT)),
    ])
    if (synced.error !== null || listed.error !== null) return
    for (const name of listed.value) {
      const found = await session.attempt((client) => client.exists(`${ROOT}/${name}`))
      if (found.error === null && found.value !== null && endedSessions.has(found.value.ephemeralOwner))
        throw new Violation(
          'EphemeralOwner',
          session.name,
          `sees ${ROOT}/${name} of session ${hex(found.value.ephemeralOwner)}, although its client has already learned that the session has ended`,
        )
    }
  }
}

/** The sessions that still own an ephemeral znode created by these clients. */
export function sessionsOwningEphemerals(tree: ZnodeTree): readonly bigint[] {
  return [...tree.nodes]
    .filter(([path]) => path.startsWith(`${ROOT}/`))
    .map(([, node]) => node.ephemeralOwner)
}

const hex = (sessionId: bigint) => sessionId.toString(16)
