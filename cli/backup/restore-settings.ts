/** Decides which settings of a backup are restored into a cluster. */

import { type ClusterOptions, ZOOKEEPER_APPS } from '../../protocol/cluster.ts'
import { hasFixedMembers } from '../../protocol/replication.ts'
import { placementMemberCount, placementToText } from '../../protocol/site-placement.ts'
import { describeWeakerDurability } from '../options/weaker-durability.ts'

/** The facts that decide whether a setting can be applied to a cluster. */
export interface RestoreTarget {
  readonly options: ClusterOptions
  /** The data servers that may get replicas. */
  readonly servers: readonly { readonly site?: string }[]
  /** Whether the cluster consists of `catenary node` processes. */
  readonly hasNodes: boolean
  readonly usesTls: boolean
}

/** The settings of the *old* cluster, from which the backup was taken. */
export interface SavedSettings {
  readonly options: ClusterOptions
  readonly hasNodes: boolean
}

interface SettingsPlan {
  /** An option that is `undefined` goes back to its default. */
  readonly change: Partial<ClusterOptions>
  /** One sentence for each setting that is not restored, or that makes writes less safe. */
  readonly warnings: readonly string[]
}

/** Collects the changes and warnings of a plan. */
class DraftPlan implements SettingsPlan {
  readonly change: Partial<ClusterOptions> = {}
  readonly warnings: string[] = []
  readonly #old: ClusterOptions

  constructor(old: ClusterOptions) {
    this.#old = old
  }

  set(options: Partial<ClusterOptions>): void {
    Object.assign(this.change, options)
  }

