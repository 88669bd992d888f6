/** The demo's page: its processes, live, with buttons that kill them. */

import type { LocalCluster } from '../../launcher/local-cluster.ts'
import {
  type LabServerOptions,
  type RunningLabServer,
  startLabServer,
} from '../../learn/page/serve/open-lab.ts'
import { collectHealthForLiveView } from '../commands/health.ts'
import { resolveClusterTarget } from '../target/target.ts'

const PORT = 8300

/** @param busy - returns the reason why the user may not kill a process now, or null if the user may. */
export async function serveDemoWebPage(
  cluster: LocalCluster,
  busy: () => string | null,
): Promise<RunningLabServer> {
  const names = new Map(
    [...cluster.coordinators, ...cluster.servers].map(({ name }) => [
      `${cluster.host(name)}:${cluster.httpPort(name)}`,
      name,
    ]),
  )
  const options: Omit<LabServerOptions, 'port'> = {
    watch: { addresses: [...names.keys()], names },
    health: () =>
      collectHealthForLiveView(
        resolveClusterTarget({
          timeout: '3s',
          servers: cluster.clientServers.join(','),
          coordinator: cluster.coordinatorAddresses.join(','),
        }),
      ),
    controls: {
      busy,
      processes: () => cluster.processes.map(({ name, isRunning }) => ({ name, runs: isRunning })),
      kill: (name) => cluster.process(name).kill(),
      restart: async (name) => cluster.process(name).start(),
    },
  }
  try {
    return await startLabServer({ port: PORT, ...options })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
    return startLabServer({ port: 0, ...options })
  }
}
