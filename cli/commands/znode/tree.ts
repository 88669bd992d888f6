import type { CoordinatorClient, Znode } from '../../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { defineCommand } from '../../command.ts'
import { withDiscoveredCoordinatorSession } from '../../connection/connect-coordinators.ts'
import { childPath, parseZnodePath, znodeCommandOptions, znodeToJson } from '../../coordinators/znodes.ts'
import { stringOption, stringOptionWithDefault } from '../../options/option-kinds.ts'
import { parseWholeNumber } from '../../options/parse-values.ts'
import { escapeToOneLine } from '../../output/bytes-as-text.ts'
import { BufferedLineWriter } from '../../output/print.ts'

export const treeZnodeCommand = defineCommand({
  command: 'tree [path]',
  describe: 'Draw a znode and all below it, with the start of their data',
  positionals: {
    path: stringOptionWithDefault('/', 'Path of the znode to begin with'),
  },
  options: {
    depth: { ...stringOption('Number of levels to show'), defaultDescription: 'all' },
    width: stringOptionWithDefault('60', 'Characters of data to show of each; 0 shows none'),
    ...znodeCommandOptions,
  },
  examples: {
    '$0 znode tree /catenary': 'the whole cluster at a glance; * marks ephemeral znodes',
    '$0 znode tree / --depth 1': 'only the top level',
  },
  handler: async (args) => {
    const path = parseZnodePath(args.path)
    const depth =
      args.depth === undefined ? Number.POSITIVE_INFINITY : parseWholeNumber(args.depth, '--depth', 0)
    const width = parseWholeNumber(args.width, '--width', 0)
    return withDiscoveredCoordinatorSession(args, async (client) => {
      await client.sync(path)
      const lines = new BufferedLineWriter()
      for await (const entry of walkZnodeTree(client, path, depth)) {
        const { znode } = entry
        await lines.writeLine(
          args.json ? JSON.stringify(znodeToJson(entry.path, znode)) : formatZnodeTreeLine(entry, width),
        )
      }
      await lines.flush()
    })
  },
})

interface TreeEntry {
  readonly path: string
  readonly znode: Znode
  /** Says for each znode on the path down to this one whether it is the last child of its parent. */
  readonly isLastChildByLevel: readonly boolean[]
}

/** Lists a znode and its descendants by name, parents first. Descendants deleted meanwhile are skipped. */
export async function* walkZnodeTree(
  client: CoordinatorClient,
  path: string,
  depth: number,
  isLastChildByLevel: readonly boolean[] = [],
): AsyncGenerator<TreeEntry, void, void> {
  let names: readonly string[] = []
  try {
    yield { path, znode: await client.getData(path), isLastChildByLevel }
    if (isLastChildByLevel.length < depth) names = [...(await client.getChildren(path))].sort()
  } catch (error) {
    const isRoot = isLastChildByLevel.length === 0
    if (isRoot || !isCoordinatorError(error, 'NO_NODE')) throw error
  }
  for (const [i, name] of names.entries())
    yield* walkZnodeTree(client, childPath(path, name), depth, [
      ...isLastChildByLevel,
      i === names.length - 1,
    ])
}

/** Formats one line of the tree, such as `│  └─ n1*  {"server":"n1"...` */
export function formatZnodeTreeLine({ path, znode, isLastChildByLevel }: TreeEntry, width: number): string {
  const indents = isLastChildByLevel.slice(0, -1).map((isLast) => (isLast ? '   ' : '│  '))
  const connector = isLastChildByLevel.at(-1) ? '└─ ' : '├─ '
  const isRoot = isLastChildByLevel.length === 0
  const label = isRoot ? path : connector + path.slice(path.lastIndexOf('/') + 1)
  const ephemeralMark = znode.stat.ephemeralOwner === 0n ? '' : '*'
  const data = escapeToOneLine(znode.data)
  const shown = data.length > width ? `${data.slice(0, Math.max(0, width - '...'.length))}...` : data
  const dataSuffix = width === 0 || shown === '' ? '' : `  ${shown}`
  return `${indents.join('')}${label}${ephemeralMark}${dataSuffix}`
}
