/**
 * Runs real applications that use Redis, each with the simplest example from its README, on three nodes. The
 * HAProxy of docs/using/REDIS.md spreads the connections of an application over the nodes. Each application
 * does half of its work, a fault hits the node of its first connection, and it does the rest. Its results
 * must be the same as with a real Redis server.
 */
import { execFileSync, spawn } from 'node:child_process'
import { copyFileSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { STORY_TIMEOUT_MS } from '../support/cluster.ts'
import { root, useNodes } from '../support/nodes.ts'
import { type RealRedis, RedisWire, startRealRedis } from '../support/redis-wire.ts'
import { NODE_NAMES, ThreeNodes } from '../support/three-nodes.ts'

/**
 * The applications stay installed in this folder, because installing them takes longer than all the tests.
 */
const FOLDER = join(tmpdir(), 'catenary-test-apps')

const APPLICATIONS = [
  ['node', 'limiters.mjs'],
  ['node', 'locks.mjs'],
  ['node', 'caches.mjs'],
  ['node', 'socket-io.mjs'],
  ['node', 'hocuspocus.mjs'],
  ['/usr/bin/python3', 'python_apps.py'],
  ['/usr/bin/python3', 'django_cacheops.py'],
  ['php', 'sessions.php'],
  ['php', 'symfony.php'],
] as const
const PASSWORD = 'secret'
const POLL_OPTIONS = { timeout: 60_000, interval: 100 }

let realRedis: RealRedis

useNodes()

beforeAll(async () => {
  mkdirSync(FOLDER, { recursive: true })
  for (const file of readdirSync(import.meta.dirname))
    copyFileSync(join(import.meta.dirname, file), join(FOLDER, file))
  execFileSync('npm', ['install', '--no-audit', '--no-fund', '--ignore-scripts'], {
    cwd: FOLDER,
    stdio: 'ignore',
  })
  realRedis = await startRealRedis({ cluster: false })
}, STORY_TIMEOUT_MS)

afterAll(() => realRedis?.stop())

/**
 * Runs the first half of an application. The application then prints `half`, and waits for a line of input.
 * At its end, it prints its results as JSON.
 *
 * @returns a function that runs the rest, and returns the results.
 */
async function runFirstHalf(command: string, file: string, port: number): Promise<() => Promise<unknown>> {
  const app = spawn(command, [file], { cwd: FOLDER, env: { ...process.env, REDIS_PORT: String(port) } })
  onTestFinished(() => void app.kill('SIGKILL'))
  let errorOutput = ''
  app.stderr.on('data', (chunk: Buffer) => {
    errorOutput += chunk
  })
  const lines = createInterface(app.stdout)[Symbol.asyncIterator]()
  expect((await lines.next()).value, `${file}: ${errorOutput}`).toBe('half')
  return async () => {
    app.stdin.write('go on\n')
    const { value } = await lines.next()
    expect(value, `${file}: ${errorOutput}`).toMatch(/^[[{]/)
    return JSON.parse(value ?? '')
  }
}

/** Runs all applications. @returns their results, keyed by file name. */
async function runApplications(
  port: number,
  hooks: { beforeEachStart?(): Promise<unknown>; atHalf?(): Promise<unknown> } = {},
) {
  const halfDone = []
  for (const [command, file] of APPLICATIONS) {
    await hooks.beforeEachStart?.()
    halfDone.push({ file, runSecondHalf: await runFirstHalf(command, file, port) })
  }
  await hooks.atHalf?.()
  const results: Record<string, unknown> = {}
  for (const { file, runSecondHalf } of halfDone) results[file] = await runSecondHalf()
  return results
}

/** Starts HAProxy with the configuration of docs/using/REDIS.md, on a free port. @returns that port. */
async function startBalancer(nodes: ThreeNodes): Promise<number> {
  const [port = 0] = await findFreePorts(1)
  const file = join(root, 'a', 'haproxy.cfg')
  writeFileSync(file, nodes.example('**HAProxy**', 'a').replace('127.0.0.1:6379', `127.0.0.1:${port}`))
  const balancer = spawn('/usr/sbin/haproxy', ['-db', '-f', file], { stdio: 'ignore' })
  onTestFinished(() => void balancer.kill('SIGKILL'))
  return port
}

/** Opens a connection through the balancer, and checks that it can write. @returns it and its node. */
async function connectViaBalancer(nodes: ThreeNodes, port: number) {
  const wire = await RedisWire.open(port)
  onTestFinished(() => wire.close())
  await wire.ask('AUTH', PASSWORD)
  expect(await wire.ask('DEL', 'none')).toBe(':0\r\n')
  const clientInfo = await wire.ask('CLIENT', 'INFO')
  // The field `laddr` is the address of the node's own end of the connection.
  return { wire, node: nodes.namedIn(clientInfo.replace(/.* laddr=/s, '')) }
}

/** Connects until the balancer picks this node. The next connection then goes to the node after it. */
function connectUntilAt(nodes: ThreeNodes, port: number, name: string): Promise<RedisWire> {
  return vi.waitFor(
    async () => {
      const { wire, node } = await connectViaBalancer(nodes, port)
      expect(node).toBe(name)
      return wire
    },
    { ...POLL_OPTIONS, interval: 1 },
  )
}

/** Waits until all three servers of socket-io.mjs have subscribed again, as seen from this node. */
async function untilResubscribed(nodes: ThreeNodes, name: string): Promise<void> {
  const subscribers = async () => (await nodes.connect(name)).ask('PUBSUB', 'NUMSUB', 'socket.io-request#/#')
  await expect.poll(subscribers, POLL_OPTIONS).toContain(':3\r\n')
}

/**
 * Waits until three new connections can all write. The balancer picks the nodes in turn, so one of the three
 * fails for as long as it still uses the failed node.
 */
async function untilBalancerSkipsFailedNode(nodes: ThreeNodes, port: number): Promise<void> {
  await vi.waitFor(() => Promise.all(NODE_NAMES.map(() => connectViaBalancer(nodes, port))), POLL_OPTIONS)
}

async function resultsWithRealRedis() {
  const redis = await RedisWire.open(realRedis.port)
  await redis.ask('CONFIG', 'SET', 'requirepass', PASSWORD)
  redis.close()
  return runApplications(realRedis.port)
}

/** The balancer picks the nodes in the order `previous`, `victim`, `next`. */
const ROUNDS = [
  { fault: 'kill', previous: 'c', victim: 'a', next: 'b' },
  { fault: 'freeze', previous: 'a', victim: 'b', next: 'c' },
  { fault: 'cut', previous: 'b', victim: 'c', next: 'a' },
] as const

test(
  'applications behave as with Redis, although their own node is killed, frozen or cut off',
  async () => {
    const expected = await resultsWithRealRedis()
    const nodes = await ThreeNodes.start()
    await nodes.addUser('default', PASSWORD, ['admin:'])
    const port = await startBalancer(nodes)

    for (const { fault, previous, victim, next } of ROUNDS) {
      const victimConnection = await connectUntilAt(nodes, port, victim)
      // Wait until the balancer uses the next node too. An earlier fault may have taken it out of use.
      await connectUntilAt(nodes, port, next)
      expect(await victimConnection.ask('FLUSHALL')).toBe('+OK\r\n')

      let heal = async () => {}
      const results = await runApplications(port, {
        // The next connection, which is the application's first, then goes to the victim.
        beforeEachStart: () => connectUntilAt(nodes, port, previous),
        async atHalf() {
          heal = await nodes.hit(victim, fault)
          await victimConnection.untilClosed()
          await nodes.untilServing([next, previous])
          await untilResubscribed(nodes, next)
          await untilBalancerSkipsFailedNode(nodes, port)
        },
      })

      expect(results, fault).toEqual(expected)
      await heal()
    }
  },
  2 * STORY_TIMEOUT_MS,
)
