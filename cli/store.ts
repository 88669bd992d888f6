/** Connects commands to the data servers. */

import { type Client, connect, type StoreError } from '../client/index.ts'
import { memberCredentials } from '../runtime/security/link-proof.ts'
import { toDuration } from './arguments.ts'
import { type CredentialsArguments, credentialsOptions, userOf } from './credentials.ts'
import { CONNECTING, inGroup } from './option-groups.ts'
import { flag, text, textOr } from './option-kinds.ts'
import { clusterOption, splitList, transportOption } from './options.ts'
import { secretOf } from './secret-option.ts'
import { clientTlsOptions, type TlsArguments, tlsOf } from './tls-options.ts'

export const timeoutOption = {
  timeout: textOr('10s', 'Time limit, for example 500ms or 30s'),
} as const

const SERVERS = '127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003'
const IDS = 'n1,n2,n3'

export const storeOptions = inGroup(CONNECTING, {
  servers: textOr(
    SERVERS,
    `Some of the data servers, comma-separated; the others are learnt from them. Over nats: ids; default ${IDS}`,
  ),
  ...transportOption,
  ...clusterOption,
  'cluster-id': text('Only use the cluster with this id; `catenary status --json` shows it'),
  ...credentialsOptions,
  ...clientTlsOptions,
  ...timeoutOption,
})

export const jsonOption = {
  json: flag('Print JSON, for other programs'),
} as const

export interface StoreArguments extends CredentialsArguments, TlsArguments {
  readonly servers: string
  readonly transport: string
  readonly cluster: string
  readonly 'cluster-id'?: string | undefined
  readonly timeout: string
}

/** The time for connecting, unless `--timeout` is shorter. A long `--timeout` gives half of itself. */
const CONNECT_MS = 5_000

/** Connects, calls `work`, and closes the connections in any case. */
export async function withStore<Result>(
  args: StoreArguments,
  work: (client: Client) => Promise<Result>,
): Promise<Result> {
  const client = await connectStore(args)
  try {
    return await work(client)
  } finally {
    await client.close()
  }
}

/** Addresses of data servers, or their ids over nats. */
export const serversOf = ({ servers, transport }: StoreArguments): string[] =>
  splitList(servers === SERVERS && transport.startsWith('nats:') ? IDS : servers)

/** Returns the options for the client's `connect`. */
export function connectOptionsOf(args: StoreArguments) {
  const timeoutMs = toDuration(args.timeout, '--timeout')
  const { transport, cluster } = args
  const tls = tlsOf(args)
  return {
    servers: serversOf(args),
    transport,
    cluster,
    ...(args['cluster-id'] !== undefined && { clusterId: args['cluster-id'] }),
    ...credentialsFor(args),
    ...(tls && transport === 'tcp' && { tls }),
    timeoutMs,
    connectTimeoutMs: Math.max(Math.min(timeoutMs, CONNECT_MS), Math.floor(timeoutMs / 2)),
  }
}

export async function connectStore(args: StoreArguments): Promise<Client> {
  const options = connectOptionsOf(args)
  const { servers, cluster } = options
  try {
    return await connect(options)
  } catch (error) {
    const { code, message, cause } = error as StoreError
    const isOfTls = /TLS|certificate/.test(message)
    if (code === 'UNAUTHENTICATED' && !isOfTls)
      throw new Error(`${message} (--user NAME --password-file FILE, or --secret-file FILE)`, {
        cause: error,
      })
    if (code !== 'TIMEOUT') throw error
    throw new Error(
      `none of the servers ${servers.join(',')} has answered as a member of the cluster "${cluster}". ` +
        `${cause instanceof Error ? `The last try: ${cause.message}. ` : ''}Are they running? --servers names others; \`catenary demo\` starts a whole cluster on this machine`,
      { cause: error },
    )
  }
}

/** The login for `connect`. Over nats it is an account of the broker. */
export function credentialsFor(args: CredentialsArguments & { readonly transport: string }): {
  user?: string
  password?: string
} {
  const user = userOf(args)
  if (user !== null) return user
  const secret = args.transport.startsWith('nats:') ? null : secretOf(args)
  return secret === null ? {} : memberCredentials(secret)
}
