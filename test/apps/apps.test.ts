/**
 * Runs real applications that use Redis, each with the simplest example from its README. An application does
 * half of its work, the head of the chain is killed, and the application does the rest. Its results must be
 * the same as with a real Redis server.
 */
import { execFileSync, spawn } from 'node:child_process'
import { copyFileSync, mkdirSync, readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { STORY_TIMEOUT_MS, startTestCluster } from '../support/cluster.ts'
import { type RealRedis, RedisWire, startRealRedis } from '../support/redis-wire.ts'

/**
 * The applications stay installed in this folder, because installing them takes longer than all the tests.
 */
const FOLDER = join(tmpdir(), 'catenary-test-apps')

let real: RealRedis

beforeAll(async () => {
  mkdirSync(FOLDER, { recursive: true })
  for (const file of readdirSync(import.meta.dirname))
    copyFileSync(join(import.meta.dirname, file), join(FOLDER, file))
  execFileSync('npm', ['install', '--no-audit', '--no-fund', '--ignore-scripts'], {
    cwd: FOLDER,
    stdio: 'ignore',
  })
  real = await startRealRedis({ cluster: false })
}, STORY_TIMEOUT_MS)

afterAll(() => real?.stop())

/** Runs an application. @returns the results that it reported. */
async function use(
  program: string,
  file: string,
  port: number,
  atHalf: () => Promise<void>,
): Promise<unknown> {
  const env = { ...process.env, REDIS_PORT: String(port) }
  const app = spawn(program, [file], { cwd: FOLDER, env, stdio: ['pipe', 'pipe', 'pipe'] })
  let [said, complained] = ['', '']
  app.stderr.on('data', (chunk: Buffer) => {
    complained += chunk
  })
  const ended = new Promise((resolve) => app.once('exit', resolve).once('error', resolve))
  for await (const chunk of app.stdout) {
    const isHalf = !said.includes('half\n')
    said += chunk
    if (!isHalf || !said.includes('half\n')) continue
    await atHalf()
    app.stdin.write('go on\n')
  }
  expect(await ended, `${said}\n${complained}`).toBe(0)
  return JSON.parse(said.trim().split('\n').at(-1) ?? '')
}

test.each([
  ['node', 'limiters.mjs'],
  ['node', 'locks.mjs'],
  ['node', 'caches.mjs'],
  ['/usr/bin/python3', 'python_apps.py'],
  ['/usr/bin/python3', 'django_cacheops.py'],
  ['php', 'sessions.php'],
  ['php', 'symfony.php'],
])(
  '%s %s: the same as with Redis, although the head is killed',
  async (program, file) => {
    const expected = await use(program, file, real.port, async () => {})
    const testing = await startTestCluster({ redis: 'proxy', coordinators: 1, sessionTimeoutMs: 1000 })
    let failed = true
    try {
      const [head = '', other = ''] = ((await testing.cluster.chain())?.members ?? []).map(
        ({ server }) => server,
      )
      const port = testing.cluster.redisPort(other)
      const wire = await vi.waitFor(() => RedisWire.open(port), { timeout: 60_000, interval: 50 })
      await vi.waitFor(async () => expect(await wire.ask('PING')).toBe('+PONG\r\n'))
      wire.close()
      const seen = await use(program, file, port, () => testing.cluster.process(head).kill())
      expect(seen).toEqual(expected)
      failed = false
    } finally {
      await testing.close({ failed })
    }
  },
  STORY_TIMEOUT_MS,
)
