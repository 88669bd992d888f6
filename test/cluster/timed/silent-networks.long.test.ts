/** Three nodes in network namespaces, on a network that drops packets silently. This needs root. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { readTrimmedFile } from '../../../server/node/node-directory.ts'
import { joinTokenIn } from '../../support/join-token.ts'
import { namesIn, startNameServer } from '../../support/name-server.ts'
import {
  caOf,
  clientOf,
  directory,
  init,
  node,
  REDUNDANT,
  type Run,
  root,
  useNodes,
} from '../../support/nodes.ts'
import { NamespaceNetwork } from '../../torture/network.ts'

useNodes()

/** The nodes join in this order, so `a` is the head, `b` the middle and `c` the tail. */
const NODES = ['a', 'b', 'c']
const RECOVERY_TIMEOUT = { timeout: 60_000 }

async function openNetwork(): Promise<NamespaceNetwork> {
  const network = await NamespaceNetwork.open(NODES)
  onTestFinished(() => network.close())
  return network
}

/** Starts the nodes, each with the command prefix that `launcher` returns. */
async function startNodes(hostOf: (name: string) => string, launcher: (name: string) => string) {
  const runs = new Map<string, Run>()
  let token = ''
  for (const name of NODES) {
    const options = { host: hostOf(name) }
    // A shell runs this before it runs its arguments, so the prefix comes before the node's command.
    const setup = `set -- ${launcher(name)} "$@"`
    if (name === 'a') {
      const founding = init(name, options, setup)
      expect(await founding.status).toBe(0)
      token = joinTokenIn(founding.output)
    }
    runs.set(name, node(name, name === 'a' ? options : { join: token, ...options }, setup))
    await runs.get(name)?.says(name === 'c' ? REDUNDANT : 'is ready')
  }
  return runs
}

const startIn = (network: NamespaceNetwork) =>
  startNodes(
    (name) => network.site(name).host,
    (name) => network.site(name).launcher.join(' '),
  )

/** @param servername - the name in the node's certificate, if it was not started with its address. */
function redisAt(network: NamespaceNetwork, name: string, servername?: string): Redis {
  const redis = new Redis({
    host: network.site(name).host,
    port: directory(name).state.ports['redis-port'],
    username: 'admin',
    password: readTrimmedFile(directory('a').passwordFile('admin')) ?? '',
    tls: { ...caOf('a'), servername },
    maxRetriesPerRequest: null,
  })
  redis.on('error', () => {})
  onTestFinished(() => redis.disconnect())
  return redis
}

/** Fetches a health probe of a node, and returns its status and text, such as `200 ok`. */
async function fetchProbe(network: NamespaceNetwork, name: string, path: string): Promise<string> {
  const reply = await fetch(
    `http://${network.site(name).host}:${directory(name).state.ports['http-port']}${path}`,
  )
  return `${reply.status} ${await reply.text()}`.trim()
}

test.for([
  { position: 'head', isolated: 'a' },
  { position: 'tail', isolated: 'c' },
] as const)(
  'a $position that is cut off fails its pending requests, disconnects a Redis writer, and recovers',
  async ({ isolated }) => {
    const network = await openNetwork()
    await startIn(network)
    const others = NODES.filter((name) => name !== isolated)
    const [writer, reader] = [redisAt(network, isolated), redisAt(network, isolated)]
    const native = await clientOf([isolated])
    await native.put('kept', 'v')
    await Promise.all([writer.incr('n'), reader.ping()])

    // Cut the node off, with the clients on its side. The network calls this test's process `clients`.
    // Each cut drops packets in one direction, and returns the function that heals it.
    const nodeHeals = []
    const clientHeals = []
    for (const other of others)
      clientHeals.push(await network.cut('clients', other), await network.cut(other, 'clients'))
    for (const other of others)
      nodeHeals.push(await network.cut(isolated, other), await network.cut(other, isolated))

    const closed = once(writer, 'close')
    const readUntilError = async () => {
      for (let i = 0; i < 100_000; i++) await reader.get('kept') // reads succeed until the lease ends
    }
    await Promise.all([
      // The errors name the server by its id, such as n1.
      expect(writer.incr('n')).rejects.toThrow(/^UNCERTAIN n\d is cut off: it reaches neither/),
      expect(readUntilError()).rejects.toThrow(/^TRYAGAIN n\d is cut off/),
    ])
    await closed

    // The node is alive but not ready, and answers only eventual reads.
    for (const path of ['/readyz', '/syncedz'])
      expect(await fetchProbe(network, isolated, path)).toMatch(/^503 .*cut off/)
    expect(await fetchProbe(network, isolated, '/healthz')).toBe('200 ok')
    expect(await native.get('kept', { consistency: 'eventual' })).not.toBeNull()
    // The code depends on whether the last attempt was refused, unanswered or sent to an unreachable server.
    await expect(native.get('kept', { timeoutMs: 5000 })).rejects.toMatchObject({
      code: expect.stringMatching(/^(NOT_SERVING|TIMEOUT|CONNECTION_LOST)$/),
    })

    // The clients reach the other nodes again, which have gone on serving.
    for (const heal of clientHeals) await heal()
    expect(await fetchProbe(network, 'b', '/readyz')).toBe('200 ok')
    expect(await redisAt(network, 'b').set('other', 'v')).toBe('OK')
    expect(await native.put('native', 'v')).toMatchObject({ applied: true })

    // The node reaches the others again.
    for (const heal of nodeHeals) await heal()
    await expect.poll(() => fetchProbe(network, isolated, '/syncedz'), RECOVERY_TIMEOUT).toBe('200 ok')
    // The writer has reconnected by itself. The counter was 1, and the uncertain increment may count.
    expect(['1', '2']).toContain(await writer.get('n'))
  },
)

test('clients and nodes dial again after a firewall has forgotten all connections', async () => {
  const network = await openNetwork()
  await startIn(network)
  const client = await clientOf(NODES)
  await client.increment('n')
  await network.forgetConnections()
  await client.increment('n')
  for (const name of NODES)
    await expect.poll(() => fetchProbe(network, name, '/syncedz'), RECOVERY_TIMEOUT).toBe('200 ok')
  expect(await redisAt(network, 'c').incr('n')).toBe(3)
})

test('writes go on although a node has died and DNS lookups of its name hang', async () => {
  const network = await openNetwork()
  const addresses = new Map(NODES.map((name) => [name, network.site(name).host]))
  const nameServerHost = network.site('clients').host
  const nameServer = await startNameServer(nameServerHost, namesIn(addresses))
  onTestFinished(() => void nameServer.close())
  // Each node gets this resolv.conf, in its own mount namespace. An unanswered lookup takes 5 times 30 s.
  const file = join(root, 'resolv.conf')
  writeFileSync(file, `nameserver ${nameServerHost}\noptions timeout:30 attempts:5\n`)
  const withResolvConf = `unshare -m sh -c 'mount --bind ${file} /etc/resolv.conf && exec "$@"' sh`
  const runs = await startNodes(
    (name) => `${name}.test`,
    (name) => `${network.site(name).launcher.join(' ')} ${withResolvConf}`,
  )

  // From now on, the name server does not answer lookups of `a.test`.
  addresses.delete('a')
  await runs.get('a')?.end('SIGKILL')
  // The survivors must also find each other anew, while they keep looking up the dead name.
  await network.forgetConnections()
  for (const name of ['b', 'c']) {
    const redis = redisAt(network, name, `${name}.test`)
    await expect.poll(() => redis.set(name, 'v').catch(String), RECOVERY_TIMEOUT).toBe('OK')
  }
})
