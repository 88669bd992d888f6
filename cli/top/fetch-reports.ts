/** Asks the data servers and coordinators of a cluster what their clients are doing. */

import type { IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { parseCoordinatorAddresses } from '../../client/coordinator/addresses.ts'
import { ACTIVITY_LIMITS, type ActivityReport, activityReportSchema } from '../../protocol/activity.ts'
import { formatAddress } from '../../protocol/address.ts'
import { parseJsonOrThrow } from '../../protocol/json.ts'
import type { Address } from '../../protocol/transport.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { fetchCoordinatorEnvironment } from '../../server/node/cluster/coordinator-probe.ts'
import { httpFailureText, httpGet } from '../../transport/http-get.ts'
import { fetchServerStatuses, withoutRemovedNodes } from '../cluster/server-statuses.ts'
import { withCoordinatorSession } from '../connection/connect-coordinators.ts'
import { type DiscoveredClusterTarget, toHttpCredentials } from '../connection/discover-cluster.ts'

interface ProcessIdentity {
  readonly kind: 'server' | 'coordinator'
  /** The id of a data server, or the address of a coordinator. */
  readonly name: string
}

/** A process that has given no report. `forbidden` means that it has refused the user. */
export type Unanswered = ProcessIdentity & {
  readonly type: 'unanswered' | 'forbidden'
  readonly reason: string
}
/** The address at which a process serves its report, or the reason why that address is unknown. */
export type ReportSource = Unanswered | (ProcessIdentity & { readonly type: 'found'; readonly http: Address })
/** The report of a process, or the reason why there is none. */
export type ProcessAnswer =
  Unanswered | (ProcessIdentity & { readonly type: 'answered'; readonly report: ActivityReport })

/**
 * Finds the HTTP listener of each process. Over TCP, this works even if the coordinators have no majority.
 * @throws if no data server answers.
 */
export async function findReportSources(target: DiscoveredClusterTarget): Promise<ReportSource[]> {
  const coordinators =
    target.coordinators.length === 0 ? [] : parseCoordinatorAddresses(target.coordinators).addresses
  const sources = await Promise.all([
    findServers(target),
    ...coordinators.map((address) => findCoordinator(target, address)),
  ])
  return sources.flat()
}

async function findServers(target: DiscoveredClusterTarget): Promise<ReportSource[]> {
  const servers = await withoutRemovedNodes(await fetchServerStatuses(target), target)
  // Over NATS, only a server's registration names its host.
  const registrations =
    target.transport === 'tcp'
      ? []
      : [...(await withCoordinatorSession(target, {}, readClusterMetadata)).servers.values()]
  return servers.map(({ server: name, status, error }) => {
    const host = (status?.address ?? registrations.find(({ server }) => server === name))?.host
    if (status === null || host === undefined)
      return { type: 'unanswered', kind: 'server', name, reason: error?.message ?? 'it is not registered' }
    return { type: 'found', kind: 'server', name, http: { host, port: status.httpPort } }
  })
}

async function findCoordinator({ tls }: DiscoveredClusterTarget, address: Address): Promise<ReportSource> {
  const name = formatAddress(address)
  const port = Number((await fetchCoordinatorEnvironment(address, tls)).get('catenary.http.port'))
  if (port > 0) return { type: 'found', kind: 'coordinator', name, http: { host: address.host, port } }
  return { type: 'unanswered', kind: 'coordinator', name, reason: 'it is down, or reports no http port' }
}

/** Asks one process for its report, which takes at least `ACTIVITY_LIMITS.windowMs`. It never rejects. */
export async function fetchReport(
  target: DiscoveredClusterTarget,
  source: ReportSource,
): Promise<ProcessAnswer> {
  if (source.type !== 'found') return source
  const { kind, name } = source
  try {
    const response = await requestReport(target, source.http)
    const body = (await text(response)).trim()
    const { statusCode } = response
    if (statusCode === 403) return { type: 'forbidden', kind, name, reason: body }
    if (statusCode === 404)
      return { type: 'unanswered', kind, name, reason: 'it runs a release without `top`' }
    if (statusCode !== 200) return { type: 'unanswered', kind, name, reason: body }
    const report = parseJsonOrThrow(
      activityReportSchema,
      body,
      (problem) => new Error(`its report cannot be read: ${problem}`),
    )
    return { type: 'answered', kind, name, report }
  } catch (error) {
    return { type: 'unanswered', kind, name, reason: httpFailureText(error as Error, target.tls) }
  }
}

function requestReport(target: DiscoveredClusterTarget, address: Address): Promise<IncomingMessage> {
  const timeoutMs = ACTIVITY_LIMITS.windowMs + target.timeoutMs
  return new Promise((resolve, reject) => {
    const request = httpGet({ ...address, ...toHttpCredentials(target), path: '/top' }, resolve)
    const timer = setTimeout(() => request.destroy(new Error(`no report in ${timeoutMs} ms`)), timeoutMs)
    request.on('error', reject).on('close', () => clearTimeout(timer))
  })
}
