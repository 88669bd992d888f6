/** Commands that change which coordinators form the ensemble (their Raft group). */
import type { Reconfiguration } from '../../../client/coordinator/api.ts'
import { parseEnsembleConfig } from '../../../coordinator/znodes/ensemble-rows.ts'
import { defineCommand } from '../../command.ts'
import {
  type CoordinatorConnectionArguments,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import {
  ensembleCommandOptions,
  ensembleConfigToJson,
  formatEnsembleConfig,
  formatMemberForReconfig,
  parseCoordinatorNumber,
} from '../../coordinators/ensemble-members.ts'
import { flagOption, requiredStringOption } from '../../options/option-kinds.ts'
import { printJson, printToStdout } from '../../output/print.ts'

export const addCoordinatorCommand = defineCommand({
  command: 'add <member>',
  describe: 'Add a member to the ensemble: it gets the log, and its vote once it has caught up',
  positionals: {
    member: requiredStringOption(
      'The new member, which already runs with --join: id=host:peerPort:clientPort',
    ),
  },
  options: {
    observer: flagOption('Add it as an observer, which serves clients but never votes'),
    ...ensembleCommandOptions,
  },
  examples: {
    '$0 coordinator add coordinator-4=127.0.0.1:2884:2184': 'after coordinator-4 was started',
  },
  handler: (args) =>
    changeEnsemble(args, {
      joining: formatMemberForReconfig(args.member, args.observer ? 'observer' : 'participant'),
    }),
})

export const removeCoordinatorCommand = defineCommand({
  command: 'remove <member>',
  describe: 'Remove a member from the ensemble, whether it is running or not; stop its process afterwards',
  positionals: {
    member: requiredStringOption('Id or number of the member, as in coordinator-3'),
  },
  options: ensembleCommandOptions,
  examples: {
    '$0 coordinator remove coordinator-3': 'the others continue without it',
  },
  handler: (args) => changeEnsemble(args, { leaving: String(parseCoordinatorNumber(args.member)) }),
})

export const replaceCoordinatorCommand = defineCommand({
  command: 'replace <member> <by>',
  describe: 'Replace a member; the new one votes before the old one leaves',
  positionals: {
    member: requiredStringOption('Id or number of the old member'),
    by: requiredStringOption(
      'The new member, with another number, which already runs with --join: id=host:peerPort:clientPort',
    ),
  },
  options: ensembleCommandOptions,
  examples: {
    '$0 coordinator replace coordinator-3 coordinator-4=127.0.0.1:2884:2184':
      'after coordinator-4 was started',
  },
  handler: (args) =>
    changeEnsemble(args, {
      joining: formatMemberForReconfig(args.by, 'participant'),
      leaving: String(parseCoordinatorNumber(args.member)),
    }),
})

type ChangeArguments = CoordinatorConnectionArguments & { readonly json: boolean }

/** Changes the set of coordinators, waits until that is done, and prints the new set. */
function changeEnsemble(args: ChangeArguments, change: Reconfiguration): Promise<void> {
  return withDiscoveredCoordinatorSession(args, async (client) => {
    const { data } = await client.reconfig(change)
    const config = parseEnsembleConfig(new TextDecoder().decode(data))
    if (config === null) throw new Error('the coordinators answered with no configuration')
    if (args.json) printJson(ensembleConfigToJson(config))
    else printToStdout(formatEnsembleConfig(config))
  })
}
