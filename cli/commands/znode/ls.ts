import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { command } from '../../command.ts'
import { withEnsemble } from '../../ensemble.ts'
import { flag, textOr } from '../../option-kinds.ts'
import { Lines } from '../../output.ts'
import { childPath, freshen, localOption, toPath, znodeOptions } from '../../znodes.ts'

export const lsZnodeCommand = command({
  command: 'ls [path]',
  describe: 'List the children of a znode',
  positionals: {
    path: textOr('/', 'Path of the znode whose children to list'),
  },
  options: {
    recursive: { ...flag('Also list everything below, with full paths'), alias: 'R' },
    ...localOption,
    ...znodeOptions,
  },
  examples: {
    '$0 znode ls /catenary/servers': 'the servers that are alive',
    '$0 znode ls / --recursive': 'the whole tree',
  },
  handler: async (args) => {
    const path = toPath(args.path)
    return withEnsemble(args, async (client) => {
      await freshen(client, args.local, path)
      const lines = new Lines()
      const list = args.recursive ? descendants(client, path) : children(client, path)
      for await (const name of list) await lines.line(args.json ? JSON.stringify(name) : name)
      await lines.flush()
    })
  },
})

async function* children(client: CoordinatorClient, path: string): AsyncGenerator<string, void, void> {
  yield* [...(await client.getChildren(path))].sort()
}

/** Lists all znodes below a path, parents before children. Those that are deleted meanwhile are left out. */
export async function* descendants(
  client: CoordinatorClient,
  path: string,
): AsyncGenerator<string, void, void> {
  for (const name of [...(await client.getChildren(path))].sort()) {
    const child = childPath(path, name)
    yield child
    try {
      yield* descendants(client, child)
    } catch (error) {
      if (!isCoordinatorError(error, 'NO_NODE')) throw error
    }
  }
}
