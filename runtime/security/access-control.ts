/**
 * The access rules of one process. If the cluster has a secret or uses mutual TLS, every client that is not a
 * process of the cluster must log in as a user. Otherwise everybody may do everything.
 */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { CertificateAuthenticator } from '../../transport/certificates.ts'
import type { ControlPlaneEnvironment } from '../control-environment.ts'
import type { Logger } from '../logger.ts'
import { LoginCounts } from './login-counts.ts'
import { LoginChecker } from './logins.ts'
import { type LoginTicketSecret, LoginTickets } from './tickets.ts'
import type { ProcessTlsCertificates } from './tls.ts'
import { ClusterUserCache } from './users.ts'
import {
  CERTIFICATE_AUTH_AND_ACL,
  deriveZnodeAuthAndAcl,
  type ZnodeAccessSecret,
  type ZnodeAuthAndAcl,
} from './znode-access.ts'

interface AccessControlSecret extends LoginTicketSecret {
  /** The password of the user `member`, with which processes read each other's http listeners. */
  readonly httpPassword: string
}

interface AccessControlOptions {
  readonly secret: AccessControlSecret | null
  /** The previous secret, which may still protect the tree. */
  readonly former?: ZnodeAccessSecret | null
  readonly tls: ProcessTlsCertificates | null
  readonly logger: Logger
}

export interface AccessControl {
  /** The login that this process uses at the coordinators, and the ACL for the znodes that it creates. */
  readonly tree: ZnodeAuthAndAcl
  /** Checks logins with passwords. Null if passwords are not used. */
  readonly logins: LoginChecker | null
  /**
   * Checks logins with certificates. Null if certificates are not used. If `logins` is also null, no login is
   * needed.
   */
  readonly certificates: CertificateAuthenticator | null
  /** The users of the cluster. Null if no login is needed. */
  readonly users: ClusterUserCache | null
  /** Issues and checks the tickets of users. Null if the cluster has no secret. */
  readonly tickets: LoginTickets | null
  /** Absent if passwords are not used. */
  readonly loginCounts?: LoginCounts
}

/**
 * Chooses the access rules. A secret takes precedence over certificates.
 * @throws if other processes would not accept this process's certificate as that of a process of the cluster.
 */
export function createAccessControl({
  secret,
  former = null,
  tls,
  logger,
}: AccessControlOptions): AccessControl {
  const tree = deriveZnodeAuthAndAcl(secret, former)
  const users = new ClusterUserCache(logger)
  if (secret !== null) {
    const tickets = new LoginTickets(secret, users)
    const loginCounts = new LoginCounts()
    const logins = new LoginChecker({
      users,
      memberPassword: secret.httpPassword,
      tickets,
      logger,
      onLogin: (listener, outcome) => loginCounts.add(listener, outcome),
    })
    return { tree, users, logins, tickets, loginCounts, certificates: null }
  }
  if (tls?.mutual !== true) return { tree, users: null, logins: null, tickets: null, certificates: null }
  tls.requireMemberCertificates()
  return {
    tree: CERTIFICATE_AUTH_AND_ACL,
    users,
    logins: null,
    tickets: null,
    certificates: new CertificateAuthenticator(users),
  }
}

const SESSION_TIMEOUT_MS = 10_000

/**
 * Opens a session that keeps the list of users up to date, for a process that has no other long-lived
 * session. Returns null if no login is needed.
 */
export function openUserWatchSession(
  { users }: AccessControl,
  coordinators: readonly string[],
  { openSession }: Pick<ControlPlaneEnvironment, 'openSession'>,
): CoordinatorClient | null {
  if (users === null) return null
  const client = openSession({
    servers: coordinators,
    sessionTimeoutMs: SESSION_TIMEOUT_MS,
    renewExpired: true,
  })
  users.follow(client)
  return client
}
