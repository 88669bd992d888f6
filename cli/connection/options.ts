/** The options with which a command names its cluster and logs in. `settings.ts` combines them. */
import { DEFAULT_STORE_URL } from '../../client/url.ts'
import { CONNECTION_OPTION_GROUP, inHelpGroup } from '../options/option-groups.ts'
import { stringOption, stringOptionWithDefault } from '../options/option-kinds.ts'
import { type SecretArguments, secretFileOption } from '../options/secret-option.ts'
import { clusterNameOption, transportAndNatsOptions } from '../options/shared-options.ts'
import { clientTlsOptions, type TlsArguments } from '../options/tls-options.ts'

export const clusterTargetOptions = inHelpGroup(CONNECTION_OPTION_GROUP, {
  url: {
    ...stringOption('Address of the store: catenary[s]://[user:password@]host[:port]. One server is enough'),
    defaultDescription: `CATENARY_URL, else that of \`catenary login\`, else ${DEFAULT_STORE_URL}`,
  },
  servers: stringOption(
    'Instead of a URL: some data servers, comma-separated. Over nats: ids; default n1,n2,n3',
  ),
  ...transportAndNatsOptions,
  ...clusterNameOption,
  ...secretFileOption,
  user: stringOption('User name, if the cluster has users and the URL names none'),
  'password-file': stringOption('File with the password of the user'),
  ...clientTlsOptions,
  timeout: stringOptionWithDefault('10s', 'Time limit, for example 500ms or 30s'),
})

export const coordinatorAddressesOption = inHelpGroup(CONNECTION_OPTION_GROUP, {
  coordinator: {
    ...stringOption('Client addresses of coordinators or of any ZooKeeper, comma-separated'),
    defaultDescription: 'the addresses that a data server reports',
  },
})

export interface ClusterTargetArguments extends SecretArguments, TlsArguments {
  readonly url?: string | undefined
  readonly servers?: string | undefined
  readonly coordinator?: string | undefined
  readonly transport?: string | undefined
  readonly cluster?: string | undefined
  readonly user?: string | undefined
  readonly 'password-file'?: string | undefined
  readonly timeout: string
}
