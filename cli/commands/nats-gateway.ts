import { packageVersion } from '../../runtime/package-version.ts'
import { waitUntilNameResolves } from '../../runtime/wait-for-name.ts'
import { MEMBER_CERTIFICATE_OU } from '../../transport/certificates.ts'
import { defineCommand } from '../command.ts'
import { connectStore } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { type ClusterTarget, resolveClusterTarget } from '../connection/target.ts'
import { flagOption, stringOption } from '../options/option-kinds.ts'
import { UsageError } from '../options/parse-values.ts'
import { httpListenerOptions, logLevelOption } from '../options/shared-options.ts'
import { runServerUntilSignal } from '../run-until-signal.ts'

const options = {
  broker: stringOption(
    'Broker that the plain NATS clients use: nats://host:port, with ?creds=FILE&ca=FILE. Default: that of --transport',
  ),
  feed: flagOption(
    'Also publish every change on catenary.<cluster>.feed.<chain>; two gateways publish it twice',
  ),
  ...httpListenerOptions,
  insecure: flagOption('Let every client of the broker do everything, although the cluster has logins'),
  ...clusterTargetOptions,
  timeout: { ...clusterTargetOptions.timeout, default: '4s' },
  ...logLevelOption,
} as const

export const natsGatewayCommand = defineCommand({
  command: 'nats-gateway',
  describe: 'Serve plain NATS clients in any language: JSON subjects, as a NATS micro service',
  options,
  examples: {
    '$0 nats-gateway --transport nats://127.0.0.1:4222': 'for a cluster that uses this broker',
    '$0 nats-gateway --broker nats://127.0.0.1:4222': 'for a cluster that uses tcp',
    '$0 nats-gateway --broker nats://127.0.0.1:4222 --user web --password-file web.password':
      'every client of the broker gets the rights of the user web',
    [`nats req catenary.catenary.kv.get '{"key":"greeting"}'`]:
      'a request to the gateway; see docs/using/NATS.md',
  },
  handler: async (args) => {
    const url = args.broker ?? args.transport
    if (!url.startsWith('nats:'))
      throw new UsageError('no broker was given: use --broker nats://host:port, or --transport')
    const target = resolveClusterTarget(args)
    const rights = describeNatsClientRights(target, args.insecure)
    return runServerUntilSignal(args['log-level'], async (logger) => {
      await waitUntilNameResolves(args['http-host'], logger)
      const client = await connectStore(target)
      const { openNatsGateway } = await import('../nats-gateway/gateway.ts')
      const { cluster } = target
      const { feed } = args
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
      logger.warn({}, `anyone who can publish on catenary.${cluster}.kv.> at the broker can ${rights}`)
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

const FULL_RIGHTS = 'read and write all keys'

/**
 * Returns a text that says which rights the NATS clients get through this gateway. They all get the
 * same, because the gateway cannot tell them apart and uses one login for all.
 * @throws {UsageError} if they would get the operator's rights without `--insecure`.
 */
function describeNatsClientRights(
  { transport, user, secret, tls, profile }: ClusterTarget,
  insecure: boolean,
): string {
  // Over nats the servers have no logins, because the broker's accounts control access.
  if (transport.startsWith('nats:')) return FULL_RIGHTS
  // An admin's profile was saved for that person's commands, and not for everybody at the broker.
  // Only an admin's ticket has a `treeId`.
  const isSavedAdmin = Boolean(profile?.ticket?.treeId) && profile?.ticket?.user === user?.user
  if (user !== null && !isSavedAdmin)
    return `act as the user ${user.user}: \`catenary user list\` shows its grants`
  const isOperator = isSavedAdmin || secret !== null || tls?.unit === MEMBER_CERTIFICATE_OU
  if (isOperator && !insecure)
    throw new UsageError(
      'every client of the broker could read, change and delete everything with the operator’s rights. Give --user NAME --password-file FILE instead, ' +
        'to limit them to the grants of that user, or --insecure to serve them anyway',
    )
  return isOperator || tls?.cert === undefined ? FULL_RIGHTS : 'act as the user of --tls-cert'
}
