/** Runs the packed `catenary-client` with the bundlers and runtimes of runtimes/package.json. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import type { Address } from '../../protocol/transport.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { ClusterCa } from '../../runtime/security/cluster-ca.ts'
import { ClusterSecret } from '../../runtime/security/secret.ts'
import { clusterCaFingerprint } from '../../transport/ca-fingerprint.ts'
import { startTestCluster } from '../support/cluster.ts'
import { FOREIGN_CA, openImpostor, withWrongKey } from '../support/impostor.ts'
import { startNatsServer } from '../support/nats-server.ts'
import { addressOf, caOf, directory, found as foundCluster, passwordOf, useNodes } from '../support/nodes.ts'

/**
 * Runs runtimes/try-mirror.mjs, which connects and uses a mirror. `target` is a URL or the options of
 * `connect`. Returns 'works', or the error.
 */
type Application = (target: string | object) => Promise<string>

const HOST = '127.0.0.1'
/** The name by which the helpers of support/nodes.ts know the only node of a test's cluster. */
const NODE = 'a'
/** Nothing listens at this port. The client fails before it connects. */
const NATS_TARGET = { servers: ['n1'], transport: `nats://${HOST}:1` }
const NATS_IS_MISSING = /^BAD_ARGUMENT: .*npm install nats/
const folder = mkdtempSync(join(tmpdir(), 'catenary-runtimes-'))
const project = join(folder, 'project')
const env = {
  ...process.env,
  NODE_ENV: 'production',
  NO_COLOR: '1',
  DO_NOT_TRACK: '1',
  NEXT_TELEMETRY_DISABLED: '1',
  DENO_NO_UPDATE_CHECK: '1',
  DENO_DIR: join(folder, 'deno'),
}
const tool = (name: string) => join(project, 'node_modules/.bin', name)

/** Runs a command, and returns all its output. Fails with that output unless the command succeeds. */
async function run([program = '', ...args]: readonly string[], cwd = project): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(program, args, { cwd, env, timeout: 500_000 }).catch(
    (error) => Promise.reject(new Error(`${error.message}\n${error.stdout}`)),
  )
  return (stdout + stderr).trim()
}

const install = (name: string) => run(['npm', 'install', '--no-audit', '--no-fund', '--prefer-offline', name])

/** Returns an application that runs this command, with the target as its last argument. */
function runWith(...command: string[]): Application {
  return (target) => run([...command, JSON.stringify(target)])
}

/**
 * Bundles the application into `file`, which the command `runtime` then runs. Unless the file is in project/,
 * the bundle finds no installed package.
 */
async function bundle(bundler: readonly string[], file: string, ...runtime: string[]): Promise<Application> {
  const path = join(folder, file)
  expect(await run([...bundler, 'main.mjs', `--outfile=${path}`])).not.toMatch(/warn/i)
  return runWith(...runtime, path)
}

async function startNext(): Promise<Application> {
  expect(await run([tool('next'), 'build'])).not.toMatch(/warning|not found/i)
  const server = spawn(tool('next'), ['start', '--hostname', HOST, '--port', '0'], { cwd: project, env })
  const closed = once(server, 'close')
  onTestFinished(async () => {
    server.kill('SIGKILL')
    await closed
  })
  let output = ''
  for (const stream of [server.stdout, server.stderr]) stream.on('data', (text) => (output += text))
  await expect.poll(() => output).toContain('Ready')
  const url = /http:\S+/.exec(output)?.[0] ?? ''
  return async (target) => {
    const response = await fetch(url, { method: 'POST', body: JSON.stringify(target) })
    expect(response.status, output).toBe(200)
    return response.text()
  }
}

const ESBUILD = [tool('esbuild'), '--bundle', '--platform=node']
const BUN = [tool('bun'), '--no-install']
const APPLICATIONS = {
  'esbuild (cjs)': () => bundle([...ESBUILD, '--format=cjs'], 'out.cjs', process.execPath),
  'esbuild (esm)': () => bundle([...ESBUILD, '--format=esm'], 'out.mjs', process.execPath),
  'bun build': () => bundle([tool('bun'), 'build', '--target=bun'], 'bun.mjs', ...BUN),
  'Next.js': startNext,
  Bun: async () => runWith(...BUN, 'main.mjs'),
  Deno: async () => runWith(tool('deno'), 'run', '--allow-net', '--allow-read', '--allow-env', 'main.mjs'),
}

useNodes()

beforeAll(async () => {
  cpSync(join(import.meta.dirname, 'runtimes'), project, { recursive: true })
  await run(
    ['npm', 'pack', '--silent', '--pack-destination', folder],
    join(import.meta.dirname, '../../client'),
  )
  await install(join(folder, `catenary-client-${packageVersion()}.tgz`))
})
afterAll(() => rmSync(folder, { recursive: true, force: true }))

