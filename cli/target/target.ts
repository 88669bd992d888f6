/** The cluster that a command works on, with its login. */
import { clusterMemberCredentials } from '../../runtime/security/link-authentication.ts'
import { type ClusterSecret, readSecretFile } from '../../runtime/security/secret.ts'
import type { PasswordCredentials } from '../../transport/node-scram.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'
import { parseDurationMs, UsageError } from '../options/parse-values.ts'
import { loadClientTls } from '../options/tls-options.ts'
import type { ClusterTargetArguments } from './options.ts'
import { type ConnectionSettings, resolveConnectionSettings } from './settings.ts'

/** The settings of a command, after their files have been read. */
export interface ClusterTarget extends Omit<ConnectionSettings, 'user' | 'password' | 'secretFile' | 'tls'> {
  readonly user: PasswordCredentials | null
  readonly secret: ClusterSecret | null
  /**
   * TLS for the coordinators and the http listeners. They get a login as it is, so they are always verified.
   */
  readonly tls: TlsOptions | null
  /** TLS for the native port. Unless an option names a CA, a server may prove itself by the login instead. */
  readonly nativeTls: TlsOptions | null
  readonly timeoutMs: number
}

/** @throws if the options contradict each other, or a file cannot be read. */
export function resolveClusterTarget(
  args: ClusterTargetArguments,
  settings = resolveConnectionSettings(args),
): ClusterTarget {
  const { user, password, secretFile, tls, ...rest } = settings
  if (user !== undefined && password === undefined)
    throw new UsageError(
      `the user ${user} needs a password: put it into the URL, give --password-file, or use \`catenary login\``,
    )
  const secret = secretFile === null ? null : readSecretFile(secretFile)
  const usesTls = tls !== undefined || Boolean(secret?.tls)
  const nativeTls = usesTls ? loadClientTls(tls ?? {}, { hasSecret: secret !== null }) : null
  const ca = secret?.tls?.ca ?? (rest.isSavedLogin ? rest.profile?.ca : undefined)
  return {
    ...rest,
    user: user === undefined || password === undefined ? null : { user, password },
    secret,
    tls: nativeTls && { ...(ca !== undefined && { ca }), ...nativeTls },
    nativeTls,
    timeoutMs: parseDurationMs(args.timeout, '--timeout'),
  }
}

/** Returns the login for the native port. Over nats the secret is not used, because the broker decides. */
export const nativePortCredentials = ({
  user,
  secret,
  transport,
}: ClusterTarget): PasswordCredentials | null =>
  user ?? (secret === null || transport !== 'tcp' ? null : clusterMemberCredentials(secret))

/** Names the data servers of a target for a message, and says where their addresses come from. */
export const describeTargetServers = ({ servers, origin }: ClusterTarget): string =>
  `${servers.join(',')} (from ${origin})`

export const NO_SERVER_ANSWERED_HINT =
  '--url or `catenary login` names another store; `catenary dev` starts one on this machine'

/** A data server has answered, but does not accept this command, or belongs to another cluster. */
export class RefusedError extends Error {
  override readonly name = 'RefusedError'

  constructor(target: ClusterTarget, reason: string) {
    super(
      `${reason}\nThe address is ${describeTargetServers(target)}. ${adviceFor(target, reason)}`.trimEnd(),
    )
  }
}

function adviceFor({ profile, tls }: ClusterTarget, reason: string): string {
  if (profile !== null) return '`catenary login URL` replaces the profile, and `catenary logout` deletes it'
  if (/TLS|certificate/.test(reason))
    return 'A URL with TLS has the form catenarys://USER@HOST, or catenarys://HOST?ca=FILE'
  if (/cluster "|clusters|version/.test(reason)) return ''
  return `Log in with \`catenary login catenary${tls ? 's' : ''}://USER@HOST\`, with --user NAME --password-file FILE, or with --secret-file FILE`
}

/** The time for connecting, unless `--timeout` is shorter. A long `--timeout` gives half of itself. */
const CONNECT_MS = 5_000

/** Returns the options for the client's `connect`. */
export function toConnectOptions(target: ClusterTarget) {
  const { servers, transport, cluster, clusterId, nativeTls: tls, timeoutMs } = target
  return {
    servers,
    transport,
    cluster,
    ...(clusterId !== undefined && { clusterId }),
    ...nativePortCredentials(target),
    ...(tls && transport === 'tcp' && { tls }),
    timeoutMs,
    connectTimeoutMs: Math.max(Math.min(timeoutMs, CONNECT_MS), Math.floor(timeoutMs / 2)),
  }
}
