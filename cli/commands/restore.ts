import type { InferredOptionTypes } from 'yargs'
import type { Client } from '../../client/index.ts'
import { parseJsonBlock, type SavedZnode, savedZnodesSchema } from '../../server/backup/format.ts'
import { type BackupInput, countBackupKeys, describeMissingParts, openBackup } from '../backup/backup-file.ts'
import { restoreBackup } from '../backup/restore-backup.ts'
import {
  raiseFencingTokens,
  restoreApplicationZnodes,
  restoreSettings,
  restoreUsers,
  type SavedTree,
} from '../backup/restore-tree.ts'
import { completeTargetWithDataServers } from '../cluster/server-statuses.ts'
import { defineCommand } from '../command.ts'
import { znodeCommandOptions } from '../coordinators/znodes.ts'
import { flagOption, requiredStringOption, stringOption } from '../options/option-kinds.ts'
import { parseWholeNumber } from '../options/parse-values.ts'
import { recordsInFlightOption } from '../options/shared-options.ts'
import { refuseOptionsIfGiven } from '../options/unused-options.ts'
import { quoteForMessage } from '../output/bytes-as-text.ts'
import { printToStderr } from '../output/print.ts'
import { ProgressIndicator } from '../records/progress.ts'
import { announceAction } from '../target/announce-action.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../target/connect-coordinators.ts'
import { withStoreClientForTarget } from '../target/connect-store.ts'
import { resolveClusterTarget } from '../target/target.ts'
import { verifyWithProgress } from './backup/verify.ts'

const options = {
  overwrite: flagOption('Replace keys and znodes that exist; those that are not in the backup stay'),
  prefix: stringOption('Restore only the keys with this prefix, and no user, setting or znode'),
  tree: flagOption(
    'Restore no keys, but only missing users and znodes. With --overwrite, restore everything but the keys',
  ),
  auth: znodeCommandOptions.auth,
  ...recordsInFlightOption,
  ...coordinatorConnectionOptions,
} as const

const positionals = {
  file: requiredStringOption('A file that `catenary backup` has written, or - for standard input'),
} as const

type Arguments = InferredOptionTypes<typeof options & typeof positionals>

export const restoreCommand = defineCommand({
  command: 'restore <file>',
  describe: 'Restore the keys, users, settings and znodes of a backup into an empty cluster',
  positionals,
  options,
  examples: {
    '$0 restore monday.backup': 'checks the whole file first',
    'gunzip < monday.gz | $0 restore -': 'keeps a copy in TMPDIR meanwhile',
    '$0 restore monday.backup --overwrite': 'continues an interrupted restore',
    '$0 restore monday.backup --prefix shop: --overwrite': 'sets these keys back, and touches nothing else',
  },
  epilogue: [
    'Keys, values and expiry times are restored unchanged; keys that have expired since are left out. Versions are new: they count the writes of a',
    'chain. Users, grants and settings become those of the backup, but the user who runs this command keeps the present login. Settings that',
    'the cluster cannot meet are named. Fencing tokens are raised to the clock of this machine. Once the command has begun, it waits for a cluster that is slow or down.',
  ].join(' '),
  handler: async (args) => {
    if (args.tree) refuseOptionsIfGiven(['outstanding', 'prefix'], 'is for keys, and --tree restores znodes')
    if (args.prefix !== undefined) refuseOptionsIfGiven(['auth'], 'is for znodes, and --prefix restores keys')
    const outstandingMax = parseWholeNumber(args.outstanding, '--outstanding', 1)
    const target = resolveClusterTarget(args)
    const flags = [
      args.prefix !== undefined && `--prefix ${args.prefix}`,
      args.tree && '--tree',
      args.overwrite && '--overwrite',
    ]
    await announceAction(args, ['restore', ...flags.filter(Boolean), args.file].join(' '))
    const backup = await openBackup(args.file, { isReadTwice: !args.tree })
    const saved = await verify(backup)
    const restoreKeys = async (before = async () => {}) =>
      withStoreClientForTarget(await completeTargetWithDataServers(target), async (client) => {
        if (!args.overwrite) await checkEmpty(client, args.prefix ?? '')
        await before()
        await storeKeys(client, backup, { ...args, outstandingMax })
      })
    if (args.prefix !== undefined && !args.tree) return restoreKeys()

    const missing = describeMissingParts(saved.head)
    if (args.tree && saved.head.znodes === undefined) throw new Error(`${backup.name} ${missing}`)
    if (missing !== null) printToStderr(`warning: ${backup.name} ${missing}`)
    await withDiscoveredCoordinatorSession({ ...args, endless: true }, async (session, found) => {
      // The tokens come first, and the users last. So an application that is already trying to log in gets in
      // only when all is there.
      const raise = () => raiseFencingTokens(session, saved)
      await (args.tree ? raise() : restoreKeys(raise))
      if (saved.head.znodes === undefined) return
      const replaces = args.overwrite || !args.tree
      try {
        await restoreApplicationZnodes(session, saved, args.overwrite)
        if (replaces) await restoreSettings(session, saved, found)
        await restoreUsers(session, saved, found, replaces)
      } catch (error) {
        throw unfinished(error, args.tree ? 'the same options' : '--tree --overwrite')
      }
    })
  },
})

async function verify(backup: BackupInput): Promise<SavedTree> {
  const znodes: SavedZnode[] = []
  const { chains, head } = await verifyWithProgress(backup, async (block) => {
    if (block.type === 'znodes') znodes.push(...parseJsonBlock(savedZnodesSchema, block))
  })
  printToStderr(`${backup.name} is intact: ${countBackupKeys(chains)} keys, ${znodes.length} znodes`)
  return { head, znodes }
}

async function checkEmpty(client: Client, prefix: string): Promise<void> {
  const where = prefix === '' ? 'the cluster' : `the prefix ${JSON.stringify(prefix)}`
  const effect =
    prefix === ''
      ? '--overwrite replaces existing keys, znodes, users and settings. --prefix restores only keys'
      : '--overwrite replaces existing keys'
  for await (const { keyBytes } of client.scan({ prefix }))
    throw new Error(
      `${where} is not empty: it holds ${quoteForMessage(Buffer.from(keyBytes))}, for example. Nothing was changed. ${effect}`,
    )
}

async function storeKeys(
  client: Client,
  backup: BackupInput,
  { prefix = '', overwrite, outstandingMax }: Arguments & { readonly outstandingMax: number },
): Promise<void> {
  const progress = new ProgressIndicator('restoring', backup.bytes)
  const { stored, expired } = await restoreBackup(backup, client, {
    prefix,
    overwrite,
    outstandingMax,
    progress,
  })
    .catch((error: unknown) => {
      throw unfinished(error, '--overwrite')
    })
    .finally(progress.stop)
  if (prefix !== '' && stored + expired === 0)
    throw new Error(`${backup.name} has no key with the prefix ${JSON.stringify(prefix)}`)
  printToStderr(`restored ${stored} keys${expired > 0 ? `; ${expired} had expired` : ''}`)
}

const unfinished = (cause: unknown, flags: string): Error =>
  new Error(
    `${(cause as Error).message}\nPart of the backup is restored; to continue, restore again with ${flags}`,
    { cause },
  )
