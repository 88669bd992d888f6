/** The live page of `catenary dev`. It is a separate entry of the bundle, loaded at the first visit. */
import type { DevStore } from '../../launcher/dev-store.ts'
import { LOOPBACK } from '../../launcher/forwarder.ts'
import { type RunningLabServer, startLabServer } from '../../learn/page/serve/open-lab.ts'
import { collectLiveHealth } from '../commands/health.ts'
import { resolveClusterTarget } from '../target/target.ts'

/** Serves the page on a free port. */
export function openDevPage({ ports, httpPorts }: DevStore): Promise<RunningLabServer> {
  const names = new Map([...httpPorts].map(([name, port]) => [`${LOOPBACK}:${port}`, name]))
  return startLabServer({
    port: 0,
    watch: { addresses: [...names.keys()], names },
    health: () =>
      collectLiveHealth(
        resolveClusterTarget({ url: `catenary://${LOOPBACK}:${ports.native}`, timeout: '3s' }),
      ),
  })
}
