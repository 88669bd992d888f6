/** Commands that show one znode, or its children. */

import { command } from '../../command.ts'
import {
  descendants,
  freshen,
  localOption,
  pathPositional,
  statJson,
  statText,
  toPath,
  znodeJson,
  znodeOptions,
} from '../../coordinators/znodes.ts'
import { flag, textOr } from '../../options/option-kinds.ts'
import { showText } from '../../output/bytes-as-text.ts'
import { fail, Lines, say, sayJson } from '../../output/print.ts'
import { withEnsemble } from '../../target/connect-coordinators.ts'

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
      const list = args.recursive ? descendants(client, path) : [...(await client.getChildren(path))].sort()
      for await (const name of list) await lines.line(args.json ? JSON.stringify(name) : name)
      await lines.flush()
    })
  },
})

export const getZnodeCommand = command({
  command: 'get <path>',
  describe: 'Print the data of a znode',
  positionals: pathPositional,
  options: { ...localOption, ...znodeOptions },
  examples: {
    '$0 znode get /catenary/chains/c0': 'the configuration of a chain',
    '$0 znode get /catenary/cluster --json': 'with its Stat',
  },
  handler: async (args) => {
    const path = toPath(args.path)
    return withEnsemble(args, async (client) => {
      await freshen(client, args.local, path)
      const znode = await client.getData(path)
      if (args.json) sayJson(znodeJson(path, znode))
      else say(showText(znode.data))
    })
  },
})

export const statZnodeCommand = command({
  command: 'stat <path>',
  describe: 'Show versions, times and owner of a znode; status 1 if there is none',
  positionals: pathPositional,
  options: { ...localOption, ...znodeOptions },
  examples: {
    '$0 znode stat /catenary/servers/n1': 'whose session it is, and when it last renewed',
    '$0 znode stat /catenary/chains/c0 --json': 'dataVersion: for znode set --version',
  },
  handler: async (args) => {
    const path = toPath(args.path)
    return withEnsemble(args, async (client) => {
      await freshen(client, args.local, path)
      const stat = await client.exists(path)
      if (stat === null) return fail(`there is no znode ${path}`)
      if (args.json) sayJson({ path, ...statJson(stat) })
      else say(statText(stat))
    })
  },
})
