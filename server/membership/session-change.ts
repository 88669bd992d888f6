/**
 * Moves the registration of a data server to a session with another timeout (ARCHITECTURE §5). The
 * incarnation stays the same, so no chain is reconfigured. During the move the server has no lease and no
 * delegations, because it cannot know which of the two sessions they would depend on.
 */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import type { Timers } from '../../protocol/timers.ts'
import { incarnationPath, serverPath } from '../../runtime/cluster-znodes.ts'
import { codeOf, type IncarnationState, isGone } from './incarnation.ts'
import type { MembershipServer } from './membership-ports.ts'
import type { FoundTree, OwnTree } from './own-tree.ts'

/** The methods of `Membership` that are needed to move a server to a new coordinator session. */
interface Owner {
  readonly server: MembershipServer
  readonly ownTree: OwnTree
  readonly timers: Timers
  isCurrent(incarnation: IncarnationState): boolean
  registration(incarnation: IncarnationState): string
  /**
   * Creates the incarnation's state for the new session, and retires the old state without closing its
   * session.
   */
  continueOn(found: FoundTree, old: IncarnationState): IncarnationState
  onMoved(incarnation: IncarnationState): void
  giveUp(incarnation: IncarnationState, why: string): void
  onRefused(incarnation: IncarnationState, error: unknown): void
}

const DELEGATIONS_PAUSE_MS = 10
const AGAIN_MS = 100

export async function changeSession(old: IncarnationState, owner: Owner): Promise<void> {
  const { server } = owner
  old.change = 'opening'
  const found = await owner.ownTree.find()
  if (found === null) return
  if (!owner.isCurrent(old)) return found.client.close()
  old.change = 'without lease'
  // Rule: move-keeps-lease
  server.dropLease('stays admitted')
  // Rule: move-keeps-delegations
  while (server.isDelegating === true && owner.isCurrent(old)) await pause(owner, DELEGATIONS_PAUSE_MS)
  if (!owner.isCurrent(old) || found.client.state !== 'connected') {
    old.change = null // the next renewal restores the lease and retries the change of session
    return found.client.close()
  }
  await takeRegistration(owner.continueOn(found, old), old.client, owner)
}

/**
 * Moves the server's registration to the new coordinator session, in one transaction. The transaction is
 * idempotent, and is repeated until its outcome is known.
 *
 * Meanwhile the server looks alive to the manager, but receives no configurations and sends no reports. That
 * must not last. So if the coordinators keep refusing for a whole session timeout, the server ends this
 * incarnation, and registers anew with the new timeout.
 */
async function takeRegistration(
  incarnation: IncarnationState,
  previous: CoordinatorClient,
  owner: Owner,
): Promise<void> {
  const [incarnationZnode, name] = [
    incarnationPath(owner.server.id, incarnation.number),
    serverPath(owner.server.id),
  ]
  let refusedAtMs: number | null = null
  while (owner.isCurrent(incarnation)) {
    try {
      // A renewal or a report that the old session has sent must not overwrite those of the new one.
      if (previous.state !== 'expired') await previous.sync()
      await incarnation.client.multi([
        // This operation makes the transaction fail if this run (incarnation) of the server is already over.
        // The znode is gone then: its session has expired, or a later run has deleted it.
        { type: 'delete', path: incarnationZnode },
        { type: 'create', path: incarnationZnode, data: null, ephemeral: true },
        { type: 'delete', path: name },
        { type: 'create', path: name, data: owner.registration(incarnation), ephemeral: true },
      ])
      if (!owner.isCurrent(incarnation)) return
      incarnation.previous = null
      incarnation.registered = true
      owner.onMoved(incarnation)
      return await previous.close()
    } catch (error) {
      if (!owner.isCurrent(incarnation)) return
      if (codeOf(error) === 'NO_NODE')
        return owner.giveUp(incarnation, 'the registration ended before it had moved')
      if (!isGone(error)) {
        owner.onRefused(incarnation, error)
        const nowMs = owner.server.clock.nowMs()
        refusedAtMs ??= nowMs
        if (nowMs - refusedAtMs >= incarnation.client.session.timeoutMs)
          return owner.giveUp(
            incarnation,
            `the coordinators refuse to move the registration (${codeOf(error)})`,
          )
      }
      await pause(owner, AGAIN_MS)
    }
  }
}

const pause = ({ timers }: Owner, ms: number) => new Promise<void>((done) => timers.after(ms, done))
