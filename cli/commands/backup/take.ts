import { setTimeout as sleep } from 'node:timers/promises'
import type { InferredOptionTypes } from 'yargs'
import { parseCoordinatorAddresses } from '../../../client/coordinator/addresses.ts'
import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { readClusterMetadata } from '../../../launcher/cluster/cluster-tree.ts'
import { probeCoordinators } from '../../../launcher/coordinator-probe.ts'
import { countBackupKeys } from '../../backup/backup-file.ts'
import { isStandardOutput, resolveBackupPath } from '../../backup/backup-writer.ts'
import { fetchBackupClusterInfoFromServers } from '../../backup/read-cluster-from-servers.ts'
import { type BackupClusterInfo, type BackupResult, takeBackup } from '../../backup/take-backup.ts'
import { readZnodesForBackup, type ZnodeBackup } from '../../backup/znode-backup.ts'
import { defineCommand } from '../../command.ts'
import { znodeCommandOptions } from '../../coordinators/znodes.ts'
import { requiredStringOption } from '../../options/option-kinds.ts'
import { exitWithSignalStatus, printToStderr, printToStdout, waitForInterrupt } from '../../output/print.ts'
import { ProgressIndicator } from '../../records/progress.ts'
import { withCoordinatorSession } from '../../target/connect-coordinators.ts'
import {
  type DiscoveredClusterTarget,
  discoverCluster,
  toHttpCredentials,
} from '../../target/discover-cluster.ts'
import { resolveClusterTarget } from '../../target/target.ts'
import { allowIncompleteOption, formatBackupChainTable, reportMissingParts } from './verify.ts'

/** Coordinators that have no leader get this long to elect one. */
const ELECTION_MS = 5000

const options = { ...allowIncompleteOption, ...znodeCommandOptions } as const

const positionals = {
  path: requiredStringOption('File to write, a directory for it, or - for standard output'),
} as const

type Arguments = InferredOptionTypes<typeof options & typeof positionals>

export const takeBackupCommand = defineCommand({
  command: 'take <path>',
  aliases: ['$0'],
  describe: 'Back up a running cluster into one file',
  positionals,
  options,
  examples: {
    '$0 backup take monday.backup': 'refuses to replace a file',
    '$0 backup take /backups --url catenary://10.0.0.1': 'names the file after the current time',
    '$0 backup take - | gzip > monday.gz': 'needs room for the whole backup in TMPDIR',
  },
  epilogue: [
    'Each chain is copied as a snapshot that has every write acknowledged before. Different chains are copied at different moments. Data servers are',
    'found through the coordinators, and read through their http ports. The file gets its final name only when it is complete and synced.',
    'The backup also contains the znodes of the coordinators: users, settings, and data of applications. Use --auth to read znodes that have access lists.',
    'While no coordinator answers, the data servers are asked for the chains, and the backup has no znodes.',
    'The exit status is 0 only for a whole backup, and 3 if the backup was written, but lacks users or znodes.',
  ].join(' '),
  handler: async (args) => {
    const target = await discoverCluster(resolveClusterTarget(args))
    if (target.servers.length === 0 || target.silence !== null) return throughCoordinators(args, target)
    const obstacle = await obstacleToTree(target)
    if (obstacle === null) return throughCoordinators(args, target)
    printToStderr(`catenary: users and znodes are left out: ${obstacle}`)
    show(args, await take(args, target, () => fetchBackupClusterInfoFromServers(target), null))
  },
})

async function savedTree(client: CoordinatorClient): Promise<ZnodeBackup> {
  const znodes = await readZnodesForBackup(client)
  for (const path of znodes.refused)
    printToStderr(
      `catenary: ${path} is left out, with all below it: use --auth to log in as a user who may read it`,
    )
  return znodes
}

async function throughCoordinators(args: Arguments, target: DiscoveredClusterTarget): Promise<void> {
  const taken = await withCoordinatorSession(target, { ...args, endless: true }, async (client) =>
    take(args, target, () => readClusterMetadata(client), await savedTree(client)),
  )
  show(args, taken)
}

/** Returns why the coordinators cannot tell us about this cluster, or null if they can. */
async function obstacleToTree(target: DiscoveredClusterTarget): Promise<string | null> {
  const { coordinators, tls } = target
  const addresses = coordinators.length === 0 ? [] : parseCoordinatorAddresses(coordinators).addresses
  let seen = await probeCoordinators(addresses, tls)
  const isElecting = () => seen.some(({ answers }) => answers) && !seen.some(({ serves }) => serves)
  for (const endMs = performance.now() + ELECTION_MS; isElecting() && performance.now() < endMs; ) {
    await sleep(ELECTION_MS / 20)
    seen = await probeCoordinators(addresses, tls)
  }
  if (!seen.some(({ serves }) => serves))
    return `none of the coordinators ${coordinators.join(',')} serves the tree of this cluster`
  const clusterId = target.clusterId ?? (await fetchBackupClusterInfoFromServers(target)).options.clusterId
  return withCoordinatorSession({ ...target, clusterId }, {}, readClusterMetadata).then(
    () => null,
    (error: Error) => error.message,
  )
}

async function take(
  args: Arguments,
  target: DiscoveredClusterTarget,
  look: () => Promise<BackupClusterInfo>,
  znodes: ZnodeBackup | null,
): Promise<BackupResult> {
  const access = toHttpCredentials(target)
  const progress = new ProgressIndicator('copying', null)
  // The incomplete file is removed when the process ends.
  waitForInterrupt().then(exitWithSignalStatus)
  return takeBackup(resolveBackupPath(args.path, new Date()), look, {
    ...access,
    znodes,
    told: {
      onKeys: (count) => progress.addRecords(count),
      onTrouble: (text) => printToStderr(`catenary: ${text}; trying again`),
    },
  }).finally(progress.stop)
}

function show(args: Arguments, { head, ...taken }: BackupResult): void {
  const isPiped = isStandardOutput(args.path)
  const print = isPiped ? printToStderr : printToStdout
  if (args.json) print(JSON.stringify(taken))
  else {
    print(formatBackupChainTable(taken.chains))
    print(
      `${isPiped ? 'standard output' : taken.path}: ${countBackupKeys(taken.chains)} keys, ${taken.znodes} znodes, ${taken.bytes} bytes, sha256 ${taken.end.sha256}`,
    )
  }
  reportMissingParts(head, args['allow-incomplete'])
}
