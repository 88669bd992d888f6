/** Finds the other processes of a cluster by asking one of its data servers. */

import { surveyServers } from '../../client/connect.ts'
import { parseCoordinatorAddresses } from '../../client/coordinator/addresses.ts'
import { Refusals } from '../../client/refusals.ts'
import type { SurveyedServer } from '../../client/survey.ts'
import { mapsOfOneCluster } from '../../client/survey.ts'
import { askServersForStatus } from '../../client/survey-statuses.ts'
import { formatAddress, parseHostPort, resolveWildcard } from '../../protocol/address.ts'
import type { UserTicket } from '../../protocol/ticket.ts'
import { classifyHost } from '../../server/node/classify-host.ts'
import { probeCoordinators } from '../../server/node/cluster/coordinator-probe.ts'
import { buildBasicAuthHeader, buildClusterMemberAuthHeader } from '../../transport/basic-authorization.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'
import { useForwardedPortIfNeeded } from './forwarded-port.ts'
import { type LoginProfile, updateProfile } from './profile.ts'
import { DEFAULT_ORIGIN } from './settings.ts'
import { type ClusterTarget, describeTargetServers, RefusedError, toConnectOptions } from './target.ts'

/** A target, with what is known about its other processes. */
export interface DiscoveredClusterTarget extends ClusterTarget {
  /** The user's login for the coordinators and the http listeners. Null if there is no user. */
  readonly ticket: UserTicket | null
  /** Why no data server has answered, with advice. Null if one has answered, or none was needed. */
  readonly whyNoServerAnswered: string | null
  /** Whether a node has said that its coordinators serve only the cluster and its admins. */
  readonly areCoordinatorsClosed?: boolean
}

/** How long we wait for a silent data server, if we already know addresses of coordinators. */
const SERVER_WAIT_MS = 3000

/**
 * Completes a target with its coordinators, its user's ticket and the CA. If no data server answers, the
 * result has what the profile remembers, and may have no coordinators. If one answers, and the target comes
 * from the profile, the profile is updated.
 *
 * @throws {RefusedError} a data server does not accept the login.
 */
export async function discoverCluster(target: ClusterTarget): Promise<DiscoveredClusterTarget> {
  await useForwardedPortIfNeeded(target)
  const needsServer = target.coordinators.length === 0 || needsTicket(target) || target.learnsCa
  if (!needsServer || target.servers.length === 0)
    return { ...target, ticket: null, whyNoServerAnswered: null }
  return discoverClusterViaServer(target)
}

/** Does what `discoverCluster` does, but always asks a data server. */
export async function discoverClusterViaServer(given: ClusterTarget): Promise<DiscoveredClusterTarget> {
  await useForwardedPortIfNeeded(given)
  const knownCoordinators = given.coordinators.length > 0 ? given.coordinators : given.likelyCoordinators
  const timeoutMs = knownCoordinators.length > 0 ? Math.min(given.timeoutMs, SERVER_WAIT_MS) : given.timeoutMs
  const { outdated, ...cluster } = await identifyCluster(given, timeoutMs)
  const target = { ...given, servers: given.servers.filter((address) => !outdated.includes(address)) }
  const asked = await askServersForStatus(toConnectOptions({ ...target, ...cluster, timeoutMs }), {
    wantsTicket: needsTicket(target) || target.learnsCa,
    isEnough: (all) => mayStopAsking(all, knownCoordinators),
  })
  const answer = asked.find(({ state }) => state === 'answered')
  const { address = '', status, map, ticket = null } = answer ?? {}
  if (!status || !map) return discoverWithoutServer(target, knownCoordinators, asked)

  const { addresses } = map
  const servers = (
    target.transport === 'tcp' ? Object.values(addresses).map(formatAddress) : Object.keys(addresses)
  ).sort()
  const announced = status.coordinators?.map((coordinator) => withHostOfServer(coordinator, address))
  const reportedCoordinators = await withoutRemoteLoopbacks(announced ?? knownCoordinators, address)
  const ca = target.learnsCa ? answer?.ca : undefined

  // A server that does not hear the coordinators may have just started, and know few other servers.
  if (status.hearsCoordinators)
    saveInProfile(target, { servers, coordinators: reportedCoordinators, ticket, ca })
  return {
    ...target,
    servers: [...new Set([...target.servers, ...servers])],
    coordinators: target.coordinators.length > 0 ? target.coordinators : reportedCoordinators,
    // Coordinators that an option names may serve another cluster on purpose, during a repair.
    ...(target.coordinators.length === 0 && { clusterId: status.clusterId }),
    ...(ca && { tls: { ...target.nativeTls, ca } }),
    ticket,
    whyNoServerAnswered: null,
    areCoordinatorsClosed:
      target.coordinators.length === 0 && status.node !== undefined && !status.cluster?.zookeeperApps,
  }
}

