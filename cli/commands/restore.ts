import type { InferredOptionTypes } from 'yargs'
import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import type { Client } from '../../client/index.ts'
import { formatCount } from '../../runtime/number-text.ts'
import {
  decodeItemBlock,
  parseJsonBlock,
  type RestorePart,
  type SavedZnode,
  savedZnodesSchema,
} from '../../server/data/backup/format.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import {
  type BackupInput,
  countBackupKeys,
  describeBackupWarnings,
  describeMissingParts,
  openBackup,
} from '../backup/backup-file.ts'
import { raiseFencingTokens, raiseVersions } from '../backup/floors.ts'
import { restoreKeys } from '../backup/restore-keys.ts'
import {
  floorAfterBackup,
  restoreApplicationZnodes,
  restoreSettings,
  restoreUsers,
  type SavedTree,
} from '../backup/restore-tree.ts'
import {
  describeUnfinishedRestores,
  optionsToContinue,
  readUnfinishedRestores,
  recordRestore,
} from '../backup/unfinished-restores.ts'
import { repeatUntilAnswered } from '../backup/znode-backup.ts'
import { completeTargetWithDataServers } from '../cluster/server-statuses.ts'
import { defineCommand } from '../command.ts'
import { announceAction } from '../connection/announce-action.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../connection/connect-coordinators.ts'
import { withStoreClientForTarget } from '../connection/connect-store.ts'
import { type ClusterTarget, resolveClusterTarget } from '../connection/target.ts'
import { znodeCommandOptions } from '../coordinators/znodes.ts'
import { flagOption, requiredStringOption, stringOption } from '../options/option-kinds.ts'
import { parseWholeNumber } from '../options/parse-values.ts'
import { outstandingOption } from '../options/shared-options.ts'
import { refuseOptionsIfGiven } from '../options/unused-options.ts'
import { quoteForMessage } from '../output/bytes-as-text.ts'
import { exitWithSignalStatus, printToStderr, waitForInterrupt } from '../output/print.ts'
import { ProgressIndicator } from '../records/progress.ts'
import { verifyWithProgress } from './backup/verify.ts'

const options = {
  overwrite: flagOption('Replace keys and znodes that exist; those that are not in the backup stay'),
  prefix: stringOption('Restore only the keys with this prefix, and no user, setting or znode'),
  tree: flagOption(
    'Restore no keys, but only missing users and znodes. With --overwrite, restore everything but the keys',
  ),
  auth: znodeCommandOptions.auth,
  // This is more than an import has, because a restore seldom has other clients that would wait behind it.
  ...outstandingOption(8192),
  ...coordinatorConnectionOptions,
} as const

const positionals = {
  file: requiredStringOption('A file that `catenary backup` has written, or - for standard input'),
} as const

type Arguments = InferredOptionTypes<typeof options & typeof positionals>

/** One run of the command, after it has verified the backup. */
interface Restore {
  readonly args: Arguments & { readonly outstandingMax: number }
  readonly target: ClusterTarget
  readonly backup: BackupInput
  readonly saved: SavedTree
  /** The parts that are left, in order, or null before the restore has begun. Only `runSteps` changes it. */
  partsLeft: readonly RestorePart[] | null
}

interface Step {
  readonly part: RestorePart
  run(): Promise<void>
}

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
    'Keys, values and expiry times are restored unchanged; keys that have expired since are left out. Versions are new, and above all that the old cluster',
    'can have given out. Users, grants and settings become those of the backup, but the user who runs this command keeps the present login. Settings that',
    'the cluster cannot meet are named. Versions and fencing tokens are raised to the clock of this machine. Once the command has begun, it waits for a cluster that is slow or down.',
    '`catenary health` reports a restore until it has ended.',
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

    let restore: Restore | null = null
    void exitOnInterrupt(() => describeProgress(restore?.partsLeft ?? null))
    await announceAction(args, ['restore', ...flags.filter(Boolean), args.file].join(' '))
    const backup = await openBackup(args.file, { isReadTwice: !args.tree })
    const saved = await verifyAndReadTree(backup, args.prefix ?? '')
    for (const warning of describeBackupWarnings(saved.header))
      printToStderr(`warning: ${backup.name} ${warning}`)

    restore = { args: { ...args, outstandingMax }, target, backup, saved, partsLeft: null }
    try {
      if (args.prefix === undefined || args.tree) await restoreWithTree(restore)
      else await restorePrefix(restore)
    } catch (cause) {
      const isHalfDone = restore.partsLeft !== null && restore.partsLeft.length > 0
      if (!isHalfDone) throw cause
      throw new Error(`${(cause as Error).message}\n${describeProgress(restore.partsLeft)}`, { cause })
    }
  },
})

/** Restores the keys, and then the coordinators' tree (users, settings, znodes). `--tree` skips the keys. */
async function restoreWithTree(restore: Restore): Promise<void> {
  const { args, backup, saved } = restore
  const missing = describeMissingParts(saved.header)
  const backupHasTree = saved.header.znodes !== undefined
  if (args.tree && !backupHasTree) throw new Error(`${backup.name} ${missing}`)
  if (missing !== null) printToStderr(`warning: ${backup.name} ${missing}`)
  await withDiscoveredCoordinatorSession({ ...args, endless: true }, async (session, target) => {
    await warnOfUnfinishedRestores(session)
    // A restore replaces the settings and users. With --tree, it does so only if --overwrite is given.
    const replaces = args.overwrite || !args.tree
    const treeStep: Step = {
      part: { type: 'tree', replaces },
      async run() {
        await restoreApplicationZnodes(session, saved, args.overwrite)
        if (replaces) await restoreSettings(session, saved, target)
        await restoreUsers(session, saved, target, replaces)
      },
    }
    // Raise the tokens and versions first, and restore the users last. So an application that is already trying to
    // log in succeeds only when everything has been restored.
    const raiseFloorsAndRun = async (steps: readonly Step[], store?: Client) => {
      const floor = floorAfterBackup(saved)
      await raiseFencingTokens(session, floor)
      if (store !== undefined) await raiseVersions(session, store, floor)
      await runSteps(restore, session, steps)
    }
    const treeSteps = backupHasTree ? [treeStep] : []
    if (args.tree) await raiseFloorsAndRun(treeSteps)
    else await withKeysStep(restore, (keysStep, store) => raiseFloorsAndRun([keysStep, ...treeSteps], store))
  })
}

