/** Runs `catenary dev` as a user does. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { chooseDevPorts, DEFAULT_DEV_PORTS } from '../../cli/dev/ports.ts'
import { connect } from '../../client/index.ts'
import { generateSecret } from '../../runtime/security/secret.ts'
import { builtEntry } from '../support/cluster.ts'

const FREE_PORTS = Object.keys(DEFAULT_DEV_PORTS).flatMap((option) => [`--${option}`, '0'])

let directory: string
const children: ChildProcess[] = []

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'catenary-dev-'))
})

afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL')
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
})

/** Starts the command, and waits until it has printed that it is ready, or has ended. */
async function dev(...args: string[]) {
  const child = spawn(process.execPath, [builtEntry(), 'dev', ...FREE_PORTS, ...args], {
    cwd: directory,
    env: { ...process.env, XDG_CONFIG_HOME: directory },
  })
  children.push(child)
  let errors = ''
  child.stderr.on('data', (chunk) => {
    errors += chunk
  })
  const closed = once(child, 'close')
  const said = String(await Promise.race([once(child.stdout, 'data'), closed.then(() => '')]))
  const urlOf = (scheme: string) => new RegExp(`${scheme}://[\\w.:/]+`).exec(said)?.[0] ?? expect.fail(errors)
  const end = async (signal: NodeJS.Signals) => {
    child.kill(signal)
    return { status: (await closed)[0], errors }
  }
  return { said, urlOf, end }
}

async function incrementCount(url: string): Promise<number> {
  const client = await connect(url, { timeoutMs: 60_000 })
  try {
    return await client.increment('count')
  } finally {
    await client.close()
  }
}

test('the printed URLs work, and the data survives kills and changes of the replica count', async () => {
  const first = await dev()
  expect(first.said).toContain('1 replica, data in ./catenary-data')
  expect(await incrementCount(first.urlOf('catenary'))).toBe(1)
  const page = /page +(\S+)/.exec(first.said)?.[1]
  expect(await (await fetch(`${page}`)).text()).toContain('Catenary: your store')
  for (const keys of [first.urlOf('http'), `${page}kv`])
    expect(await (await fetch(`${keys}/count`)).text()).toBe('1')
  expect((await (await dev()).end('SIGINT')).errors).toContain('is in use by process')
  await first.end('SIGKILL')

  const grown = await dev('--replicas', '3')
  expect(grown.said).toContain('a chain of 3 replicas')
  expect(await incrementCount(grown.urlOf('catenary'))).toBe(2)
  await grown.end('SIGKILL')

  const shrunk = await dev('--replicas', '1')
  const redis = new Redis(shrunk.urlOf('redis'))
  expect(await redis.incr('count')).toBe(3)
  redis.disconnect()
  expect((await shrunk.end('SIGINT')).status).toBe(0)
})

test('a first start that was killed before the chain was on a disk is completed by the next start', async () => {
  const data = join(directory, 'catenary-data')
  await (await dev()).end('SIGKILL')
  expect(existsSync(join(data, '.unfinished'))).toBe(false)
  writeFileSync(join(data, '.unfinished'), '')
  rmSync(join(data, 'n1'), { recursive: true })
  expect(await incrementCount((await dev()).urlOf('catenary'))).toBe(1)
})

test('a folder with other files is refused, and left as it is', async () => {
  writeFileSync(join(directory, 'notes.txt'), '')
  const { status, errors } = await (await dev('--data', '.')).end('SIGINT')
  expect(status).toBe(1)
  expect(readdirSync(directory)).toEqual(['notes.txt'])
  expect(errors).toContain('is not empty')
})

test.each([
  ['0.0.0.0', 'Give --secret-file'],
  ['203.0.113.7', 'is not an address of this machine'],
])('--host %s alone is refused', async (host, advice) => {
  expect((await (await dev('--host', host)).end('SIGINT')).errors).toContain(advice)
  expect(readdirSync(directory)).toEqual([])
})

test('with a secret, the keys need a login, and the next start needs the secret', async () => {
  writeFileSync(join(directory, 'dev.secret'), generateSecret(), { mode: 0o600 })
  const store = await dev('--secret-file', 'dev.secret')
  const keys = /@(\S+\/kv)/.exec(store.said)?.[1]
  expect((await fetch(`http://${keys}`)).status).toBe(401)
  const page = /page +(\S+)#secret=/.exec(store.said)?.[1]
  expect((await fetch(`${page}kv`)).status).toBe(403)
  await store.end('SIGINT')
  expect((await (await dev()).end('SIGINT')).errors).toContain('give the --secret-file')
})

test('a port in use is an error if the user chose it, and is replaced if it is the default', async () => {
  const server = createServer((socket) => socket.destroy())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const free = { port: 0, 'redis-port': 0, 'page-port': 0, 'http-port': 0, 'coordinator-port': 0 }
  await expect(chooseDevPorts({ ...free, 'redis-port': port })).rejects.toThrow(
    `--redis-port ${port} is in use`,
  )
  const chosen = await chooseDevPorts({ ...free, 'redis-port': undefined }, { ...free, 'redis-port': port })
  expect(chosen['redis-port']).not.toBe(port)
  server.close()
})
