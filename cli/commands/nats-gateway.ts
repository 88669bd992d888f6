import { packageVersion } from '../../runtime/package-version.ts'
import { MEMBER_CERTIFICATE_OU } from '../../transport/certificates.ts'
import { defineCommand } from '../command.ts'
import { flagOption, stringOption } from '../options/option-kinds.ts'
import { UsageError } from '../options/parse-values.ts'
import { httpListenerOptions, logLevelOption } from '../options/shared-options.ts'
import { runServerUntilSignal } from '../run-until-signal.ts'
import { connectStore, storeConnectionOptions } from '../target/connect-store.ts'
import { type ClusterTarget, resolveClusterTarget } from '../target/target.ts'

const options = {
  broker: stringOption(
    'Where plain NATS clients are: nats://host:port, with ?creds=FILE&ca=FILE. Default: that of --transport',
  ),
  feed: flagOption(
    'Also publish every change on catenary.<cluster>.feed.<chain>; use it at one gateway only',
  ),
  ...httpListenerOptions,
  insecure: flagOption('Let every client of the broker do everything, although the cluster has logins'),
  ...storeConnectionOptions,
  timeout: { ...storeConnectionOptions.timeout, default: '4s' },
  ...logLevelOption,
} as const

export const natsGatewayCommand = defineCommand({
  command: 'nats-gateway',
  describe: 'Serve plain NATS clients in any language: JSON subjects, as a NATS micro service',
  options,
  examples: {
    '$0 nats-gateway --transport nats://127.0.0.1:4222': 'of a cluster over this broker',
    '$0 nats-gateway --broker nats://127.0.0.1:4222': 'of a cluster over tcp',
    '$0 nats-gateway --broker nats://127.0.0.1:4222 --user web --password-file web.password':
      'everybody at the broker may do what the user web may',
    [`nats req catenary.catenary.kv.get '{"key":"greeting"}'`]: 'what it answers; see docs/NATS.md',
  },
  handler: async (args) => {
    const url = args.broker ?? args.transport
    if (!url.startsWith('nats:'))
      throw new UsageError('which broker? Name it by --broker nats://host:port, or by --transport')
    const target = resolveClusterTarget(args)
    const rights = rightsOfAskers(target, args.insecure)
    return runServerUntilSignal(args['log-level'], async (logger) => {
      const client = await connectStore(target)
      const { openNatsGateway } = await import('../nats-gateway/gateway.ts')
      const [{ cluster }, { feed }] = [target, args]
      const gateway = await openNatsGateway({
        client,
        url,
        cluster,
        feed,
        version: packageVersion(),
        logger,
      })
      const { openGatewayHttpListener } = await import('../nats-gateway/gateway-http.ts')
      const http = await openGatewayHttpListener(gateway, {
        host: args['http-host'],
        port: args['http-port'],
      })
      logger.warn({}, `whoever may publish on catenary.${cluster}.kv.> at the broker may ${rights}`)
      logger.info({ subjects: gateway.subjects, feed, http: http.port }, 'the gateway is up')
      return {
        stop: async () => {
          await http.close()
          await gateway.close()
          await client.close()
        },
      }
    })
  },
})

const EVERYTHING = 'read and write all keys'

/**
 * Returns a text that says which permissions the NATS clients get through this gateway. They all get the
 * same, because the gateway cannot tell them apart and uses one login for all.
 * @throws {UsageError} if they would get the operator's permissions without `--insecure`.
 */
function rightsOfAskers({ transport, user, secret, tls, profile }: ClusterTarget, insecure: boolean): string {
  // Over nats the servers have no logins, because the broker's accounts control access.
  if (transport.startsWith('nats:')) return EVERYTHING
  // An admin's profile was saved for that person's commands, and not for everybody at the broker.
  const isSavedAdmin = Boolean(profile?.ticket?.treeId) && profile?.ticket?.user === user?.user
  if (user !== null && !isSavedAdmin)
    return `do what the user ${user.user} may: \`catenary user list\` shows it`
  const isOperator = isSavedAdmin || secret !== null || tls?.unit === MEMBER_CERTIFICATE_OU
  if (isOperator && !insecure)
    throw new UsageError(
      'everybody at the broker could read, change and delete everything in the name of the operator. Give --user NAME --password-file FILE instead: ' +
        'the grants of that user bound what they may do. --insecure serves them all the same',
    )
  return isOperator || tls?.cert === undefined ? EVERYTHING : 'do what the user of --tls-cert may'
}
