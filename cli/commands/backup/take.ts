import { setTimeout as sleep } from 'node:timers/promises'
import type { InferredOptionTypes } from 'yargs'
import { parseCoordinatorAddresses } from '../../../client/coordinator/addresses.ts'
import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { formatCount } from '../../../runtime/number-text.ts'
import { readClusterMetadata } from '../../../server/node/cluster/cluster-metadata.ts'
import { probeCoordinators } from '../../../server/node/cluster/coordinator-probe.ts'
import { countBackupKeys, isWholeBackup } from '../../backup/backup-file.ts'
import { isStoredInFile, namesDirectory, resolveBackupPath } from '../../backup/backup-writer.ts'
import { toBackupClusterInfo } from '../../backup/cluster-info.ts'
import { recordBackup } from '../../backup/last-backup.ts'
import { deleteOldBackups } from '../../backup/retention.ts'
import {
  type BackupClusterInfo,
  type BackupResult,
  type TakeOptions,
  takeBackup,
  UnconfirmedError,
} from '../../backup/take-backup.ts'
import { readUnfinishedRestores } from '../../backup/unfinished-restores.ts'
import { readZnodesForBackup, type ZnodeBackup } from '../../backup/znode-backup.ts'
import { completeTargetWithDataServers } from '../../cluster/server-statuses.ts'
import { defineCommand } from '../../command.ts'
import { withCoordinatorSession } from '../../connection/connect-coordinators.ts'
import {
  type DiscoveredClusterTarget,
  discoverCluster,
  toHttpCredentials,
} from '../../connection/discover-cluster.ts'
import { type ClusterTarget, resolveClusterTarget } from '../../connection/target.ts'
import { znodeCommandOptions } from '../../coordinators/znodes.ts'
import {
  flagOption,
  numberOption,
  repeatableOption,
  requiredStringOption,
} from '../../options/option-kinds.ts'
import { UsageError } from '../../options/parse-values.ts'
import { isStandardOutput } from '../../output/output-file.ts'
import { exitWithSignalStatus, printToStderr, printToStdout, waitForInterrupt } from '../../output/print.ts'
import { ProgressIndicator } from '../../records/progress.ts'
import { surveyServerStatuses } from '../../recover/from-servers.ts'
import { allowIncompleteOption, formatBackupChainTable, warnAndSetExitCodeIfNotWhole } from './verify.ts'

/** The time to wait for coordinators that have no leader to elect one. */
const ELECTION_WAIT_MS = 5000
const ELECTION_POLL_MS = 250

const options = {
  keep: {
    ...numberOption(
      'After a whole backup into a directory, keep this many whole ones there, and delete older ones',
    ),
    requiresArg: true,
  },
  directory: repeatableOption(
    'Read this data directory of a stopped cluster of any release, and ask no server. Repeat it for each directory',
  ),
  'allow-stale': flagOption(
    'If no member of a chain can confirm that it has all writes, save the newest copy that is left',
  ),
  ...allowIncompleteOption,
  ...znodeCommandOptions,
} as const

const positionals = {
  path: requiredStringOption('File to write, a directory for it, or - for standard output'),
} as const

type Arguments = InferredOptionTypes<typeof options & typeof positionals>

