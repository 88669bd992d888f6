/**
 * The secret that all processes of a cluster share. It is never sent. Each purpose has a key of its own,
 * which is derived from the secret and does not reveal it.
 */

import { createHmac, randomBytes, X509Certificate } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { inspect } from 'node:util'
import { hasFormOfGeneratedSecret } from '../../protocol/generated-password.ts'
import { asError } from '../as-error.ts'
import { isWindows } from '../supported-systems.ts'

const SECRET_BYTES_MIN = 16
const SECRET_BYTES_MAX = 4096
/** The file mode bits that let the group or other accounts read or write. */
const OPEN_TO_OTHERS = 0o066
/** The file mode bit that lets the group read. */
const GROUP_READS = 0o040
const REDACTED = '[secret]'
/**
 * A secret that begins with this may only be used with TLS. The prefix is copied with the secret, so a
 * wrong option cannot make a process send its login in plain text.
 */
export const TLS_SECRET_PREFIX = 'tls.'
/**
 * The line below the secret that marks a cluster with TLS. If the cluster has its own CA, the certificate of
 * that CA follows.
 */
const TLS_LINE = '\n# This cluster uses TLS. Programs that use this file never connect without it.'

/** Makes a secret of 256 random bits, without the prefix for TLS. */
export const generateSecret = (): string => randomBytes(32).toString('base64url')

/**
 * Whether a secret has the form that `generateSecret` gives it, with or without the prefix for TLS. This
 * detects secrets that a person has made up, but cannot prove that a secret is random.
 */
const isGeneratedSecret = (secretText: string): boolean =>
  hasFormOfGeneratedSecret(
    secretText.startsWith(TLS_SECRET_PREFIX) ? secretText.slice(TLS_SECRET_PREFIX.length) : secretText,
  )

/**
 * The TLS that a secret's file demands, or null if it demands none. `ca` is the certificate of the cluster's
 * own CA in PEM, or null if the file does not have it.
 */
export type RequiredTls = { readonly ca: string | null } | null

/**
 * Splits the text of a secret's file into the secret and the TLS that it demands. A damaged certificate
 * counts as missing, because a node can derive the certificate from the secret again.
 */
export function parseSecretFileText(text: string): {
  readonly secretText: string
  readonly tls: RequiredTls
} {
  const whole = text.trim()
  const hasTlsPrefix = whole.startsWith(TLS_SECRET_PREFIX)
  // A secret with the prefix is one line. Any other may have several lines, so only `TLS_LINE` ends it.
  const end = whole.indexOf(hasTlsPrefix ? '\n' : TLS_LINE)
  if (end >= 0)
    return { secretText: whole.slice(0, end).trim(), tls: { ca: certificateIn(whole.slice(end)) } }
  // The file holds only the secret. The prefix demands TLS even then.
  return { secretText: whole, tls: hasTlsPrefix ? { ca: null } : null }
}

function certificateIn(text: string): string | null {
  try {
    return new X509Certificate(text).toString()
  } catch {
    return null
  }
}

export const formatSecretFileText = (secretText: string, tls: RequiredTls): string =>
  tls === null ? `${secretText}\n` : `${secretText}${TLS_LINE}\n${tls.ca ?? ''}`

/**
 * The keys that are derived from the cluster's secret. If this object is logged or turned into JSON, a
 * placeholder appears instead of the keys.
 */
export class ClusterSecret {
  /** Key with which the cluster's processes authenticate on the connections of our own protocol. */
  readonly linkKey: Uint8Array
  /**
   * Key from which a fake salt is derived when a client logs in with an unknown user name. All servers use
   * the same key, and so return the same salt. Otherwise comparing their answers would reveal which names
   * exist.
   */
  readonly unknownUsersKey: Uint8Array
  /**
   * Password with which the cluster's processes log in at the coordinators, as user `catenary` of ZooKeeper's
   * `digest` scheme.
   */
  readonly coordinatorPassword: string
  /**
   * Password with which the cluster's processes log in at each other's http listeners, as user `member`. An
   * eavesdropper who learns it can only read the http pages, such as `/status`.
   */
  readonly httpPassword: string
  /** Key with which the tickets of users are made and checked. */
  readonly ticketKey: Uint8Array
  /** Key from which the keys of join tokens are derived. */
  readonly joinKey: Uint8Array
  /** The bytes from which the private key of the cluster's own CA is made. */
  readonly caSeed: Uint8Array
  /** Null unless the secret may only be used with TLS. */
  readonly tls: RequiredTls
  /**
   * Whether a person seems to have chosen the secret. An attacker who has recorded one handshake can guess
   * such a secret offline.
   */
  readonly isGuessable: boolean

  constructor(secret: Uint8Array, tls: RequiredTls = null) {
    const derive = (label: string) => createHmac('sha256', secret).update(label).digest()
    this.linkKey = derive('link')
    this.joinKey = derive('join')
    // A new label would give another key, and the changed fake salts would show which users do not exist.
    this.unknownUsersKey = derive('strangers')
    this.coordinatorPassword = derive('coordinator').toString('base64url')
    this.httpPassword = derive('http').toString('base64url')
    this.ticketKey = derive('ticket')
    this.caSeed = derive('ca')
    this.tls = tls
    this.isGuessable = !isGeneratedSecret(Buffer.from(secret).toString())
  }

  [inspect.custom](): string {
    return REDACTED
  }

  toJSON(): string {
    return REDACTED
  }
}

/**
 * Reads `--secret-file`, without white space around the secret.
 * @throws if the file is missing, the secret is too short or too long, or other accounts may read or write
 * the file. The message says what to do.
 * @example
 * const secret = readSecretFile('cluster.secret')
 */
export function readSecretFile(path: string): ClusterSecret {
  const { mode, uid, text } = readWithPermissions(path)
  // Root can give a file to a service only through its group. Kubernetes mounts a secret in this way.
  const isGivenByRoot = uid === 0 && process.geteuid?.() !== 0
  const forbiddenBits = OPEN_TO_OTHERS & ~(isGivenByRoot ? GROUP_READS : 0)
  // Windows keeps permissions in ACLs, and gives every file a mode that is open to all.
  if (!isWindows() && (mode & forbiddenBits) !== 0)
    throw new Error(`--secret-file ${path}: other users of this machine can read it: run chmod 600 ${path}`)
  const { secretText, tls } = parseSecretFileText(text)
  const secret = Buffer.from(secretText, 'utf8')
  if (secret.length < SECRET_BYTES_MIN)
    throw new Error(
      `--secret-file ${path}: the file has ${secret.length} bytes, but a secret needs at least ${SECRET_BYTES_MIN}; \`catenary secret FILE\` makes one`,
    )
  if (secret.length > SECRET_BYTES_MAX)
    throw new Error(
      `--secret-file ${path}: the file has more than ${SECRET_BYTES_MAX} bytes: is it the right file?`,
    )
  return new ClusterSecret(secret, tls)
}

function readWithPermissions(path: string): {
  readonly mode: number
  readonly uid: number
  readonly text: string
} {
  try {
    const { mode, uid } = statSync(path)
    return { mode, uid, text: readFileSync(path, 'utf8') }
  } catch (error) {
    throw new Error(`--secret-file ${path} cannot be read: ${asError(error).message}`, { cause: error })
  }
}
