/** The cluster that a command works on, with its login. */
import { COMMAND_NAME } from '../../protocol/client-id.ts'
import { clusterMemberCredentials } from '../../runtime/security/link-authentication.ts'
import { type ClusterSecret, readSecretFile } from '../../runtime/security/secret.ts'
import { clusterCaFingerprint } from '../../transport/ca-fingerprint.ts'
import type { PasswordCredentials } from '../../transport/node-scram.ts'
import { UNTRUSTED_CA, WRONG_CA_FINGERPRINT } from '../../transport/tls-mistakes.ts'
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
   * TLS for the coordinators and the http listeners. The login is sent to them directly, without a challenge,
   * so their certificates are always verified.
   */
  readonly tls: TlsOptions | null
  /**
   * TLS for the native port. Unless a CA is named or pinned, a server may authenticate itself by proving
   * that it knows our login (SCRAM).
   */
  readonly nativeTls: TlsOptions | null
  /**
   * Whether we learn the CA from a data server that has proved that it knows our login. Anybody who knows a
   * user's password could supply a false CA in this way. So a CA that was learned with only a password is
   * never trusted on a connection that carries the cluster's secret.
   */
  readonly learnsCa: boolean
  /** The value of `--timeout`. */
  readonly timeoutMs: number
}

/**
 * Reads the files that the settings name, and decides how the cluster's certificates are checked.
 * @throws if the options contradict each other, or a file cannot be read.
 */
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

  const givenTls = usesTls ? loadClientTls(tls ?? {}, { hasSecret: secret !== null }) : null
  const target = {
    ...rest,
    pinnedBy,
    user: user === undefined || password === undefined ? null : { user, password },
    secret,
    timeoutMs: parseDurationMs(args.timeout, '--timeout'),
  }
  return { ...target, ...chooseTls(givenTls, target) }
}

type TlsChoice = Pick<ClusterTarget, 'tls' | 'nativeTls' | 'learnsCa'>

/** Adds the CA of the secret or of the profile to the `given` TLS options, unless they name a CA. */
function chooseTls(given: TlsOptions | null, target: Omit<ClusterTarget, keyof TlsChoice>): TlsChoice {
  if (given === null) return { tls: null, nativeTls: null, learnsCa: false }
  const { user, secret, profile, isSavedLogin, pinnedBy = null, transport } = target
  // The profile's CA was learned with the saved login, so it is trusted only when that login is used.
  const savedCa = isSavedLogin ? profile?.ca : undefined
  const ca = given.fingerprint === undefined ? (secret?.tls?.ca ?? savedCa) : undefined
  const isCaGiven = given.ca !== undefined || given.fingerprint !== undefined
  const hasOnlyPassword = secret === null && user !== null
  const hasOnlySecretWithoutCa = secret !== null && user === null && !secret.tls?.ca
  const canTrustLearnedCa = given.fingerprint !== undefined || hasOnlyPassword || hasOnlySecretWithoutCa
  return {
    tls: { ...(ca !== undefined && { ca }), ...given },
    nativeTls: isCaGiven ? given : { ...pinnedTlsOptions(secret, pinnedBy), ...given },
    learnsCa: transport === 'tcp' && given.ca === undefined && canTrustLearnedCa,
  }
}

/**
 * Returns the certificate check that a data server must pass before we log in, if no option names a CA. A
 * pin can only reject servers, so it is safe to apply it to every login, whichever login has saved it.
 */
function pinnedTlsOptions(secret: ClusterSecret | null, pinnedBy: LoginProfile | null): TlsOptions {
  const ca = secret?.tls?.ca ?? pinnedBy?.ca
  // A profile with neither a CA nor a secret pins the CAs that Node.js trusts.
  if (ca === undefined) return pinnedBy?.secretFile === null ? { isPinned: true } : {}
  const fingerprint = clusterCaFingerprint(ca)
  return fingerprint === null ? { ca, isPinned: true } : { fingerprint }
}

/** Returns the login for the native port. NATS needs no secret, because its broker controls the access. */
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

/**
 * Whether a connection has failed because the server's certificate is not signed by our CA. The client
 * reports a refusal only as text, so this looks for the two phrases that the transport puts into that text.
 */
export const isCaMismatch = (reason: string): boolean =>
  reason.includes(WRONG_CA_FINGERPRINT) || reason.includes(UNTRUSTED_CA)

function adviceFor({ profile, pinnedBy = null, tls }: ClusterTarget, reason: string): string {
  if (isCaMismatch(reason) && pinnedBy !== null)
    return 'This may be an impostor. If the CA was replaced, `catenary login URL --tls-ca FILE` replaces the pin, with the ca.pem of a node. `catenary logout` deletes it'
  if (reason.includes(WRONG_CA_FINGERPRINT)) return 'This may be an impostor, or the secret was replaced'
  if (profile !== null) return '`catenary login URL` replaces the profile, and `catenary logout` deletes it'
  // Any other reason is free text from OpenSSL, Node.js or a server of any release. Its topic only selects
  // the hint.
  if (/TLS|certificate/.test(reason))
    return 'A URL with TLS has the form catenarys://USER@HOST, or catenarys://HOST?ca=FILE'
  const isWrongClusterOrVersion = /cluster "|clusters|version/.test(reason)
  if (isWrongClusterOrVersion) return '' // another login would not help
  return `Log in with \`catenary login catenary${tls ? 's' : ''}://USER@HOST\`, with --user NAME --password-file FILE, or with --secret-file FILE`
}

/** Connecting may take half of `--timeout`, but at least this long, unless `--timeout` itself is shorter. */
const CONNECT_TIMEOUT_MS_MIN = 5_000

/** Returns the options for the client's `connect`. */
export function toConnectOptions(target: ClusterTarget) {
  const { servers, transport, cluster, clusterId, nativeTls: tls, timeoutMs } = target
  return {
    name: COMMAND_NAME,
    servers,
    transport,
    cluster,
    ...(clusterId !== undefined && { clusterId }),
    ...nativePortCredentials(target),
    ...(tls && transport === 'tcp' && { tls }),
    timeoutMs,
    connectTimeoutMs: Math.max(Math.min(timeoutMs, CONNECT_TIMEOUT_MS_MIN), Math.floor(timeoutMs / 2)),
  }
}
