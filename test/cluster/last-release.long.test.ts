/** Runs real nodes of 0.4.0 together with those of this build. */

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

const NAMES = ['a', 'b', 'c'] as const
const REMINDER = 'catenary upgrade finish'

/** Returns the format numbers in three files of a node. So three nodes give nine numbers. */
const formatsOf = (name: string): number[] =>
  ['node.json', 'server/identity.json', 'coordinator/identity.json'].map(
    (file) => JSON.parse(readFileSync(join(root, name, file), 'utf8')).format,
  )

const configOfChain = () =>
  withTemporarySession(sessionAt('a'), async (tree) => {
    const { data } = await tree.getData('/catenary/chains/c0')
    return parseChainConfigJson(Buffer.from(data).toString())
  })

const versionOfChain = async () => (await configOfChain())?.protocolVersion

/** Founds a cluster of three nodes of 0.4.0, and connects a client of each release. */
async function startEarlierCluster() {
  const release = buildOfCommit(LAST_RELEASE_COMMIT)
  const earlier = join(release, 'dist/cli/main.js')
  const runs = new Map<string, Run>()
  const start = (name: string, program: string, more = {}) => {
    const run = new Run(['node', ...flagsOf(name, more)], ':', program)
    runs.set(name, run)
    return run
  }
  const roll = async (names: readonly string[], program: string) => {
    for (const name of names) {
      await runs.get(name)?.end('SIGTERM')
      await start(name, program).says(REDUNDANT)
    }
  }

  const founding = new Run(['node', 'init', ...flagsOf('a', {})], ':', earlier)
  expect(await founding.status, founding.output).toBe(0)
  await start('a', earlier).says('is ready')
  await start('b', earlier, { join: joinTokenIn(founding.output) }).says('is ready')
  await start('c', earlier, { join: joinTokenIn(founding.output) }).says(REDUNDANT)

  // One application has the client of 0.4.0, and the other that of this build.
  const library: { connect: typeof connect } = createRequire(earlier)(join(release, 'dist/client/index.cjs'))
  const login = { user: 'app', password: passwordOf('app'), tls: {} }
  const oldClient = await library.connect({
    servers: NAMES.map(addressOf),
    ...login,
    timeoutMs: 60_000,
    connectTimeoutMs: 60_000,
  })
  const newClient = await clientOf(NAMES)
  return { earlier, runs, start, roll, oldClient, newClient }
}

test('every node can go back to 0.4.0 until the upgrade is finished, and none afterwards', async () => {
  const { earlier, runs, start, roll, oldClient, newClient } = await startEarlierCluster()
  const health = async () => (await command('health', NAMES)).output
  const finish = () => command('upgrade finish', NAMES)
  const mirrors = await Promise.all([oldClient, newClient].map((client) => client.view('count').mirror()))
  onTestFinished(() => oldClient.close())
  let isWriting = true
  let count = 0
  const writing = Promise.all(
    [oldClient, newClient].map(async (client) => {
      for (; isWriting; await sleep(10)) {
        await client.increment('count')
        count++
      }
    }),
  )
  writing.catch(() => {}) // it is awaited below

  try {
    expect(await health()).not.toContain(REMINDER)
    expect(await finish()).toMatchObject({ status: 1, output: expect.stringContaining('Upgrade its nodes') })
    await roll(['a', 'b'], PROGRAM)
    expect(await health()).toContain(`Upgrade n3, coordinator n3. Then, run \`${REMINDER}\``)
    expect(await finish()).toMatchObject({ status: 1, output: expect.stringContaining('still runs at n3') })
    await roll(['c'], PROGRAM)
    await expect.poll(health).toMatch(/proved itself, run `catenary upgrade finish`.*\nall is well/s)

    // What this build writes meanwhile must suit 0.4.0, too.
    const backup = join(root, 'all.backup')
    for (const words of ['settings --plain-redis off', 'scrub', 'compact', `backup ${backup}`])
      expect(await command(words, NAMES), words).toMatchObject({ status: 0 })
    expect(await new Run(['backup', 'verify', backup], ':', earlier).status).toBe(0)
    // 0.4.0 has protocol version 10 and directory format 7. Finishing the upgrade raises them to 11 and 8.
    expect(await versionOfChain()).toBe(10)

    await roll(NAMES, earlier)
    await expect.poll(health).toContain('all is well')
    await roll(NAMES, PROGRAM)

    await runs.get('c')?.end('SIGTERM')
    expect(await finish()).toMatchObject({ status: 1, output: expect.stringContaining('release of n3') })
    await start('c', PROGRAM).says(REDUNDANT)
    expect(NAMES.flatMap(formatsOf)).toEqual(Array(9).fill(7))
    expect(await finish()).toMatchObject({ status: 0, output: expect.stringContaining('is finished') })
    await expect.poll(() => NAMES.flatMap(formatsOf)).toEqual(Array(9).fill(8))
    await expect.poll(versionOfChain).toBe(11)
    expect(await health()).not.toContain(REMINDER)
    expect(await finish()).toMatchObject({ status: 0, output: expect.stringContaining('nothing to finish') })

    await refused(start('d', earlier, { join: await tokenOf('a') }), 'Install that release here')
    await runs.get('c')?.end('SIGTERM')
    await refused(start('c', earlier), 'has format 8')
    await roll(['c', 'a', 'b'], PROGRAM)
    await expect.poll(health).toContain('all is well')
  } finally {
    isWriting = false
    await writing
  }
  expect(count).toBeGreaterThan(100)
  expect((await newClient.get('count'))?.text()).toBe(`${count}`)
  for (const mirror of mirrors) expect(await mirror.get('')).toBe(count)
})

