/** Commands that change znodes. */

import { OPEN_ACL_UNSAFE } from '../../../client/coordinator/create-operation.ts'
import type { Acl } from '../../../protocol/zookeeper/records.ts'
import { nullIfNoNode } from '../../../runtime/cluster-session.ts'
import {
  CLUSTER_ZNODE_PATHS,
  chainResetOrderPath,
  isClusterOwnedZnodePath,
} from '../../../runtime/cluster-znodes.ts'
import { defineCommand } from '../../command.ts'
import { withDiscoveredCoordinatorSession } from '../../connection/connect-coordinators.ts'
import { formatAcl, formatPermissions, parseAclText } from '../../coordinators/acl-text.ts'
import {
  listDescendants,
  parseVersionOption,
  parseZnodePath,
  statToJson,
  znodeCommandOptions,
  znodePathPositional,
} from '../../coordinators/znodes.ts'
import { flagOption, requiredStringOption, stringOption } from '../../options/option-kinds.ts'
import { parseDurationMs, UsageError } from '../../options/parse-values.ts'
import { confirmByTyping } from '../../output/confirm.ts'
import { printJson, printToStderr, printToStdout, waitForInterrupt } from '../../output/print.ts'

const changeOptions = {
  yes: flagOption('Do not ask before changing a znode of the cluster, below /catenary'),
  ...znodeCommandOptions,
} as const

/** Asks before a znode of the cluster is changed by hand. The notes of unfinished restores are harmless. */
async function confirmIfClusterOwned(
  path: string,
  { yes }: { readonly yes: boolean | undefined },
): Promise<void> {
  if (yes || !isClusterOwnedZnodePath(path) || `${path}/`.startsWith(`${CLUSTER_ZNODE_PATHS.restores}/`))
    return
  printToStderr(
    `${path} belongs to the cluster. Changing it by hand can stop the cluster, and lose its users and data.`,
  )
  await confirmByTyping(path, 'Type the path to continue, or anything else to cancel: ')
}

export const createZnodeCommand = defineCommand({
  command: 'create <path> [data]',
  describe: 'Create a znode and print its path',
  positionals: {
    ...znodePathPositional,
    data: { type: 'string', describe: 'Data to store', defaultDescription: 'nothing' },
  },
  options: {
    sequential: flagOption('Append a number that grows with every child of the parent'),
    parents: flagOption('Also create missing parents'),
    ephemeral: flagOption('Delete it with the session of this command, which lasts until Ctrl-C'),
    container: flagOption('Delete it some time after its last child'),
    ttl: stringOption('Delete it after this time without children and writes'),
    acl: stringOption('Access list, such as world:anyone:r,auth::cdrwa'),
    ...changeOptions,
  },
  examples: {
    '$0 znode create /app/mode green --parents': 'also creates /app if it is missing',
    '$0 znode create /app/job- --sequential': 'prints /app/job-0000000000, for example',
    '$0 znode create /app/here --ephemeral': 'exists until Ctrl-C',
  },
  handler: async (args) => {
    const path = parseZnodePath(args.path)
    const { sequential, ephemeral, container } = args
    const ttlAndAcl = {
      ...(args.ttl !== undefined && { ttlMs: parseDurationMs(args.ttl, '--ttl') }),
      ...chooseAcl(path, args.acl),
    }
    await confirmIfClusterOwned(path, args)
    return withDiscoveredCoordinatorSession({ ...args, endless: ephemeral }, async (client) => {
      if (args.parents) await client.ensurePath(path.slice(0, path.lastIndexOf('/')))
      const created = await client.create(path, args.data ?? null, {
        sequential,
        ephemeral,
        container,
        ...ttlAndAcl,
      })
      if (args.json) printJson({ path: created })
      else printToStdout(created)
      if (!ephemeral) return
      printToStderr('It exists until you press Ctrl-C.')
      const expired = new Promise<never>((_, reject) => {
        client.onState((state) => {
          if (state === 'expired') reject(new Error(`the session expired, and ${created} is gone`))
        })
      })
      await Promise.race([waitForInterrupt(), expired])
    })
  },
})

/** Without `--acl`, a znode of the cluster gets the session's default list, and any other is open to all. */
function chooseAcl(path: string, aclText: string | undefined): { acl?: readonly Acl[] } {
  if (aclText !== undefined) return { acl: parseAclText(aclText) }
  return isClusterOwnedZnodePath(path) ? {} : { acl: OPEN_ACL_UNSAFE }
}

