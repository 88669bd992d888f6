/** Redis in two setups: a single server, and a master whose writes wait for its replicas (WAIT). */
import type { System, SystemOptions } from '../system.ts'
import { missingUnless, versionOf, versionText } from './installed.ts'
import { ask } from './peer-process.ts'
import { peerSystem } from './peer-system.ts'

const DURABILITY = {
  durable: { flags: ['--appendonly yes', '--appendfsync always'], says: 'appendfsync always' },
  relaxed: { flags: ['--appendonly yes', '--appendfsync everysec'], says: 'appendfsync everysec' },
  memory: { flags: ['--appendonly no'], says: 'appendonly no' },
} as const

const redisVersion = () => versionOf('redis-server', ['--version'])

const settings = ({ durability }: SystemOptions): string[] => [
  // Disable periodic snapshots. They do not make writes durable, and are not part of the comparison.
  '--save ',
  ...DURABILITY[durability].flags,
  // Send a new replica its initial copy of the data without delay, directly over the socket.
  '--repl-diskless-sync yes',
  '--repl-diskless-sync-delay 0',
]

type Shape = Pick<System, 'id' | 'title' | 'supports'> & {
  /** The number of servers: the master, and the replicas that each write waits for. */
  readonly size: (options: SystemOptions) => number
}

const redisSystem = ({ size, ...names }: Shape): System =>
  peerSystem({
    ...names,
    effort: { ways: 1, startMs: 500 },
    lacks: ['scan'],
    missing: async () => missingUnless('redis-server', redisVersion(), [5, 0, 0]),
    portsEach: 1,
    readyMs: 20_000,
    size,
    command: ({ directory, ports: [port] }, [master], options) => [
      'redis-server',
      '--port',
      String(port),
      '--bind',
      '127.0.0.1',
      '--dir',
      directory,
      ...settings(options).flatMap((setting) => setting.split(' ')),
      ...(port === master?.ports[0] ? [] : ['--replicaof', '127.0.0.1', String(master?.ports[0])]),
    ],
    isReady: async ({ ports }) => /role:master|master_link_status:up/.test(await redisInfo(ports[0])),
    partOf: async ({ ports }) => ((await redisInfo(ports[0])).includes('role:master') ? 'master' : 'replica'),
    describe(options) {
      const wait = size(options) - 1
      const { says } = DURABILITY[options.durability]
      const common = {
        version: versionText(redisVersion()),
        client: `RESP2 by hand, no promise per operation, one write per iteration and connection; ${wait === 0 ? 'one connection, all that is outstanding pipelined' : 'WAIT holds its connection up, so each outstanding write has one of 64 connections (like redis-benchmark -c 64); reads have their own'}`,
      }
      if (wait === 0) return { ...common, durability: says, flags: settings(options) }
      return {
        ...common,
        title: `Redis, SET then WAIT ${wait}`,
        durability: `${says} on every server; WAIT ${wait} confirms that ${wait} replicas have received the write`,
        flags: [
          ...settings(options),
          `${wait} replicas: --replicaof, same durability`,
          `writes: SET, WAIT ${wait} 5000`,
        ],
      }
    },
    // Reads go to the master, so they are never stale. They may return a write that the replicas do not have
    // yet, which a failover then loses.
    variants([endpoint = ''], options) {
      const wait = size(options) - 1
      const target = { kind: 'redis', endpoint, wait } as const
      return [{ name: 'master', level: wait === 0 ? 'linearizable' : 'none', target }]
    },
  })

/**
 * A single Redis server. It is measured once, beside the stores with three replicas, and is left out of
 * experiments that vary the number of replicas.
 */
export const redis = redisSystem({
  id: 'redis',
  title: 'Redis, one server',
  supports: ({ replicas }) => replicas === 3,
  size: () => 1,
})

export const redisWait = redisSystem({
  id: 'redis-wait',
  title: 'Redis, SET then WAIT for all replicas',
  supports: ({ replicas }) => replicas >= 2,
  size: ({ replicas }) => replicas,
})

/** @throws where the server is still loading. */
async function redisInfo(port = 0): Promise<string> {
  const answer = await ask(port, 'INFO replication\r\nQUIT\r\n', (said) => said.endsWith('+OK\r\n'))
  if (!answer.startsWith('$')) throw new Error(answer.trim() || 'no answer')
  return answer
}
