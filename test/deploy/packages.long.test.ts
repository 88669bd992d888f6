/** Installs the packed packages into an empty project, and uses them with tools from the registry. */
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from 'vitest'

const ROOT = join(import.meta.dirname, '../..')
const TOOLS = [
  'jest@30',
  'ts-jest@29',
  'typescript@5',
  '@types/jest@30',
  '@types/node@20',
  '@opentelemetry/api@1',
  '@opentelemetry/sdk-trace-node@2',
]
const project = mkdtempSync(join(tmpdir(), 'catenary-packages-'))
const write = (name: string, text: string) => writeFileSync(join(project, name), text)

/** Runs a command, and returns all its output. Fails with that output unless the command succeeds. */
async function run([program = '', ...args]: readonly string[], cwd = project): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(program, args, { cwd, timeout: 500_000 }).catch(
    (error) => Promise.reject(new Error(`${error.message}\n${error.stdout}`)),
  )
  return stdout + stderr
}

beforeAll(async () => {
  const pack = ['npm', 'pack', '--silent', '--pack-destination', project]
  const tarballs = [await run(pack, join(ROOT, 'client')), await run([...pack, '--ignore-scripts'], ROOT)]
  write('package.json', '{ "name": "application", "private": true }')
  await run(['npm', 'install', ...tarballs.map((said) => `./${/^\S+\.tgz$/m.exec(said)?.[0]}`), ...TOOLS])
}, 900_000)
afterAll(() => rmSync(project, { recursive: true, force: true }))

// The package has only some files of dist/. Each of these commands needs another one of them.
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
const REQUIRES = IMPORTS.replace(/import (.*) from (.*)/g, 'const $1 = require($2)')
const JEST_TEST = `
test('a failover under fake timers', async () => {
  jest.useFakeTimers()
  const store = await startStore({ replicas: 2 })
  const client = await connect(store.url, { timeoutMs: 60000 })
  await client.put('k', new TextEncoder().encode('v'))
  const lost = new Promise((resolve) => client.once('disconnect', ({ server }) => resolve(server)))
  const head = await store.kill('head')
  expect(await lost).toBe(head)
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
  { file: 'plain.test.js', imports: REQUIRES, node: [], flags: [] },
  { file: 'typed.test.ts', imports: IMPORTS, node: [], flags: ['--preset=ts-jest'] },
  {
    file: 'module.test.mjs',
    imports: `import { jest } from '@jest/globals'${IMPORTS}`,
    node: ['--experimental-vm-modules'],
    flags: [],
  },
])('Jest runs $file, and no handle stays open', async ({ file, imports, node, flags }) => {
  write(file, imports + JEST_TEST)
  const jest = ['node_modules/jest/bin/jest.js', '--detectOpenHandles', ...flags, file]
  const said = await run([process.execPath, ...node, ...jest])
  expect(said).toMatch(/Tests: +1 passed/)
  expect(said).not.toContain('open handle')
})

const MIXED_TYPES = `${IMPORTS}
import type * as small from 'catenary-client'
export async function mix(): Promise<[small.Client, small.StoreError]> {
  const client = await (await startStore()).connect()
  client.on('reconfigure', ({ members }) => members.join())
  // @ts-expect-error: the event has no such field
  client.on('reconnect', ({ members }) => members)
  await acquireLock(coordinator({ servers: '' }), '/lock')
  return [client, new StoreError('CLOSED', '')]
}
`

test.each([
  ['node16', 'node16', ['mixed.cts', 'mixed.mts']],
  ['nodenext', 'nodenext', ['mixed.cts', 'mixed.mts']],
  ['bundler', 'preserve', ['mixed.ts']],
  ['node10', 'commonjs', ['mixed.ts']],
])(
  'the types of the two packages fit each other with moduleResolution %s',
  async (resolution, module, files) => {
    for (const file of files) write(file, MIXED_TYPES)
    const options = `--noEmit --strict --target es2022 --types node --module ${module} --moduleResolution ${resolution}`
    expect(
      await run([process.execPath, 'node_modules/typescript/bin/tsc', ...options.split(' '), ...files]),
    ).toBe('')
  },
)

const TRACED = `
import { trace } from '@opentelemetry/api'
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
    console.log(name, isChild, status.code, Object.values(attributes).slice(2).join())
  }
})
await store.stop()
`

test('the example for OpenTelemetry makes a child span of each operation', async () => {
  const page = readFileSync(join(ROOT, 'docs/CLIENT-EVENTS.md'), 'utf8')
  write('tracing.mjs', /```js\n(.*?)```/s.exec(page)?.[1] ?? '')
  write('traced.mjs', TRACED)
  expect((await run([process.execPath, 'traced.mjs'])).trim().split('\n')).toEqual([
    'put true 0 k,ok',
    'get true 0 k,ok',
    'get true 0 k,ok',
    'increment true 2 k,NOT_A_NUMBER,failed',
  ])
})
