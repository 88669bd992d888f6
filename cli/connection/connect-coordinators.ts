/** Connects commands to the coordinators. */

import { parseCoordinatorAddresses } from '../../client/coordinator/addresses.ts'
import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { type CoordinatorErrorCode, isCoordinatorError } from '../../client/coordinator/errors.ts'
import { ADMIN_TICKET_AUTH_SCHEME, OPERATOR_ANNOUNCEMENT } from '../../protocol/access.ts'
import type { UserTicket } from '../../protocol/ticket.ts'
import { openClusterSession } from '../../runtime/cluster-session.ts'
import {
  CERTIFICATE_AUTH_AND_ACL,
  clusterOnlyAcl,
  deriveZnodeAuthAndAcl,
  MEMBER_CERTIFICATE_ACL_ID,
  type ZnodeAuthAndAcl,
} from '../../runtime/security/znode-access.ts'
import { MEMBER_CERTIFICATE_OU } from '../../transport/certificates.ts'
import { UsageError } from '../options/parse-values.ts'
import { type DiscoveredClusterTarget, discoverCluster } from './discover-cluster.ts'
import { type ClusterTargetArguments, clusterTargetOptions, coordinatorAddressesOption } from './options.ts'
import { resolveClusterTarget } from './target.ts'

export const coordinatorConnectionOptions = {
  ...clusterTargetOptions,
  ...coordinatorAddressesOption,
} as const

export interface CoordinatorSessionOptions {
  /** Additional logins, each as `scheme:credentials`. */
  readonly auth?: readonly string[] | undefined
  /** Whether the work may run without a time limit. Connecting is always limited by `--timeout`. */
  readonly endless?: boolean
}

export type CoordinatorConnectionArguments = ClusterTargetArguments & CoordinatorSessionOptions

type Work<Result> = (client: CoordinatorClient, target: DiscoveredClusterTarget) => Promise<Result>

const SESSION_TIMEOUT_MS_MIN = 6_000
const SESSION_TIMEOUT_MS_MAX = 30_000

/** Finds the coordinators, opens a session, calls `work`, and closes the session in any case. */
export const withDiscoveredCoordinatorSession = async <Result>(
  args: CoordinatorConnectionArguments,
  work: Work<Result>,
): Promise<Result> => withCoordinatorSession(await discoverCluster(resolveClusterTarget(args)), args, work)

/**
 * Opens a session with the target's coordinators, logs in, calls `work`, and closes the session in any case.
 * @throws if connecting or `work` takes longer than `--timeout`. An error of the coordinators gets advice.
 */
export async function withCoordinatorSession<Result>(
  target: DiscoveredClusterTarget,
  { auth, endless = false }: CoordinatorSessionOptions,
  work: Work<Result>,
): Promise<Result> {
  const { timeoutMs, ticket } = target
  const addresses = requireCoordinatorAddresses(target)
  const access = chooseCoordinatorLoginAndAcl(target)
  if (target.areCoordinatorsClosed && !hasClusterLogin(access))
    throw new Error(
      `the coordinators serve only admins, and the user ${target.user?.user} lacks the grant admin:. \`catenary settings --zookeeper-apps\` opens them to others`,
    )
  const { refusalOf, allAreForeign } = createClusterCheck(target, access)
  const client = openClusterSession(sessionOptions(target, access, { renewExpired: endless }), refusalOf)

  let connectionErrorSuffix = ''
  // Send a request only to capture the first connection error, for the timeout's message.
  client.exists('/').catch((error: Error) => {
    connectionErrorSuffix = `: ${error.message}`
  })
  const logInAndWork = async () => {
    await logInWithTicket(client, ticket)
    await logInWithAuthOption(client, auth)
    if (access === CERTIFICATE_AUTH_AND_ACL) await requireCertificateAccepted(client)
    return work(client, target)
  }
  const timeoutText = `${timeoutMs / 1000} s`
  try {
    await withTimeout(
      timeoutMs,
      Promise.race([untilConnected(client), allAreForeign]),
      () =>
        `none of the coordinators ${addresses} has answered in ${timeoutText}${connectionErrorSuffix}. ${adviceOnConnectTimeout(target, access)}`,
    )
    const working = logInAndWork()
    if (endless) return await working
    return await withTimeout(
      timeoutMs,
      working,
      () =>
        `the coordinators ${addresses} have not answered in ${timeoutText}: a write may have happened. Is a majority of them running?`,
    )
  } catch (error) {
    throw withAdvice(error)
  } finally {
    await client.close()
  }
}

