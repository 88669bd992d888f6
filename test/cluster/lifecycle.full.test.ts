/**
 * Takes three default nodes through an upgrade, failures, a backup and a restore, while a client writes.
 *
 * On a busy machine, the default timeouts may drop a healthy member at any moment. So each step waits for a
 * condition, and repeats requests that may be refused meanwhile. A wrong answer is never given a second try.
 */
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { type Client, type ConnectOptions, connect, type Mirror } from '../../client/index.ts'
import { protocolVersionOf } from '../../protocol/chain-config.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import type { LocalNode } from '../../server/node/local/local-node.ts'
import { LocalNodes, startLocalNodes } from '../../server/node/local/local-nodes.ts'
import { buildOfCommit, LAST_RELEASE_COMMIT } from '../support/build-of-commit.ts'
import { builtEntry, ms, STORY_TIMEOUT_MS, until } from '../support/cluster.ts'

/** The time limit of each request and each wait. It only catches a hang. */
const WAIT_TIMEOUT_MS = 180_000
const TIMEOUT_OPTION = '--timeout=60s'
const COUNTER_COUNT = 8
/** The keys that the last release stores, and that nobody writes again. Every hundredth is large. */
const OLD_KEYS = Object.fromEntries(
  Array.from({ length: 500 }, (_, n) => [`old:${n}`, `${n}`.padEnd(n % 100 === 0 ? 40_000 : 20, '.')]),
)
const GREETINGS = { 'greeting:redis': 'hello from Redis', 'greeting:http': 'hello from HTTP' }
const HASH = { name: 'Ada', born: '1815' }

// The first run on a machine also builds the last release.
test('no write is lost in an upgrade, faults or a restore', { timeout: 2 * STORY_TIMEOUT_MS }, async () => {
  const cluster = await startNewCluster(join(buildOfCommit(LAST_RELEASE_COMMIT), 'dist/cli/main.js'))
  const client = await openClient(cluster)
  await Promise.all(Object.entries(OLD_KEYS).map(([key, value]) => client.put(key, value)))
  const writer = new Writer(client)
  await writer.during('the last release serves', () => cluster.untilWhole())

  await writer.during('the nodes are upgraded, one after another', async () => {
    for (const node of cluster.nodes) {
      expect(await node.stop(), `exit status of ${node.name}`).toBe(0)
      node.entry = builtEntry()
      node.start()
      await cluster.untilWhole()
      await writer.progress()
    }
    const output = await cluster.repeat(() => cluster.command('upgrade', 'finish'))
    // If the command was repeated, an earlier attempt may have finished the upgrade.
    expect(output).toMatch(/is finished|nothing to finish/)
    await expect
      .poll(async () => (await cluster.chains()).map(protocolVersionOf), { timeout: WAIT_TIMEOUT_MS })
      .toEqual([SUPPORTED_PROTOCOL_VERSIONS.newest])
  })

  await writer.during('another client opens a mirror', async () => {
    await cluster.repeat(() => cluster.command('user', 'grant', 'app', 'read+cache:counter:'))
    const reader = await openClient(cluster)
    writer.mirror = await cluster.repeat(() => reader.view<number>('counter:').mirror())
  })

  await writer.during('the head is killed, and returns', async () => {
    const head = await findHead(cluster)
    await head.kill()
    await writer.progress()
    head.start()
    await cluster.untilWhole()
  })

  await writer.during('the next head freezes, and wakes up after it was replaced', async () => {
    const head = await findHead(cluster)
    head.signal('SIGSTOP')
    await writer.progress()
    head.signal('SIGCONT')
    await cluster.untilWhole()
  })

  await writer.during('a Redis client finds the master, and reads and writes', async () => {
    expect(await callRedis(cluster, (redis) => redis.get('old:1'))).toBe(OLD_KEYS['old:1'])
    await callRedis(cluster, (redis) => redis.set('greeting:redis', GREETINGS['greeting:redis']))
    await callRedis(cluster, (redis) => redis.hset('user:1', HASH))
  })

  await writer.during('an HTTP client writes at one node, and reads at all', async () => {
    await callHttp(cluster, cluster.node('n1'), { key: 'greeting:http', put: GREETINGS['greeting:http'] })
    for (const node of cluster.nodes)
      for (const [key, value] of Object.entries(GREETINGS))
        expect(await callHttp(cluster, node, { key })).toBe(value)
  })

  const backup = join(cluster.options.directory, 'all.backup')
  const writesBeforeBackup = writer.count
  await writer.during('a backup is taken', async () => {
    await cluster.repeat(() => {
      rmSync(backup, { force: true })
      return cluster.command('backup', backup, TIMEOUT_OPTION)
    })
  })

  await step('the cluster has every acknowledged write, and stops', async () => {
    await writer.stop()
    await expectData(client, writer.count)
    for (const node of cluster.nodes) {
      expect(node.pid, `the process of ${node.name}`).not.toBeNull()
      expect(readFileSync(node.options.logFile, 'utf8')).not.toMatch(/this is a bug|coordinator exited/)
    }
    await cluster.kill()
  })

  await step('a new cluster gets the data and the users from the backup', async () => {
    const restored = await startNewCluster(builtEntry())
    await restored.repeat(() => restored.command('restore', backup, '--overwrite', TIMEOUT_OPTION))
    const reader = await restored.repeat(() => openClient(restored, { password: cluster.logins.app }))
    // The writer went on during the backup, which must show the data of one moment.
    let writeCount = 0
    for await (const counter of reader.scan({ prefix: 'counter:' })) writeCount += Number(counter.text())
    expect(writeCount).toBeGreaterThanOrEqual(writesBeforeBackup)
    expect(writeCount).toBeLessThanOrEqual(writer.count)
    await expectData(reader, writeCount)
  })
})