  /** Gives these options the values that they had in the old cluster. */
  restore(...names: (keyof ClusterOptions)[]): void {
    for (const name of names) this.set({ [name]: this.#old[name] })
  }

  skipWithWarning(setting: string, why: string): void {
    this.warnings.push(`the setting ${setting} is not restored: ${why}`)
  }
}

const DEFAULT_COORDINATOR_COUNT = 3

/**
 * Returns the changes that give the target cluster the saved settings, as far as they can be applied.
 *
 * Only the options that this file names are ever copied. The others, such as the cluster's id, its generation
 * and its protocol version, describe the old cluster itself, and would be wrong for another one.
 */
export function planSettings(saved: SavedSettings, target: RestoreTarget): SettingsPlan {
  const old = saved.options
  const current = target.options
  const plan = new DraftPlan(old)

  plan.restore('durability', 'sessionTimeoutMs', 'silenceMs', 'lateAfterMs', 'autoCompact')
  plan.restore('splitMset', 'scriptWork', 'history')
  // `catenary dev` limits the wait by itself, which is safe only because its members start together.
  if (typeof old.aloneAfterMs === 'number' && !saved.hasNodes && target.hasNodes)
    plan.skipWithWarning(`alone-after ${old.aloneAfterMs}`, 'the backup is not of `catenary node`')
  else plan.restore('aloneAfterMs')
  if (old.replication !== current.replication)
    plan.skipWithWarning(
      `replication ${old.replication}`,
      `this cluster was created with ${current.replication}`,
    )
  if (countChains(old) !== countChains(current))
    plan.skipWithWarning(
      `chains ${countChains(old)}`,
      `this cluster has ${countChains(current)}; see \`catenary scale --chains\``,
    )

  planReplicasAndPlacement(plan, old, target)
  planCoordinators(plan, saved, target)
  planPorts(plan, saved, target)

  const { change, warnings } = plan
  const weakerDurability = describeWeakerDurability(current, { ...current, ...change })
  if (weakerDurability === null) return { change, warnings }
  return { change, warnings: [...warnings, `as in the old cluster: ${weakerDurability}`] }
}

/** Plans the numbers of replicas, their placement, and whether the manager may move or demote members. */
function planReplicasAndPlacement(plan: DraftPlan, old: ClusterOptions, target: RestoreTarget): void {
  const current = target.options
  const countsOfChains = Object.entries(old.chainReplicas ?? {}).map(
    ([chain, count]) => `${chain} has ${count}`,
  )
  const replicas = `replicas ${[old.replicationFactor, ...countsOfChains].join(', ')}`
  const replicasObstacle = obstacleToReplicas(old, target)
  if (replicasObstacle === null) plan.restore('replicationFactor', 'chainReplicas')
  else plan.skipWithWarning(replicas, replicasObstacle)
  if (!hasFixedMembers(current.replication)) plan.restore('autoBalance', 'demoteSlow')

  const placementObstacle = obstacleToPlacement(old, { ...target, options: { ...current, ...plan.change } })
  if (placementObstacle === null) plan.restore('placement')
  else {
    plan.skipWithWarning(`placement ${placementToText(old.placement ?? [])}`, placementObstacle)
    // Remove the cluster's own placement if it does not fit the restored numbers of replicas.
    if (!placementFits({ ...current, ...plan.change })) plan.set({ placement: [] })
  }
}

/** Plans the number of coordinators, which only a cluster of `catenary node` processes has. */
function planCoordinators(plan: DraftPlan, saved: SavedSettings, target: RestoreTarget): void {
  const old = saved.options
  const current = target.options
  const { coordinators = DEFAULT_COORDINATOR_COUNT } = old
  if (coordinators !== (current.coordinators ?? DEFAULT_COORDINATOR_COUNT) && saved.hasNodes) {
    if (target.hasNodes && target.servers.length >= coordinators) plan.set({ coordinators })
    else plan.skipWithWarning(`coordinators ${coordinators}`, 'see `catenary scale --coordinators`')
  }
}

/** Plans whom the ports serve. A backup may close a port further, but only an operator opens one. */
function planPorts(plan: DraftPlan, { options: old, hasNodes }: SavedSettings, target: RestoreTarget): void {
  const current = target.options
  const refuseToOpen = (setting: string) =>
    plan.skipWithWarning(
      setting,
      `a restore opens no port. If you need it, run \`catenary settings --${setting}\``,
    )

  if (old.openSentinel && !current.openSentinel) refuseToOpen('open-sentinel on')
  else plan.restore('openSentinel')

  // A cluster without nodes has none of the other settings, so its backup says nothing about them.
  if (!hasNodes) return
  const planNodePort = (name: keyof ClusterOptions, setting: string, { needsTls = false, opens = false }) => {
    if (old[name] !== undefined && !target.hasNodes)
      plan.skipWithWarning(setting, 'it is for `catenary node`')
    else if (needsTls && !target.usesTls) plan.skipWithWarning(setting, 'this cluster has no TLS')
    else if (opens) refuseToOpen(setting)
    else plan.restore(name)
  }

  // A backup without this value does not say what its cluster's default was, so it changes nothing.
  if (old.plainRedis === false) planNodePort('plainRedis', 'plain-redis off', { needsTls: true })
  else if (old.plainRedis && !current.plainRedis && target.usesTls)
    planNodePort('plainRedis', 'plain-redis on', { opens: true })

  const { zookeeperApps = 'off' } = old
  planNodePort('zookeeperApps', `zookeeper-apps ${zookeeperApps}`, {
    needsTls: zookeeperApps === 'tls',
    opens: ZOOKEEPER_APPS.indexOf(zookeeperApps) > ZOOKEEPER_APPS.indexOf(current.zookeeperApps ?? 'off'),
  })
}

const countChains = ({ chainCount, unwantedChains = [] }: ClusterOptions) =>
  chainCount - unwantedChains.length

const replicaCounts = ({ replicationFactor, chainReplicas = {} }: ClusterOptions) => [
  replicationFactor,
  ...Object.values(chainReplicas),
]

/** Whether the placement is empty, or places exactly as many members as every chain should have. */
function placementFits(options: ClusterOptions): boolean {
  const placed = placementMemberCount(options.placement ?? [])
  return placed === 0 || replicaCounts(options).every((count) => count === placed)
}

function obstacleToReplicas(
  old: ClusterOptions,
  { options: current, servers }: RestoreTarget,
): string | null {
  const oldCounts = replicaCounts(old)
  const currentCounts = replicaCounts(current)
  if (hasFixedMembers(current.replication) && oldCounts.join() !== currentCounts.join())
    return 'the members of a quorum are fixed'
  if (Math.max(...oldCounts) > Math.max(servers.length, ...currentCounts))
    return `this cluster has ${servers.length} data servers`
  if (Math.min(...oldCounts) < 2 && Math.min(...currentCounts) > 1)
    return 'it would leave one copy of the data; see `catenary scale --replicas`'
  if (old.chainReplicas !== undefined && old.chainCount !== current.chainCount)
    return 'this cluster has other chains'
  return null
}

function obstacleToPlacement({ placement = [] }: ClusterOptions, target: RestoreTarget): string | null {
  if (placement.length === 0) return null
  if (hasFixedMembers(target.options.replication)) return 'the members of a quorum are fixed'
  for (const { site, members } of placement) {
    const count = target.servers.filter((server) => server.site === site).length
    if (count < members) return `site ${site} has ${count} of ${members} servers`
  }
  return placementFits({ ...target.options, placement })
    ? null
    : 'this cluster has another number of replicas'
}
