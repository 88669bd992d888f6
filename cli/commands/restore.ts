import { statSync } from 'node:fs'
import type { InferredOptionTypes } from 'yargs'
import type { Client } from '../../client/index.ts'
import { userZnodePath } from '../../runtime/cluster-znodes.ts'
import { parseJsonBlock, type SavedZnode, savedZnodesSchema } from '../../server/backup/format.ts'
import { countBackupKeys, readAndVerifyBackup } from '../backup/backup-file.ts'
import { restoreBackup } from '../backup/restore-backup.ts'
import { restoreZnodes } from '../backup/znode-backup.ts'
import { completeTargetWithDataServers } from '../cluster/server-statuses.ts'
import { defineCommand } from '../command.ts'
import { znodeCommandOptions } from '../coordinators/znodes.ts'
import { flagOption, requiredStringOption } from '../options/option-kinds.ts'
import { parseWholeNumber } from '../options/parse-values.ts'
import { recordsInFlightOption } from '../options/shared-options.ts'
import { refuseOptionsIfGiven } from '../options/unused-options.ts'
import { printErrorAndSetExitCode, printToStderr } from '../output/print.ts'
import { ProgressIndicator } from '../records/progress.ts'
import { announceAction } from '../target/announce-action.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../target/connect-coordinators.ts'
import { withStoreClientForTarget } from '../target/connect-store.ts'
import { resolveClusterTarget } from '../target/target.ts'
import { verifyBackupFile } from './backup/verify.ts'

const options = {
  overwrite: flagOption('Restore into a cluster that is not empty; keys that are not in the backup stay'),
  tree: flagOption(
    'Restore missing znodes of the coordinators instead of keys: users, and data of applications. With --overwrite, also replace existing ones',
  ),
  auth: znodeCommandOptions.auth,
  ...recordsInFlightOption,
  ...coordinatorConnectionOptions,
} as const

const positionals = {
  file: requiredStringOption('A file that `catenary backup` has written'),
} as const

type Arguments = InferredOptionTypes<typeof options & typeof positionals>

export const restoreCommand = defineCommand({
  command: 'restore <file>',
  describe: 'Restore a backup into an empty cluster',
  positionals,
  options,
  examples: {
    '$0 restore monday.backup': 'checks the whole file first',
    '$0 restore monday.backup --overwrite': 'continues an interrupted restore',
    '$0 restore monday.backup --tree': 'users and znodes',
  },
  epilogue: [
    'Keys, values and expiry times are restored unchanged; keys that have expired since are left out. Versions are new: they count the writes of a',
    'chain. The cluster may have another number of chains, or of members, than the one that was copied.',
  ].join(' '),
  handler: async (args) => {
    if (args.tree) refuseOptionsIfGiven(['outstanding'], 'is for keys, and --tree restores znodes')
    else refuseOptionsIfGiven(['auth'], 'needs --tree')
    const outstandingMax = parseWholeNumber(args.outstanding, '--outstanding', 1)
    await announceAction(args, `restore ${args.file}`)
    const { chains, head } = await verifyBackupFile(args.file)
    const { znodes = 0 } = head
    printToStderr(`${args.file} is intact: ${countBackupKeys(chains)} keys, ${znodes} znodes`)
    if (args.tree) return restoreTree(args)
    await withStoreClientForTarget(
      await completeTargetWithDataServers(resolveClusterTarget(args)),
      (client) => restore(client, args, outstandingMax),
    )
  },
})

/** Restores the znodes. The backup lists parents first. */
async function restoreTree(args: Arguments): Promise<void> {
  const znodes: SavedZnode[] = []
  await readAndVerifyBackup(args.file, {
    onBlock: async (block) => {
      if (block.type === 'znodes') znodes.push(...parseJsonBlock(savedZnodesSchema, block))
    },
  })
  const restored = await withDiscoveredCoordinatorSession(
    { ...args, endless: true },
    (client, { ticket }) => {
      // Replacing the user who is logged in would end this session, and may lock the operator out.
      const others = znodes.filter(({ path }) => ticket === null || path !== userZnodePath(ticket.user))
      if (args.overwrite && others.length < znodes.length)
        printToStderr(
          `the user ${ticket?.user} runs this command, and so keeps the present password and grants`,
        )
      return restoreZnodes(client, others, args.overwrite)
    },
  )
  const { created, replaced, kept, refused } = restored
  printToStderr(
    `restored ${created} znodes${replaced > 0 ? `, replaced ${replaced}` : ''}; ${kept} already existed`,
  )
  if (refused.length > 0)
    printErrorAndSetExitCode(
      `${refused.join(', ')}: their access lists do not let us write. Use --auth to log in as a user who may, and repeat`,
    )
}

async function restore(
  client: Client,
  { file, overwrite }: Arguments,
  outstandingMax: number,
): Promise<void> {
  if (!overwrite) {
    for await (const { keyBytes } of client.scan({ prefix: '' }))
      throw new Error(
        `the cluster is not empty: it holds ${JSON.stringify(Buffer.from(keyBytes).toString())}, for example. ` +
          '--overwrite replaces existing keys',
      )
  }
  const progress = new ProgressIndicator('restoring', statSync(file).size)
  try {
    const { stored, expired } = await restoreBackup(file, client, { outstandingMax, progress })
    progress.stop()
    printToStderr(`restored ${stored} keys${expired > 0 ? `; ${expired} had expired` : ''}`)
  } catch (error) {
    throw new Error(
      `${(error as Error).message}\nPart of the backup is restored; to continue, restore again with --overwrite`,
      { cause: error },
    )
  } finally {
    progress.stop()
  }
}
