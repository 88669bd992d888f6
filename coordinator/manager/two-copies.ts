/**
 * Keeps the rule of two copies (`protocol/two-copies.ts`) in a chain's configuration. The fields
 * `needsTwoCopies` and `lone` follow from the members, so no step sets them itself.
 */
import {
  awaitsSecondMember,
  type ChainConfig,
  lastMembersOf,
  servingMembers,
} from '../../protocol/chain-config.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import { wantsTwoCopies } from '../../protocol/two-copies.ts'
import type { ChainConfigChange, ChainContext } from './chain-context.ts'

/** Returns the configuration `next`, which follows `before`, with the fields of the rule brought up to date. */
export function withRuleOfTwoCopies(
  options: ClusterOptions,
  { before, next }: { readonly before: ChainConfig; readonly next: ChainConfig },
): ChainConfig {
  const { needsTwoCopies: _, lone: __, ...config } = next
  const [first, second] = servingMembers(config)
  const hasHadTwo = before.needsTwoCopies || second !== undefined || servingMembers(before).length > 1
  const isInForce = hasHadTwo && wantsTwoCopies(options, config.chain)
  const marked: ChainConfig = isInForce ? { ...config, needsTwoCopies: true } : config
  if (first === undefined || second !== undefined) return marked

  const { server } = first
  const lone = before.lone?.server === server ? before.lone : undefined
  // A chain that was down serves nobody yet. If it goes down again, it must still wait for its lone member.
  if (awaitsSecondMember(config)) return lone === undefined ? marked : { ...marked, lone }
  if (!isInForce) return marked
  const partners = lastMembersOf(before).filter((other) => other !== server)
  return { ...marked, lone: lone ?? { server, since: config.epoch, partners } }
}

/** Begins or ends the rule for a chain whose members do not change, as after `catenary scale` or an upgrade. */
export function followRuleOfTwoCopies({ view, config }: ChainContext): ChainConfigChange | null {
  const { needsTwoCopies } = withRuleOfTwoCopies(view.options, { before: config, next: config })
  if (needsTwoCopies === config.needsTwoCopies) return null
  const reason = needsTwoCopies
    ? `${config.chain} acknowledges a write only when two members have it`
    : `${config.chain} takes writes even if only one member serves`
  return { step: 'count-copies', reason }
}
