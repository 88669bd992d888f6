/** The web page of the demo. It shows the nodes live, and has buttons that kill and restart them. */

import type { LocalNodes } from '../../server/node/local/local-nodes.ts'
import {
  type LabServerOptions,
  type RunningLabServer,
  startLabServer,
} from '../../workbench/console/lab-server.ts'
import { createLiveReports } from '../commands/lab/live-reports.ts'
import { connectStore } from '../connection/connect-store.ts'
import { toHttpCredentials } from '../connection/discover-cluster.ts'
import { nativePortCredentials, resolveClusterTarget } from '../connection/target.ts'

/** If this port is taken, the page is served on a free one. */
const PREFERRED_PORT = 8300

/** @param busyReason - returns why the user may not kill a process now, or null if that is allowed. */
export async function serveDemoWebPage(
  cluster: LocalNodes,
  busyReason: () => string | null,
): Promise<RunningLabServer> {
  const namesByAddress = new Map(
    cluster.nodes.flatMap((node) =>
      (['coordinator-http-port', 'http-port'] as const).map((port) => [node.addressOf(port), node.name]),
    ),
  )
  const target = resolveClusterTarget({
    timeout: '3s',
    servers: cluster.connectOptions.servers.join(','),
    'secret-file': cluster.node('n1').directory.secretFile,
  })
  const httpCredentials = toHttpCredentials({ ...target, ticket: null, whyNoServerAnswered: null })
  const options: Omit<LabServerOptions, 'port'> = {
    watch: {
      addresses: [...namesByAddress.keys()],
      names: namesByAddress,
      credentials: nativePortCredentials(target) ?? {},
      ...httpCredentials,
    },
    ...createLiveReports(({ coordinators }) => ({ ...target, likelyCoordinators: coordinators })),
    keys: { connect: () => connectStore(target) },
    controls: {
      busy: busyReason,
      processes: () => cluster.nodes.map(({ name, pid }) => ({ name, runs: pid !== null })),
      kill: (name) => cluster.node(name).kill(),
      restart: async (name) => cluster.node(name).start(),
    },
  }
  try {
    return await startLabServer({ port: PREFERRED_PORT, ...options })
  } catch (error) {
    const isPortTaken = error instanceof Error && 'code' in error && error.code === 'EADDRINUSE'
    if (!isPortTaken) throw error
    return startLabServer({ port: 0, ...options })
  }
}
