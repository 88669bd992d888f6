/**
 * Tests ZooKeeper client libraries of other projects against three of our coordinators. Coordinators are
 * killed while kazoo and node-zookeeper-client run.
 */

import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { ANY_VERSION } from '../../protocol/zookeeper/ops.ts'
import { STORY_TIMEOUT_MS } from '../support/cluster.ts'
import { type Coordinators, runWithKills, withCoordinators } from '../support/coordinators.ts'

const PYTHON = '/usr/bin/python3'
const SHELL = '/usr/share/zookeeper/bin/zkCli.sh'
/**
 * How long to wait for a watch event after a coordinator was killed. The client needs far less: it reconnects
 * within its session timeout of six seconds.
 */
const WATCH_TIMEOUT = { timeout: 60_000 }
/** A version that `/npm` does not reach: it is written only once. */
const WRONG_VERSION = 7
const INSTALL_ADVICE = 'run scripts/install-test-servers.sh'

test('the recipes and watches of kazoo work', { timeout: STORY_TIMEOUT_MS }, () =>
  withCoordinators(async (coordinators) => {
    // The script makes its own checks. It asks `runWithKills` to kill and restart a leader or a follower.
    const script = join(import.meta.dirname, 'real-clients-kazoo.py')
    const args = [script, coordinators.addresses.join(',')]
    const { code, output } = await runWithKills(coordinators, { program: PYTHON, args })
    expect(code, `${output}\nwithout kazoo: ${INSTALL_ADVICE}`).toBe(0)
    expect(output).toContain('all is well')
  }),
)

test('kazoo’s own test suite passes, except for SASL and read-only mode', {
  timeout: STORY_TIMEOUT_MS,
}, async () => {
  // The script starts its own coordinators. Its status is 0 only if no other test has failed.
  const script = join(import.meta.dirname, '../../scripts/kazoo-suite.py')
  const { stdout } = await promisify(execFile)(PYTHON, [script], { maxBuffer: Infinity }).catch((error) =>
    expect.fail(`${error.message}${error.stdout}`),
  )
  // kazoo 2.8 has 479 tests, and skips many of them if it misses a module or a feature of the server.
  expect(Number(/^\| passed \| (\d+)/m.exec(stdout)?.[1]), stdout).toBeGreaterThanOrEqual(472)
})

test('node-zookeeper-client and zkCli.sh work', { timeout: STORY_TIMEOUT_MS }, () =>
  withCoordinators(async (coordinators) => {
    await checkNodeClient(coordinators)
    await checkJavaShell(coordinators)
  }),
)

// ---- npm's node-zookeeper-client, which has no types ----

interface NodeClient {
  connect(): void
  close(): void
  once(event: 'connected', listener: () => void): void
  getSessionId(): Buffer
  create(
    path: string,
    data: Buffer | null,
    mode: number,
    done: (error: Error | null, path: string) => void,
  ): void
  setData(
    path: string,
    data: Buffer,
    version: number,
    done: (error: Error | null, stat: unknown) => void,
  ): void
  getData(
    path: string,
    watch: ((event: { name: string; path: string }) => void) | null,
    done: (error: Error | null, data: Buffer) => void,
  ): void
  getChildren(path: string, done: (error: Error | null, children: string[]) => void): void
  transaction(): NodeTransaction
}
interface NodeTransaction {
  create(path: string, data: Buffer): NodeTransaction
  check(path: string, version: number): NodeTransaction
  commit(done: (error: { name: string } | null) => void): void
}
interface NodeLibrary {
  createClient(hosts: string, options: { sessionTimeout: number; retries: number }): NodeClient
  readonly CreateMode: { readonly EPHEMERAL_SEQUENTIAL: number; readonly PERSISTENT: number }
}

const fromCallback = <Value>(
  call: (done: (error: Error | null, value: Value) => void) => void,
): Promise<Value> =>
  new Promise((resolve, reject) => {
    call((error, value) => (error === null || error === undefined ? resolve(value) : reject(error)))
  })

