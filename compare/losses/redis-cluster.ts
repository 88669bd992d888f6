/** Redis Cluster: three masters with a replica each. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { asKey } from '../../protocol/ids.ts'
import { slotOf } from '../../protocol/slots.ts'
import type { System } from '../system.ts'
import { missingUnless, versionText } from '../systems/installed.ts'
import { ask, serverPath } from '../systems/peer-process.ts'
import { type PeerMember, peerSystem } from '../systems/peer-system.ts'
import { redisInfo, redisVersion } from '../systems/redis.ts'
import { until } from '../until.ts'
import { TAG } from './libraries.ts'
import { openSlowLinks } from './slow-links.ts'

const HOST = '127.0.0.1'
const SLOW_HOST = '127.0.0.2'
const FOLLOWED_MS = 60_000

/**
 * A dead master is noticed after two seconds, as our servers and ZooKeeper's sessions are.
 *
 * @param delayMs - the delay that links between servers have on top of loopback.
 */
export const redisCluster = (delayMs: number): System =>
  peerSystem({
    id: 'redis-cluster',
    title: 'Redis Cluster',
    effort: { ways: 1, startMs: 10_000 },
    supports: () => true,
    missing: async () => missingUnless('redis-server', redisVersion(), [7, 0, 0]),
    portsEach: 2,
    readyMs: 20_000,
    size: () => 6,
    async command({ directory, ports }) {
      // Servers dial each other at the first of these addresses, clients at the second.
      const announce = [
        '--cluster-announce-ip',
        SLOW_HOST,
        '--cluster-announce-hostname',
        HOST,
        '--cluster-preferred-endpoint-type',
        'hostname',
      ]
      // They last as long as this process: another run has other ports.
      if (delayMs > 0) await openSlowLinks({ from: SLOW_HOST, to: HOST, ports, delayMs })
      return [
        'redis-server',
        '--port',
        String(ports[0]),
        '--cluster-port',
        String(ports[1]),
        '--bind',
        HOST,
        '--dir',
        directory,
        ...(delayMs > 0 ? announce : []),
        '--cluster-enabled',
        'yes',
        '--cluster-node-timeout',
        '2000',
        '--save',
        '',
        '--appendonly',
        'yes',
        // A replica that comes back is to have everything again before the next kill.
        '--repl-diskless-sync-delay',
        '0',
      ]
    },
    async isReady({ ports: [port = 0] }) {
      return (await ask(port, 'PING\r\nQUIT\r\n', (said) => said.includes('+OK'))).includes('PONG')
    },
    prepare: joinMembers,
    /** The leader is the master of the slot whose keys are written. */
    async partOf({ ports: [port = 0] }) {
      const said = await ask(port, 'CLUSTER NODES\r\nQUIT\r\n', (text) => text.endsWith('+OK\r\n'))
      return masterOf(said, slotOf(asKey(TAG))) === port ? 'leader' : 'other'
    },
    describe: () => ({ version: versionText(redisVersion()), durability: '', flags: [], client: '' }),
    variants: ([endpoint = '', ...replicas]) => [
      { name: 'cluster', level: 'none', target: { kind: 'redis', endpoint, replicas, wait: 0 } },
    ],
  })

async function joinMembers(members: readonly PeerMember[]): Promise<void> {
  const addresses = members.map(({ ports }) => `${HOST}:${ports[0]}`)
  const create = ['--cluster', 'create', ...addresses, '--cluster-replicas', '1', '--cluster-yes']
  const env = { ...process.env, PATH: serverPath() }
  await promisify(execFile)('redis-cli', create, { env, timeout: 60_000 })
  for (const { ports } of members) await untilFollowed(ports[0])
}

/**
 * Awaits that a node has its master's data, or a replica that has its own: without one, nobody could take its
 * place.
 */
export const untilFollowed = (port: number | undefined) =>
  until('the replicas of Redis Cluster have no data', FOLLOWED_MS, async () =>
    /master_link_status:up|state=online/.test(await redisInfo(port)) ? true : null,
  )

/**
 * The port of a slot's master, from the text of CLUSTER NODES: `id ip:port@bus flags master ping pong epoch
 * state slots...`.
 */
function masterOf(nodes: string, slot: number): number | null {
  for (const line of nodes.split('\n')) {
    const [, address = '', flags = '', , , , , , ...slots] = line.trim().split(' ')
    if (!flags.includes('master') || flags.includes('fail')) continue
    const isOwner = slots.some((range) => {
      const [from = Number.NaN, to = from] = range.split('-').map(Number)
      return slot >= from && slot <= to
    })
    if (isOwner) return Number(/:(\d+)@/.exec(address)?.[1])
  }
  return null
}