export const setZnodeCommand = defineCommand({
  command: 'set <path> <data>',
  describe: 'Replace the data of a znode',
  positionals: {
    ...znodePathPositional,
    data: requiredStringOption('Data to store'),
  },
  options: {
    version: stringOption('Only if this is its dataVersion'),
    ...changeOptions,
  },
  examples: {
    '$0 znode set /app/mode blue': 'replaces any data',
    '$0 znode set /app/mode blue --version 3': 'only if nobody else wrote meanwhile',
  },
  epilogue: 'The manager alone writes below /catenary/chains: to change a chain, see catenary chain.',
  handler: async (args) => {
    const path = parseZnodePath(args.path)
    const version = parseVersionOption(args.version)
    await confirmIfClusterOwned(path, args)
    return withDiscoveredCoordinatorSession(args, async (client) => {
      const stat = await client.setData(path, args.data, version)
      if (args.json) printJson({ path, ...statToJson(stat) })
      else printToStdout(`set, dataVersion ${stat.version}`)
    })
  },
})

export const deleteZnodeCommand = defineCommand({
  command: 'delete <path>',
  describe: 'Delete a znode',
  positionals: znodePathPositional,
  options: {
    recursive: { ...flagOption('Also delete everything below it'), alias: 'R' },
    version: stringOption('Only if this is its dataVersion'),
    ...changeOptions,
  },
  examples: {
    '$0 znode delete /app/mode': 'it must have no children',
    '$0 znode delete /app --recursive': 'deletes the subtree znode by znode, not in one transaction',
  },
  handler: async (args) => {
    const path = parseZnodePath(args.path)
    if (path === '/') throw new UsageError('the root cannot be deleted')
    if (args.recursive && args.version !== undefined)
      throw new UsageError('use --recursive or --version, not both')
    const version = parseVersionOption(args.version)
    const cancelsReset = path === chainResetOrderPath(path.split('/').at(-2) ?? '')
    if (!cancelsReset) await confirmIfClusterOwned(path, args)
    return withDiscoveredCoordinatorSession(args, async (client) => {
      const descendants: string[] = []
      if (args.recursive)
        for await (const descendant of listDescendants(client, path)) descendants.push(descendant)
      // A cluster whose coordinators' address ends in a chroot has its znodes further down.
      const nested = descendants.find((descendant) => descendant.endsWith(CLUSTER_ZNODE_PATHS.cluster))
      if (nested !== undefined && !args.yes && !isClusterOwnedZnodePath(path))
        throw new Error(`${nested} belongs to a cluster. Nothing was changed; give --yes to delete it`)
      // Delete children before their parents. Ignore a znode that another client has deleted meanwhile.
      for (const descendant of descendants.reverse()) await nullIfNoNode(client.delete(descendant))
      const count = descendants.length
      await client.delete(path, version)
      if (args.json) printJson({ path, deleted: count + 1 })
      else printToStdout(count === 0 ? `deleted ${path}` : `deleted ${path} and ${count} below it`)
    })
  },
})

export const aclZnodeCommand = defineCommand({
  command: 'acl <path> [acl]',
  describe: 'Print or change the access list of a znode',
  positionals: {
    ...znodePathPositional,
    acl: { type: 'string', describe: 'The new list: scheme:id:permissions, comma-separated' },
  },
  options: {
    version: stringOption('Change it only if this is its aclVersion'),
    ...changeOptions,
  },
  examples: {
    '$0 znode acl /app': 'world:anyone:cdrwa, for example',
    '$0 znode acl /app world:anyone:r,auth::cdrwa --auth digest:ann:secret':
      'everybody may read, and ann may do everything',
  },
  epilogue:
    'Permissions: c and d create and delete children, r reads, w writes, a changes this list. It is not inherited.',
  handler: async (args) => {
    const path = parseZnodePath(args.path)
    const version = parseVersionOption(args.version)
    const newAcl = args.acl === undefined ? null : parseAclText(args.acl)
    if (newAcl === null && args.version !== undefined)
      throw new UsageError('--version needs a new access list')
    if (newAcl !== null) await confirmIfClusterOwned(path, args)
    return withDiscoveredCoordinatorSession(args, async (client) => {
      if (newAcl !== null) await client.setAcl(path, newAcl, version)
      else await client.sync(path)
      const { acl, stat } = await client.getAcl(path)
      const entries = acl.map(({ perms, id }) => ({ ...id, permissions: formatPermissions(perms) }))
      if (args.json) printJson({ path, aclVersion: stat.aversion, acl: entries })
      else printToStdout(formatAcl(acl))
    })
  },
})
