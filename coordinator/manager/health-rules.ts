/** Rules that take a dead, unreachable, hung or slow server out of a chain (docs/architecture/health.md). */
import type { Joiner } from '../../protocol/chain-config.ts'
import { type Charge, joinerCharge, worstCharge } from './blame.ts'
import { type ChainCase, type Change, leave, othersServing, someoneLeaves } from './chain-case.ts'
import { dragText } from './drag.ts'
import { activeMembers, isHung, isStalled } from './evidence.ts'
import { beginProbation, SERVING_MIN } from './probation.ts'

/**
 * Asks the member to leave that keeps the chain from committing. This rule does not wait for another member
 * that is leaving, nor for the grace after an election, because every write waits for it.
 */
export function dropBlamed(chain: ChainCase): Change | null {
  const charge = worstCharge(chain)
  if (isHeard(chain, charge)) return leave(chain, charge.who, convict(chain, charge))
  const { view, config } = chain
  if (charge !== null) return null
  for (const { server } of activeMembers(view, config).filter((member) => isHung(view, member)))
    chain.wait(`${server} has a hung disk, but no other member can carry ${config.chain}`)
  return null
}

/** Cancels the join of a server that cannot finish it, so that another spare can join. */
export function cancelBlamedJoin(chain: ChainCase): Change | null {
  const { config } = chain
  const charge = joinerCharge(chain) ?? slowJoinerCharge(chain)
  if (!isHeard(chain, charge)) return null
  return {
    step: 'cancel-join',
    joining: null,
    reason: `${charge.who.server} ${convict(chain, charge)}: it no longer joins ${config.chain}`,
  }
}

function slowJoinerCharge(chain: ChainCase): Charge<Joiner> | null {
  const { config, view } = chain
  const serving = activeMembers(view, config).filter((member) => member.serving)
  return config.joining === null || serving.length < SERVING_MIN ? null : slowCharge(chain, config.joining)
}

/**
 * Asks a member to leave that has dragged the chain for long enough, if two others go on serving. Otherwise
 * the member no longer counts as staying (see `stayingMembers`), so a spare joins and serves first.
 */
export function demoteSlow(chain: ChainCase): Change | null {
  const { config, view } = chain
  const [charge] = activeMembers(view, config).flatMap((member) => slowCharge(chain, member) ?? [])
  if (charge === undefined || someoneLeaves(chain) || isStalled(view, config)) return null
  const { who } = charge
  // Rule: slowness-below-two
  const isEnough = othersServing(chain, who).length >= SERVING_MIN
  if (isEnough) return { ...leave(chain, who, convict(chain, charge)), step: 'demote' }
  chain.wait(`${who.server} is slow, but stays in ${config.chain} until ${SERVING_MIN} other members serve`)
  return null
}

function slowCharge<Who extends Joiner>({ view, state, config }: ChainCase, who: Who): Charge<Who> | null {
  const drag = state.drags.get(config.chain)?.get(who.server)
  if (!drag?.isProven || drag.slowdown === null) return null
  return { who, cause: 'slow', why: dragText(view, config, who.server, drag.slowdown), waitMs: 0 }
}

/** Whether the same server has been charged for the same cause during the whole hearing. */
function isHeard<Who extends Joiner>(
  { view, state, config }: ChainCase,
  charge: Charge<Who> | null,
): charge is Charge<Who> {
  if (charge === null) return false
  const { server, incarnation } = charge.who
  const key = `${config.chain}/${server}/${incarnation}/${charge.cause}`
  const sinceMs = state.hearings.get(key)?.sinceMs ?? view.nowMs
  state.hearings.set(key, { sinceMs, isOpen: true })
  return view.nowMs - sinceMs >= charge.waitMs
}

/** Begins the probation that a charge calls for, and returns the evidence in words. */
function convict({ view, state, config }: ChainCase, { who, cause, why }: Charge<Joiner>): string {
  if (cause !== null) beginProbation(view, state, { chain: config.chain, server: who.server, cause, why })
  return why
}
