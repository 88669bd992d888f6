/**
 * Tests processes that others reach only through forwarded ports, as behind NAT, `docker -p` or a tunnel.
 * Such a process *binds* one address, and *advertises* another. The helpers name a node by its directory.
 */
import { once } from 'node:events'
import { createServer, connect as dial, type Socket } from 'node:net'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { NODE_PORT_OPTION_NAMES } from '../../server/node/node-directory.ts'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { untilHealthy } from '../support/node-checks.ts'
import {
  addressOf,
  caOf,
  clientOf,
  command,
  directory,
  found,
  init,
  node,
  passwordOf,
  REDUNDANT,
  Run,
  refused,
  root,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

const BIND_HOST = '127.0.2.1'
/** The id that the cluster gives its first node. */
const ID_OF_A = 'n1'

/**
 * Forwards `advertised` ports of `host` to `bound` ports of `BIND_HOST`. `pairs` lists them for
 * `--bind-ports`. A port that the caller adds to `silent` forwards no new connection.
 */
async function forwardPorts(host: string, count: number) {
  const free = await findFreePorts(2 * count)
  const [advertised, bound] = [free.slice(0, count), free.slice(count)]
  const silent = new Set<number>()
  for (const [i, port] of advertised.entries()) {
    const server = createServer((outer: Socket) => {
      outer.on('error', () => {})
      if (silent.has(port)) return
      const inner = dial(bound[i] ?? 0, BIND_HOST).on('error', () => {})
      outer.on('close', () => inner.destroy()).pipe(inner)
      inner.on('close', () => outer.destroySoon()).pipe(outer)
    })
    await once(server.listen(port, host), 'listening')
    onTestFinished(() => void server.close())
  }
  return { advertised, bound, silent, pairs: advertised.map((port, i) => `${port}:${bound[i]}`) }
}

/** Forwards all ports of a node, and returns them with the options that make the node use them. */
async function forwardNodePorts(host: string) {
  const ports = await forwardPorts(host, NODE_PORT_OPTION_NAMES.length)
  const named = Object.fromEntries(NODE_PORT_OPTION_NAMES.map((name, i) => [name, ports.advertised[i] ?? 0]))
  return { ...ports, options: { host, ...named, bind: BIND_HOST, 'bind-ports': ports.pairs.join(',') } }
}

test('nodes behind forwarded ports form a cluster, and an error names the advertised address', async () => {
  // The nodes a and b are behind forwarders, and c is reached directly.
  const forwarderOfA = await forwardNodePorts('127.0.1.1')
  const forwarderOfB = await forwardNodePorts('127.0.1.2')

  // A node refuses to advertise another machine's address, or one that nothing forwards to it. It also
  // refuses `--bind-ports` for a port that it does not advertise.
  await refused(init('a', { host: '192.0.2.1' }), 'add --bind 0.0.0.0')
  await refused(init('a', { host: '127.0.1.9', bind: BIND_HOST }), 'cannot reach itself at 127.0.1.9:')
  const withUnknownPort = { ...forwarderOfA.options, 'bind-ports': '1:2' }
  await refused(init('a', withUnknownPort), '1 is not one of the advertised ports')

  const a = await found('a', forwarderOfA.options)
  const token = await tokenOf('a')
  await node('b', { ...forwarderOfB.options, join: token }).says('is ready')
  await node('c', { join: token }).says(REDUNDANT)

  // Clients and commands work, and never see the bound address.
  await (await clientOf(['b'])).put('key', 'value')
  const redis = new Redis(directory('b').state.ports['redis-port'], forwarderOfB.options.host, {
    username: 'admin',
    password: passwordOf('admin'),
    tls: caOf('b'),
  })
  expect(await redis.set('other', 'value')).toBe('OK')
  redis.disconnect()
  await untilHealthy('a')
  expect(await command(`backup ${join(root, 'backup')}`, ['a'])).toMatchObject({ status: 0 })
  for (const words of ['health --json', 'status --json', 'coordinator list'])
    expect((await command(words, ['a'])).output).not.toContain(BIND_HOST)

  // Node a is the head, and its native port goes silent. A write through c fails, and names a's address.
  forwarderOfA.silent.add(directory('a').state.ports.port)
  expect((await command('put key value --timeout 5s', ['c'])).output).toContain(
    `${ID_OF_A} (advertised at ${addressOf('a')})`,
  )

  // The other nodes go on without the head.
  await a.end('SIGKILL')
  expect((await (await clientOf(['b'])).get('key'))?.text()).toBe('value')
})

test('a separate coordinator and server advertise forwarded ports, also in CLUSTER SLOTS', async () => {
  const host = '127.0.1.1'
  const { advertised, pairs } = await forwardPorts(host, 4)
  const [peerPort, clientPort, port, redisPort = 0] = advertised
  const coordinatorPairs = pairs.slice(0, 2)
  const serverPairs = pairs.slice(2)
  const common = (name: string) => [`--id=${name}`, `--data=${join(root, name)}`, '--http-port=0']

  // Binding to all addresses without a secret is refused.
  await new Run(['server', ...common('n1'), '--bind=0.0.0.0']).says('--bind 0.0.0.0: anyone who can reach')

  new Run([
    'coordinator',
    ...common('coordinator-1'),
    `--members=coordinator-1=${host}:${peerPort}:${clientPort}`,
    '--replicas=1',
    `--bind=${BIND_HOST}`,
    `--bind-ports=${coordinatorPairs}`,
  ])
  await new Run([
    'server',
    ...common('n1'),
    `--coordinator=${host}:${clientPort}`,
    `--host=${host}`,
    `--port=${port}`,
    `--redis-port=${redisPort}`,
    `--bind=${BIND_HOST}`,
    `--bind-ports=${serverPairs}`,
  ]).says('registered')

  expect(await new Run(['put', 'key', 'value', `--url=catenary://${host}:${port}`]).status).toBe(0)
  const redis = new Redis(redisPort, host)
  onTestFinished(() => redis.disconnect())
  // Each range of slots is a list: its first slot, its last slot, and its master's host, port and more.
  const [range] = await redis.cluster('SLOTS')
  const master = range?.[2]
  expect(master?.slice(0, 2)).toEqual([host, redisPort])
})
