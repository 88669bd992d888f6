/** Rules that take a dead, unreachable, hung or slow server out of a chain (docs/architecture/health.md). */
import { headOf, type Joiner, type Member } from '../../protocol/chain-config.ts'
import { type Charge, chargeBeside, chargeForHeir, joinerCharge, worstCharge } from './blame.ts'
import {
  type ChainCase,
  type Change,
  leave,
  othersServing,
  release,
  servingOn,
  someoneLeaves,
  stateOf,
  stayingMembers,
  wantedOf,
} from './chain-case.ts'
import { dragText } from './drag.ts'
import { activeMembers, isHung, isStalled } from './evidence.ts'
import { heirOf, returnOf } from './last-member.ts'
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

/**
 * Lets a leaving member stay if none of the others can carry the chain, and asks those to leave instead. Both
 * happen in one configuration, so that the old evidence cannot mark the same member again.
 */
// Mutant: last-carrier-leaves
export function keepCarrier(chain: ChainCase): Change | null {
  const { config, liveServing } = chain
  const others = servingOn(chain)
  for (const leaver of liveServing.filter((member) => member.leaving && couldCarry(chain, member))) {
    const charges = others.flatMap((other) => chargeBeside(chain, leaver, other) ?? [])
    if (charges.length < others.length || !areHeard(chain, charges)) continue
    return {
      step: 'stay',
      members: config.members.map((one) =>
        one === leaver || others.includes(one) ? { ...one, leaving: one !== leaver } : one,
      ),
      reason: `${leaver.server} must stay in ${config.chain}, because ${convictAll(chain, charges)}`,
    }
  }
  return null
}

/** A report in the present epoch shows that the member's process and disk have worked since it was marked. */
const couldCarry = (chain: ChainCase, member: Member): boolean =>
  stateOf(chain, member) !== undefined &&
  !isHung(chain.view, member) &&
  chain.view.servers.get(member.server)?.holds[chain.config.chain]?.unreadable === undefined

/**
 * Lets a restarted member restore the chain if the disks of all live ones hang. That is as safe as if their
 * sessions had ended (see `comeBack`). With a weaker durability than `sync` the chain waits: a power cut may
 * have cost the restarted member writes that the others still have.
 */
// Mutant: restarted-member-waits
export function replaceHung(chain: ChainCase): Change | null {
  const { liveServing, view } = chain
  if (view.options.durability !== 'sync' || !liveServing.every((member) => isHung(view, member))) return null
  const heir = heirOf(chain)
  if (heir === null) return null
  const charges = liveServing.map((member) => chargeForHeir(chain, heir, member))
  if (!areHeard(chain, charges)) return null
  const change = returnOf(chain, heir, 'is back with its data')
  return { ...change, reason: `${convictAll(chain, charges)}: ${change.reason}` }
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
 * the member no longer counts as staying (see `stayingMembers`), so a spare joins and serves first. A head
 * gets time to finish its writes, because a Redis client cannot repeat a write whose outcome is unknown.
 */
export function demoteSlow(chain: ChainCase): Change | null {
  const { config, view } = chain
  const [charge] = activeMembers(view, config).flatMap((member) => slowCharge(chain, member) ?? [])
  if (charge === undefined || someoneLeaves(chain) || isStalled(view, config)) return null
  const { who } = charge
  // Mutant: slowness-below-two
  const isEnough = othersServing(chain, who).length >= SERVING_MIN
  const ask = who === headOf(config) ? release : leave
  if (isEnough) return { ...ask(chain, who, convict(chain, charge)), step: 'demote' }
  // A chain that is to have one member must lose one anyway, and `releaseSurplus` waits for this rule.
  const isSurplus = wantedOf(chain) === 1 && stayingMembers(chain).some((one) => one.serving && one !== who)
  if (isSurplus) return ask(chain, who, convict(chain, charge))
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

/** Whether all charges are heard. Their hearings run at the same time. */
const areHeard = (chain: ChainCase, charges: readonly Charge[]): boolean =>
  charges.filter((charge) => isHeard(chain, charge)).length === charges.length

const convictAll = (chain: ChainCase, charges: readonly Charge[]): string =>
  charges.map((charge) => `${charge.who.server} ${convict(chain, charge)}`).join(', and ')

/** Begins the probation that a charge calls for, and returns the evidence in words. */
function convict({ view, state, config }: ChainCase, { who, cause, why }: Charge<Joiner>): string {
  if (cause !== null) beginProbation(view, state, { chain: config.chain, server: who.server, cause, why })
  return why
}
