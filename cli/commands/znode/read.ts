/** Commands that show one znode, or its children. */

import { defineCommand } from '../../command.ts'
import { withDiscoveredCoordinatorSession } from '../../connection/connect-coordinators.ts'
import {
  formatZnodeStat,
  listDescendants,
  parseZnodePath,
  statToJson,
  znodeCommandOptions,
  znodePathPositional,
  znodeToJson,
} from '../../coordinators/znodes.ts'
import { flagOption, stringOptionWithDefault } from '../../options/option-kinds.ts'
import { escapeForTerminal } from '../../output/bytes-as-text.ts'
import {
  BufferedLineWriter,
  printErrorAndSetExitCode,
  printJson,
  printToStdout,
  writeToStdout,
} from '../../output/print.ts'

export const lsZnodeCommand = defineCommand({
  command: 'ls [path]',
  describe: 'List the children of a znode',
  positionals: {
    path: stringOptionWithDefault('/', 'Path of the znode whose children to list'),
  },
  options: {
    recursive: { ...flagOption('Also list everything below, with full paths'), alias: 'R' },
    ...znodeCommandOptions,
  },
  examples: {
    '$0 znode ls /catenary/servers': 'the servers that are alive',
    '$0 znode ls / --recursive': 'the whole tree',
  },
  handler: async (args) => {
    const path = parseZnodePath(args.path)
    return withDiscoveredCoordinatorSession(args, async (client) => {
      await client.sync(path)
      const lines = new BufferedLineWriter()
      const list = args.recursive
        ? listDescendants(client, path)
        : [...(await client.getChildren(path))].sort()
      for await (const name of list) await lines.writeLine(args.json ? JSON.stringify(name) : name)
      await lines.flush()
    })
  },
})

export const getZnodeCommand = defineCommand({
  command: 'get <path>',
  describe: 'Print the data of a znode; a file or a pipe gets its exact bytes',
  positionals: znodePathPositional,
  options: znodeCommandOptions,
  examples: {
    '$0 znode get /catenary/chains/c0': 'the configuration of a chain',
    '$0 znode get /catenary/cluster --json': 'with its Stat',
  },
  handler: async (args) => {
    const path = parseZnodePath(args.path)
    return withDiscoveredCoordinatorSession(args, async (client) => {
      await client.sync(path)
      const znode = await client.getData(path)
      if (args.json) printJson(znodeToJson(path, znode))
      else if (process.stdout.isTTY) printToStdout(escapeForTerminal(znode.data))
      else await writeToStdout(znode.data)
    })
  },
})

export const statZnodeCommand = defineCommand({
  command: 'stat <path>',
  describe: 'Show versions, times and owner of a znode; status 1 if there is none',
  positionals: znodePathPositional,
  options: znodeCommandOptions,
  examples: {
    '$0 znode stat /catenary/servers/n1': 'shows the session that owns it, and when it last changed',
    '$0 znode stat /catenary/chains/c0 --json': 'dataVersion: for znode set --version',
  },
  handler: async (args) => {
    const path = parseZnodePath(args.path)
    return withDiscoveredCoordinatorSession(args, async (client) => {
      await client.sync(path)
      const stat = await client.exists(path)
      if (stat === null) return printErrorAndSetExitCode(`there is no znode ${path}`)
      if (args.json) printJson({ path, ...statToJson(stat) })
      else printToStdout(formatZnodeStat(stat))
    })
  },
})