test('a chain of 0.4.0 and this build works in every order of its members', async () => {
  const { earlier, roll, oldClient, newClient } = await startEarlierCluster()
  const clients = [oldClient, newClient]
  const isNew = new Set<string>()
  const members = async () =>
    (await configOfChain())?.members.map(({ server }) => NAMES[Number(server.slice(1)) - 1] as string) ?? []
  const orders: string[] = []
  let count = 0

  /** Sends pipelines with repeated keys, deletions, expiry times and large values, and reads them. */
  async function writeAndRead(): Promise<void> {
    const textOf = (i: number) => `${orders.length}:${i}:`.padEnd(i % 97 === 0 ? 40_000 : 20, '.')
    const write = (client: Client, key: string, i: number) =>
      i % 13 === 0
        ? client.delete(key)
        : i % 11 === 0
          ? client.put(key, textOf(i), { expiresInMs: 3_600_000 })
          : client.put(key, textOf(i))
    await Promise.all(
      clients.flatMap((client, c) => [
        ...Array.from({ length: 600 }, (_, i) => write(client, `${c}:${i % 200}`, i)),
        client.increment('count'),
      ]),
    )
    count += clients.length
    // Each client has written its 200 keys three times, so the writes 400 to 599 decide the values.
    const last = Array.from({ length: 200 }, (_, i) => ((400 + i) % 13 === 0 ? null : textOf(400 + i)))
    const keys = [...clients.keys()].flatMap((c) => last.map((_, i) => `${c}:${i}`))
    for (const client of clients)
      for (const readPolicy of ['head', 'tail', 'no-tail'] as const) {
        const found = await Promise.all([...keys, 'count'].map((key) => client.get(key, { readPolicy })))
        expect(found.map((one) => one?.text() ?? null)).toEqual([...last, ...last, `${count}`])
      }
  }

  try {
    // N is a node of the new build, and O is one of the old release. An order lists the head first.
    // The head restarts and becomes the tail. In this sequence, each pattern of three releases occurs once.
    for (const next of 'NONNNOOO') {
      const [head = ''] = await members()
      if (next === 'N') isNew.add(head)
      else isNew.delete(head)
      await Promise.all([roll([head], next === 'N' ? PROGRAM : earlier), writeAndRead()])
      orders.push((await members()).map((name) => (isNew.has(name) ? 'N' : 'O')).join(''))
      await writeAndRead()
      expect(await command('scrub', NAMES), 'the stores are equal').toMatchObject({ status: 0 })
    }
  } finally {
    await oldClient.close()
  }
  expect(orders).toEqual(['OON', 'ONO', 'NON', 'ONN', 'NNN', 'NNO', 'NOO', 'OOO'])
})
