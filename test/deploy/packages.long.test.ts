/** Installs the packed packages into an empty project, and uses them with tools from the registry. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { packageVersion } from '../../runtime/package-version.ts'
import { NODE_PORT_OPTION_NAMES } from '../../server/node/node-directory.ts'
import { exampleBelow, examplesOf, fileNameOf, promisedOutputOf } from '../support/examples.ts'

const ROOT = join(import.meta.dirname, '../..')
const TOOLS = [
  'jest@30',
  'ts-jest@29',
  'typescript@6', // ts-jest supports no later one
  '@types/jest@30',
  '@types/node@26',
  '@opentelemetry/api@1',
  '@opentelemetry/sdk-trace-node@2',
  'publint@0.3',
  '@arethetypeswrong/cli@0.18',
]
/** The oldest and the newest Node.js that `engines` in package.json names. */
const NODE_VERSIONS = ['26.0.0', '26']
const PACKAGES = ['catenary', 'catenary-client']
const STORE_URL = /catenarys?:\/\/[\w:@.]+/
const project = mkdtempSync(join(tmpdir(), 'catenary-packages-'))
/** The folders to delete at the end. */
const folders = [project]
const write = (name: string, text: string) => writeFileSync(join(project, name), text)
const tarballOf = (name: string) => join(project, `${name}-${packageVersion()}.tgz`)

/** Runs a command, and returns all its output. Fails with that output unless the command succeeds. */
async function run(
  [program = '', ...args]: readonly string[],
  cwd = project,
  env = process.env,
): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(program, args, { cwd, env, timeout: 500_000 }).catch(
    (error) => Promise.reject(new Error(`${error.message}\n${error.stdout}`)),
  )
  return stdout + stderr
}

beforeAll(async () => {
  const pack = ['npm', 'pack', '--silent', '--pack-destination', project]
  await run(pack, join(ROOT, 'client'))
  await run([...pack, '--ignore-scripts'], ROOT)
  write('package.json', '{ "name": "application", "private": true }')
  await run(['npm', 'install', ...PACKAGES.map(tarballOf), ...TOOLS])
}, 900_000)
afterAll(() => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true })
})

describe.each(PACKAGES)('the tarball of %s', (name) => {
  test('passes publint', () => run(['npx', '--no', '--', 'publint', '--strict', tarballOf(name)]))

  test('passes attw, which checks that its types can be resolved', () =>
    run(['npx', '--no', '--', 'attw', '--profile', 'node16', tarballOf(name)]))

  test('has its README and licence, and no tests, source maps or hidden files', async () => {
    const files = await run(['tar', '-tzf', tarballOf(name)])
    for (const file of ['README.md', 'LICENSE', 'NOTICE']) expect(files).toContain(`package/${file}\n`)
    expect(files.split('\n').filter((file) => /\/test\/|\.map$|\/\./.test(file))).toEqual([])
  })
})