/**
 * Whether we may stop asking the servers. One answer is enough. If all servers are down or have refused, we
 * stop only if the coordinators can be tried instead, or if a refusal is final.
 */
function mayStopAsking(asked: readonly SurveyedServer[], knownCoordinators: readonly string[]): boolean {
  if (asked.some(({ state }) => state === 'answered')) return true
  if (asked.some(({ state }) => state === 'waiting')) return false
  return knownCoordinators.length > 0 || refusalsAmong(asked).final !== null
}

/** Replaces a wildcard host, such as 0.0.0.0, by the host of the server that has named the coordinator. */
function withHostOfServer(coordinator: string, server: string): string {
  const address = parseHostPort(coordinator)
  return address === null ? coordinator : formatAddress(resolveWildcard(address, parseHostPort(server)))
}

/** Saves what a data server has told us, if the target comes from the profile. */
function saveInProfile(
  { profile, secret, isSavedLogin }: ClusterTarget,
  {
    servers,
    coordinators,
    ticket,
    ca,
  }: Pick<LoginProfile, 'servers' | 'coordinators' | 'ticket'> & { readonly ca: string | undefined },
): void {
  if (profile === null) return
  const pin = ca ?? secret?.tls?.ca
  updateProfile({
    ...profile,
    servers,
    coordinators,
    ticket: ticket !== null && ticket.user === profile.ticket?.user ? ticket : profile.ticket,
    // The server was verified against the old pin, so we may pin the CA that it names now. This keeps the
    // profile working while an operator replaces the CA.
    ...(isSavedLogin && pin && { ca: pin }),
  })
}

/**
 * Falls back on the known coordinators and the saved ticket, because no data server has answered.
 *
 * @throws {RefusedError} a data server has refused us.
 */
async function discoverWithoutServer(
  target: ClusterTarget,
  knownCoordinators: readonly string[],
  asked: readonly SurveyedServer[],
): Promise<DiscoveredClusterTarget> {
  const { profile, user } = target
  // A server of another cluster has accepted the connection, so its state is 'refused' without a `refusal`.
  const foreign = asked.find(({ state, refusal }) => state === 'refused' && refusal === undefined)
  const refusal = refusalsAmong(asked).atTimeout?.message ?? foreign?.error
  if (refusal !== undefined) throw new RefusedError(target, refusal)
  // The default address of the coordinators is only a guess. If none answers there, wait for the server.
  const isGuess = profile === null && target.coordinators.length === 0 && knownCoordinators.length > 0
  if (isGuess && !(await doesAnyCoordinatorAnswer(knownCoordinators, target)))
    return discoverClusterViaServer({ ...target, likelyCoordinators: [] })
  await checkCaIsKnown(target, knownCoordinators, asked)
  const savedTicket = needsTicket(target) && profile?.ticket?.user === user?.user ? profile?.ticket : null
  return {
    ...target,
    coordinators: knownCoordinators,
    ticket: savedTicket ?? null,
    whyNoServerAnswered: noServerAnsweredMessage(target, asked),
  }
}

/**
 * Finds out which cluster runs at the target's addresses, by asking all of them. That is skipped for a single
 * address, over nats, and for addresses in the profile, which the cluster itself has reported.
 *
 * @returns the id of the cluster there, and the addresses at which an older generation of it answers (see
 * `ClusterOptions.generation`).
 * @throws {RefusedError} several clusters answer there, and the target names none.
 */
