import { type ClusterOptions, DURABILITY_MODES } from '../../protocol/cluster.ts'
import { printToStderr } from '../output/print.ts'
import { flagOption } from './option-kinds.ts'

export const confirmWeakerDurabilityOption = {
  yes: flagOption('Confirm a change that makes acknowledged writes less safe'),
} as const

/**
 * Returns a warning if the new options make it more likely that acknowledged writes are lost: the durability
 * mode is weaker, or a chain has one replica where all chains had more. Otherwise returns null.
 */
export function describeWeakerDurability(before: ClusterOptions, after: ClusterOptions): string | null {
  // `DURABILITY_MODES` lists the safest mode first.
  if (DURABILITY_MODES.indexOf(after.durability) > DURABILITY_MODES.indexOf(before.durability))
    return `with durability ${after.durability}, the newest acknowledged writes are lost if all machines lose power`
  const fewestReplicas = ({ replicationFactor, chainReplicas = {} }: ClusterOptions) =>
    Math.min(replicationFactor, ...Object.values(chainReplicas))
  if (fewestReplicas(after) <= 1 && fewestReplicas(before) > 1)
    return 'a chain of one member has one copy: if that disk is lost, so are writes that were acknowledged before'
  return null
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
