/**
 * Moves the registration of a data server to a session with another timeout (ARCHITECTURE §5). The
 * incarnation stays, so no chain changes. Meanwhile the server has no lease and no delegations, because it
 * cannot know which of the two sessions they would rest on.
 */
import type { CoordinatorClient } from '../client/coordinator/api.ts'
import type { Timers } from '../protocol/timers.ts'
import { lifePath, serverPath } from '../runtime/cluster-znodes.ts'
import { codeOf, isGone, type Life } from './life.ts'
import type { MembershipServer } from './membership-ports.ts'
import type { FoundTree, OwnTree } from './own-tree.ts'

/** The part of the membership that a change of sessions uses. */
interface Owner {
  readonly server: MembershipServer
  readonly ownTree: OwnTree
  readonly timers: Timers
  isCurrent(life: Life): boolean
  registration(life: Life): string
  /** Ends the record of the old session without closing it, and makes one for the new session. */
  continueOn(found: FoundTree, old: Life): Life
  onMoved(life: Life): void
  giveUp(life: Life, why: string): void
  onRefused(life: Life, error: unknown): void
}

const DELEGATIONS_PAUSE_MS = 10
const AGAIN_MS = 100

export async function changeSession(old: Life, owner: Owner): Promise<void> {
  const { server } = owner
  old.change = 'opening'
  const found = await owner.ownTree.find()
  if (found === null) return
  if (!owner.isCurrent(old)) return found.client.close()
  old.change = 'without lease'
  server.dropLease('stays admitted')
  while (server.isDelegating === true && owner.isCurrent(old)) await pause(owner, DELEGATIONS_PAUSE_MS)
  if (!owner.isCurrent(old) || found.client.state !== 'connected') {
    old.change = null // the next renewal brings the lease back, and tries again
    return found.client.close()
  }
  await takeRegistration(owner.continueOn(found, old), old.client, owner)
}

/**
 * Repeats the transaction until its outcome is known. It does no harm if it has been committed before.
 * Meanwhile the server neither watches nor reports, although it seems alive. So the life ends if the
 * coordinators refuse the transaction for a session timeout. The next life begins with the new timeout.
 */
async function takeRegistration(life: Life, previous: CoordinatorClient, owner: Owner): Promise<void> {
  const [lifeZnode, name] = [lifePath(owner.server.id, life.incarnation), serverPath(owner.server.id)]
  let refusedAtMs: number | null = null
  while (owner.isCurrent(life)) {
    try {
      // A renewal or a report that the old session has sent must not overwrite those of the new one.
      if (previous.state !== 'expired') await previous.sync()
      await life.client.multi([
        // This fails once the incarnation is over: its session has ended, or its successor has made room.
        { type: 'delete', path: lifeZnode },
        { type: 'create', path: lifeZnode, data: null, ephemeral: true },
        { type: 'delete', path: name },
        { type: 'create', path: name, data: owner.registration(life), ephemeral: true },
      ])
      if (!owner.isCurrent(life)) return
      life.previous = null
      life.registered = true
      owner.onMoved(life)
      return await previous.close()
    } catch (error) {
      if (!owner.isCurrent(life)) return
      if (codeOf(error) === 'NO_NODE') return owner.giveUp(life, 'the registration ended before it had moved')
      if (!isGone(error)) {
        owner.onRefused(life, error)
        const nowMs = owner.server.clock.nowMs()
        refusedAtMs ??= nowMs
        if (nowMs - refusedAtMs >= life.client.session.timeoutMs)
          return owner.giveUp(life, `the coordinators refuse to move the registration (${codeOf(error)})`)
      }
      await pause(owner, AGAIN_MS)
    }
  }
}

const pause = ({ timers }: Owner, ms: number) => new Promise<void>((done) => timers.after(ms, done))
