/** Processes that others reach only through forwarded ports, as behind NAT, `docker -p` or a tunnel. */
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

/** Forwards free ports of `host` to `BIND_HOST`. A port in the returned set `silent` forwards nothing. */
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
async function forwardedNode(host: string) {
  const ports = await forwardPorts(host, NODE_PORT_OPTION_NAMES.length)
  const named = Object.fromEntries(NODE_PORT_OPTION_NAMES.map((name, i) => [name, ports.advertised[i] ?? 0]))
  return { ...ports, options: { host, ...named, bind: BIND_HOST, 'bind-ports': ports.pairs.join(',') } }
}

test('nodes behind forwarded ports form a cluster, and an error names the advertised address', async () => {
  const [a, b] = [await forwardedNode('127.0.1.1'), await forwardedNode('127.0.1.2')]

  // A node refuses to advertise an address that does not lead to it.
  await refused(init('a', { host: '192.0.2.1' }), 'add --bind 0.0.0.0')
  await refused(init('a', { host: '127.0.1.9', bind: BIND_HOST }), 'cannot reach itself at 127.0.1.9:')
  await refused(init('a', { ...a.options, 'bind-ports': '1:2' }), '1 is not one of the advertised ports')

  const first = await found('a', a.options)
  const token = await tokenOf('a')
  await node('b', { ...b.options, join: token }).says('is ready')
  await node('c', { join: token }).says(REDUNDANT)

  // Clients and commands work, and never see the bound address.
  await (await clientOf(['b'])).put('key', 'value')
  const redis = new Redis(directory('b').state.ports['redis-port'], '127.0.1.2', {
    username: 'admin',
    password: passwordOf('admin'),
  })
  expect(await redis.set('other', 'value')).toBe('OK')
  redis.disconnect()
  await untilHealthy('a')
  expect(await command(`backup ${join(root, 'backup')}`, ['a'])).toMatchObject({ status: 0 })
  for (const words of ['health --json', 'status --json', 'coordinator list'])
    expect((await command(words, ['a'])).output).not.toContain(BIND_HOST)

  // The head's forwarder goes silent. The error of a client at another node names the head's address.
  a.silent.add(directory('a').state.ports.port)
  expect((await command('put key value --timeout 5s', ['c'])).output).toContain(
    `n1 (advertised at ${addressOf('a')})`,
  )

  // The other nodes go on without the head.
  await first.end('SIGKILL')
  expect((await (await clientOf(['b'])).get('key'))?.text()).toBe('value')
})

test('a separate coordinator and server advertise forwarded ports, also to clients of Redis Cluster', async () => {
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
  const [range] = await redis.cluster('SLOTS')
  const master = range?.[2] // after the first and the last slot
  expect(master?.slice(0, 2)).toEqual([host, redisPort])
})
