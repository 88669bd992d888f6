import { missingOrOutdatedExecutableMessage, readInstalledExecutableVersion } from './installed.ts'
import { sendTcpRequest } from './status-requests.ts'
import type { ThirdPartyServerGroup } from './third-party-server-group.ts'
import { startThirdPartyServers, type ThirdPartyServerSpec } from './third-party-store.ts'

export interface NatsBroker {
  readonly url: string
  readonly group: ThirdPartyServerGroup
}

export const missingOrOutdatedNatsMessage = (): string | null =>
  missingOrOutdatedExecutableMessage(
    'nats-server',
    readInstalledExecutableVersion('nats-server', ['--version']),
    [2, 9, 0],
  )

/** Starts a NATS server that stores nothing and only forwards messages. */
export async function startNatsBroker(directory: string): Promise<NatsBroker> {
  const broker = {
    id: 'broker',
    portsEach: 1,
    readyMs: 10_000,
    command: ({ ports: [port] }: ThirdPartyServerSpec) => [
      'nats-server',
      '-a',
      '127.0.0.1',
      '-p',
      String(port),
    ],
    isReady: async ({ ports: [port = 0] }: ThirdPartyServerSpec) =>
      (await sendTcpRequest(port, '', () => true)).startsWith('INFO'),
  }
  const { group, members } = await startThirdPartyServers(broker, {
    directory,
    durability: 'memory',
    replicas: 1,
  })
  return { url: `nats://127.0.0.1:${members[0]?.ports[0]}`, group }
}