function sessionOptions(
  { coordinators, timeoutMs, tls, ticket }: DiscoveredClusterTarget,
  access: ZnodeAuthAndAcl,
  { renewExpired }: { readonly renewExpired: boolean },
): Parameters<typeof openClusterSession>[0] {
  // The session timeout decides when the client leaves a silent coordinator for the next. It grows with
  // --timeout, so that a busy coordinator gets more time, but leaves enough time to try the others.
  const wantedTimeoutMs = Math.floor(timeoutMs / 4)
  return {
    servers: coordinators.join(','),
    sessionTimeoutMs: Math.max(SESSION_TIMEOUT_MS_MIN, Math.min(SESSION_TIMEOUT_MS_MAX, wantedTimeoutMs)),
    renewExpired,
    ...access,
    // Send the ticket on connecting, because `createClusterCheck` needs its rights. If the ticket is
    // refused, `logInWithTicket` reports that.
    auth: isAdminTicket(ticket)
      ? [{ scheme: ADMIN_TICKET_AUTH_SCHEME, auth: credentialsOf(ticket) }]
      : [...(access.auth ?? []), OPERATOR_ANNOUNCEMENT],
    ...(tls && { tls }),
  }
}

function adviceOnConnectTimeout(
  { whyNoServerAnswered }: DiscoveredClusterTarget,
  access: ZnodeAuthAndAcl,
): string {
  let advice = 'Is a majority of them running? To use others, give --coordinator'
  if (!hasClusterLogin(access))
    advice += '. The coordinators of nodes answer only an admin, or a command with --secret-file'
  if (whyNoServerAnswered !== null) advice += `\nBesides, ${whyNoServerAnswered}`
  return advice
}

/**
 * Returns the addresses of the coordinators, comma-separated.
 * @throws if none were found.
 */
export function requireCoordinatorAddresses({
  coordinators,
  whyNoServerAnswered,
}: DiscoveredClusterTarget): string {
  if (coordinators.length > 0) return coordinators.join(',')
  throw new Error(
    whyNoServerAnswered ?? 'no data server reported the addresses of the coordinators: give --coordinator',
  )
}

/**
 * Returns how to log in at the coordinators, and the access list (ACL) for new znodes. If we have the
 * cluster's secret, the certificate of a cluster process or the ticket of an admin, only the cluster may
 * access these znodes. Otherwise everybody may.
 */
export function chooseCoordinatorLoginAndAcl({
  tls,
  secret,
  ticket,
}: DiscoveredClusterTarget): ZnodeAuthAndAcl {
  if (tls?.unit === MEMBER_CERTIFICATE_OU) return CERTIFICATE_AUTH_AND_ACL
  return isAdminTicket(ticket) ? { acl: clusterOnlyAcl(ticket.treeId) } : deriveZnodeAuthAndAcl(secret)
}

/** Whether we have the secret, a member's certificate or an admin's ticket. Only these logins set an ACL. */
export const hasClusterLogin = ({ acl }: ZnodeAuthAndAcl): boolean => acl !== undefined

/** Only an admin's ticket has a `treeId`, which the access lists of the cluster's znodes name. */
const isAdminTicket = (ticket: UserTicket | null): ticket is UserTicket & { treeId: string } =>
  Boolean(ticket?.treeId)

const credentialsOf = ({ user, password }: UserTicket): string => `${user}:${password}`

/** Logs in with the ticket of an admin. Other users' tickets give no rights here, so they are not sent. */
async function logInWithTicket(client: CoordinatorClient, ticket: UserTicket | null): Promise<void> {
  if (!isAdminTicket(ticket)) return
  await client.addAuth(ADMIN_TICKET_AUTH_SCHEME, credentialsOf(ticket)).catch((error: unknown) => {
    if (!isCoordinatorError(error, 'AUTH_FAILED')) throw error
    throw new Error(
      `the coordinators do not accept the user ${ticket.user}. If the password or the grants have changed, log in again. Apache ZooKeeper knows no users, and needs --secret-file`,
      { cause: error },
    )
  })
}

/**
 * Creates the check that skips coordinators of other clusters. A data server may have named an address, such
 * as 127.0.0.1, at which an unrelated process listens here.
 *
 * @returns `refusalOf`, which says why a coordinator is skipped, or gives null if it may be used; and
 * `allAreForeign`, which rejects once every coordinator has turned out to serve another cluster.
 */
