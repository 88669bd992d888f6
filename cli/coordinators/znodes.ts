/** Reads, walks and shows znodes, for all commands that work on them. */

import type { MultiStep } from '../../client/coordinator/api.ts'
import type { CoordinatorClient, Znode } from '../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { ANY_VERSION } from '../../protocol/zookeeper/ops.ts'
import type { Acl, Stat } from '../../protocol/zookeeper/records.ts'
import { bytesToJsonField } from '../../runtime/json-records.ts'
import { coordinatorConnectionOptions } from '../connection/connect-coordinators.ts'
import { jsonOption } from '../connection/connect-store.ts'
import { requiredStringOption } from '../options/option-kinds.ts'
import { parseWholeNumber, UsageError } from '../options/parse-values.ts'

export const znodeCommandOptions = {
  auth: {
    type: 'string',
    array: true,
    requiresArg: true,
    describe: 'Login for access lists: scheme:credentials, such as digest:ann:secret',
  },
  ...jsonOption,
  ...coordinatorConnectionOptions,
} as const

export const znodePathPositional = {
  path: requiredStringOption('Path of the znode, such as /catenary/chains/c0'),
} as const

/** Parses the path of a znode. Slashes at its end are dropped, so `/a/b/` means `/a/b`. */
export function parseZnodePath(text: string): string {
  const path = text.replace(/\/+$/, '')
  if (text.startsWith('/') && !path.includes('//')) return path === '' ? '/' : path
  throw new UsageError(
    `path ${JSON.stringify(text)}: begin with /, and name every part, as in /catenary/chains`,
  )
}

export const childPath = (parent: string, name: string) => (parent === '/' ? `/${name}` : `${parent}/${name}`)

const formatOwnerSession = ({ ephemeralOwner }: Stat) =>
  ephemeralOwner === 0n ? null : `0x${BigInt.asUintN(64, ephemeralOwner).toString(16)}`

/** Converts a znode's Stat to JSON. Its `dataVersion` is what other commands take as `--version`. */
export const statToJson = (stat: Stat) => ({
  dataVersion: stat.version,
  childrenVersion: stat.cversion,
  aclVersion: stat.aversion,
  createdZxid: stat.czxid,
  modifiedZxid: stat.mzxid,
  childrenZxid: stat.pzxid,
  created: new Date(stat.ctime).toISOString(),
  modified: new Date(stat.mtime).toISOString(),
  ephemeralOwner: formatOwnerSession(stat),
  dataBytes: stat.dataLength,
  children: stat.numChildren,
})

export const formatZnodeStat = (stat: Stat): string =>
  Object.entries(statToJson(stat))
    .map(([name, value]) => `${name.padEnd(15)} ${value ?? 'none'}`)
    .join('\n')

export const znodeToJson = (path: string, { data, stat }: Znode) => ({
  path,
  ...bytesToJsonField('data', data),
  stat: statToJson(stat),
})

/** Parses `--version`: the expected `dataVersion` or `aclVersion`. Without that option, any matches. */
export const parseVersionOption = (text: string | undefined): number =>
  text === undefined ? ANY_VERSION : parseWholeNumber(text, '--version', 0)

/**
 * Lists all znodes below a path, parents before children. A znode that is deleted during the walk causes no
 * error, and may still be listed.
 */
export async function* listDescendants(
  client: CoordinatorClient,
  path: string,
): AsyncGenerator<string, void, void> {
  for (const name of [...(await client.getChildren(path))].sort()) {
    const child = childPath(path, name)
    yield child
    try {
      yield* listDescendants(client, child)
    } catch (error) {
      if (!isCoordinatorError(error, 'NO_NODE')) throw error
    }
  }
}

/**
 * Returns how many children were ever created below a znode. That gives the number of its next sequential
 * child. `cversion` counts creations plus deletions, and `numChildren` creations minus deletions.
 */
export const countChildrenEverCreated = ({ cversion, numChildren }: Stat): number =>
  Math.ceil((cversion + numChildren) / 2)

/** Maximum number of create-and-delete pairs in one `multi` request. */
const PAIRS_PER_MULTI_MAX = 500

/** Creates and deletes a child `count` times, to advance the parent's sequence counter. */
export async function advanceSequenceCounter(
  client: CoordinatorClient,
  temporaryChildPath: string,
  count: number,
): Promise<void> {
  const pair: readonly MultiStep[] = [
    { type: 'create', path: temporaryChildPath, data: null },
    { type: 'delete', path: temporaryChildPath },
  ]
  for (let left = count; left > 0; left -= PAIRS_PER_MULTI_MAX)
    await client.multi(Array.from({ length: Math.min(left, PAIRS_PER_MULTI_MAX) }, () => pair).flat())
}

/** Whether a digest is hidden. ZooKeeper shows it as `user:x` to users who may not change the access list. */
export const aclHasRedactedDigests = (acl: readonly Acl[]): boolean =>
  acl.some(({ id }) => id.scheme === 'digest' && id.id.endsWith(':x'))
