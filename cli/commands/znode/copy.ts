import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { parseZnodePath, znodeAuthOption } from '../../coordinators/znodes.ts'
import { throwIfItemsLeftOut } from '../../migration/left-out-items.ts'
import { ZnodeCopier } from '../../migration/znode-copier.ts'
import { requiredStringOption, stringOptionWithDefault } from '../../options/option-kinds.ts'
import { printToStderr } from '../../output/print.ts'
import { ProgressIndicator } from '../../records/progress.ts'

export const copyZnodeCommand = defineCommand({
  command: 'copy <from> [path]',
  describe: 'Copy znodes from another ensemble, such as Apache ZooKeeper, to the coordinators',
  positionals: {
    from: requiredStringOption('Members of the other ensemble, such as old1:2181,old2:2181'),
    path: stringOptionWithDefault('/', 'Path of the znode to copy, with all below it'),
  },
  options: { ...znodeAuthOption, ...coordinatorConnectionOptions },
  examples: {
    '$0 znode copy old1:2181,old2:2181': 'everything',
    '$0 znode copy old1:2181 /app --auth digest:ann:secret': 'a part, which only ann may read',
  },
  epilogue: [
    'Data, access lists and the numbers of sequential children are copied unchanged. It is safe to repeat the copy. Ephemeral znodes',
    'are left out, because their sessions create them, and so is what each ensemble keeps for itself, in /zookeeper and',
    '/catenary. --auth logs in at both; the other ensemble is asked without TLS.',
  ].join(' '),
  handler: async (args) => {
    const path = parseZnodePath(args.path)
    const sourceArgs = { coordinator: args.from, timeout: args.timeout, auth: args.auth, endless: true }
    const progress = new ProgressIndicator('copying', null)
    const { skippedEphemeralCount, leftOut } = await withDiscoveredCoordinatorSession(sourceArgs, (from) =>
      withDiscoveredCoordinatorSession({ ...args, endless: true }, async (to) => {
        const copier = new ZnodeCopier(from, to, () => progress.addRecords(1))
        await copier.copyTree(path)
        return copier
      }),
    ).finally(progress.stop)
    printToStderr(`copied ${progress.summary}; ephemeral znodes left out: ${skippedEphemeralCount}`)
    throwIfItemsLeftOut(leftOut)
  },
})
