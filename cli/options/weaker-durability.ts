import { chainIdsForCount } from '../../coordinator/manager/choose/placement.ts'
import { type ClusterOptions, DURABILITY_MODES, goOnAloneAfterMs } from '../../protocol/cluster.ts'
import { wantsTwoCopies } from '../../protocol/two-copies.ts'
import { printToStderr } from '../output/print.ts'
import { flagOption } from './option-kinds.ts'

export const confirmWeakerDurabilityOption = {
  yes: flagOption('Confirm a change that makes acknowledged writes less safe'),
} as const

/** Returns a warning if the new options make it more likely that acknowledged writes are lost, or else null. */
export function describeWeakerDurability(before: ClusterOptions, after: ClusterOptions): string | null {
  const warnings = [describeWeakerMode, describeFewerCopies, describeLimitedWait].flatMap(
    (describe) => describe(before, after) ?? [],
  )
  return warnings.length === 0 ? null : warnings.join('; ')
}

// `DURABILITY_MODES` lists the safest mode first.
const describeWeakerMode = (before: ClusterOptions, after: ClusterOptions): string | null =>
  DURABILITY_MODES.indexOf(after.durability) > DURABILITY_MODES.indexOf(before.durability)
    ? `with durability ${after.durability}, the newest acknowledged writes are lost if all machines lose power`
    : null

function describeFewerCopies(before: ClusterOptions, after: ClusterOptions): string | null {
  const fewestReplicas = ({ replicationFactor, chainReplicas = {} }: ClusterOptions) =>
    Math.min(replicationFactor, ...Object.values(chainReplicas))
  if (fewestReplicas(after) <= 1 && fewestReplicas(before) > 1)
    return 'a chain of one member has one copy: if that disk is lost, so are writes that were acknowledged before'
  const endsRuleOfTwoCopies = chainIdsForCount(before.chainCount).some(
    (chain) => wantsTwoCopies(before, chain) && !wantsTwoCopies(after, chain),
  )
  return endsRuleOfTwoCopies
    ? 'a chain of fewer than three members takes writes while only one serves: if that disk is then lost, so are those writes'
    : null
}

function describeLimitedWait(before: ClusterOptions, after: ClusterOptions): string | null {
  const waitMs = goOnAloneAfterMs(after)
  return Number.isFinite(waitMs) && waitMs !== goOnAloneAfterMs(before)
    ? `with alone-after ${waitMs}, a chain that was down resets itself to one member: acknowledged writes are lost if the files of that member are out of date`
    : null
}

/**
 * Refuses a change that makes acknowledged writes less safe. If the operator has confirmed the change with
 * `--yes`, only prints a warning.
 * @throws if the operator has not confirmed such a change.
 */
export function refuseUnconfirmedWeakerDurability(
  before: ClusterOptions,
  after: ClusterOptions,
  isConfirmed: boolean,
): void {
  const warning = describeWeakerDurability(before, after)
  if (warning === null) return
  if (!isConfirmed)
    throw new Error(`${warning}. Nothing was changed; repeat the command with --yes if you want that`)
  printToStderr(warning)
}
