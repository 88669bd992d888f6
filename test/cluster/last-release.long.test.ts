/**
 * Runs real nodes of the last release together with those of this build (`PROGRAM`).
 *
 * A node says `REDUNDANT` when the cluster can survive the loss of any one node.
 */

import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import type { Client, connect } from '../../client/index.ts'
import { parseChainConfigJson } from '../../protocol/chain-config.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import { buildOfCommit, LAST_RELEASE_COMMIT } from '../support/build-of-commit.ts'
import { joinTokenIn } from '../support/join-token.ts'
import {
  addressOf,
  clientOf,
  command,
  flagsOf,
  PROGRAM,
  passwordOf,
  REDUNDANT,
  Run,
  sessionAt,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

/** The directories of the nodes n1, n2 and so on. The cluster numbers its nodes in the order of joining. */
const [N1, N2, N3, N4, N5] = ['a', 'b', 'c', 'd', 'e']
const NODES = [N1, N2, N3]
const DIRECTORY_OF_NODE: Readonly<Record<string, string>> = { n1: N1, n2: N2, n3: N3, n4: N4, n5: N5 }
const NO_SHELL_SETUP = ':'

const configOfChain = () =>
  withTemporarySession(sessionAt(N1), async (tree) => {
    const { data } = await tree.getData('/catenary/chains/c0')
    return parseChainConfigJson(Buffer.from(data).toString())
  })

/** Returns the directories of the chain's serving members, from the head to the tail. */
const members = async () =>
  (await configOfChain())?.members
    .filter(({ serving }) => serving)
    .map(({ server }) => DIRECTORY_OF_NODE[server]) ?? []

/** Founds a cluster of three nodes of the last release, and connects a client of each release. */
async function startOldCluster() {
  const release = buildOfCommit(LAST_RELEASE_COMMIT)
  const oldProgram = join(release, 'dist/cli/main.js')
  const runs = new Map<string, Run>()
  const start = (name: string, program: string, more = {}) => {
    const run = new Run(['node', ...flagsOf(name, more)], NO_SHELL_SETUP, program)
    runs.set(name, run)
    return run
  }
  const restartWith = async (names: readonly string[], program: string) => {
    for (const name of names) {
      await runs.get(name)?.end('SIGTERM')
      await start(name, program).says(REDUNDANT)
    }
  }

  const founding = new Run(['node', 'init', ...flagsOf(N1, {})], NO_SHELL_SETUP, oldProgram)
  expect(await founding.status, founding.output).toBe(0)
  await start(N1, oldProgram).says('is ready')
  await start(N2, oldProgram, { join: joinTokenIn(founding.output) }).says('is ready')
  await start(N3, oldProgram, { join: joinTokenIn(founding.output) }).says(REDUNDANT)

  // One application has the client of the last release, and the other has the client of this build.
  const library: { connect: typeof connect } = createRequire(oldProgram)(
    join(release, 'dist/client/index.cjs'),
  )
  const login = { user: 'app', password: passwordOf('app'), tls: {} }
  const oldClient = await library.connect({
    servers: NODES.map(addressOf),
    ...login,
    timeoutMs: 60_000,
    connectTimeoutMs: 60_000,
  })
  const newClient = await clientOf(NODES)
  return { oldProgram, start, restartWith, oldClient, newClient }
}

test('an upgrade under load loses nothing, and each release can join the other', async () => {
  const { oldProgram, start, restartWith, oldClient, newClient } = await startOldCluster()
  const clients = [oldClient, newClient]
  const mirrors = await Promise.all(clients.map((client) => client.view('count').mirror()))
  onTestFinished(() => oldClient.close())
  await Promise.all(sendPipeline(oldClient, 'before:', 0))

  // Both clients keep incrementing a counter, and writing new keys.
  let isWriting = true
  const written: string[] = []
  const writing = Promise.all(
    clients.map(async (client, clientIndex) => {
      for (let n = 0; isWriting; n++) {
        const key = `during:${clientIndex}:${n}`
        await Promise.all([client.increment('count'), client.put(key, key)])
        written.push(key)
        await sleep(10)
      }
    }),
  )
  writing.catch(() => {}) // it is awaited below

  /** Starts an empty node, which takes the place of the head, and gets its snapshot from the tail. */
  async function replaceHead(joiner: string, program: string) {
    const [head, ...others] = await members()
    await start(joiner, program, { join: await tokenOf(N1) }).says('is ready')
    const headId = Object.keys(DIRECTORY_OF_NODE).find((id) => DIRECTORY_OF_NODE[id] === head)
    expect(await command(`chain drain ${headId}`, NODES)).toMatchObject({ status: 0 })
    await expect.poll(members).toEqual([...others, joiner])
    expect(await command('scrub', NODES), 'the stores are equal').toMatchObject({ status: 0 })
  }

  try {
    await replaceHead(N4, PROGRAM)
    await replaceHead(N5, oldProgram)
    await restartWith([N1, N2, N3, N5], PROGRAM)
    // Both releases have the same formats, so there is nothing to switch on, and a node can still go back.
    expect(await command('upgrade finish', NODES)).toMatchObject({
      status: 0,
      output: expect.stringContaining('nothing to finish'),
    })
    await restartWith([N4], oldProgram)
    await restartWith([N4], PROGRAM)
    await expect.poll(async () => (await command('health', NODES)).output).toContain('all is well')
  } finally {
    isWriting = false
    await writing
  }

  // The clients have worked all along, and each write was applied once.
  expect(written.length, 'the clients have made progress').toBeGreaterThan(100)
  const valuesBefore = valuesAfterPipeline(0)
  const keys = [...valuesBefore.map((_, i) => `before:${i}`), ...written, 'count']
  for (const readPolicy of ['head', 'tail', 'no-tail'] as const) {
    const found = await Promise.all(keys.map((key) => newClient.get(key, { readPolicy })))
    expect(found.map((one) => one?.text() ?? null)).toEqual([
      ...valuesBefore,
      ...written,
      `${written.length}`,
    ])
  }
  // A view's keys omit its prefix, so the key "count" is the empty string here.
  for (const mirror of mirrors) expect(await mirror.get('')).toBe(written.length)
})

const PIPELINE_KEYS = 200
const PIPELINE_WRITES = 3 * PIPELINE_KEYS
/** How often each special kind of write occurs in a pipeline. */
const ONE_IN = { expiring: 11, deletion: 13, large: 97 }

/** Returns the value of a pipeline's write, or null if that write is a deletion. */
function valueOfWrite(round: number, index: number): string | null {
  if (index % ONE_IN.deletion === 0) return null
  return `${round}:${index}:`.padEnd(index % ONE_IN.large === 0 ? 40_000 : 20, '.')
}

/** Writes each key three times, without waiting for a reply. `round` makes the values of each step differ. */
function sendPipeline(client: Client, prefix: string, round: number): Promise<unknown>[] {
  return Array.from({ length: PIPELINE_WRITES }, (_, index) => {
    const key = `${prefix}${index % PIPELINE_KEYS}`
    const value = valueOfWrite(round, index)
    if (value === null) return client.delete(key)
    if (index % ONE_IN.expiring === 0) return client.put(key, value, { expiresInMs: 3_600_000 })
    return client.put(key, value)
  })
}

/** The last write of each key decides its value. */
const valuesAfterPipeline = (round: number) =>
  Array.from({ length: PIPELINE_KEYS }, (_, i) => valueOfWrite(round, PIPELINE_WRITES - PIPELINE_KEYS + i))

test('a chain of the last release and this build works in every order of its members', async () => {
  const { oldProgram, restartWith, oldClient, newClient } = await startOldCluster()
  const clients = [oldClient, newClient]
  const upgraded = new Set<string>()
  const orders: string[] = []
  let count = 0

  /** Each client sends a pipeline, and then reads the keys of both at several replicas. */
  async function writeAndRead(): Promise<void> {
    const round = orders.length
    await Promise.all(
      clients.flatMap((client, clientIndex) => [
        ...sendPipeline(client, `${clientIndex}:`, round),
        client.increment('count'),
      ]),
    )
    count += clients.length

    const values = valuesAfterPipeline(round)
    const keys = [...clients.keys()].flatMap((clientIndex) => values.map((_, i) => `${clientIndex}:${i}`))
    for (const client of clients)
      for (const readPolicy of ['head', 'tail', 'no-tail'] as const) {
        const found = await Promise.all([...keys, 'count'].map((key) => client.get(key, { readPolicy })))
        // Both clients have written the same values, each under its own prefix.
        expect(found.map((one) => one?.text() ?? null)).toEqual([...values, ...values, `${count}`])
      }
  }

  try {
    // In each step the head restarts with the `next` program, and becomes the tail. This sequence produces
    // each of the eight orders once.
    for (const next of ['new', 'old', 'new', 'new', 'new', 'old', 'old', 'old']) {
      const [head = ''] = await members()
      if (next === 'new') upgraded.add(head)
      else upgraded.delete(head)
      await Promise.all([restartWith([head], next === 'new' ? PROGRAM : oldProgram), writeAndRead()])
      orders.push((await members()).map((name) => (upgraded.has(name) ? 'new' : 'old')).join(' -> '))
      await writeAndRead()
      expect(await command('scrub', NODES), 'the stores are equal').toMatchObject({ status: 0 })
    }
  } finally {
    await oldClient.close()
  }
  // Each order goes from the head to the tail.
  expect(orders).toEqual([
    'old -> old -> new',
    'old -> new -> old',
    'new -> old -> new',
    'old -> new -> new',
    'new -> new -> new',
    'new -> new -> old',
    'new -> old -> old',
    'old -> old -> old',
  ])
})
