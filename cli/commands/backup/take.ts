import type { InferredOptionTypes } from 'yargs'
import { parseServers } from '../../../client/coordinator/addresses.ts'
import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { targetOf as fileOf, keysIn } from '../../backup/backup-file.ts'
import { clusterOfServers } from '../../backup/cluster-of-servers.ts'
import { readZnodes, type SavedTree } from '../../backup/saved-znodes.ts'
import { type BackedUp, type TakenBackup, takeBackup } from '../../backup/take-backup.ts'
import { readClusterTree } from '../../cluster/cluster-tree.ts'
import { command } from '../../command.ts'
import { lookAtMembers } from '../../coordinators/member-states.ts'
import { znodeOptions } from '../../coordinators/znodes.ts'
import { required } from '../../options/option-kinds.ts'
import { exitAfter, interrupted, note, say, sayJson } from '../../output/print.ts'
import { Progress } from '../../records/progress.ts'
import { withSession } from '../../target/connect-coordinators.ts'
import { httpAccessOf, type Located, locate } from '../../target/locate.ts'
import { targetOf } from '../../target/target.ts'
import { chainsTable } from './verify.ts'

const positionals = {
  path: required('File to write, or a directory for it'),
} as const

type Arguments = InferredOptionTypes<typeof znodeOptions & typeof positionals>

export const takeBackupCommand = command({
  command: 'take <path>',
  aliases: ['$0'],
  describe: 'Copy everything into one file while the cluster serves',
  positionals,
  options: znodeOptions,
  examples: {
    '$0 backup take monday.backup': 'refuses to replace a file',
    '$0 backup take /backups --url catenary://10.0.0.1': 'names the file by the time',
  },
  epilogue: [
    'Each chain is copied as it was at one moment, with every write acknowledged before; two chains at two moments. Data servers are',
    'found through the coordinators, and asked at their http ports. The file has its name only once it is whole and on the disk.',
    'The znodes of the coordinators are in it, too: users, and what applications keep there. --auth says who may read those with access lists.',
    'While no coordinator answers, the data servers are asked for the chains, and the backup has no znodes.',
  ].join(' '),
  handler: async (args) => {
    const target = await locate(targetOf(args))
    if (target.servers.length === 0 || target.silence !== null) return throughCoordinators(args, target)
    const obstacle = await obstacleToTree(target)
    if (obstacle === null) return throughCoordinators(args, target)
    note(`catenary: users and znodes are left out: ${obstacle}`)
    show(args, await take(args, target, () => clusterOfServers(target), null))
  },
})

async function savedTree(client: CoordinatorClient): Promise<SavedTree> {
  const znodes = await readZnodes(client)
  for (const path of znodes.refused) note(`catenary: ${path} is left out: name who may read it, by --auth`)
  return znodes
}

async function throughCoordinators(args: Arguments, target: Located): Promise<void> {
  const taken = await withSession(target, { ...args, endless: true }, async (client) =>
    take(args, target, () => readClusterTree(client), await savedTree(client)),
  )
  show(args, taken)
}

/** Returns why the coordinators cannot tell us about this cluster, or null if they can. */
async function obstacleToTree(target: Located): Promise<string | null> {
  const { coordinators, tls } = target
  const seen = coordinators.length === 0 ? [] : await lookAtMembers(parseServers(coordinators).addresses, tls)
  if (!seen.some(({ serves }) => serves))
    return `none of the coordinators ${coordinators.join(',')} serves the tree of this cluster`
  const clusterId = target.clusterId ?? (await clusterOfServers(target)).options.clusterId
  return withSession({ ...target, clusterId }, {}, readClusterTree).then(
    () => null,
    (error: Error) => error.message,
  )
}

async function take(
  args: Arguments,
  target: Located,
  look: () => Promise<BackedUp>,
  znodes: SavedTree | null,
): Promise<TakenBackup> {
  const access = httpAccessOf(target)
  const progress = new Progress('copying', null)
  // The incomplete file is removed when the process ends.
  interrupted().then(exitAfter)
  return takeBackup(fileOf(args.path, new Date()), look, {
    ...access,
    znodes,
    told: {
      onKeys: (count) => progress.addRecords(count),
      onTrouble: (text) => note(`catenary: ${text}; trying again`),
    },
  }).finally(progress.stop)
}

function show({ json }: Arguments, taken: TakenBackup): void {
  if (json) return sayJson(taken)
  say(chainsTable(taken.chains))
  say(
    `${taken.path}: ${keysIn(taken.chains)} keys, ${taken.znodes} znodes, ${taken.bytes} bytes, sha256 ${taken.end.sha256}`,
  )
}
