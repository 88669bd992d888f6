import { sendTcpRequest } from './foreign-server-process.ts'
import { type ForeignStoreMember, startForeignServers } from './foreign-store.ts'
import { checkMinimumVersion, installedVersion } from './installed.ts'
import type { ForeignServerGroup } from './process-group.ts'

export interface Broker {
  readonly url: string
  readonly group: ForeignServerGroup
}

export const checkBrokerInstalled = (): string | null =>
  checkMinimumVersion('nats-server', installedVersion('nats-server', ['--version']), [2, 9, 0])

/** Starts a NATS server that stores nothing and only forwards messages. */
export async function startBroker(directory: string): Promise<Broker> {
  const broker = {
    id: 'broker',
    portsEach: 1,
    readyMs: 10_000,
    command: ({ ports: [port] }: ForeignStoreMember) => [
      'nats-server',
      '-a',
      '127.0.0.1',
      '-p',
      String(port),
    ],
    isReady: async ({ ports: [port = 0] }: ForeignStoreMember) =>
      (await sendTcpRequest(port, '', () => true)).startsWith('INFO'),
  }
  const { group, members } = await startForeignServers(broker, {
    directory,
    durability: 'memory',
    replicas: 1,
  })
  return { url: `nats://127.0.0.1:${members[0]?.ports[0]}`, group }
}
