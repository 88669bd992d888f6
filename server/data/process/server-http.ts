/** Opens a data server's http listener, for health, readiness, metrics and backups. */

import type { Logger } from 'pino'
import { describeActor } from '../../../protocol/access.ts'
import { formatRemoteAddress } from '../../../protocol/address.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'
import type { Address } from '../../../protocol/transport.ts'
import { advertisedPort, type Binding, boundAddress } from '../../../runtime/binding.ts'
import {
  type HttpListener,
  jsonRoute,
  openHttpListener,
  type RouteHandler,
  USERS_NOT_LOADED,
} from '../../../runtime/http/listener.ts'
import type { LatencyHistogram } from '../../../runtime/latency.ts'
import type { AccessControl } from '../../../runtime/security/access-control.ts'
import type { ProcessTlsCertificates } from '../../../runtime/security/tls.ts'
import type { KeyApi } from '../../http/key-api.ts'
import { HttpActivity } from '../activity/http-activity.ts'
import { backupRoute } from '../backup/backup-route.ts'
import type { DataServer } from '../data-server.ts'
import { createServerMetricsPage } from '../status/metrics.ts'
import { whyServerNotReady, whyServerNotSynced } from '../status/readiness.ts'
import { slotUsageRoutes } from '../status/slot-usage.ts'

/** @throws if the port is taken. */
export async function openServerHttpListener(options: {
  readonly server: DataServer
  readonly cluster: ClusterOptions
  readonly listen: Address
  readonly binding: Binding
  /** Handlers of POST requests, by path. They must authenticate their callers themselves. */
  readonly posts?: Readonly<Record<string, RouteHandler>> | undefined
  /** Serves `/kv` and `/changes`. Default: there are no such paths. */
  readonly keys?: KeyApi | undefined
  /** Returns why `/syncedz` fails, or null if it succeeds. Default: `whyServerNotSynced`. */
  readonly unsynced?: ((status: DataServerStatus, query: URLSearchParams) => string | null) | undefined
  readonly accessControl: Pick<AccessControl, 'logins' | 'loginCounts' | 'certificates' | 'users'>
  readonly tls: ProcessTlsCertificates | null
  readonly syncTimes: LatencyHistogram
  readonly logger: Logger
}): Promise<HttpListener> {
  const { server, cluster, listen, binding, accessControl, tls, syncTimes, logger } = options
  const activity = new HttpActivity(server.activity)
  const whyNoLogins = () => (accessControl.users?.hasLoaded() === false ? USERS_NOT_LOADED : null)
  const http = await openHttpListener({
    ...boundAddress(binding, listen),
    logins: accessControl.logins,
    certificates: accessControl.certificates,
    tls,
    status: () => server.status(),
    unhealthy: () => server.storageError?.message ?? null,
    unready: () => whyServerNotReady(server.status()) ?? whyNoLogins(),
    unsynced: (query) => (options.unsynced ?? whyServerNotSynced)(server.status(), query) ?? whyNoLogins(),
    metrics: createServerMetricsPage(() => ({
      status: server.status(),
      activity: server.activity,
      syncTimes,
      loginCounts: accessControl.loginCounts,
      certificateSeconds: tls?.secondsLeft ?? null,
    })),
    posts: options.posts,
    keys: options.keys && activity.recording(options.keys),
    onLogin: (principal, request) => activity.onLogin(principal, request),
    onAdminRequest: ({ name, member }, { socket }, { path, query }) => {
      if (path !== '/backup') return
      const who = describeActor(member ? null : name, formatRemoteAddress(socket))
      const chain = JSON.stringify(new URLSearchParams(query).get('chain'))
      logger.warn({ audit: true }, `${who} asks to back up the chain ${chain}`)
    },
    routes: {
      '/backup': backupRoute({ server, clusterId: cluster.clusterId, logger }),
      ...slotUsageRoutes(server),
      '/top': jsonRoute(async () => ({
        ...(await server.activity.report(Math.random)),
        holders: server.delegations.listHolders(),
      })),
    },
  })
  const { keys } = options
  if (keys !== undefined)
    server.interruptions.listen((reason) => {
      http.endConnections(reason)
      keys.endStreams()
    })
  server.httpPort = advertisedPort(binding, http.port)
  return http
}
