/**
 * Runs real applications that use Redis, each with the simplest example from its README. An application does
 * half of its work, the head of the chain is killed, and the application does the rest. Its results must be
 * the same as with a real Redis server.
 */
import { execFileSync, spawn } from 'node:child_process'
import { copyFileSync, mkdirSync, readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { startStore } from '../../launcher/testing.ts'
import { STORY_TIMEOUT_MS } from '../support/cluster.ts'
import { type RealRedis, startRealRedis } from '../support/redis-wire.ts'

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
  atHalf: () => Promise<unknown>,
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
    const store = await startStore({ replicas: 3 })
    onTestFinished(store.stop)
    // The application uses a member that survives, so that its connection stays open, as with Redis.
    const [, middle] = await store.members()
    const port = Number(new URL(middle?.redisUrl ?? '').port)
    expect(await use(program, file, port, () => store.kill('head'))).toEqual(expected)
  },
  STORY_TIMEOUT_MS,
)