function createClusterCheck({ clusterId, coordinators }: DiscoveredClusterTarget, access: ZnodeAuthAndAcl) {
  const count = parseCoordinatorAddresses(coordinators).addresses.length
  const foreign = new Set<string>()
  const denyingAddresses = new Set<string>()
  let giveUp = (_: Error) => {}
  const allAreForeign = new Promise<never>((_, reject) => {
    giveUp = reject
  })
  const refusalOf = (theirClusterId: string | null, address: string, isForbidden: boolean) => {
    // Skip a coordinator that denies our login access to the cluster's znodes. If a majority denies it,
    // stop skipping, so that the command connects and reports the error.
    if (isForbidden && hasClusterLogin(access)) {
      denyingAddresses.add(address)
      if (denyingAddresses.size <= count / 2) return 'it has another secret, or does not accept our login'
    }
    if (clusterId === undefined || theirClusterId === null || theirClusterId === clusterId) return null
    const mismatch = `cluster "${theirClusterId}", not "${clusterId}"`
    const advice = 'nothing was done. To use them anyway, give only --coordinator'
    foreign.add(address)
    if (foreign.size >= count)
      giveUp(new Error(`the coordinators ${coordinators.join(',')} serve ${mismatch}: ${advice}`))
    return `it serves ${mismatch}`
  }
  return { refusalOf, allAreForeign }
}

/**
 * @throws if the coordinators ignored our TLS certificate. We would then create znodes that nobody,
 * including us, can access.
 */
async function requireCertificateAccepted(client: CoordinatorClient): Promise<void> {
  const identities = await client.whoAmI()
  const { scheme, id } = MEMBER_CERTIFICATE_ACL_ID
  if (identities.some((identity) => identity.scheme === scheme && identity.user === id)) return
  throw new Error(
    'the coordinators did not check our certificate, because they run without --tls-mutual. Leave --tls-cert out, or give --secret-file',
  )
}

/** Sends the logins of `--auth`. A coordinator handles requests in order, so later ones have these rights. */
async function logInWithAuthOption(client: CoordinatorClient, auth: readonly string[] = []): Promise<void> {
  for (const identity of auth) {
    const [scheme = '', ...credentials] = identity.split(':')
    if (credentials.length === 0)
      throw new UsageError(
        `--auth ${JSON.stringify(identity)}: use scheme:credentials, such as digest:ann:secret`,
      )
    await client.addAuth(scheme, credentials.join(':'))
  }
}

function untilConnected(client: CoordinatorClient): Promise<void> {
  if (client.state === 'connected') return Promise.resolve()
  return new Promise((resolve) => {
    const unsubscribe = client.onState((state) => {
      if (state !== 'connected') return
      unsubscribe()
      resolve()
    })
  })
}

async function withTimeout<Result>(
  ms: number,
  work: Promise<Result>,
  timeoutMessage: () => string,
): Promise<Result> {
  let timer: NodeJS.Timeout | undefined
  const timeout = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(timeoutMessage())), ms)
  })
  work.catch(() => {}) // avoids an unhandled rejection if `work` fails after the timeout
  try {
    return await Promise.race([work, timeout])
  } finally {
    clearTimeout(timer)
  }
}

const ADVICE: Partial<Record<CoordinatorErrorCode, string>> = {
  NO_NODE: 'there is no such znode, or its parent is missing; `catenary znode ls` lists the znodes',
  NODE_EXISTS: 'it exists already; `catenary znode set` changes it',
  BAD_VERSION: 'it has another version; `catenary znode stat` shows which',
  NOT_EMPTY: 'it has children; --recursive deletes them, too',
  NO_CHILDREN_FOR_EPHEMERALS: 'its parent is ephemeral, and ephemeral znodes cannot have children',
  RECONFIG_IN_PROGRESS:
    'another change of the ensemble is under way; `catenary coordinator list` shows the progress',
  NEW_CONFIG_NO_QUORUM:
    'too few members of the new ensemble can be reached: start them (a new one with --join), and repeat; `catenary coordinator list` shows the members',
  NO_AUTH:
    'its access list forbids it; `catenary znode acl` shows it, and --auth logs in. Znodes below /catenary need a user with the grant admin:, the --secret-file of the cluster, or a member’s certificate',
  CONNECTION_LOSS: 'the connection broke; a write may have happened: check before you repeat the command',
  SESSION_EXPIRED: 'the session expired; repeat the command',
}

function withAdvice(error: unknown): unknown {
  if (!isCoordinatorError(error)) return error
  const advice = ADVICE[error.code]
  return advice === undefined ? error : new Error(`${error.message}: ${advice}`, { cause: error })
}
