/**
 * A restore records each of its parts in a znode before it writes, and deletes that record when the part is
 * done. So the cluster knows of an unfinished restore, however the command has ended. A part is either the
 * keys with some prefix, or the *tree*: the users, settings and znodes.
 */

import { randomUUID } from 'node:crypto'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { parseJsonWithSchema } from '../../protocol/json.ts'
import { nullIfNoNode } from '../../runtime/cluster-session.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import {
  type RestorePart,
  type UnfinishedRestore,
  unfinishedRestoreSchema,
} from '../../server/data/backup/format.ts'
import { repeatUntilAnswered } from './znode-backup.ts'

const RESTORES_PATH = CLUSTER_ZNODE_PATHS.restores

export async function readUnfinishedRestores(client: CoordinatorClient): Promise<UnfinishedRestore[]> {
  return [...(await readRecordsByPath(client)).values()]
}

async function readRecordsByPath(client: CoordinatorClient): Promise<Map<string, UnfinishedRestore>> {
  await client.sync(CLUSTER_ZNODE_PATHS.cluster)
  const records = new Map<string, UnfinishedRestore>()
  for (const name of (await nullIfNoNode(client.getChildren(RESTORES_PATH))) ?? []) {
    const path = `${RESTORES_PATH}/${name}`
    const znode = await nullIfNoNode(client.getData(path))
    const record = znode && parseJsonWithSchema(unfinishedRestoreSchema, Buffer.from(znode.data).toString())
    if (record !== null) records.set(path, record)
  }
  return records
}

/**
 * Records that a part of a restore begins.
 *
 * @param inherited - the restores that were unfinished in the backup itself. Their data is incomplete in the
 * backup, so they are recorded in this cluster, too.
 * @returns a function to call when the part is done. It records `inherited`, and then deletes the record of
 * this part and the earlier records that the part covers.
 */
export async function recordRestore(
  client: CoordinatorClient,
  restore: UnfinishedRestore,
  inherited: readonly UnfinishedRestore[] = [],
): Promise<() => Promise<void>> {
  const earlier = await repeatUntilAnswered(() => readRecordsByPath(client))
  const coveredPaths = [...earlier].flatMap(([path, { part }]) => (covers(restore.part, part) ? path : []))
  const ownPath = await createRecord(client, restore)
  return async () => {
    // Record what this part has in common with each inherited restore, which is the narrower of the two.
    for (const other of inherited) {
      if (covers(restore.part, other.part)) await createRecord(client, other)
      else if (covers(other.part, restore.part)) await createRecord(client, { ...other, part: restore.part })
    }
    for (const path of [...coveredPaths, ownPath])
      await repeatUntilAnswered(() => nullIfNoNode(client.delete(path)))
  }
}

async function createRecord(client: CoordinatorClient, restore: UnfinishedRestore): Promise<string> {
  const path = `${RESTORES_PATH}/${randomUUID()}`
  await repeatUntilAnswered(async () => {
    await client.ensurePath(RESTORES_PATH)
    if ((await client.exists(path)) === null) await client.create(path, JSON.stringify(restore))
  })
  return path
}

/** Whether restoring `outer` writes everything that restoring `inner` writes. */
function covers(outer: RestorePart, inner: RestorePart): boolean {
  if (outer.type === 'tree') return inner.type === 'tree' && (outer.replaces || !inner.replaces)
  return inner.type === 'keys' && (inner.prefix ?? '').startsWith(outer.prefix ?? '')
}

/** Returns the options with which `catenary restore` finishes a part. */
export function optionsToContinue(part: RestorePart): string {
  if (part.type === 'tree') return part.replaces ? '--tree --overwrite' : '--tree'
  if (part.prefix === null) return '--overwrite'
  return `--prefix '${part.prefix.replaceAll("'", "'\\''")}' --overwrite`
}

/** Returns one message for each command that the operator has to run. */
export function describeUnfinishedRestores(restores: readonly UnfinishedRestore[]): string[] {
  const hasUnfinishedFullRestore = ({ takenAt }: UnfinishedRestore) =>
    restores.some(
      ({ part, ...other }) => other.takenAt === takenAt && part.type === 'keys' && part.prefix === null,
    )
  const messages = restores
    // The command that continues a full restore also restores the tree, so that needs no message of its own.
    .filter((restore) => restore.part.type === 'keys' || !hasUnfinishedFullRestore(restore))
    .map(({ backup, takenAt, part }) => {
      const effect =
        part.type === 'keys'
          ? 'keys may be missing, and collections may lack members'
          : 'users, settings and znodes may be missing'
      return `the restore of ${backup} (a backup from ${takenAt}) has not ended, so ${effect}. Unless it still runs, restore again with ${optionsToContinue(part)}`
    })
  return [...new Set(messages)].sort()
}
