/**
 * Takes a member that reports damage out of its chain (docs/architecture/damage.md). It joins again at once, by
 * a snapshot. It gets no probation, because nothing is wrong with it once it is rebuilt.
 */
import {
  type ChainConfigChange,
  type ChainPlanningContext,
  isDamaged,
  proposeGracefulLeave,
  servingMembersNotLeaving,
} from './chain-context.ts'
import { formatServerIds, reportedDamage } from './view.ts'

/**
 * Asks a damaged member to leave, unless it is the only one that serves. That one goes on serving its other
 * keys. If the whole members are all leaving, they stay in its place.
 */
export function evictDamagedMember(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, liveServing, reports } = chain
  const damaged = config.members.findLast((member) => !member.leaving && isDamaged(chain, member))
  if (damaged === undefined) return null
  const why = `is damaged (${reportedDamage(reports, damaged)})`
  const others = servingMembersNotLeaving(chain).filter((member) => member !== damaged)
  const whole = liveServing.filter((member) => !isDamaged(chain, member))
  if (damaged.serving && whole.length > 0 && whole.every(({ leaving }) => leaving))
    return {
      step: 'stay',
      members: config.members.map((one) =>
        one === damaged || whole.includes(one) ? { ...one, leaving: one === damaged } : one,
      ),
      reason: `${formatServerIds(whole)} must stay in ${config.chain}, because ${damaged.server} ${why}`,
    }
  return others.length > 0 ? proposeGracefulLeave(chain, damaged, why) : null
}
