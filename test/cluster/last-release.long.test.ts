/**
 * Runs real nodes of the last release, 0.5.0, together with those of this build (`PROGRAM`).
 *
 * A node says `REDUNDANT` when the cluster can survive the loss of any one node.
 */

import { readFileSync } from 'node:fs'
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
  refused,
  root,
  sessionAt,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

/** The directories of the nodes n1, n2 and so on. The cluster numbers its nodes in the order of joining. */
const [N1, N2, N3, N4] = ['a', 'b', 'c', 'd']
const NODES = [N1, N2, N3]
const DIRECTORY_OF_NODE: Readonly<Record<string, string>> = { n1: N1, n2: N2, n3: N3 }
const NO_SHELL_SETUP = ':'
/** The protocol version and directory format of 0.5.0. Finishing the upgrade raises both. */
const OLD_VERSIONS = { protocol: 11, format: 8 }
const NEW_VERSIONS = { protocol: 12, format: 9 }
const FILES_WITH_FORMAT = ['node.json', 'server/identity.json', 'coordinator/identity.json']
const FINISH_COMMAND = 'catenary upgrade finish'

/** Returns the format numbers in the files of a node. */
const formatsOf = (name: string): number[] =>
  FILES_WITH_FORMAT.map((file) => JSON.parse(readFileSync(join(root, name, file), 'utf8')).format)

/** Returns what `formatsOf` gives for all nodes together, if every file has this format. */
const inAllFiles = (format: number) => Array(NODES.length * FILES_WITH_FORMAT.length).fill(format)

const configOfChain = () =>
  withTemporarySession(sessionAt(N1), async (tree) => {
    const { data } = await tree.getData('/catenary/chains/c0')
    return parseChainConfigJson(Buffer.from(data).toString())
  })

const protocolVersionOfChain = async () => (await configOfChain())?.protocolVersion

/** Founds a cluster of three nodes of 0.5.0, and connects a client of each release. */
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

  // One application has the client of 0.5.0, and the other has the client of this build.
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
  return { oldProgram, runs, start, restartWith, oldClient, newClient }
}

test('every node can go back to 0.5.0 until the upgrade is finished, and none afterwards', async () => {
  const { oldProgram, runs, start, restartWith, oldClient, newClient } = await startOldCluster()
  const health = async () => (await command('health', NODES)).output
  const finish = () => command('upgrade finish', NODES)
  const mirrors = await Promise.all([oldClient, newClient].map((client) => client.view('count').mirror()))
  onTestFinished(() => oldClient.close())

  // Both clients keep incrementing a counter.
  let isWriting = true
  let count = 0
  const writing = Promise.all(
    [oldClient, newClient].map(async (client) => {
      while (isWriting) {
        await client.increment('count')
        count++
        await sleep(10)
      }
    }),
  )
  writing.catch(() => {}) // it is awaited below

  try {
    // The upgrade cannot be finished while a node runs 0.5.0.
    expect(await health()).not.toContain(FINISH_COMMAND)
    expect(await finish()).toMatchObject({ status: 1, output: expect.stringContaining('Upgrade its nodes') })
    await restartWith([N1, N2], PROGRAM)
    expect(await health()).toContain(`Upgrade n3, coordinator n3. Then, run \`${FINISH_COMMAND}\``)
    expect(await finish()).toMatchObject({ status: 1, output: expect.stringContaining('still runs at n3') })
    await restartWith([N3], PROGRAM)
    await expect.poll(health).toMatch(/proved itself, run `catenary upgrade finish`.*\nall is well/s)

    // Until then, this build writes nothing that 0.5.0 cannot read.
    const backup = join(root, 'all.backup')
    for (const words of ['settings --plain-redis off', 'scrub', 'compact', `backup ${backup}`])
      expect(await command(words, NODES), words).toMatchObject({ status: 0 })
    expect(await new Run(['backup', 'verify', backup], NO_SHELL_SETUP, oldProgram).status).toBe(0)
    expect(await protocolVersionOfChain()).toBe(OLD_VERSIONS.protocol)

    // All nodes go back, and are upgraded again.
    await restartWith(NODES, oldProgram)
    await expect.poll(health).toContain('all is well')
    await restartWith(NODES, PROGRAM)

    // Finishing needs every node, and only finishing raises the versions.
    await runs.get(N3)?.end('SIGTERM')
    expect(await finish()).toMatchObject({ status: 1, output: expect.stringContaining('release of n3') })
    await start(N3, PROGRAM).says(REDUNDANT)
    expect(NODES.flatMap(formatsOf)).toEqual(inAllFiles(OLD_VERSIONS.format))
    expect(await finish()).toMatchObject({ status: 0, output: expect.stringContaining('is finished') })
    await expect.poll(() => NODES.flatMap(formatsOf)).toEqual(inAllFiles(NEW_VERSIONS.format))
    await expect.poll(protocolVersionOfChain).toBe(NEW_VERSIONS.protocol)
    expect(await health()).not.toContain(FINISH_COMMAND)
    expect(await finish()).toMatchObject({ status: 0, output: expect.stringContaining('nothing to finish') })

    // From now on, 0.5.0 can neither join nor restart.
    await refused(start(N4, oldProgram, { join: await tokenOf(N1) }), 'Install that release here')
    await runs.get(N3)?.end('SIGTERM')
    await refused(start(N3, oldProgram), `has format ${NEW_VERSIONS.format}`)
    await restartWith([N3, N1, N2], PROGRAM)
    await expect.poll(health).toContain('all is well')
  } finally {
    isWriting = false
    await writing
  }

  // The clients have worked all along, and each increment was applied once.
  expect(count, 'the clients have made progress').toBeGreaterThan(100)
  expect((await newClient.get('count'))?.text()).toBe(`${count}`)
  // A view's keys omit its prefix, so the key "count" is the empty string here.
  for (const mirror of mirrors) expect(await mirror.get('')).toBe(count)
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

test('a chain of 0.5.0 and this build works in every order of its members', async () => {
  const { oldProgram, restartWith, oldClient, newClient } = await startOldCluster()
  const clients = [oldClient, newClient]
  const upgraded = new Set<string>()
  const members = async () =>
    (await configOfChain())?.members.map(({ server }) => DIRECTORY_OF_NODE[server] ?? server) ?? []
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
