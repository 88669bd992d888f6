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
      for await (const branch of walkZnodeTree(client, path, depth)) {
        const { znode } = branch
        await lines.line(
          args.json ? JSON.stringify(znodeToJson(branch.path, znode)) : formatZnodeTreeLine(branch, width),
        )
      }
      await lines.flush()
    })
  },
})

interface Branch {
  readonly path: string
  readonly znode: Znode
  /** Says for each znode on the path down to this one whether it is the last child of its parent. */
  readonly last: readonly boolean[]
}

/**
 * Lists a znode and all below it in byte order, parents first. Those that are deleted meanwhile are left out.
 */
export async function* walkZnodeTree(
  client: CoordinatorClient,
  path: string,
  depth: number,
  last: readonly boolean[] = [],
): AsyncGenerator<Branch, void, void> {
  let names: readonly string[] = []
  try {
    yield { path, znode: await client.getData(path), last }
    if (last.length < depth) names = [...(await client.getChildren(path))].sort()
  } catch (error) {
    if (last.length === 0 || !isCoordinatorError(error, 'NO_NODE')) throw error
  }
  for (const [i, name] of names.entries())
    yield* walkZnodeTree(client, childPath(path, name), depth, [...last, i === names.length - 1])
}

/** One line of the tree: `│  └─ n1*  {"server":"n1"...` */
export function formatZnodeTreeLine({ path, znode, last }: Branch, width: number): string {
  const stems = last.slice(0, -1).map((isLast) => (isLast ? '   ' : '│  '))
  const fork = last.at(-1) ? '└─ ' : '├─ '
  const isRoot = last.length === 0
  const label = isRoot ? path : fork + path.slice(path.lastIndexOf('/') + 1)
  const mark = znode.stat.ephemeralOwner === 0n ? '' : '*'
  const data = escapeToOneLine(znode.data)
  const shown = data.length > width ? `${data.slice(0, Math.max(0, width - '...'.length))}...` : data
  const tail = width === 0 || shown === '' ? '' : `  ${shown}`
  return `${stems.join('')}${label}${mark}${tail}`
}