describe.each(NODE_VERSIONS)('on Node.js %s, in an empty project', (version) => {
  const env = { ...process.env }
  /** The folder of a project that has installed the package `catenary`, and not only the client. */
  let fullProject = ''

  async function projectWith(name: string): Promise<string> {
    const folder = mkdtempSync(join(tmpdir(), 'catenary-empty-'))
    folders.push(folder)
    await run(['npm', 'init', '-y'], folder, env)
    await run(['npm', 'install', '--engine-strict', '--no-audit', tarballOf(name)], folder, env)
    return folder
  }

  /** Starts a command that keeps running until the test ends, and returns the URL that it prints. */
  async function start(words: string): Promise<string> {
    const child = spawn('node_modules/.bin/catenary', words.split(' '), { cwd: fullProject, env })
    const closed = once(child, 'close')
    onTestFinished(async () => {
      child.kill()
      await closed
    })
    let output = ''
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text) => {
        output += text
      })
    await expect.poll(() => output).toMatch(STORE_URL)
    return STORE_URL.exec(output)?.[0] ?? ''
  }

  beforeAll(async () => {
    const printNodePath = [
      'npm',
      'exec',
      '--silent',
      '--yes',
      `--package=node@${version}`,
      '--',
      'node',
      '-p',
      'process.execPath',
    ]
    env['PATH'] = dirname((await run(printNodePath)).trim()) + delimiter + env['PATH']
    expect(await run(['node', '--version'], project, env)).toContain(`v${version}`)
    fullProject = await projectWith('catenary')
  })

  test('README’s examples run beside `catenary dev`, the first also with only catenary-client', async () => {
    const withStore = { ...env, CATENARY_URL: await start('dev --port 0') }
    const examples = examplesOf('README.md').filter(
      ({ language, reasonNotRun }) => language === 'js' && reasonNotRun === null,
    )
    expect(examples).toHaveLength(1)
    for (const example of examples) {
      writeFileSync(join(fullProject, fileNameOf(example)), example.code)
      expect(await run(['node', fileNameOf(example)], fullProject, withStore)).toBe(promisedOutputOf(example))
    }

    // The first example needs only the client package.
    const clientOnlyProject = await projectWith('catenary-client')
    const [first = expect.fail()] = examples
    writeFileSync(
      join(clientOnlyProject, fileNameOf(first)),
      first.code.replace("'catenary'", "'catenary-client'"),
    )
    expect(await run(['node', fileNameOf(first)], clientOnlyProject, withStore)).toBe(promisedOutputOf(first))

    // Each entry point of the client package can also be loaded from CommonJS.
    const requires = ['', '/coordinator', '/recipes'].map((entry) => `require('catenary-client${entry}')`)
    expect(await run(['node', '-e', requires.join(';')], clientOnlyProject, env)).toBe('')
  })

  test('the test of DEVELOPING passes', async () => {
    const example = exampleBelow('## In a test', 'docs/using/DEVELOPING.md')
    writeFileSync(join(fullProject, fileNameOf(example)), example.code)
    expect(await run(['node', fileNameOf(example)], fullProject, env)).toMatch(/ pass 1\b/)
  })

  test('a new node serves a put and a get at the URL that it prints', async () => {
    const catenary = (words: string) =>
      run(['npx', '--no', '--', 'catenary', ...words.split(' ')], fullProject, env)
    const ports = NODE_PORT_OPTION_NAMES.map((name) => `--${name}=0`).join(' ')
    await catenary(`node init --data data --host 127.0.0.1 ${ports}`)
    const printed = await start('node --data data --host 127.0.0.1')
    // The node prints its URL with a placeholder for the password, because its output is not a terminal.
    const url = printed.replace(
      'PASSWORD',
      readFileSync(join(fullProject, 'data/app.password'), 'utf8').trim(),
    )
    await catenary(`put greeting hello --url ${url}`)
    expect(await catenary(`get greeting --url ${url}`)).toBe('hello')
  })
})

// The package leaves out parts of dist/. Each of these commands needs different files from it.
test.each([
  ['--help', 'Start a store'],
  ['compare --list', 'read-scaling'],
  ['lab --export site', 'files to site'],
  ['sim --seeds 1 --redis --duration 1', 'all is well'],
  ['demo --exit --cities 1000', 'Stored 1,000 cities'],
])('the installed command runs: %s', async (words, expected) => {
  expect(await run(['npx', '--no', '--', 'catenary', ...words.split(' ')])).toContain(expected)
})

const IMPORTS = `
import { StoreError } from 'catenary'
import { CoordinatorError } from 'catenary/coordinator'
import { acquireLock } from 'catenary/recipes'
import { startStore } from 'catenary/testing'
import { connect } from 'catenary-client'
import { coordinator } from 'catenary-client/coordinator'
`
/** The same imports for CommonJS. */
const REQUIRES = IMPORTS.replace(/import (.*) from (.*)/g, 'const $1 = require($2)')
const JEST_TEST = `
test('a failover under fake timers', async () => {
  jest.useFakeTimers()
  const store = await startStore({ replicas: 2 })
  const client = await connect(store.url, { timeoutMs: 60000 })
  await client.put('k', new TextEncoder().encode('v'))
  const disconnectedServer = new Promise((resolve) => client.once('disconnect', ({ server }) => resolve(server)))
  const head = await store.kill('head')
  expect(await disconnectedServer).toBe(head)
  await client.append('k', Buffer.from('w'))
  expect((await client.get('k'))?.text()).toBe('vw')
  expect((await client.get('k'))?.value).toBeInstanceOf(Uint8Array)
  await expect(client.increment('k')).rejects.toThrow(StoreError)

  const zk = coordinator({ servers: store.coordinatorAddress })
  await (await acquireLock(zk, '/lock')).release()
  await expect(zk.getData('/nothing')).rejects.toBeInstanceOf(CoordinatorError)
  await zk.close()
  await client.close()
  await store.stop()
}, 200000)
`