/** Restores only keys. That also works without the coordinators, and for a user who is not an admin. */
function restorePrefix(restore: Restore): Promise<void> {
  return withKeysStep(restore, async (step) => {
    try {
      await withDiscoveredCoordinatorSession({ ...restore.args, endless: true }, async (session) => {
        await readClusterMetadata(session) // fails if the coordinators have no cluster, or hide it from us
        await warnOfUnfinishedRestores(session)
        await runSteps(restore, session, [step])
      })
    } catch (error) {
      // An error before the first step comes from the coordinators, so the keys are restored without them.
      const hasBegun = restore.partsLeft !== null
      if (hasBegun) throw error
      printToStderr(`warning: \`catenary health\` will not know of this restore: ${(error as Error).message}`)
      await runSteps(restore, null, [step])
    }
  })
}

/** Connects to the store, checks that the keys may be restored, and gives `work` the step for the keys. */
async function withKeysStep(
  { args, target, backup }: Restore,
  work: (step: Step, store: Client) => Promise<void>,
): Promise<void> {
  await withStoreClientForTarget(await completeTargetWithDataServers(target), async (client) => {
    if (!args.overwrite) await checkEmpty(client, args.prefix ?? '')
    const run = () => restoreKeysWithProgress(client, backup, args)
    await work({ part: { type: 'keys', prefix: args.prefix ?? null }, run }, client)
  })
}

/**
 * Runs the steps in order. With a session, it first records all of them as unfinished at the coordinators, so
 * that `catenary health` does not report the restore as ended between two steps.
 */
async function runSteps(
  restore: Restore,
  session: CoordinatorClient | null,
  steps: readonly Step[],
): Promise<void> {
  const { begunAt: takenAt, unfinishedRestores } = restore.saved.header
  restore.partsLeft = steps.map(({ part }) => part)
  const recorded = []
  for (const { part, run } of steps) {
    const record = { backup: restore.backup.name, takenAt, part }
    const markEnded = session === null ? null : await recordRestore(session, record, unfinishedRestores)
    recorded.push({ run, markEnded })
  }
  for (const { run, markEnded } of recorded) {
    await run()
    await markEnded?.()
    restore.partsLeft = restore.partsLeft.slice(1)
  }
}

async function warnOfUnfinishedRestores(session: CoordinatorClient): Promise<void> {
  const restores = await repeatUntilAnswered(() => readUnfinishedRestores(session))
  for (const message of describeUnfinishedRestores(restores)) printToStderr(`note: ${message}`)
}

function describeProgress(partsLeft: Restore['partsLeft']): string {
  if (partsLeft === null) return 'Nothing was restored'
  const [next] = partsLeft
  if (next === undefined) return 'The restore had already ended'
  return `Part of the backup is restored; to continue, restore again with ${optionsToContinue(next)}`
}

/** Ends the process at Ctrl-C or SIGTERM, with a message. */
async function exitOnInterrupt(describe: () => string): Promise<void> {
  const signal = await waitForInterrupt()
  // Print in an exit handler, which runs after the progress bar has erased its line.
  process.once('exit', () => {
    printToStderr(`catenary: the restore was interrupted. ${describe()}`)
    // Let the signal kill us, because an ordinary exit would wait for a pending read from a named pipe.
    process.removeAllListeners(signal).kill(process.pid, signal)
  })
  exitWithSignalStatus(signal)
}

/** @throws if the backup is damaged, or has no key with the prefix. */
async function verifyAndReadTree(backup: BackupInput, prefix: string): Promise<SavedTree> {
  const znodes: SavedZnode[] = []
  const keyPrefix = Buffer.from(prefix).toString('latin1') // decoded keys have one character per byte
  let isPrefixFound = prefix === ''
  const { chains, head: header } = await verifyWithProgress(backup, async (block) => {
    if (block.type === 'znodes') znodes.push(...parseJsonBlock(savedZnodesSchema, block))
    if (block.type === 'items')
      isPrefixFound ||= [...decodeItemBlock(block.payload)].some(({ key }) => key.startsWith(keyPrefix))
  })
  const contents = `${formatCount(countBackupKeys(chains), 'key')}, ${formatCount(znodes.length, 'znode')}`
  printToStderr(`${backup.name} is intact: ${contents}`)
  if (!isPrefixFound) throw new Error(`${backup.name} has no key with the prefix ${JSON.stringify(prefix)}`)
  return { header, znodes }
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

async function restoreKeysWithProgress(
  client: Client,
  backup: BackupInput,
  { prefix = '', overwrite, outstandingMax }: Restore['args'],
): Promise<void> {
  const progress = new ProgressIndicator('restoring', backup.bytes)
  const { stored, expired } = await restoreKeys(backup, client, {
    prefix,
    overwrite,
    outstandingMax,
    progress,
  }).finally(progress.stop)
  printToStderr(`restored ${formatCount(stored, 'key')}${expired > 0 ? `; ${expired} had expired` : ''}`)
}
