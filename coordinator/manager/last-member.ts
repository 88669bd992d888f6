import {
  hasNeverOwnedSlots,
  type Member,
  protocolVersionOf,
  type ServerIncarnation,
  servingMembers,
  toServerIds,
} from '../../protocol/chain-config.ts'
import type { ServerRegistration } from '../../protocol/cluster.ts'
import type { ChainConfigChange, ChainPlanningContext } from './chain-context.ts'
import { hasHungDisk } from './health-reports.ts'
import { compareTuples, formatServerIds, isMemberAlive } from './view.ts'

/**
 * Restores a chain that has lost all its serving members, for example in a power cut. No member is removed
 * while the chain is down. The first member that restarts with its data continues alone, in a new epoch. The
 * others rejoin behind it.
 *
 * Any serving member is safe to choose, because a write committed only when *every* serving member had it on
 * disk. The epoch on the member's disk may be older than the coordinators' epoch: the member may have died
 * before it saw the newest configurations. But it must not be *newer*. That would show that the coordinators
 * have lost changes, and that their list of serving members is outdated.
 */
export function restoreDeadChain(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config } = chain
  const serving = servingMembers(config)
  const back = restarted(chain)
  // A special case: the chain was just added, and its first members died before they had stored anything. The
  // chain was never used, so it can start again without data.
  const beginsAnew =
    hasNeverOwnedSlots(config) &&
    back.length === serving.length &&
    back.every(({ registration }) => registration.holds[config.chain] === undefined)
  const [best] = back
    .filter(({ registration }) => beginsAnew || mayReturn(chain, registration))
    .sort((a, b) => compareTuples(rank(chain, a), rank(chain, b)))
  if (!best) {
    const awaited = formatServerIds(serving, ' or ')
    const empty = back.map(
      ({ registration }) => `${registration.server} is back, but ${whyNot(chain, registration)}`,
    )
    chain.wait(
      [`${config.chain} is down: it waits for ${awaited} to return with its data`, ...empty].join('; '),
    )
    return null
  }
  if (chain.inGrace && serving.length > 1) {
    chain.wait(
      `${config.chain} is down: ${best.member.server} may return once the new manager has looked for the others`,
    )
    return null
  }
  return restoreChainFromMember(chain, best.registration, `is back${beginsAnew ? '' : ' with its data'}`)
}

/** Returns the restarted member that could best carry the chain in place of members whose disks hang. */
export function bestRestartedMember(chain: ChainPlanningContext): ServerRegistration | null {
  const [best] = restarted(chain)
    .filter(({ registration }) => mayReturn(chain, registration) && !hasHungDisk(chain.view, registration))
    .sort((a, b) => compareTuples(rank(chain, a), rank(chain, b)))
  return best?.registration ?? null
}

/** Makes a restarted member the only one that serves. `how` continues a sentence that begins with its id. */
export function restoreChainFromMember(
  { config, view }: ChainPlanningContext,
  { server, incarnation }: ServerIncarnation,
  how: string,
): ChainConfigChange {
  const others = toServerIds(servingMembers(config)).filter((other) => other !== server)
  const behind = config.members.filter((member) => !member.serving && isMemberAlive(view, member))
  return {
    step: 'return',
    members: [{ server, incarnation, serving: true, leaving: false }, ...behind],
    joining: config.joining && isMemberAlive(view, config.joining) ? config.joining : null,
    reason: `${server} ${how} and serves ${config.chain} again${
      others.length > 0 ? `; ${others.join(', ')} must rejoin` : ''
    }`,
  }
}

/** Returns the serving members whose servers have registered again, as another incarnation. */
const restarted = ({ config, view }: ChainPlanningContext): Returned[] =>
  servingMembers(config).flatMap((member) => {
    const registration = view.servers.get(member.server)
    return registration === undefined || isMemberAlive(view, member) ? [] : [{ member, registration }]
  })

interface Returned {
  readonly member: Member
  readonly registration: ServerRegistration
}

/**
 * Whether a server's data may restore the chain. It may not if the directory was wiped, if its log is
 * corrupt, if the server never was a member, or if it has seen a newer epoch than the configuration. Nor may
 * a server with an older protocol version than the chain's, because no other member could follow it.
 */
const mayReturn = ({ config }: ChainPlanningContext, registration: ServerRegistration) => {
  if (protocolVersionOf(registration) < protocolVersionOf(config)) return false
  const held = registration.holds[config.chain]
  return held !== undefined && held.unreadable === undefined && held.epoch >= 1 && held.epoch <= config.epoch
}

const whyNot = ({ config }: ChainPlanningContext, registration: ServerRegistration) => {
  if (protocolVersionOf(registration) < protocolVersionOf(config))
    return 'with an older version of the protocol: upgrade it'
  const held = registration.holds[config.chain]
  if (!held || held.epoch < 1) return 'without the data'
  if (held.unreadable !== undefined) return `cannot read entry ${held.unreadable} of its log`
  return `its data has seen epoch ${held.epoch}, newer than the configuration (${config.epoch}): the coordinator has lost changes`
}

/**
 * Returns the sort key that decides which restarted member restores a chain that is down. The member with the
 * newest data comes first.
 */
function rank({ config }: ChainPlanningContext, { registration }: Returned): (number | string)[] {
  const held = registration.holds[config.chain]
  return [
    -(held?.epoch ?? 0),
    -(held?.last ?? 0),
    config.members.findIndex(({ server }) => server === registration.server),
  ]
}