async function identifyCluster(
  target: ClusterTarget,
  timeoutMs: number,
): Promise<{ clusterId?: string; outdated: readonly string[] }> {
  const isListed = target.servers.every((address) => target.profile?.servers.includes(address))
  if (isListed || target.transport !== 'tcp' || target.servers.length < 2) return { outdated: [] }
  const maps = await surveyServers(toConnectOptions(target), timeoutMs)
  try {
    const current = mapsOfOneCluster(maps, target.clusterId)
    const clusterId = current[0]?.clusterId
    const outdated = target.servers.filter((address) => {
      const map = maps.get(address)
      return map !== undefined && map.clusterId === clusterId && !current.includes(map)
    })
    return { ...(clusterId !== undefined && { clusterId }), outdated }
  } catch (error) {
    throw new RefusedError(target, (error as Error).message)
  }
}

/**
 * Leaves out the loopback addresses that a server on another machine has named. Here, they would lead to an
 * unrelated process, which would get our login.
 */
async function withoutRemoteLoopbacks(
  coordinators: readonly string[],
  server: string,
): Promise<readonly string[]> {
  // An address may end in a chroot path, as in host:2181/app.
  const kindOf = (address: string) => classifyHost(parseHostPort(address.replace(/\/.*/, ''))?.host ?? '')
  if ((await kindOf(server)) !== 'network') return coordinators
  const kinds = await Promise.all(coordinators.map(kindOf))
  return coordinators.filter((_, i) => kinds[i] !== 'loopback')
}

const doesAnyCoordinatorAnswer = async (
  coordinators: readonly string[],
  { tls }: ClusterTarget,
): Promise<boolean> =>
  (await probeCoordinators(parseCoordinatorAddresses(coordinators).addresses, tls)).some(
    ({ answers }) => answers,
  )

/** @throws if the coordinators' certificates cannot be verified, because no data server has named their CA. */
async function checkCaIsKnown(
  target: ClusterTarget,
  coordinators: readonly string[],
  asked: readonly SurveyedServer[],
): Promise<void> {
  const { tls } = target
  if (tls === null || tls.ca !== undefined || tls.fingerprint !== undefined || coordinators.length === 0)
    return
  const probes = await probeCoordinators(parseCoordinatorAddresses(coordinators).addresses, tls)
  // A probe keeps only the text of a TLS error, which comes from OpenSSL or Node.js.
  const isCertificateRefused = probes.some(({ state }) => state.includes('certificate'))
  if (probes.some(({ answers }) => answers) || !isCertificateRefused) return
  throw new Error(
    `${noServerAnsweredMessage(target, asked)}\nSo the CA of the coordinators is not known: give --tls-ca with the ca.pem of a node`,
  )
}

function refusalsAmong(asked: readonly SurveyedServer[]): Refusals {
  const refusals = new Refusals(asked.map(({ address }) => address))
  for (const { address, refusal } of asked) if (refusal !== undefined) refusals.add(address, refusal)
  return refusals
}

const needsTicket = ({ user, secret }: ClusterTarget): boolean => user !== null && secret === null

/** Says that no data server has answered, and what to do. */
export function noServerAnsweredMessage(
  target: ClusterTarget,
  asked: readonly Pick<SurveyedServer, 'error' | 'refusal'>[],
): string {
  const attempt = asked.find(({ refusal }) => refusal !== undefined) ?? asked[0]
  const devHint = target.origin === DEFAULT_ORIGIN ? '; `catenary dev` starts one on this machine' : ''
  // Only a refused connection shows that nothing runs there. Node.js puts this code into its message.
  const advice = attempt?.error.includes('ECONNREFUSED')
    ? `Are they running? --url or \`catenary login\` names another store${devHint}`
    : 'A busy or distant store may need a longer --timeout'
  return (
    `none of the servers ${describeTargetServers(target)} has answered as a member of the cluster "${target.cluster}". ` +
    `${attempt === undefined ? '' : `Last attempt: ${attempt.error}. `}${advice}`
  )
}

/** The login and the TLS options for the http listeners. */
export interface HttpCredentials {
  readonly authorization: string | null
  readonly tls: TlsOptions | null
}

/** Returns the login that the secret or the user's ticket gives. It never contains the user's password. */
export const toHttpCredentials = ({ secret, ticket, tls }: DiscoveredClusterTarget): HttpCredentials => ({
  authorization:
    secret !== null ? buildClusterMemberAuthHeader(secret) : ticket && buildBasicAuthHeader(ticket),
  tls,
})