describe('without the package nats', () => {
  test.each(Object.entries(APPLICATIONS))('%s runs a mirror with TLS and a login', async (name, start) => {
    const [application] = await Promise.all([start(), foundCluster(NODE)])
    const url = `catenarys://app:${passwordOf('app')}@${addressOf(NODE)}`
    expect(await application(`${url}?ca=${directory(NODE).caFile}`)).toBe('works')
    expect(await application(`${url}?fingerprint=${clusterCaFingerprint(caOf(NODE).ca)}`)).toBe('works')
    // Without a CA or a fingerprint, the login fails only under Deno. The error says what to add to the URL.
    expect(await application(url)).toMatch(
      name === 'Deno' ? /^UNAUTHENTICATED: .*Deno.*\?ca=FILE/ : /^works$/,
    )
    // The client loads nats only when it is needed, and then explains that the package is missing.
    expect(await application(NATS_TARGET)).toMatch(NATS_IS_MISSING)
  })

  test('the CommonJS files of the client can be bundled, too', async () => {
    const useCommonJs = '--alias:catenary-client=./node_modules/catenary-client/dist/client/index.cjs'
    const application = await bundle([...ESBUILD, useCommonJs], 'required.cjs', process.execPath)
    // This error comes from the client, so the bundle has loaded and runs.
    expect(await application(NATS_TARGET)).toMatch(NATS_IS_MISSING)
  })
})

describe.each(['Bun', 'Deno'] as const)('under %s', (name) => {
  const ca = new ClusterCa(new ClusterSecret(Buffer.from('the secret of this cluster')))

  async function logIn({ port }: Address, tls: object, password = 'secret'): Promise<string> {
    const application = await APPLICATIONS[name]()
    return application({ servers: [`${HOST}:${port}`], user: 'app', password, tls })
  }

  test('a man in the middle cannot relay the login of a client that was given no CA', async () => {
    await foundCluster(NODE)
    const relayTo = { host: HOST, port: directory(NODE).state.ports.port }
    const { address } = await openImpostor({ host: HOST, port: 0 }, relayTo)
    // Deno never logs in without a CA. Under Bun, the login is bound to TLS, which reveals the relay.
    expect(await logIn(address, {}, passwordOf('app'))).toMatch(
      name === 'Deno' ? /^UNAUTHENTICATED: .*Deno/ : /^UNAUTHENTICATED: .*intercepts/,
    )
    // The relay itself works: the login succeeds if the client also trusts the impostor's CA.
    expect(await logIn(address, { ca: FOREIGN_CA.pem + caOf(NODE).ca }, passwordOf('app'))).toBe('works')
  })

  test.for([
    ['a certificate of another CA', FOREIGN_CA.issue('db.example')],
    ['the right certificate without its key', withWrongKey(ca.issue('db.example'))],
  ] as const)('an impostor that shows %s receives no data', async ([, shown]) => {
    const noRelay = undefined
    const { address, seen } = await openImpostor({ host: HOST, port: 0 }, noRelay, shown)
    for (const pin of [{ ca: ca.pem }, { fingerprint: clusterCaFingerprint(ca.pem) }])
      expect(await logIn(address, { servername: 'db.example', ...pin })).toMatch(/^UNAUTHENTICATED: /)
    expect(seen.text).toBe('')
  })
})

describe('with the package nats', () => {
  let target = {}

  beforeAll(async () => {
    await install('nats@2.29.3')
    const broker = await startNatsServer()
    const store = await startTestCluster({ coordinators: 1, replication: 1, transport: broker.url })
    target = { servers: store.cluster.clientServers, transport: broker.url }
    return () => store.close({ failed: false }).then(() => broker.dispose())
  })

  const withoutEsmBundle = Object.entries(APPLICATIONS).filter(([name]) => name !== 'esbuild (esm)')
  test.each(withoutEsmBundle)('%s runs a mirror over NATS', async (_, start) => {
    const application = await start()
    expect(await application(target)).toBe('works')
  })

  // In an ES module from esbuild, no CommonJS package can require the modules of Node.js.
  test('esbuild (esm) needs nats outside the bundle, and the error says so', async () => {
    const withNatsInside = await APPLICATIONS['esbuild (esm)']()
    expect(await withNatsInside(target)).toMatch(/^BAD_ARGUMENT: .*external/)
    const bundler = [...ESBUILD, '--format=esm', '--external:nats']
    const application = await bundle(bundler, 'project/out.mjs', process.execPath)
    expect(await application(target)).toBe('works')
  })
})
