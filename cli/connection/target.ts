/** The cluster that a command works on, with its login. */
import { clusterMemberCredentials } from '../../runtime/security/link-authentication.ts'
import { type ClusterSecret, readSecretFile } from '../../runtime/security/secret.ts'
import { clusterCaFingerprint } from '../../transport/ca-fingerprint.ts'
import type { PasswordCredentials } from '../../transport/node-scram.ts'
import { WRONG_CA_FINGERPRINT } from '../../transport/tls-mistakes.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'
import { parseDurationMs, UsageError } from '../options/parse-values.ts'
import { loadClientTls } from '../options/tls-options.ts'
import type { ClusterTargetArguments } from './options.ts'
import { type LoginProfile, profileThatPins } from './profile.ts'
import { type ConnectionSettings, resolveConnectionSettings } from './settings.ts'

/** The settings of a command, after their files have been read. */
export interface ClusterTarget extends Omit<ConnectionSettings, 'user' | 'password' | 'secretFile' | 'tls'> {
  readonly user: PasswordCredentials | null
  readonly secret: ClusterSecret | null
  /**
   * TLS for the coordinators and the http listeners. They get a login as it is, so they are always verified.
   */
  readonly tls: TlsOptions | null
  /**
   * TLS for the native port. Unless a CA is named or pinned, a server may prove itself by the login instead.
   */
  readonly nativeTls: TlsOptions | null
  /**
   * Whether the CA is taken from a data server that has proved itself by our login. Whoever knows that login
   * could name a CA of their own. So a CA that only a user's password has vouched for never gets the secret.
   */
  readonly learnsCa: boolean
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
  const pinnedBy = rest.pinnedBy ?? profileThatPins(rest.servers)
  if (pinnedBy !== null && user !== undefined && !usesTls)
    throw new Error(
      'the profile pins a CA for this address, so use catenarys://USER@HOST. `catenary logout` deletes the pin',
    )
  const named = usesTls ? loadClientTls(tls ?? {}, { hasSecret: secret !== null }) : null
  const ca =
    named?.fingerprint === undefined
      ? (secret?.tls?.ca ?? (rest.isSavedLogin ? rest.profile?.ca : undefined))
      : undefined
  const isNamed = (named?.ca ?? named?.fingerprint) !== undefined
  const hasOneLogin = secret === null ? user !== undefined : user === undefined && !secret.tls?.ca
  return {
    ...rest,
    pinnedBy,
    user: user === undefined || password === undefined ? null : { user, password },
    secret,
    tls: named && { ...(ca !== undefined && { ca }), ...named },
    nativeTls: named && { ...(!isNamed && pinOf(secret, pinnedBy)), ...named },
    learnsCa:
      rest.transport === 'tcp' && named !== null && named.ca === undefined && (isNamed || hasOneLogin),
    timeoutMs: parseDurationMs(args.timeout, '--timeout'),
  }
}

/**
 * Returns the check that a data server must pass before it gets a proof, if no option names a CA. A pin only
 * excludes servers, so it holds for every login, and not only for the one that has learnt it.
 */
function pinOf(secret: ClusterSecret | null, pinnedBy: LoginProfile | null): TlsOptions {
  const ca = secret?.tls?.ca ?? pinnedBy?.ca
  // The servers of such a profile have named no CA, so they use those that Node.js trusts.
  if (ca === undefined) return pinnedBy?.secretFile === null ? { isPinned: true } : {}
  const fingerprint = clusterCaFingerprint(ca)
  return fingerprint === null ? { ca, isPinned: true } : { fingerprint }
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

/** A data server has answered, but does not accept this command, or belongs to another cluster. */
export class RefusedError extends Error {
  override readonly name = 'RefusedError'

  constructor(target: ClusterTarget, reason: string) {
    super(
      `${reason}\nThe address is ${describeTargetServers(target)}. ${adviceFor(target, reason)}`.trimEnd(),
    )
  }
}

/** Whether a connection has failed because the server's certificate is not signed by our CA. */
export const isOtherCa = (reason: string): boolean =>
  reason.includes(WRONG_CA_FINGERPRINT) || reason.includes('not signed by a trusted CA')

function adviceFor({ profile, pinnedBy = null, tls }: ClusterTarget, reason: string): string {
  if (isOtherCa(reason) && pinnedBy !== null)
    return 'This may be an impostor. If the CA was replaced, `catenary login URL --tls-ca FILE` replaces the pin, with the ca.pem of a node. `catenary logout` deletes it'
  if (reason.includes(WRONG_CA_FINGERPRINT)) return 'This may be an impostor, or the secret was replaced'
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
