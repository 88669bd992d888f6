import type { ClusterOptions } from '../../protocol/cluster.ts'
import {
  placementFromText,
  placementMemberCount,
  placementToText,
  type SitePlacement,
} from '../../protocol/site-placement.ts'
import { UsageError } from './parse-values.ts'

/**
 * Reads `--placement`.
 * @throws {UsageError} if the text is not a placement.
 */
export function parsePlacement(text: string): SitePlacement {
  const placement = placementFromText(text)
  if (placement !== null) return placement
  throw new UsageError(
    `--placement: name each site once, with at least 1 member, as in a:2,b:1, or give the word none; "${text}" is not valid`,
  )
}

/** @throws if there is a placement, and its total differs from the number of replicas of any chain. */
export function checkPlacementFitsReplicaCount({
  placement = [],
  replicationFactor,
  chainReplicas = {},
}: Pick<ClusterOptions, 'placement' | 'replicationFactor' | 'chainReplicas'>): void {
  const placedCount = placementMemberCount(placement)
  const differingCount = [replicationFactor, ...Object.values(chainReplicas)].find(
    (count) => count !== placedCount,
  )
  if (placedCount === 0 || differingCount === undefined) return
  throw new Error(
    `the placement ${placementToText(placement)} is for ${placedCount} members in every chain, not for ${differingCount}. Give --replicas and --placement together, with the same total; in a running cluster, \`catenary scale\` takes both`,
  )
}
