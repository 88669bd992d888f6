/**
 * Authentication between the processes of a cluster that has a secret. It covers the links, which are the
 * connections of our own protocol to data servers and between coordinators.
 */
import { pbkdf2Sync } from 'node:crypto'
import { CLUSTER_MEMBER_PRINCIPAL } from '../../protocol/access.ts'
import {
  createScramPasswordRecord,
  PBKDF2_ITERATIONS_MIN,
  SCRAM_KEY_BYTES,
  type UserDirectory,
} from '../../protocol/scram.ts'
import type { ScramAuthenticatorOptions } from '../../transport/authenticator.ts'
import { NODE_SCRAM_CRYPTO, type PasswordCredentials } from '../../transport/node-scram.ts'
import type { Logger } from '../logger.ts'

interface LinkSecret {
  readonly linkKey: Uint8Array
  readonly unknownUsersKey: Uint8Array
}

export interface LinkAuthentication {
  /** The credentials for outgoing connections. */
  readonly credentials: PasswordCredentials
  /** The authentication of incoming connections. */
  readonly authenticator: ScramAuthenticatorOptions
}

const MEMBER_SALT = new TextEncoder().encode('catenary member')

/** The login of a process of the cluster, or of a tool of its operator. */
export const clusterMemberCredentials = ({ linkKey }: Pick<LinkSecret, 'linkKey'>): PasswordCredentials => ({
  user: CLUSTER_MEMBER_PRINCIPAL.name,
  password: Buffer.from(linkKey).toString('base64url'),
})

/**
 * Builds one process's credentials and its check of incoming connections.
 * @param users - users that may also connect, or null for none.
 * @param onLogin - called with the outcome of each incoming login, for the metrics.
 * @example
 * const transport = await openTcpServerTransport({ self: 'n1', ...createLinkAuthentication(secret, users), ... })
 */
export function createLinkAuthentication(
  secret: LinkSecret,
  users: UserDirectory | null,
  onLogin?: ScramAuthenticatorOptions['onLogin'],
): LinkAuthentication {
  const credentials = clusterMemberCredentials(secret)
  // A random salt and many PBKDF2 iterations protect weak passwords. This password is a 256-bit key that
  // cannot be guessed, so a fixed salt and few iterations are enough.
  const salt = MEMBER_SALT
  const iterations = PBKDF2_ITERATIONS_MIN
  const salted = pbkdf2Sync(credentials.password, salt, iterations, SCRAM_KEY_BYTES, 'sha256')
  const member = {
    ...createScramPasswordRecord(NODE_SCRAM_CRYPTO, { salted, salt, iterations }),
    principal: CLUSTER_MEMBER_PRINCIPAL,
  }
  const directory: UserDirectory = {
    find: (name) => (name === CLUSTER_MEMBER_PRINCIPAL.name ? member : (users?.find(name) ?? null)),
    isComplete: () => users?.isComplete?.() ?? true,
    onChange: (callback) => users?.onChange?.(callback) ?? (() => {}),
  }
  return {
    credentials,
    authenticator: { users: directory, unknownUsersKey: secret.unknownUsersKey, onLogin },
  }
}

/**
 * Logs a warning if the processes communicate through a NATS message broker. The cluster's secret does not
 * protect those links; only the broker's own access control does.
 */
export function warnIfNatsBypassesLinkAuth(transport: string, logger: Logger): void {
  if (transport !== 'tcp')
    logger.warn(
      {},
      'over nats, this process does not authenticate its peers: the accounts of the broker must decide who may act as a server. The secret protects the other listeners',
    )
}