async function checkNodeClient({ addresses, leader, killAndRestart }: Coordinators): Promise<void> {
  const library = createRequire(import.meta.url)('node-zookeeper-client') as NodeLibrary
  const client = library.createClient(addresses.join(','), { sessionTimeout: 6000, retries: 20 })
  await new Promise<void>((resolve) => {
    client.once('connected', resolve)
    client.connect()
  })
  const session = client.getSessionId().toString('hex')

  const { PERSISTENT, EPHEMERAL_SEQUENTIAL } = library.CreateMode
  await fromCallback((done) => client.create('/npm', Buffer.from('0'), PERSISTENT, done))
  const ephemeralPath = await fromCallback<string>((done) =>
    client.create('/npm/n-', Buffer.alloc(0), EPHEMERAL_SEQUENTIAL, done),
  )

  const events: { name: string; path: string }[] = []
  // Set the watch before the leader is killed. This library registers a watch only when the reply to
  // `getData` arrives. After the kill, that reply might arrive later than the write below.
  await fromCallback((done) => client.getData('/npm', (event) => events.push(event), done))
  await killAndRestart(await leader())
  await fromCallback((done) => client.setData('/npm', Buffer.from('1'), ANY_VERSION, done))
  await expect.poll(() => events, WATCH_TIMEOUT).toMatchObject([{ name: 'NODE_DATA_CHANGED', path: '/npm' }])
  expect((await fromCallback<Buffer>((done) => client.getData('/npm', null, done))).toString()).toBe('1')

  // A transaction with a failed check creates nothing. The session and its znode have survived the kill.
  const transaction = client.transaction().create('/npm/t', Buffer.from('t')).check('/npm', WRONG_VERSION)
  const refused = await new Promise<{ name: string } | null>((resolve) => transaction.commit(resolve))
  expect(refused?.name).toBe('BAD_VERSION')
  expect(await fromCallback<string[]>((done) => client.getChildren('/npm', done))).toEqual([
    ephemeralPath.slice('/npm/'.length),
  ])
  expect(client.getSessionId().toString('hex')).toBe(session)
  client.close()
}

// ---- Apache ZooKeeper's own shell ----

/** The commands, with lines that each must print. The wording is ZooKeeper's. */
const SHELL_STEPS: readonly { command: string; prints: readonly string[] }[] = [
  { command: 'create /shell one', prints: ['Created /shell'] },
  { command: 'get /shell', prints: ['one'] },
  { command: 'set /shell two', prints: [] },
  { command: 'get -s /shell', prints: ['two', 'dataVersion = 1'] },
  { command: 'create -s -e /shell/n- x', prints: ['Created /shell/n-0000000000'] },
  { command: 'ls /shell', prints: ['[n-0000000000]'] },
  { command: 'set -v 0 /shell three', prints: ['version No is not valid : /shell'] },
  { command: 'sync /shell', prints: ['Sync is OK'] },
  { command: 'stat /shell', prints: ['numChildren = 1'] },
  { command: 'delete /shell', prints: ['Node not empty: /shell'] },
  { command: 'deleteall /shell', prints: [] },
  { command: 'get /shell', prints: ['Node does not exist: /shell'] },
  { command: 'quit', prints: [] },
]

async function checkJavaShell(coordinators: Coordinators): Promise<void> {
  await coordinators.untilServing()
  if (!existsSync(SHELL)) throw new Error(`${SHELL} is missing: ${INSTALL_ADVICE}`)
  const script = SHELL_STEPS.map(({ command }) => `echo '${command}'`).join('; ')
  const args = [
    '-c',
    `(${script}) | ${SHELL} -waitforconnection -server ${coordinators.addresses.join(',')} 2>&1`,
  ]
  const { output } = await runWithKills(coordinators, { program: '/bin/bash', args })
  const lines = output.split('\n').map((line) => line.trim())
  for (const expected of SHELL_STEPS.flatMap(({ prints }) => prints))
    expect(lines, output).toContain(expected)
}
