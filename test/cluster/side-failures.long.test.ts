/** A node keeps serving if its log cannot be written, or if clients try to use up its file descriptors. */

import { execFileSync, spawnSync } from 'node:child_process'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { encodeConnectRequest } from '../../protocol/zookeeper/packets.ts'
import { readTrimmedFile } from '../../server/node/node-directory.ts'
import { buildBasicAuthHeader } from '../../transport/basic-authorization.ts'
import { httpGet } from '../../transport/http-get.ts'
import {
  addressOf,
  caOf,
  clientOf,
  closeAfterTest,
  command,
  directory,
  httpPage,
  init,
  node,
  passwordOf,
  Run,
  root,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

const isLinux = process.platform === 'linux'

async function droppedLines(): Promise<number> {
  const page = await httpPage('a', 'http-port', '/metrics')
  return Number(/^catenary_log_lines_dropped_total (\d+)/m.exec(page)?.[1])
}

// The second column is a shell command that runs before the node, where `:` does nothing. The test always
// closes the node's pipes. That matters only in the first row, because the second redirects the output.
test.runIf(isLinux).each([
  ['the reader of its log is gone', ':'],
  ['the disk of its log is full', 'exec > /dev/full 2>&1'],
])('a node serves, counts its dropped log lines and stops cleanly if %s', async (_, setup) => {
  await init('a').status
  const a = node('a', { 'log-level': 'info' }, setup)
  for (const stream of [a.child.stdout, a.child.stderr]) stream?.destroy()
  await expect.poll(droppedLines).toBeGreaterThan(0)
  await (await clientOf(['a'])).put('key', 'value')
  expect(await a.end('SIGTERM')).toBe(0)
})

test('output for a reader that is stuck is dropped, and does not keep the process alive', () => {
  const pipe = join(root, 'pipe')
  execFileSync('mkfifo', [pipe])
  const script = `
    const output = await import('${join(import.meta.dirname, '../../dist/runtime/server-output.js')}')
    for (let i = 0; i < 5000; i++) output.serverOutput().stdout.write('x'.repeat(999) + '\\n')
    console.error(output.droppedLineCount())
    output.exitDespiteWaitingOutput()`
  // `1<>` opens the pipe for reading, too. So it has a reader, which never reads.
  const args = ['-c', `exec "$@" 1<> ${pipe}`, 'sh', process.execPath, '--input-type=module', '-e', script]
  const { status, stderr } = spawnSync('sh', args, { encoding: 'utf8', timeout: 60_000 })
  expect(status).toBe(0)
  // The script has printed how many of its 5,000 lines of 1 kB were dropped. About 1 MB may wait in buffers.
  expect(Number(stderr)).toBeGreaterThan(3000)
})

test.runIf(isLinux)('a user gets most of the event streams, and health names their limit', async () => {
  await init('a').status
  const a = node('a', {}, 'ulimit -n 640') // 40 streams
  await a.says('is ready')
  const authorization = buildBasicAuthHeader({ user: 'app', password: passwordOf('app') })
  const request = { host: '127.0.0.1', port: directory('a').state.ports['http-port'], path: '/changes' }
  const openStream = () =>
    new Promise((resolve) => {
      const sent = httpGet({ ...request, authorization, tls: caOf('a') }, (response) =>
        resolve(response.statusCode),
      )
      closeAfterTest({ close: async () => void sent.on('error', () => {}).destroy() })
    })
  for (let i = 0; i < 36; i++) expect(await openStream()).toBe(200)
  expect(await openStream()).toBe(429)
  await a.says('the limit on event streams is reached')
  expect((await command('health', ['a'])).output).toMatch(/n1 .* event streams once .* for the user app/)
})

const DESCRIPTORS_MAX = 256
const CONNECTIONS_PER_PORT = 300

/** Opens more idle connections at each port than the node has descriptors. Those at the Redis port log in. */
async function floodPorts(names = Object.keys(directory('a').state.ports)) {
  expect(await command('settings --plain-redis on', ['a'])).toMatchObject({ status: 0 })
  const login = `AUTH admin ${readTrimmedFile(directory('a').passwordFile('admin'))}\r\n`
  const sockets: Socket[] = []
  let replies = ''
  for (const [name, port] of Object.entries(directory('a').state.ports))
    for (let i = 0; i < CONNECTIONS_PER_PORT && names.includes(name); i++) {
      const socket = connect(port, '127.0.0.1').on('error', () => {})
      socket.on('data', (chunk) => {
        replies += chunk
      })
      sockets.push(socket)
      await new Promise((resolve) => socket.once('connect', resolve).once('close', resolve))
      if (name === 'redis-port') socket.write(login)
    }
  return { sockets, getReplies: () => replies }
}

test.runIf(isLinux)(
  'idle connections at every port leave descriptors for files and for a new node',
  async () => {
    await init('a').status
    const a = node('a', {}, `ulimit -n ${DESCRIPTORS_MAX}`)
    await a.says('is ready')
    const client = await clientOf(['a'])
    await client.put('key', 'value')

    const { sockets, getReplies } = await floodPorts()
    try {
      await expect.poll(getReplies).toContain('max number of clients reached')
      // These 80 MiB fill a segment of the chain's log (64 MiB), so the server has to open another file.
      for (let i = 0; i < 80; i++) await client.put('large', Buffer.alloc(2 ** 20))
      // A second node can still join and copy the data, and a new client can still read.
      await node('b', { join: await tokenOf('a') }).says('2 of 3 copies')
      expect((await command('get key', ['a'])).output).toBe('value')
      expect(a.output).not.toContain('EMFILE')
    } finally {
      for (const socket of sockets) socket.destroy()
    }
  },
)

test.runIf(isLinux)(
  'an admin runs health and top at a node whose clients have used up its descriptors',
  async () => {
    await init('a').status
    const a = node('a', {}, `ulimit -n ${DESCRIPTORS_MAX}`)
    await a.says('is ready')
    const { sockets } = await floodPorts(['redis-port'])
    const url = `catenarys://admin:${passwordOf('admin')}@${addressOf('a')}`
    try {
      await a.says('the limit on open files for clients is reached')
      // Applications that log in as an admin take their half of the 8 reserved connections.
      for (let i = 0; i < 4; i++) await clientOf(['a'])
      const health = new Run(['health'], `export CATENARY_URL=${url}`)
      expect(await health.status).toBe(1)
      expect(health.output).toContain('n1 has reached its limit on open files for clients')
      const top = new Run(['top'], `export CATENARY_URL=${url}`)
      expect(await top.status, top.output).toBe(0)
    } finally {
      for (const socket of sockets) socket.destroy()
    }
  },
)

test.runIf(isLinux)(
  'ZooKeeper connections of one address follow the open files, and health names that limit',
  async () => {
    const connectionsMax = 80
    await init('a').status
    const a = node('a', {}, `ulimit -n ${16 * connectionsMax}`)
    await a.says('is ready')
    await command('settings --zookeeper-apps plain', ['a'])
    const session = { sessionId: 0n, password: new Uint8Array(16), timeoutMs: 40_000 }
    const request = encodeConnectRequest({ protocolVersion: 0, lastZxidSeen: 0, readOnly: null, ...session })
    const sockets: Socket[] = []
    const getsSession = () =>
      new Promise<boolean>((resolve) => {
        const socket = connect(directory('a').state.ports['coordinator-port'], '127.0.0.1').on(
          'error',
          () => {},
        )
        sockets.push(socket)
        socket
          .once('data', () => resolve(true))
          .once('close', () => resolve(false))
          .write(request)
      })
    try {
      for (let i = 0; i < connectionsMax; i++) await expect.poll(getsSession).toBe(true)
      expect(await getsSession()).toBe(false)
      await a.says('the limit on ZooKeeper connections')
      const { output } = await command('health', ['a'])
      expect(output).toContain('coordinator n1 has reached its limit on ZooKeeper connections')
      expect(output).not.toContain('does not answer')
    } finally {
      for (const socket of sockets) socket.destroy()
    }
  },
)