/** Increments the counters in rotation. It is their only writer, so it knows what each read must give. */
class Writer {
  /** The number of acknowledged writes. */
  count = 0
  /** A mirror of the counters. It is read right after each write, when it is most likely to be stale. */
  mirror: Mirror<number> | null = null
  #isStopped = false
  readonly #writing: Promise<void>

  constructor(client: Client) {
    this.#writing = this.#write(client)
    onTestFinished(() => {
      this.#isStopped = true
    })
  }

  async #write(client: Client): Promise<void> {
    while (!this.#isStopped) {
      const counter = this.count % COUNTER_COUNT
      const value = await client.increment(`counter:${counter}`)
      this.count++
      const expected = countersAfter(this.count)
      expect(value, `the result of write ${this.count}`).toBe(expected[counter])
      if (this.mirror !== null) {
        const mirrored = await Promise.all(expected.map((_, n) => this.mirror?.get(`${n}`)))
        expect(mirrored, `the mirror after write ${this.count}`).toEqual(expected)
      }
      await sleep(20)
    }
  }

  /** Runs a step, which fails as soon as the writer does. The writer must make progress afterwards. */
  during(name: string, action: () => Promise<void>): Promise<void> {
    return step(name, () => Promise.race([this.#writing, action().then(() => this.progress())]))
  }

  /** Waits until each counter was written twice more, and the mirror has then answered from its memory. */
  async progress(): Promise<void> {
    const { count, mirror } = this
    await until('writes are acknowledged', () => this.count > count + 2 * COUNTER_COUNT, WAIT_TIMEOUT_MS)
    if (mirror === null) return
    const { hits } = mirror.stats
    await until('the mirror answers from memory', () => mirror.stats.hits > hits, WAIT_TIMEOUT_MS)
  }

  stop(): Promise<void> {
    this.#isStopped = true
    return this.#writing
  }
}

/** Returns the counters after this many writes. Write number i, from 0, goes to counter i % COUNTER_COUNT. */
const countersAfter = (writeCount: number): number[] =>
  Array.from({ length: COUNTER_COUNT }, (_, n) => Math.ceil((writeCount - n) / COUNTER_COUNT))

async function step(name: string, action: () => Promise<void>): Promise<void> {
  const beganMs = performance.now()
  await action().catch((cause: unknown) => {
    throw new Error(`the step "${name}" has failed`, { cause })
  })
  console.log(`${name}: ${ms(performance.now() - beganMs)}`)
}

/** Checks that the store has exactly the data of the moment after this many writes of the writer. */
async function expectData(client: Client, writeCount: number): Promise<void> {
  const counters = countersAfter(writeCount).map((value, n) => [`counter:${n}`, `${value}`] as const)
  const expected = { ...OLD_KEYS, ...GREETINGS, ...Object.fromEntries(counters) }
  const keys: string[] = []
  for await (const { key } of client.scan()) keys.push(key)
  expect(keys).toEqual([...Object.keys(expected), 'user:1'].sort())
  for (const readPolicy of ['head', 'no-tail', 'tail'] as const) {
    const found = await Promise.all(Object.keys(expected).map((key) => client.get(key, { readPolicy })))
    expect(
      found.map((value) => value?.text()),
      readPolicy,
    ).toEqual(Object.values(expected))
  }
  for (const [field, value] of Object.entries(HASH))
    expect(String(await client.hash('user:1').get(field))).toBe(value)
}

/** Starts three nodes of the program `entry`. The operator's later commands run the present build. */
async function startNewCluster(entry: string): Promise<LocalNodes> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-lifecycle-'))
  const founded = await startLocalNodes({ directory, entry, count: 3 })
  // A step may still be waiting when the writer fails the test. It must not go on and start a node.
  const ended = new AbortController()
  onTestFinished(async ({ task }) => {
    ended.abort()
    await founded.kill()
    if (task.result?.state === 'fail') console.error(`the test's files are kept in ${directory}`)
    else rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
  })
  await founded.untilWhole()
  return new LocalNodes({ directory, entry: builtEntry(), nodes: founded.nodes, signal: ended.signal })
}

async function findHead(cluster: LocalNodes): Promise<LocalNode> {
  return cluster.repeat(async () => {
    await cluster.untilWhole()
    return (await cluster.members())[0] ?? expect.unreachable('no node names a head')
  })
}

async function openClient(cluster: LocalNodes, more: Partial<ConnectOptions> = {}): Promise<Client> {
  const timeouts = { timeoutMs: WAIT_TIMEOUT_MS, connectTimeoutMs: WAIT_TIMEOUT_MS }
  const client = await connect({ ...cluster.connectOptions, ...timeouts, ...more })
  onTestFinished(() => client.close())
  return client
}

/** Sends a command with ioredis, which asks the nodes as sentinels for the master (docs/using/REDIS.md). */
function callRedis<Reply>(cluster: LocalNodes, send: (redis: Redis) => Promise<Reply>): Promise<Reply> {
  const { user: username, password, tls } = cluster.connectOptions
  return cluster.repeat(() => {
    const redis = new Redis({
      sentinels: cluster.nodes.map(({ options }) => ({
        host: options.host,
        port: options.ports['redis-port'],
      })),
      name: 'mymaster',
      username,
      password,
      tls,
      enableTLSForSentinelMode: true,
      sentinelUsername: username,
      sentinelPassword: password,
      sentinelTLS: tls,
      commandTimeout: 60_000,
    })
    redis.on('error', console.error)
    return send(redis).finally(() => redis.disconnect())
  })
}

/** Reads a key, or writes the value `put`. Repeats the request until its status is below 500. */
function callHttp(
  cluster: LocalNodes,
  node: LocalNode,
  call: { key: string; put?: string },
): Promise<string> {
  const { user, password, tls } = cluster.connectOptions
  const options = { ...tls, auth: `${user}:${password}`, method: call.put === undefined ? 'GET' : 'PUT' }
  return cluster.repeat(async () => {
    const sent = request(`https://${node.addressOf('http-port')}/kv/${call.key}`, options).end(call.put)
    const [response] = await once(sent, 'response')
    const body = await text(response)
    expect(response.statusCode, body).toBeLessThan(500)
    return body
  })
}
