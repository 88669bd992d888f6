/** The live page of `catenary dev`. It is a separate entry of the bundle, loaded at the first visit. */
import type { DevStore } from '../../launcher/dev-store.ts'
import { LOOPBACK_ADDRESS } from '../../launcher/forwarder.ts'
import { type RunningLabServer, startLabServer } from '../../learn/page/serve/open-lab.ts'
import { collectHealthForLiveView } from '../commands/health.ts'
import { resolveClusterTarget } from '../target/target.ts'

/** Serves the page on a free port. */
export function serveDevWebPage({ ports, httpPorts }: DevStore): Promise<RunningLabServer> {
  const names = new Map([...httpPorts].map(([name, port]) => [`${LOOPBACK_ADDRESS}:${port}`, name]))
  return startLabServer({
    port: 0,
    watch: { addresses: [...names.keys()], names },
    health: () =>
      collectHealthForLiveView(
        resolveClusterTarget({ url: `catenary://${LOOPBACK_ADDRESS}:${ports.native}`, timeout: '3s' }),
      ),
  })
}