export const takeBackupCommand = defineCommand({
  command: 'take <path>',
  aliases: ['$0'],
  describe: 'Back up a cluster into one file',
  positionals,
  options,
  examples: {
    '$0 backup take monday.backup': 'refuses to replace a file',
    '$0 backup take /backups --url catenary://10.0.0.1': 'names the file after the current time',
    '$0 backup take /backups --keep 7': 'also deletes what is older than the last seven whole backups',
    '$0 backup take - | gzip > monday.gz': 'needs room for the whole backup in TMPDIR',
    '$0 backup take last.backup --allow-stale --secret-file data/cluster.secret':
      'saves what the last node has',
    '$0 backup take all.backup --directory data1 --directory data2 --directory data3':
      'reads three stopped nodes, and changes none of their files',
  },
  epilogue: [
    'Each chain is copied as a snapshot that has every write acknowledged before. Different chains are copied at different moments. Data servers are',
    'found through the coordinators, and read through their http ports. The file gets its final name only when it is complete and synced.',
    'The backup also contains the znodes of the coordinators: users, settings, and data of applications. Use --auth to read znodes that have access lists.',
    'While no coordinator answers, the data servers are asked for the chains, and the backup has no znodes.',
    'A stale backup may lack acknowledged writes, and may hold others. A server that has started without coordinators knows no users, so give --secret-file.',
    'The exit status is 0 only for a whole backup, and 3 if the backup was written, but lacks users or znodes, is stale, or was taken before a restore had ended.',
  ].join(' '),
  handler: async (args) => {
    checkKeepOption(args)
    if (args.directory !== undefined) return backUpStoppedCluster(args, args.directory)
    const target = resolveClusterTarget(args)
    const backup = await backUp(args, await discoverCluster(target))
    reportResult(args, backup)
    if (!isWholeBackup(backup.head)) return
    const record = () => recordOrWarn(target, backup)
    if (args.keep === undefined) return record()
    // `deleteOldBackups` verifies the new file, so record the backup only after that has succeeded.
    await deleteOldBackups(backup.path, args.keep, { report: printToStderr, onVerified: record })
  },
})

async function backUpStoppedCluster(args: Arguments, directories: readonly string[]): Promise<void> {
  const { backUpDirectories } = await import('../../backup/directories/back-up-directories.ts')
  const backup = await backUpDirectories(resolveBackupPath(args.path, new Date()), {
    directories,
    allowsStale: args['allow-stale'],
    warn: (text) => printToStderr(`catenary: ${text}`),
  })
  reportResult(args, backup)
}

function checkKeepOption({ keep, path, directory }: Arguments): void {
  if (keep === undefined) return
  // The new file has today's date, but may hold older data than those that it would displace.
  if (directory !== undefined) throw new UsageError('--keep cannot be combined with --directory')
  if (!Number.isSafeInteger(keep) || keep < 1)
    throw new UsageError('--keep needs a whole number of at least 1')
  if (!namesDirectory(path)) throw new UsageError(`--keep needs a directory, and ${path} is not one`)
}

/** Records the backup's time in the cluster. A failure is only a warning, because the backup is whole. */
async function recordOrWarn(target: ClusterTarget, { path, head: header }: BackupResult): Promise<void> {
  if (!isStoredInFile(path))
    return printToStderr('catenary: LASTSAVE and the metrics do not count a backup into a pipe or a device')
  await recordBackup(target, header).catch((error: Error) =>
    printToStderr(
      `catenary: the backup is whole, but LASTSAVE and the metrics may not count it: ${error.message}`,
    ),
  )
}

/** Takes the backup with the help of the coordinators if they are usable, and otherwise without them. */
async function backUp(args: Arguments, target: DiscoveredClusterTarget): Promise<BackupResult> {
  if (target.whyNoServerAnswered !== null && target.user !== null && target.secret === null)
    printToStderr(
      'catenary: no data server answers this user. One that has started without coordinators needs --secret-file',
    )
  // Without a data server that answers, only the coordinators can describe the cluster.
  if (target.servers.length === 0 || target.whyNoServerAnswered !== null)
    return backUpWithCoordinators(args, target)
  const obstacle = await whyCoordinatorsAreUnusable(target)
  if (obstacle === null) return backUpWithCoordinators(args, target)
  printToStderr(`catenary: users and znodes are left out: ${obstacle}`)
  return backUpWithoutCoordinators(args, target)
}

async function readZnodesAndWarn(client: CoordinatorClient): Promise<ZnodeBackup> {
  const znodes = await readZnodesForBackup(client)
  for (const path of znodes.refused)
    printToStderr(
      `catenary: ${path} is left out, with all below it: use --auth to log in as a user who may read it`,
    )
  return znodes
}

