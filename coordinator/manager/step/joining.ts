/** The steps by which a server joins a chain. Servers join at the tail, one at a time. */
import { type AssessedChain, type AssessedServer, canCarry } from '../assess/grades.ts'
import { type ChainConfigChange, hasLasted, reportedReplicaState } from '../chain-context.ts'
import { chooseAmong, chooseMembers } from '../choose/choose.ts'
import { currentReplicaReport } from '../view.ts'
import { dismissalOf } from './leaving.ts'

export function beginJoin(chain: AssessedChain): ChainConfigChange | null {
  const { config, staying } = chain
  // A leaving member may rejoin in a moment and still has its data, whereas another server would copy all.
  if (chain.newcomer || staying.length < chain.members.length) return null
  const best = chooseMembers(chain)
  const spare = best.find(({ role }) => role === 'spare')
  if (spare === undefined) return null
  const replaced = staying.find((member) => !best.includes(member))
  const why =
    replaced === undefined
      ? `${config.chain} is ${chain.wanted - staying.length} short of ${chain.wanted} members`
      : `${replaced.server} ${replaced.condition?.why ?? replaced.whyRetiring ?? (replaced.mayBeHead ? 'is in a site that has members to spare' : 'may not be the head')}`
  return joinOf(spare, `${why}: ${spare.server} joins ${config.chain} at its tail`)
}

export const joinOf = ({ server, incarnation }: AssessedServer, reason: string): ChainConfigChange => ({
  step: 'join',
  joining: { server, incarnation },
  reason,
})

/**
 * Ends a join that is no longer needed, or appends a joiner that has caught up. A join that helps goes on
 * even if a better spare has turned up, because that one may fail to join again and again.
 */
export function tendJoiner(chain: AssessedChain): ChainConfigChange | null {
  const { config, newcomer: joiner } = chain
  if (joiner?.role !== 'joiner') return null
  const { server, incarnation } = joiner
  const helps =
    canCarry(joiner) &&
    (chooseAmong(chain, [...chain.staying, joiner]).includes(joiner) || chooseMembers(chain).includes(joiner))
  if (!helps) {
    // The reason for the join may come and go, and a cancelled copy begins anew.
    if (!joiner.condition && !hasLasted(chain, joiner, 'needless', chain.state.limits.needlessJoinMs))
      return null
    const { why, demotions } = dismissalOf([joiner], 'is no longer needed')
    return {
      step: 'cancel-join',
      joining: null,
      demotions,
      reason: `${why}: it no longer joins ${config.chain}`,
    }
  }
  if (reportedReplicaState(chain, joiner) !== 'synced') return replaceJoinerForLostRow(chain, joiner)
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
 * Lets a server that has data of the chain join instead of an empty one, if the members have lost a row. The
 * copy to the empty server cannot pass that row, whereas the other server may bring it back.
 */
function replaceJoinerForLostRow(chain: AssessedChain, joiner: AssessedServer): ChainConfigChange | null {
  const { view, config, reports, staying } = chain
  const hasData = ({ server }: AssessedServer) => {
    const held = view.servers.get(server)?.holds[config.chain]
    return held !== undefined && held.damage === undefined
  }
  if (hasData(joiner) || !staying.some((one) => currentReplicaReport(reports, config, one)?.hasLostRow))
    return null
  const spare = chain.spares().find((one) => canCarry(one) && hasData(one))
  if (spare === undefined) return null
  return joinOf(
    spare,
    `${config.chain} has lost a row: ${spare.server} may have it, and joins instead of ${joiner.server}`,
  )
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
