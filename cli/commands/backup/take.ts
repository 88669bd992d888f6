import type { InferredOptionTypes } from 'yargs'
import { parseServers } from '../../../client/coordinator/addresses.ts'
import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { keysIn, targetOf } from '../../backup/backup-file.ts'
import { clusterOfServers } from '../../backup/cluster-of-servers.ts'
import { readZnodes, type SavedTree } from '../../backup/saved-znodes.ts'
import { type BackedUp, type TakenBackup, takeBackup } from '../../backup/take-backup.ts'
import { readClusterTree } from '../../cluster-tree.ts'
import { command } from '../../command.ts'
import { memberAccessOf } from '../../credentials.ts'
import { withEnsemble } from '../../ensemble.ts'
import { lookAtMembers } from '../../look-at-members.ts'
import { required, text } from '../../option-kinds.ts'
import { clusterOption, splitList, transportOption } from '../../options.ts'
import { exitAfter, interrupted, note, say, sayJson } from '../../output.ts'
import { Progress } from '../../records/progress.ts'
import { tlsOf } from '../../tls-options.ts'
import { znodeOptions } from '../../znodes.ts'
import { chainsTable } from './verify.ts'

const options = {
  servers: text(
    'Find the chains without the coordinators: native addresses of data servers, comma-separated. Users and znodes are missing if no coordinator answers',
  ),
  ...znodeOptions,
  ...clusterOption,
  ...transportOption,
} as const

const positionals = {
  path: required('File to write, or a directory for it'),
} as const

type Arguments = InferredOptionTypes<typeof options & typeof positionals>

export const takeBackupCommand = command({
  command: 'take <path>',
  aliases: ['$0'],
  describe: 'Copy everything into one file while the cluster serves',
  positionals,
  options,
  examples: {
    '$0 backup take monday.backup': 'refuses to replace a file',
    '$0 backup take lost.backup --servers 10.0.0.1:7001,10.0.0.2:7001': 'while no coordinator answers',
  },
  epilogue: [
    'Each chain is copied as it was at one moment, with every write acknowledged before; two chains at two moments. Data servers are',
    'found through the coordinators, and asked at their http ports. The file has its name only once it is whole and on the disk.',
    'The znodes of the coordinators are in it, too: users, and what applications keep there. --auth says who may read those with access lists.',
  ].join(' '),
  handler: async (args) => {
    const { servers } = args
    if (servers !== undefined) {
      const look = () => clusterOfServers({ ...args, servers }, splitList(servers))
      return show(args, await take(args, look, await treeOf(args, (await look()).options.clusterId)))
    }
    const taken = await withEnsemble({ ...args, endless: true }, async (client) =>
      take(args, () => readClusterTree(client), await savedTree(client)),
    )
    show(args, taken)
  },
})

async function savedTree(client: CoordinatorClient): Promise<SavedTree> {
  const znodes = await readZnodes(client)
  for (const path of znodes.refused) note(`catenary: ${path} is left out: name who may read it, by --auth`)
  return znodes
}

/**
 * Reads the znodes for the backup. Returns null if no coordinator of this cluster answers. The backup then
 * has no users, and a message says so.
 */
async function treeOf(args: Arguments, clusterId: string): Promise<SavedTree | null> {
  const seen = await lookAtMembers(parseServers(args.coordinator).addresses, tlsOf(args))
  const work = async (client: CoordinatorClient) => {
    const found = await readClusterTree(client).catch(() => null)
    return found?.options.clusterId === clusterId ? savedTree(client) : null
  }
  const tree = seen.some(({ serves }) => serves) ? await withEnsemble({ ...args, endless: true }, work) : null
  if (tree === null)
    note(
      `catenary: users and znodes are left out: none of the coordinators ${args.coordinator} serves the tree of this cluster`,
    )
  return tree
}

async function take(
  args: Arguments,
  look: () => Promise<BackedUp>,
  znodes: SavedTree | null,
): Promise<TakenBackup> {
  const access = memberAccessOf(args)
  const progress = new Progress('copying', null)
  // The incomplete file is removed when the process ends.
  interrupted().then(exitAfter)
  return takeBackup(targetOf(args.path, new Date()), look, {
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
