/**
 * Measures mirrors and idle watches on three local servers: a read, the share of reads from memory, and what
 * they cost a write. A second process holds the mirrors and the watches. If `redis-server` is on the PATH, a
 * read is also compared with pipelined `GET`s.
 *
 *     npm run bench mirrors -- [--rounds 10]
 *
 * With `--crowd`, it measures that many mirrors instead. `--build` names a checkout whose servers are used.
 *
 *     npm run bench mirrors -- --crowd 10000 [--build DIRECTORY]
 */

import { fork, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { createClient } from 'redis'
import type { ConnectOptions } from '../../client/connect.ts'
import { type Client, connect } from '../../client/index.ts'
import { formatFactor, formatMicroseconds, formatRatePerSecond } from '../../runtime/number-text.ts'
import { startLocalNodes } from '../../server/node/local/local-nodes.ts'
import { medianOrZero } from '../../workbench/compare/statistics.ts'
import { buildOutputPath } from '../../workbench/compare/systems/built-files.ts'
import { measureCrowd } from './mirror-crowd/crowd.ts'
import { inSlices, warmUp } from './slices.ts'

const KEYS = 10_000
const NAMES = Array.from({ length: KEYS }, (_, n) => `name-${(n * 7919) % KEYS}`)
const nameOf = (n: number) => NAMES[n % KEYS] as string
const VALUE = JSON.stringify({ isOn: true, share: 0.5 })
const SLICE_MS = 500

const text = { type: 'string' } as const
const { values: options } = parseArgs({ options: { rounds: text, crowd: text, build: text, hold: text } })

/** The mirrors and watches of the second process. Each mirror has a client of its own, and each client 1,000 watches. */
interface Holding {
  readonly store: ConnectOptions
  readonly prefix: string
  readonly mirrors: number
  readonly watches: number
}

/** Runs in the second process. It reads its first ten mirrors often, and reports their counts when asked. */
async function hold({ store, prefix, mirrors, watches }: Holding): Promise<void> {
  const open = async () => (await connect(store)).view(prefix).mirror({ timeoutMs: 60_000 })
  const opened = []
  for (let n = 0; n < mirrors; n++) opened.push(await open())
  for (let n = 0; n < watches; n += 1000) {
    const client = await connect(store)
    const some = Array.from({ length: 1000 }, (_, i) => client.watch(`idle:${n + i}:`))
    for (const watch of some) void watch.next()
    await Promise.all(some.map((watch) => watch.ready()))
  }
  const read = opened.slice(0, 10)
  let n = 0
  setInterval(() => {
    for (const mirror of read) for (let i = 0; i < 10; i++) void mirror.get(nameOf(n++))
  }, 10)
  // The others are read just often enough to keep their leases.
  const others = opened.slice(10)
  setInterval(() => {
    for (const mirror of others) void mirror.get('absent')
  }, 500)
  process.on('message', () => process.send?.(read.map(({ stats }) => stats)))
  process.on('disconnect', () => process.exit())
  process.send?.('ready')
}

async function whileHolding<Result>(
  holding: Holding,
  work: (ask: () => Promise<unknown>) => Promise<Result>,
) {
  const child = fork(fileURLToPath(import.meta.url), ['--hold', JSON.stringify(holding)], {
    execArgv: ['--no-warnings'],
  })
  try {
    await once(child, 'message')
    return await work(() => {
      child.send('stats')
      return once(child, 'message').then(([stats]) => stats)
    })
  } finally {
    child.kill('SIGKILL')
  }
}

/** Returns the rate of an operation with so many outstanding. */
async function rateOf(operation: (n: number) => Promise<unknown>, outstanding: number): Promise<number> {
  const beganMs = performance.now()
  let next = 0
  const work = async () => {
    while (next % 16 !== 0 || performance.now() < beganMs + SLICE_MS) await operation(next++)
  }
  await Promise.all(Array.from({ length: outstanding }, work))
  return next / ((performance.now() - beganMs) / 1000)
}

async function medians<Side>(
  sides: readonly Side[],
  measure: (side: Side) => Promise<number>,
): Promise<number[]> {
  return (await inSlices(sides, Number(options.rounds ?? 10), measure)).map(medianOrZero)
}

async function compareReads(client: Client, directory: string): Promise<void> {
  const mirror = await client.view('flag:').mirror()
  const map = new Map(NAMES.map((name) => [name, JSON.parse(VALUE)]))
  const bare = async (name: string) => (performance.now() + Date.now() > 0 ? map.get(name) : null)
  const sides = [() => rateOf((n) => mirror.get(nameOf(n)), 1), () => rateOf((n) => bare(nameOf(n)), 1)]
  const path = join(directory, 'redis.sock')
  const hasRedis = spawnSync('redis-server', ['--version']).status === 0
  const server = hasRedis ? spawn('redis-server', ['--port', '0', '--unixsocket', path, '--save', '']) : null
  const redis = createClient({ socket: { path, tls: false } }).on('error', () => {}) // it retries until it is up
  try {
    if (hasRedis) {
      await redis.connect()
      await Promise.all(NAMES.map((name) => redis.set(name, VALUE)))
      sides.push(() => rateOf((n) => redis.get(nameOf(n)), 256))
    }
    const measure = (side: () => Promise<number>) => sleep(50).then(side)
    await warmUp(sides, 4 * SLICE_MS, measure)
    const [mirrored = 0, plain = 0, remote] = await medians(sides, measure)
    console.log(
      `a get takes ${formatMicroseconds(1e6 / mirrored)}, ${formatFactor(plain / mirrored)} of a bare lookup`,
    )
    if (remote)
      console.log(
        `its rate is ${formatFactor(mirrored / remote)} of ${formatRatePerSecond(remote)} pipelined GETs`,
      )
  } finally {
    if (redis.isOpen) redis.destroy()
    server?.kill()
    mirror.close()
  }
}

/** Returns the median time of writes that begin every 10 ms, unless the one before takes longer. */
async function writeMs(client: Client, prefix: string): Promise<number> {
  const times: number[] = []
  for (const endMs = performance.now() + SLICE_MS; performance.now() < endMs;) {
    const [beganMs, pause] = [performance.now(), sleep(9)]
    await client.put(prefix + nameOf(Math.floor(Math.random() * KEYS)), VALUE)
    times.push(performance.now() - beganMs)
    await pause
  }
  return medianOrZero(times)
}

async function compareWrites(client: Client, store: ConnectOptions): Promise<void> {
  const measure = (prefix: string) => writeMs(client, prefix)
  await warmUp(['other:'], SLICE_MS, (prefix) => rateOf((n) => client.put(prefix + nameOf(n), VALUE), 8))
  for (const mirrors of [0, 10, 100]) {
    // A hundred copies of 10,000 keys would not fit into one process.
    const prefix = mirrors > 10 ? 'few:' : 'flag:'
    await whileHolding({ store, prefix, mirrors, watches: 0 }, async (stats) => {
      await medians([prefix], measure)
      const [beside = 0, other = 0] = await medians([prefix, 'other:'], measure)
      console.log(
        `${mirrors} mirrors: a write of their prefix takes ${beside.toFixed(1)} ms, and another ${other.toFixed(1)} ms`,
      )
      if (mirrors !== 10) return
      const sum = async () =>
        ((await stats()) as { hits: number; misses: number }[]).reduce((a, b) => ({
          hits: a.hits + b.hits,
          misses: a.misses + b.misses,
        }))
      const before = await sum()
      await medians([prefix], measure)
      const { hits, misses } = await sum()
      console.log(
        `  ${misses - before.misses} of ${hits + misses - before.hits - before.misses} reads were not answered at once`,
      )
    })
  }
}

async function compareWatches(clients: readonly Client[], store: ConnectOptions): Promise<void> {
  const measure = (client: Client) => rateOf((n) => client.put(`other:${nameOf(n)}`, VALUE), 64)
  await warmUp(clients, SLICE_MS, measure)
  for (const watches of [0, 10_000])
    await whileHolding({ store, prefix: '', mirrors: 0, watches }, async () => {
      await medians(clients, measure)
      const [beside = 0, without = 0] = await medians(clients, measure)
      console.log(
        `beside ${watches} idle watches, writes have ${formatFactor(beside / without)} of another cluster's rate`,
      )
    })
}

async function main(): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-mirrors-'))
  const entry = options.build ? join(options.build, 'dist/cli/main.js') : buildOutputPath('cli/main.js')
  const start = (name: string) => startLocalNodes({ directory: join(directory, name), entry, count: 3 })
  const first = await start('first')
  const clusters = [first]
  try {
    if (options.crowd !== undefined) return await measureCrowd(first, Number(options.crowd))
    const store = first.connectOptions
    const client = await connect(store)
    for (let n = 0; n < KEYS; n += 1000)
      await Promise.all(NAMES.slice(n, n + 1000).map((name) => client.put(`flag:${name}`, VALUE)))
    await compareReads(client, directory)
    await compareWrites(client, store)
    const second = await start('second')
    clusters.push(second)
    const clients = [client, await connect(second.connectOptions)]
    await compareWatches(clients, store)
    await Promise.all(clients.map((each) => each.close()))
  } finally {
    for (const cluster of clusters) await cluster.kill()
    rmSync(directory, { recursive: true, force: true })
  }
}

await (options.hold === undefined ? main() : hold(JSON.parse(options.hold)))
