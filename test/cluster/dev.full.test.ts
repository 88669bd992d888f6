/** Runs `catenary dev` as a user does. The last two tests call the function that chooses its ports. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest'
import { chooseDevPorts, DEFAULT_DEV_PORTS } from '../../cli/dev/ports.ts'
import { connect } from '../../client/index.ts'
import { generateSecret } from '../../runtime/security/secret.ts'
import { builtEntry } from '../support/cluster.ts'

const FREE_PORT_FLAGS = Object.keys(DEFAULT_DEV_PORTS).flatMap((option) => [`--${option}`, '0'])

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
async function startDev(...args: string[]) {
  const child = spawn(process.execPath, [builtEntry(), 'dev', ...FREE_PORT_FLAGS, ...args], {
    cwd: directory,
    env: { ...process.env, XDG_CONFIG_HOME: directory },
  })
  children.push(child)
  let errors = ''
  child.stderr.on('data', (chunk) => {
    errors += chunk
  })
  const closed = once(child, 'close')
  const output = String(await Promise.race([once(child.stdout, 'data'), closed.then(() => '')]))
  // Returns the first printed URL with this scheme.
  const urlOf = (scheme: string) =>
    new RegExp(`${scheme}://[\\w.:/]+`).exec(output)?.[0] ?? expect.fail(errors)
  const end = async (signal: NodeJS.Signals) => {
    child.kill(signal)
    return { status: (await closed)[0], errors }
  }
  return { output, urlOf, end }
}

/** Runs the command, which must refuse to start. Returns what it has printed to standard error. */
async function refusalOf(...args: string[]): Promise<string> {
  // The signal only matters if the command has started after all.
  const { status, errors } = await (await startDev(...args)).end('SIGINT')
  expect(status, errors).toBeGreaterThan(0)
  return errors
}

/** Increments the key `count`, and returns its new value. */
async function incrementCount(url: string): Promise<number> {
  const client = await connect(url, { timeoutMs: 60_000 })
  try {
    return await client.increment('count')
  } finally {
    await client.close()
  }
}

test('the printed URLs work, and the data survives kills and changes of the replica count', async () => {
  // The first start prints working URLs for the client, the page and HTTP.
  const first = await startDev()
  expect(first.output).toContain('1 replica, data in ./catenary-data')
  expect(await incrementCount(first.urlOf('catenary'))).toBe(1)
  const page = /page +(\S+)/.exec(first.output)?.[1]
  expect(await (await fetch(`${page}`)).text()).toContain('Catenary: your store')
  for (const keysUrl of [first.urlOf('http'), `${page}kv`])
    expect(await (await fetch(`${keysUrl}/count`)).text()).toBe('1')

  // A second process cannot use the same directory.
  expect(await refusalOf()).toContain('is in use by process')
  await first.end('SIGKILL')

  // The counter goes on with more replicas.
  const grown = await startDev('--replicas', '3')
  expect(grown.output).toContain('a chain of 3 replicas')
  expect(await incrementCount(grown.urlOf('catenary'))).toBe(2)
  await grown.end('SIGKILL')

  // It also goes on with fewer replicas, and through the printed URL for Redis.
  const shrunk = await startDev('--replicas', '1')
  const redis = new Redis(shrunk.urlOf('redis'))
  expect(await redis.incr('count')).toBe(3)
  redis.disconnect()
  expect((await shrunk.end('SIGINT')).status).toBe(0)
})

test('the next start completes a first start that was killed before the chain was on disk', async () => {
  const data = join(directory, 'catenary-data')
  await (await startDev()).end('SIGKILL')
  expect(existsSync(join(data, '.unfinished'))).toBe(false)

  // Recreate what an earlier kill would have left: no directory of the server, and the file that exists
  // until the store has been ready for the first time.
  writeFileSync(join(data, '.unfinished'), '')
  rmSync(join(data, 'n1'), { recursive: true })
  const restarted = await startDev()
  expect(await incrementCount(restarted.urlOf('catenary'))).toBe(1)
})

test('a folder with other files is refused, and left as it is', async () => {
  writeFileSync(join(directory, 'notes.txt'), '')
  const { status, errors } = await (await startDev('--data', '.')).end('SIGINT')
  expect(status).toBe(1)
  expect(readdirSync(directory)).toEqual(['notes.txt'])
  expect(errors).toContain('is not empty')
})

test.each([
  ['0.0.0.0', 'Give --secret-file'],
  ['203.0.113.7', 'is not an address of this machine'],
])('--host %s without other options is refused', async (host, advice) => {
  expect(await refusalOf('--host', host)).toContain(advice)
  expect(readdirSync(directory)).toEqual([])
})

test('with a secret, the keys need a login, and the next start needs the secret', async () => {
  writeFileSync(join(directory, 'dev.secret'), generateSecret(), { mode: 0o600 })
  const store = await startDev('--secret-file', 'dev.secret')

  // The printed URLs contain credentials. Without them, both the HTTP port and the page refuse the keys.
  const keysAddress = /@(\S+\/kv)/.exec(store.output)?.[1]
  expect((await fetch(`http://${keysAddress}`)).status).toBe(401)
  const page = /page +(\S+)#secret=/.exec(store.output)?.[1]
  expect((await fetch(`${page}kv`)).status).toBe(403)

  await store.end('SIGINT')
  expect(await refusalOf()).toContain('give the --secret-file')
})

const ANY_FREE_PORTS = { port: 0, 'redis-port': 0, 'page-port': 0, 'http-port': 0, 'coordinator-port': 0 }

/** Listens on a free port until the test ends, and returns that port. */
async function occupyPort(): Promise<number> {
  const server = createServer((socket) => socket.destroy())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

test('a port in use is an error if the user chose it', async () => {
  const port = await occupyPort()
  const given = { ...ANY_FREE_PORTS, 'redis-port': port }
  await expect(chooseDevPorts(given)).rejects.toThrow(`--redis-port ${port} is in use`)
})

test('a default port in use is replaced by a higher one', async () => {
  const port = await occupyPort()
  const given = { ...ANY_FREE_PORTS, 'redis-port': undefined }
  const defaults = { ...ANY_FREE_PORTS, 'redis-port': port }
  expect((await chooseDevPorts(given, defaults))['redis-port']).toBeGreaterThan(port)
})
