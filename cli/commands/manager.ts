import { command } from '../command.ts'
import { insecureOption, refuseOpenBind } from '../options/open-binds.ts'
import { formerSecretOf, formerSecretOption, secretOf, secretOption } from '../options/secret-option.ts'
import {
  clusterShapeOf,
  clusterShapeOptions,
  coordinatorOption,
  httpOptions,
  logOption,
  splitList,
} from '../options/shared-options.ts'
import { serverTlsOptions, tlsFilesOf } from '../options/tls-options.ts'
import { runUntilSignal } from '../run-until-signal.ts'

export const managerCommand = command({
  command: 'manager',
  describe: 'Run a separate manager (each coordinator has one already; Apache ZooKeeper has none)',
  options: {
    name: {
      type: 'string',
      default: `manager-${process.pid}`,
      describe: 'Name of this manager in logs and in the election',
      defaultDescription: 'manager-<pid>',
    },
    ...httpOptions,
    ...coordinatorOption,
    ...clusterShapeOptions,
    ...secretOption,
    ...formerSecretOption,
    ...serverTlsOptions,
    ...insecureOption,
    ...logOption,
  },
  examples: {
    '$0 manager --coordinator zk1:2181,zk2:2181,zk3:2181 --chains 4': 'with Apache ZooKeeper as the ensemble',
  },
  handler: async (args) => {
    const options = clusterShapeOf(args)
    await refuseOpenBind(args, args['http-host'], '--http-host')
    return runUntilSignal(args['log-level'], async (logger) =>
      (await import('../../coordinator/manager-process/manager-process.ts')).startManagerProcess({
        coordinator: splitList(args.coordinator),
        name: args.name,
        secret: secretOf(args),
        tls: tlsFilesOf(args),
        formerSecret: formerSecretOf(args),
        http: { host: args['http-host'], port: args['http-port'] },
        options,
        logger,
      }),
    )
  },
})