test.each([
  { file: 'plain.test.js', imports: REQUIRES, nodeFlags: [], jestFlags: [] },
  {
    file: 'typed.test.ts',
    imports: `/// <reference types="jest" />\n/// <reference types="node" />${IMPORTS}`,
    nodeFlags: [],
    jestFlags: ['--preset=ts-jest'],
  },
  {
    file: 'module.test.mjs',
    imports: `import { jest } from '@jest/globals'${IMPORTS}`,
    nodeFlags: ['--experimental-vm-modules'],
    jestFlags: [],
  },
])('Jest runs $file, and no handle stays open', async ({ file, imports, nodeFlags, jestFlags }) => {
  write(file, imports + JEST_TEST)
  const jest = ['node_modules/jest/bin/jest.js', '--detectOpenHandles', ...jestFlags, file]
  const jestOutput = await run([process.execPath, ...nodeFlags, ...jest])
  expect(jestOutput).toMatch(/Tests: +1 passed/)
  expect(jestOutput).not.toContain('open handle')
})

/** This code uses values of one package where the types of the other one are expected. */
const MIXED_TYPES = `${IMPORTS}
import type * as clientPackage from 'catenary-client'
export async function mix(): Promise<[clientPackage.Client, clientPackage.StoreError]> {
  const client = await (await startStore()).connect()
  client.on('reconfigure', ({ members }) => members.join())
  // @ts-expect-error: the event has no such field
  client.on('reconnect', ({ members }) => members)
  await acquireLock(coordinator({ servers: '' }), '/lock')
  return [client, new StoreError('CLOSED', '')]
}
`

test.each([
  { resolution: 'node16', module: 'node16', files: ['mixed.cts', 'mixed.mts'] },
  { resolution: 'nodenext', module: 'nodenext', files: ['mixed.cts', 'mixed.mts'] },
  { resolution: 'bundler', module: 'preserve', files: ['mixed.ts'] },
])(
  'the types of the two packages fit each other with moduleResolution $resolution',
  async ({ resolution, module, files }) => {
    for (const file of files) write(file, MIXED_TYPES)
    const options = `--noEmit --strict --target es2022 --types node --module ${module} --moduleResolution ${resolution}`
    expect(
      await run([process.execPath, 'node_modules/typescript/bin/tsc', ...options.split(' '), ...files]),
    ).toBe('')
  },
)

/** Runs four operations inside a span `request`, and prints their spans as JSON, one on each line. */
const TRACED = `
import { SpanStatusCode, trace } from '@opentelemetry/api'
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'
import { startStore } from 'catenary/testing'

const exporter = new InMemorySpanExporter()
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register()
await import('./tracing.mjs')
const store = await startStore()
const client = await store.connect({ cache: true })
await trace.getTracer('application').startActiveSpan('request', async (request) => {
  await client.put('k', 'secret')
  await client.get('k')
  await client.get('k')
  await client.increment('k').catch(() => {})
  for (const { name, attributes, parentSpanContext, status } of exporter.getFinishedSpans()) {
    const isChild = parentSpanContext?.spanId === request.spanContext().spanId
    console.log(JSON.stringify({ name, isChild, status: SpanStatusCode[status.code], attributes }))
  }
})
await store.stop()
`

test('the example for OpenTelemetry makes a child span of each operation', async () => {
  const page = readFileSync(join(ROOT, 'docs/using/CLIENT-EVENTS.md'), 'utf8')
  write('tracing.mjs', /```js\n(.*?)```/s.exec(page)?.[1] ?? '')
  write('traced.mjs', TRACED)
  const lines = (await run([process.execPath, 'traced.mjs'])).trim().split('\n')
  const childSpan = (name: string, status: string, outcomeAttributes: object) => ({
    name,
    isChild: true,
    status,
    attributes: {
      'db.system.name': 'catenary',
      'db.operation.name': name,
      'catenary.key': 'k',
      ...outcomeAttributes,
    },
  })
  // OpenTelemetry leaves the status of a successful span unset.
  const succeeded = (name: string) => childSpan(name, 'UNSET', { 'catenary.outcome': 'ok' })
  expect(lines.map((line) => JSON.parse(line))).toEqual([
    succeeded('put'),
    succeeded('get'),
    succeeded('get'),
    childSpan('increment', 'ERROR', { 'error.type': 'NOT_A_NUMBER', 'catenary.outcome': 'failed' }),
  ])
})
