/** Reads and restores the znodes of a backup. The read is not atomic, and skips ephemeral znodes. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorClient, MultiStep } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { parentPath } from '../../coordinator/znodes/paths.ts'
import { ENSEMBLE_CONFIG_PATH } from '../../coordinator/znodes/reconfig.ts'
import { isClusterOwnedZnodePath } from '../../runtime/cluster-znodes.ts'
import { ITEM_BLOCK_TARGET_BYTES, type SavedZnode } from '../../server/data/backup/format.ts'
import {
  aclHasRedactedDigests,
  advanceSequenceCounter,
  childPath,
  countChildrenEverCreated,
} from '../coordinators/znodes.ts'
import { printToStderr } from '../output/print.ts'

const RETRY_PAUSE_MS = 200
/** The number of retries if another client creates a znode between our check and our `create`. */
const RACES_MAX = 3
/** Number of znodes that are read at a time. */
const CONCURRENT_READS_MAX = 100

export interface ZnodeBackup {
  /** The znodes in blocks of about 64 KiB. */
  readonly blocks: readonly (readonly SavedZnode[])[]
  readonly count: number
  /** Paths of znodes that our login may not read. Their descendants are left out, too. */
  readonly refused: readonly string[]
}

export async function readZnodesForBackup(client: CoordinatorClient): Promise<ZnodeBackup> {
  await client.sync('/')
  const paths = await listPaths(client, '/', [])
  const znodes: SavedZnode[] = []
  const savedPaths = new Set(['/'])
  const refused: string[] = []
  for (let i = 0; i < paths.length; i += CONCURRENT_READS_MAX) {
    const batch = paths.slice(i, i + CONCURRENT_READS_MAX)
    const reads = await Promise.all(batch.map((path) => readZnode(client, path)))
    for (const read of reads) {
      if (read.type === 'refused') refused.push(read.path)
      // A znode cannot be restored without its parent.
      if (read.type !== 'found' || !savedPaths.has(parentPath(read.znode.path))) continue
      savedPaths.add(read.znode.path)
      znodes.push(read.znode)
    }
  }
  return { blocks: splitIntoBlocks(znodes), count: znodes.length, refused }
}

export function splitIntoBlocks(znodes: readonly SavedZnode[]): SavedZnode[][] {
  const blocks: SavedZnode[][] = []
  let blockBytes = 0
  for (const znode of znodes) {
    if (blocks.length === 0 || blockBytes >= ITEM_BLOCK_TARGET_BYTES) {
      blocks.push([])
      blockBytes = 0
    }
    blocks.at(-1)?.push(znode)
    blockBytes += znode.path.length + (znode.data?.length ?? 0)
  }
  return blocks
}

/** Adds the paths below `path`, parents first. `readZnode` reports a znode that cannot be listed. */
async function listPaths(client: CoordinatorClient, path: string, paths: string[]): Promise<string[]> {
  const names = await client.getChildren(path).catch((error: unknown) => {
    if (path !== '/' && isCoordinatorError(error, 'NO_NODE', 'NO_AUTH')) return []
    throw error
  })
  for (const name of [...names].sort()) {
    const child = childPath(path, name)
    if (child === ENSEMBLE_CONFIG_PATH) continue // the coordinators write this znode themselves
    paths.push(child)
    await listPaths(client, child, paths)
  }
  return paths
}

type ZnodeRead =
  | { readonly type: 'found'; readonly znode: SavedZnode }
  | { readonly type: 'refused'; readonly path: string }
  | { readonly type: 'ephemeral' | 'deleted' }

async function readZnode(client: CoordinatorClient, path: string): Promise<ZnodeRead> {
  try {
    const [{ data, stat }, { acl }] = await Promise.all([client.getData(path), client.getAcl(path)])
    if (aclHasRedactedDigests(acl)) return { type: 'refused', path }
    if (stat.ephemeralOwner !== 0n) return { type: 'ephemeral' }
    const znode = {
      path,
      acl,
      version: stat.version,
      creates: countChildrenEverCreated(stat),
      data: Buffer.from(data).toString('base64'),
    }
    return { type: 'found', znode }
  } catch (error) {
    if (isCoordinatorError(error, 'NO_AUTH')) return { type: 'refused', path }
    if (isCoordinatorError(error, 'NO_NODE')) return { type: 'deleted' }
    throw error
  }
}