async function backUpWithCoordinators(
  args: Arguments,
  target: DiscoveredClusterTarget,
): Promise<BackupResult> {
  const findSurvivors = async () =>
    (await surveyServerStatuses(await completeTargetWithDataServers(target))).statuses
  return withCoordinatorSession(target, { ...args, endless: true }, async (client) =>
    takeWithProgress(args, target, () => readClusterMetadata(client), {
      znodes: await readZnodesAndWarn(client),
      readRestores: () => readUnfinishedRestores(client),
      ...(args['allow-stale'] && { findSurvivors }),
    }),
  )
}

async function backUpWithoutCoordinators(
  args: Arguments,
  target: DiscoveredClusterTarget,
): Promise<BackupResult> {
  // Each survey waits for lost servers until its timeout. With --allow-stale some are probably lost, so
  // survey only once.
  const survey = args['allow-stale'] ? await surveyServerStatuses(target) : null
  const readCluster = async () => toBackupClusterInfo(survey ?? (await surveyServerStatuses(target)))
  const takeOptions = survey === null ? {} : { findSurvivors: async () => survey.statuses }
  return takeWithProgress(args, target, readCluster, takeOptions)
}

/** Returns why the coordinators cannot tell us about this cluster, or null if they can. */
async function whyCoordinatorsAreUnusable(target: DiscoveredClusterTarget): Promise<string | null> {
  const { coordinators, tls } = target
  const addresses = coordinators.length === 0 ? [] : parseCoordinatorAddresses(coordinators).addresses
  let probes = await probeCoordinators(addresses, tls)
  const isElecting = () => probes.some(({ answers }) => answers) && !probes.some(({ serves }) => serves)
  const endMs = performance.now() + ELECTION_WAIT_MS
  while (isElecting() && performance.now() < endMs) {
    await sleep(ELECTION_POLL_MS)
    probes = await probeCoordinators(addresses, tls)
  }
  if (!probes.some(({ serves }) => serves))
    return `none of the coordinators ${coordinators.join(',')} serves the tree of this cluster`
  const clusterId =
    target.clusterId ?? toBackupClusterInfo(await surveyServerStatuses(target)).options.clusterId
  return withCoordinatorSession({ ...target, clusterId }, {}, readClusterMetadata).then(
    () => null,
    (error: Error) => error.message,
  )
}

async function takeWithProgress(
  args: Arguments,
  target: DiscoveredClusterTarget,
  readCluster: () => Promise<BackupClusterInfo>,
  takeOptions: Pick<TakeOptions, 'znodes' | 'readRestores' | 'findSurvivors'>,
): Promise<BackupResult> {
  const credentials = toHttpCredentials(target)
  const progress = new ProgressIndicator('copying', null)
  // Exit in the normal way after a signal, because that removes the incomplete file.
  waitForInterrupt().then(exitWithSignalStatus)
  return takeBackup(resolveBackupPath(args.path, new Date()), readCluster, {
    ...credentials,
    ...takeOptions,
    callbacks: {
      onKeys: (count) => progress.addRecords(count),
      onTrouble: (text) => printToStderr(`catenary: ${text}; trying again`),
    },
  })
    .catch((cause: unknown) => {
      if (!(cause instanceof UnconfirmedError)) throw cause
      throw new Error(
        `${cause.message}\nIf the other members are lost, --allow-stale saves the newest copy that is left`,
        { cause },
      )
    })
    .finally(progress.stop)
}

/** Prints what the backup contains. If it is not whole, also warns and sets the exit status. */
function reportResult(args: Arguments, { head: header, ...backup }: BackupResult): void {
  const isPiped = isStandardOutput(args.path)
  const print = isPiped ? printToStderr : printToStdout
  if (args.json) print(JSON.stringify({ ...backup, head: header }))
  else {
    print(formatBackupChainTable(backup.chains))
    print(
      `${isPiped ? 'standard output' : backup.path}: ${formatCount(countBackupKeys(backup.chains), 'key')}, ${backup.znodes} znodes, ${backup.bytes} bytes, sha256 ${backup.end.sha256}`,
    )
  }
  warnAndSetExitCodeIfNotWhole(header, args['allow-incomplete'])
}
