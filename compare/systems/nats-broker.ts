import { missingUnless, versionOf } from './installed.ts'
import { ask } from './peer-process.ts'
import { type PeerMember, startMembers } from './peer-system.ts'
import type { PeerGroup } from './process-group.ts'

export interface Broker {
  readonly url: string
  readonly group: PeerGroup
}

export const missingBroker = (): string | null =>
  missingUnless('nats-server', versionOf('nats-server', ['--version']), [2, 9, 0])

/** Starts a NATS server that stores nothing and only forwards messages. */
export async function startBroker(directory: string): Promise<Broker> {
  const broker = {
    id: 'broker',
    portsEach: 1,
    readyMs: 10_000,
    command: ({ ports: [port] }: PeerMember) => ['nats-server', '-a', '127.0.0.1', '-p', String(port)],
    isReady: async ({ ports: [port = 0] }: PeerMember) =>
      (await ask(port, '', () => true)).startsWith('INFO'),
  }
  const { group, members } = await startMembers(broker, { directory, durability: 'memory', replicas: 1 })
  return { url: `nats://127.0.0.1:${members[0]?.ports[0]}`, group }
}
