import { missingOrOutdatedExecutableMessage, readInstalledExecutableVersion } from './installed.ts'
import { sendTcpRequest } from './status-requests.ts'
import type { ThirdPartyServerGroup } from './third-party-server-group.ts'
import { startThirdPartyServers, type ThirdPartyMember } from './third-party-store.ts'

const VERSION_MIN = [2, 9, 0] as const

export interface NatsBroker {
  readonly url: string
  readonly group: ThirdPartyServerGroup
}

export const missingOrOutdatedNatsMessage = (): string | null =>
  missingOrOutdatedExecutableMessage(
    'nats-server',
    readInstalledExecutableVersion('nats-server', ['--version']),
    VERSION_MIN,
  )

/** Starts a NATS server that stores nothing and only forwards messages. */
export async function startNatsBroker(directory: string): Promise<NatsBroker> {
  const broker = {
    id: 'broker',
    portsPerMember: 1,
    readyMs: 10_000,
    command: ({ ports: [port] }: ThirdPartyMember) => ['nats-server', '-a', '127.0.0.1', '-p', String(port)],
    // A NATS server greets each new connection with `INFO`.
    isReady: async ({ ports: [port = 0] }: ThirdPartyMember) =>
      (await sendTcpRequest(port, '', () => true)).startsWith('INFO'),
  }
  const { group, members } = await startThirdPartyServers(broker, {
    directory,
    durability: 'memory',
    replicas: 1,
  })
  return { url: `nats://127.0.0.1:${members[0]?.ports[0]}`, group }
}
