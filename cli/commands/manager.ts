import { waitUntilNameResolves } from '../../runtime/wait-for-name.ts'
import { defineCommand } from '../command.ts'
import { allowInsecureBindOption, refuseInsecureBind } from '../options/insecure-bind.ts'
import { ADVANCED_OPTION_GROUP, inHelpGroup } from '../options/option-groups.ts'
import {
  formerSecretFileOption,
  readFormerSecretOption,
  readSecretOption,
  secretFileOption,
} from '../options/secret-option.ts'
import {
  coordinatorOptionWithLocalDefault,
  httpListenerOptions,
  logLevelOption,
  newClusterOptions,
  parseNewClusterOptions,
  splitCommaList,
} from '../options/shared-options.ts'
import { parseServerTlsOptions, serverTlsOptions } from '../options/tls-options.ts'
import { runServerUntilSignal } from '../run-until-signal.ts'

export const managerCommand = defineCommand({
  command: 'manager',
  describe: 'Run a separate manager (each coordinator has one already; Apache ZooKeeper has none)',
  options: {
    ...inHelpGroup(ADVANCED_OPTION_GROUP, {
      name: {
        type: 'string',
        requiresArg: true,
        default: `manager-${process.pid}`,
        describe: 'Name of this manager in logs and in the election',
        defaultDescription: 'manager-<pid>',
      },
    }),
    ...httpListenerOptions,
    ...coordinatorOptionWithLocalDefault,
    ...newClusterOptions,
    ...secretFileOption,
    ...formerSecretFileOption,
    ...serverTlsOptions,
    ...allowInsecureBindOption,
    ...logLevelOption,
  },
  examples: {
    '$0 manager --coordinator zk1:2181,zk2:2181,zk3:2181 --chains 4': 'with Apache ZooKeeper as the ensemble',
  },
  handler: async (args) => {
    const options = parseNewClusterOptions(args)
    return runServerUntilSignal(args['log-level'], async (logger) => {
      await waitUntilNameResolves(args['http-host'], logger)
      await refuseInsecureBind(args, args['http-host'], '--http-host')
      return (await import('../../coordinator/manager-process/manager-process.ts')).startManagerProcess({
        coordinator: splitCommaList(args.coordinator),
        name: args.name,
        secret: readSecretOption(args),
        tls: parseServerTlsOptions(args),
        formerSecret: readFormerSecretOption(args),
        http: { host: args['http-host'], port: args['http-port'] },
        options,
        logger,
      })
    })
  },
})
