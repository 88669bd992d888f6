/** The live page of `catenary dev`. It is a separate entry of the bundle, loaded at the first visit. */
import { connect } from '../../client/connect.ts'
import type { DevStore } from '../../server/node/local/dev-store.ts'
import { LOOPBACK_ADDRESS } from '../../server/node/local/forwarder.ts'
import { type RunningLabServer, startLabServer } from '../../workbench/console/lab-server.ts'
import { collectHealthForLiveView } from '../commands/health.ts'
import { resolveClusterTarget } from '../connection/target.ts'

/** Serves the page on a free port. */
export function serveDevWebPage({ ports, httpPorts }: DevStore): Promise<RunningLabServer> {
  const names = new Map([...httpPorts].map(([name, port]) => [`${LOOPBACK_ADDRESS}:${port}`, name]))
  const url = `catenary://${LOOPBACK_ADDRESS}:${ports.native}`
  return startLabServer({
    port: 0,
    watch: { addresses: [...names.keys()], names },
    keys: { connect: () => connect(url), areOpen: true },
    health: () => collectHealthForLiveView(resolveClusterTarget({ url, timeout: '3s' })),
  })
}
