/**
 * The steps by which a server joins a chain. Servers join at the tail, one at a time:
 * 1. A *spare*, which is a server outside the chain, becomes the *joiner*, and copies the chain's data.
 * 2. When it has caught up, it is appended as a member that does not serve yet.
 * 3. When its predecessor has handed off to it, it is marked as serving.
 *
 * `chain.newcomer` is the server that is between these steps. An *aim* is a goal of choose/cost.ts.
 */
import { hasCaughtUp } from '../assess/copies.ts'
import type { AssessedChain, AssessedServer } from '../assess/grades.ts'
import { type ChainConfigChange, hasLasted, reportedReplicaState } from '../chain-context.ts'
import { chooseJoiner, chooseMembers } from '../choose/choose.ts'
import { decidingAim } from '../choose/cost.ts'
import { explainLeaving } from './leaving.ts'

/** Makes a spare the joiner, if the best chain includes one. */
export function beginJoin(chain: AssessedChain): ChainConfigChange | null {
  const { config, staying } = chain
  // A leaving member may rejoin in a moment and still has its data, while a spare would copy everything.
  if (chain.newcomer || staying.length < chain.members.length) return null
  const spare = chooseJoiner(chain)
  if (spare === undefined) return null
  return joinStep(spare, `${spare.server} joins ${config.chain} at its tail${describePurpose(chain)}`)
}

/** Returns the end of a sentence about a join, which names the aim that has decided it, or '' if none has. */
function describePurpose(chain: AssessedChain): string {
  const best = chooseMembers(chain)
  const aim = decidingAim(chain, { better: best, worse: chain.staying })
  if (aim === null) return ''
  const replaced = chain.staying.find((member) => !best.includes(member))
  if (replaced === undefined) return ` for the aim "${aim}"`
  const why = replaced.condition?.why ?? replaced.whyRetiring
  return ` for the aim "${aim}", to replace ${replaced.server}${why ? `, which ${why}` : ''}`
}

/**
 * Tells operators why a server is joining, and why any spare with less data to copy is held back. Returns
 * null if no server is joining.
 */
export function describeRunningJoin(chain: AssessedChain): string | null {
  const { config, newcomer: joiner } = chain
  if (joiner?.role !== 'joiner') return null
  const heldBack = chain
    .spares()
    .filter(({ holdBackMs, bytesToCopy }) => holdBackMs > 0 && bytesToCopy < joiner.bytesToCopy)
    .map(
      ({ server, holdBackMs }) =>
        `; ${server} has less to copy, but has joined so often that it must first run for ${holdBackMs / 1000} s`,
    )
  return `${joiner.server} joins ${config.chain}${describePurpose(chain)}${heldBack.join('')}`
}

/** Returns the change that makes this server the joiner. */
export const joinStep = ({ server, incarnation }: AssessedServer, reason: string): ChainConfigChange => ({
  step: 'join',
  joining: { server, incarnation },
  reason,
})

/** Ends a join that is no longer needed, replaces the joiner, or appends a joiner that has caught up. */
export function advanceJoin(chain: AssessedChain): ChainConfigChange | null {
  const { config, newcomer: joiner } = chain
  if (joiner?.role !== 'joiner') return null
  const { server, incarnation } = joiner
  const chosen = chooseJoiner(chain)
  if (chosen === undefined) {
    // Wait before cancelling the join of a healthy server, because the chain may soon need it again.
    if (!joiner.condition && !hasLasted(chain, joiner, 'needless', chain.state.limits.needlessJoinMs))
      return null
    const { why, demotions } = explainLeaving([joiner], 'is no longer needed')
    return {
      step: 'cancel-join',
      joining: null,
      demotions,
      reason: `${why}: it no longer joins ${config.chain}`,
    }
  }
  if (chosen !== joiner && joiner.isOutrun)
    return joinStep(
      chosen,
      `${server} cannot catch up with the writes: ${chosen.server} joins ${config.chain} instead`,
    )
  if (chosen !== joiner) {
    // `bytesToCopy` is infinite if the joiner cannot finish, because it needs a row that no member has.
    const why = Number.isFinite(joiner.bytesToCopy)
      ? 'has less to copy'
      : 'may have a row that the members have lost'
    return joinStep(
      chosen,
      `${chosen.server} ${why}: it joins ${config.chain} ahead of ${server}, which keeps what it has copied`,
    )
  }
  if (!hasCaughtUp(chain, joiner)) return null
  // Mutant: joiner-serves-at-once
  const appended = { server, incarnation, serving: false, leaving: false }
  return {
    step: 'append',
    members: [...config.members, appended],
    joining: null,
    reason: `${server} has caught up: appended to ${config.chain}, to serve after the handoff`,
  }
}

/**
 * Marks a new member as serving, once it reports that its predecessor has handed off to it. The report must
 * be for the current epoch, because a handoff in an older epoch does not count (invariant
 * HandoffBeforeServing).
 */
export function markServing(chain: AssessedChain): ChainConfigChange | null {
  const { config, newcomer } = chain
  if (newcomer?.role !== 'member' || newcomer.grade === 'damaged' || newcomer.grade === 'expired') return null
  if (reportedReplicaState(chain, newcomer) !== 'serving') return null
  return {
    step: 'serve',
    members: config.members.map((one) => (one.server === newcomer.server ? { ...one, serving: true } : one)),
    reason: `${newcomer.server} got the handoff and now serves ${config.chain}`,
  }
}
