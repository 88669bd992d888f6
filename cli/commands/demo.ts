import { defineCommand } from '../command.ts'
import { EXPERIMENT_OPTION_GROUP, inHelpGroup } from '../options/option-groups.ts'
import { flagOption, stringOption } from '../options/option-kinds.ts'

export const demoCommand = defineCommand({
  command: 'demo',
  describe:
    'Start a cluster on this machine, load real data, kill or slow its parts, and count what was lost',
  options: {
    data: stringOption('Keep the data in this new directory. Default: a temporary one, removed at the end'),
    exit: flagOption('Exit at the end; the status says whether anything was lost'),
    ...inHelpGroup(EXPERIMENT_OPTION_GROUP, {
      cities: {
        type: 'number',
        requiresArg: true,
        default: Number.POSITIVE_INFINITY,
        describe: 'Number of cities to import',
        defaultDescription: 'all 171,075',
      },
    }),
  },
  examples: {
    '$0 demo': 'stays up until Ctrl-C',
    '$0 demo --exit': 'for scripts: status 0 if nothing was lost',
    '$0 demo --data ./demo': 'keeps the data afterwards',
  },
  hostsStore: true,
  handler: async ({ data, exit, cities }) => {
    const { runDemo } = await import('../demo/demo.ts')
    // Exit here: if the user interrupted the demo, its clients still wait for a cluster that is gone.
    process.exit(await runDemo({ data: data ?? null, exit, cities }))
  },
})
