/** Restores what the coordinators hold: the lower bound of fencing tokens, znodes, settings and users. */

import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { changeClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import { CLUSTER_QUOTA_PATH } from '../../coordinator/manager-process/quota-guard.ts'
import { FLOOR_MAX, highestFloor, nextFloor } from '../../protocol/version-floor.ts'
import { nullIfNoNode } from '../../runtime/cluster-session.ts'
import {
  CLUSTER_ZNODE_PATHS,
  clusterOptionsFromJson,
  isClusterOwnedZnodePath,
  userZnodePath,
  zxidFloorFromText,
} from '../../runtime/cluster-znodes.ts'
import { formatCount } from '../../runtime/number-text.ts'
import { FOLLOWED_USERS_MAX } from '../../runtime/security/users.ts'
import type { BackupHeader, SavedZnode } from '../../server/data/backup/format.ts'
import { childrenOf, readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import type { DiscoveredClusterTarget } from '../connection/discover-cluster.ts'
import { printErrorAndSetExitCode, printToStderr } from '../output/print.ts'
import { planSettings } from './restore-settings.ts'
import { repeatUntilAnswered, restoreZnodes } from './znode-backup.ts'

export interface SavedTree {
  readonly header: BackupHeader
  /** Parents come before their children. */
  readonly znodes: readonly SavedZnode[]
}

const MICROSECONDS_PER_MS = 1000
/** These znodes exist in every tree, so it is not worth a warning that they are kept. */
const BUILT_IN_PATHS = ['/zookeeper', '/zookeeper/quota']
const USER_PATH_PREFIX = `${CLUSTER_ZNODE_PATHS.users}/`

const warn = (text: string) => printToStderr(`warning: ${text}`)

const findSavedZnode = ({ znodes }: SavedTree, path: string) => znodes.find((znode) => znode.path === path)
const savedText = (saved: SavedTree, path: string) =>
  Buffer.from(findSavedZnode(saved, path)?.data ?? '', 'base64').toString()

/** Returns a floor above all zxids and versions of the cluster that a backup comes from. */
export function floorAfterBackup(saved: SavedTree): number {
  const options = clusterOptionsFromJson(savedText(saved, CLUSTER_ZNODE_PATHS.cluster)) ?? undefined
  const zxidFloor = zxidFloorFromText(savedText(saved, CLUSTER_ZNODE_PATHS.zxidFloor)) ?? 0
  const previous = Math.max(zxidFloor, highestFloor(options))
  const wallMs = Math.max(Date.now(), Date.parse(saved.header.begunAt) || 0)
  if (wallMs * MICROSECONDS_PER_MS <= previous)
    warn('the fencing tokens of the old cluster were ahead of the clock of this machine: check that clock')
  const floor = nextFloor({ wallMs, previous })
  if (wallMs * MICROSECONDS_PER_MS > FLOOR_MAX || zxidFloorFromText(String(floor)) === null)
    throw new Error('the clock of this machine, or the date of the backup, is wrong. Nothing was changed')
  return floor
}

/** Restores the znodes of applications. Existing ones are kept, unless `overwrite` is set. */
export async function restoreApplicationZnodes(
  client: CoordinatorClient,
  { znodes }: SavedTree,
  overwrite: boolean,
): Promise<void> {
  // The cluster's own znodes describe the old machines, hold orders to the old manager, or have access lists
  // for the old secret.
  const wanted = znodes.filter(
    ({ path }) => !isClusterOwnedZnodePath(path) && !`${path}/`.startsWith(`${CLUSTER_QUOTA_PATH}/`),
  )
  const { created, replaced, kept, refused } = await restoreZnodes(client, wanted, overwrite)
  const keptOfApplications = kept.filter((path) => !BUILT_IN_PATHS.includes(path))
  const restored = formatCount(created + replaced, 'znode')
  printToStderr(`restored ${restored} of applications; the cluster's own znodes are not counted`)
  if (keptOfApplications.length > 0)
    warn(
      `${keptOfApplications.length} znodes exist already and are kept, such as ${keptOfApplications[0]}; --overwrite replaces them`,
    )
  if (refused.length > 0)
    printErrorAndSetExitCode(
      `${refused.join(', ')}: their access lists or quotas do not let us write. Use --auth to log in as a user who may, and repeat with --tree`,
    )
}

/** Restores the settings, and warns of those that cannot be applied to this cluster. */
export async function restoreSettings(
  client: CoordinatorClient,
  saved: SavedTree,
  { tls }: DiscoveredClusterTarget,
): Promise<void> {
  const options = clusterOptionsFromJson(savedText(saved, CLUSTER_ZNODE_PATHS.cluster))
  if (options === null) return warn('the backup has no settings')
  const old = { options, hasNodes: findSavedZnode(saved, CLUSTER_ZNODE_PATHS.nodes) !== undefined }
  const warnings = await repeatUntilAnswered(async () => {
    const metadata = await readClusterMetadata(client)
    const servers = [...metadata.servers.values()].filter(({ server }) => !metadata.drains.includes(server))
    const hasNodes = (await client.exists(CLUSTER_ZNODE_PATHS.nodes)) !== null
    const plan = planSettings(old, { options: metadata.options, servers, hasNodes, usesTls: tls !== null })
    await changeClusterOptions(client, () => plan.change)
    // The access list of the cluster's znodes is derived from its secret.
    const { acl } = await client.getAcl(CLUSTER_ZNODE_PATHS.cluster)
    const isSameSecret = findSavedZnode(saved, CLUSTER_ZNODE_PATHS.cluster)?.acl[0]?.id.id === acl[0]?.id.id
    if (isSameSecret || !hasNodes || tls === null) return plan.warnings
    return [
      ...plan.warnings,
      'this cluster has another secret than the old one, and so another CA. Unless you use certificates of your own, give its ca.pem to the applications',
    ]
  })
  printToStderr('restored the settings')
  for (const text of warnings) warn(text)
}

/**
 * Restores the users with their passwords and grants.
 * @param overwrite - whether existing users are replaced, and those that the backup lacks are removed.
 */
export async function restoreUsers(
  client: CoordinatorClient,
  { header, znodes }: SavedTree,
  { ticket }: DiscoveredClusterTarget,
  overwrite: boolean,
): Promise<void> {
  const users = znodes.filter(({ path }) => path.startsWith(USER_PATH_PREFIX))
  // If the backup has left znodes out, the old cluster may have had users that could not be read.
  if (users.length === 0 && header.znodesLeftOut !== undefined) return
  const existingNames = await repeatUntilAnswered(() => childrenOf(client, CLUSTER_ZNODE_PATHS.users))
  if (users.length === 0) {
    if (existingNames.length > 0) warn(`the backup has no users, so these stay: ${existingNames.join(', ')}`)
    return
  }

  const userCount = new Set([...existingNames.map(userZnodePath), ...users.map(({ path }) => path)]).size
  if (userCount > FOLLOWED_USERS_MAX)
    throw new Error(
      `the cluster and the backup have ${userCount} users together, and servers read only ${FOLLOWED_USERS_MAX}: remove some first`,
    )

  // Replacing the user who is logged in would end this session, and may lock the operator out.
  const isOtherUser = (path: string) => ticket === null || path !== userZnodePath(ticket.user)
  await repeatUntilAnswered(() => client.ensurePath(CLUSTER_ZNODE_PATHS.users))
  const others = users.filter(({ path }) => isOtherUser(path))
  // Users do not need their old data versions, and raising a version costs one write for each step.
  const wanted = others.map((user) => ({ ...user, version: 0 }))
  const { created, replaced, kept, refused } = await restoreZnodes(client, wanted, overwrite)
  if (refused.length > 0) throw new Error(`${refused.join(', ')}: only an admin may restore users`)
  const restored = formatCount(created + replaced, 'user')
  printToStderr(`restored ${restored}${kept.length > 0 ? `; ${kept.length} existed` : ''}`)
  if (!overwrite) return

  const savedPaths = new Set(users.map(({ path }) => path))
  const isObsolete = (name: string) =>
    !savedPaths.has(userZnodePath(name)) && isOtherUser(userZnodePath(name))
  for (const name of existingNames.filter(isObsolete)) await removeObsoleteUser(client, name)
  const remark =
    ticket === null
      ? 'That includes admin'
      : `Only ${ticket.user}, who runs this command, keeps the present password and grants`
  printToStderr(
    `every user now has its password from the backup, whatever a file such as app.password says. ${remark}`,
  )
}

async function removeObsoleteUser(client: CoordinatorClient, name: string): Promise<void> {
  await repeatUntilAnswered(() => nullIfNoNode(client.delete(userZnodePath(name))))
  printToStderr(`removed the user ${name}, whom the backup does not have`)
}