interface ZnodeRestoreResult {
  created: number
  replaced: number
  /** Paths of znodes that existed and were not changed. */
  readonly kept: string[]
  /** Paths of znodes that an access list or a quota has kept us from writing. */
  readonly refused: string[]
}

/**
 * Repeats `work` until the coordinators have answered it, for example after an election. `work` must be safe
 * to repeat, and must check whether a znode exists before it creates it.
 */
export async function repeatUntilAnswered<Result>(work: () => Promise<Result>): Promise<Result> {
  let hasWarned = false
  let races = 0
  for (;;) {
    try {
      return await work()
    } catch (error) {
      const isRace: boolean = isCoordinatorError(error, 'NODE_EXISTS')
      if (isRace && races < RACES_MAX) {
        races++
      } else if (
        isCoordinatorError(error, 'CONNECTION_LOSS', 'SESSION_EXPIRED', 'SESSION_MOVED', 'THROTTLED')
      ) {
        if (!hasWarned) printToStderr(`catenary: ${error.message}; trying again`)
        hasWarned = true
      } else {
        throw error
      }
    }
    await sleep(RETRY_PAUSE_MS)
  }
}

/**
 * Restores znodes, parents first. Existing znodes are kept, unless `overwrite` is set.
 *
 * Each znode's data version and its counter for sequential children are restored too. A client may still
 * remember an old version or child name, so neither may be used a second time.
 */
export async function restoreZnodes(
  client: CoordinatorClient,
  znodes: readonly SavedZnode[],
  overwrite: boolean,
): Promise<ZnodeRestoreResult> {
  const result: ZnodeRestoreResult = { created: 0, replaced: 0, kept: [], refused: [] }
  for (const znode of znodes) {
    try {
      const existed = (await repeatUntilAnswered(() => client.exists(znode.path))) !== null
      if (existed && !overwrite) result.kept.push(znode.path)
      else {
        await repeatUntilAnswered(() => restoreZnode(client, znode))
        result[existed ? 'replaced' : 'created'] += 1
      }
    } catch (error) {
      // NO_NODE means that the parent is missing, because its creation was refused.
      if (!isCoordinatorError(error, 'NO_AUTH', 'INVALID_ACL', 'QUOTA_EXCEEDED', 'NO_NODE')) throw error
      result.refused.push(znode.path)
    }
  }
  return result
}

/** Maximum number of steps per transaction. With paths of usual length, this many fit into a packet. */
const STEPS_MAX = 2000
/** A child with this name is created and deleted, to advance the counter for sequential children. */
const TEMPORARY_CHILD = '.restored'

/** Creates or overwrites one znode, and raises its data version and its counter for sequential children. */
async function restoreZnode(
  client: CoordinatorClient,
  { path, data: base64, acl, version, creates }: SavedZnode,
): Promise<void> {
  const data = Buffer.from(base64, 'base64')
  const stat = await client.exists(path)
  // Catenary's own znodes do not get their saved access list (ACL). They get our session's ACL, which is
  // based on the cluster's current secret.
  const isOwn = isClusterOwnedZnodePath(path)
  if (stat === null) {
    const aclOption = isOwn ? {} : { acl }
    const first: MultiStep = { type: 'create', path, data: version === 0 ? data : null, ...aclOption }
    await writeRepeatedly(client, path, data, version, [first])
  } else {
    await writeRepeatedly(client, path, data, Math.max(1, version - stat.version), [])
    if (!isOwn) await client.setAcl(path, acl)
  }
  await advanceSequenceCounter(
    client,
    childPath(path, TEMPORARY_CHILD),
    creates - (stat === null ? 0 : countChildrenEverCreated(stat)),
  )
}

/**
 * Writes a znode `times` times, because that is the only way to raise its version to the one in the backup.
 * The writes are grouped into transactions. The last write of each transaction holds the data, so no reader
 * sees the znode empty.
 *
 * @param firstSteps - run at the beginning of the first transaction, even if `times` is 0.
 */
async function writeRepeatedly(
  client: CoordinatorClient,
  path: string,
  data: Uint8Array,
  times: number,
  firstSteps: readonly MultiStep[],
): Promise<void> {
  let steps = [...firstSteps]
  let left = times
  while (left > 0 || steps.length > 0) {
    const count = Math.min(left, STEPS_MAX)
    for (let i = 1; i < count; i++) steps.push({ type: 'setData', path, data: null })
    if (count > 0) steps.push({ type: 'setData', path, data })
    await client.multi(steps)
    left -= count
    steps = []
  }
}
