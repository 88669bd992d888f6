/**
 * Measures several builds in interleaved rounds, each with its own servers and client, and prints the
 * medians. A build is the folder of a checkout. A path after `@` names the Node.js binary to run that build
 * with.
 *
 *     node dist/test/bench/interleaved-builds.js 3 ../before . .@/usr/local/bin/node26
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { Client } from '../../client/index.ts'
import { mdTable } from '../../compare/report/markdown.ts'
import { medianOf } from '../../compare/statistics.ts'
import type { LocalCluster } from '../../sim/local-cluster/local-cluster.ts'
import type { LocalProcess } from '../../sim/local-cluster/local-process.ts'

type Figures = Record<string, number>

const KEYS = Array.from({ length: 10_000 }, (_, i) => `user${i}`)
const LARGE_KEYS = KEYS.slice(0, 20)
const SPAN_MS = 2000

/** Returns the CPU time of all threads of these processes, in microseconds. */
const cpuUs = (processes: readonly LocalProcess[]): number =>
  processes
    .flatMap(({ pid }) => readdirSync(`/proc/${pid}/task`).map((task) => `/proc/${pid}/task/${task}`))
    .reduce((sum, task) => sum + Number.parseInt(readFileSync(`${task}/schedstat`, 'latin1'), 10) / 1000, 0)

/** Runs a closed loop, first to warm up and then to measure. */
async function measure(
  { servers }: LocalCluster,
  { outstanding, warmMs = SPAN_MS }: { readonly outstanding: number; readonly warmMs?: number },
  operation: () => Promise<unknown>,
) {
  let [count, isOver] = [0, false]
  const loops = Array.from({ length: outstanding }, async () => {
    for (; !isOver; count++) await operation()
  })
  await sleep(warmMs)
  const before = { count, ms: performance.now(), cpuUs: cpuUs(servers) }
  await sleep(SPAN_MS)
  const [done, ms] = [count - before.count, performance.now() - before.ms]
  const serversUs = (cpuUs(servers) - before.cpuUs) / done
  isOver = true
  await Promise.all(loops)
  return { perSecond: (1000 * done) / ms, us: (1000 * ms) / done, serversUs }
}

const anyOf = (keys: readonly string[]): string => keys[Math.floor(Math.random() * keys.length)] ?? ''

async function writes(cluster: LocalCluster, client: Client, kind: string): Promise<Figures> {
  const value = new Uint8Array(100)
  const put = () => client.put(anyOf(KEYS), value)
  const many = await measure(cluster, { outstanding: 64, warmMs: 3 * SPAN_MS }, put)
  return {
    [`${kind} writes a second, 64 outstanding`]: many.perSecond,
    [`CPU time of all servers for one of these ${kind} writes, us`]: many.serversUs,
    [`one ${kind} write at a time, us`]: (await measure(cluster, { outstanding: 1 }, put)).us,
  }
}

async function idle({ servers, coordinators }: LocalCluster): Promise<Figures> {
  await sleep(SPAN_MS)
  const before = { servers: cpuUs(servers), coordinators: cpuUs(coordinators) }
  await sleep(SPAN_MS)
  return {
    'an idle server, ms a second': (cpuUs(servers) - before.servers) / SPAN_MS / servers.length,
    'an idle coordinator, ms a second':
      (cpuUs(coordinators) - before.coordinators) / SPAN_MS / coordinators.length,
  }
}

async function durable(cluster: LocalCluster, client: Client): Promise<Figures> {
  const figures = { ...(await idle(cluster)), ...(await writes(cluster, client, 'durable')) }
  for (const outstanding of [64, 256]) {
    const reads = await measure(cluster, { outstanding }, () => client.get(anyOf(KEYS)))
    figures[`strong reads a second, ${outstanding} outstanding`] = reads.perSecond
  }
  const value = new Uint8Array(1_000_000)
  const large = await measure(cluster, { outstanding: 1 }, () => client.put(anyOf(LARGE_KEYS), value))
  const serverMs = large.serversUs / 1000 / cluster.servers.length
  return { ...figures, 'CPU time of one server for a value of 1 MB, ms': serverMs }
}

async function measureBuild(folder: string): Promise<Figures> {
  const built = (path: string) => resolve(folder, 'dist', path)
  const { connect }: typeof import('../../client/index.ts') = await import(built('client/index.js'))
  const { startLocalCluster }: typeof import('../../sim/local-cluster/local-cluster.ts') = await import(
    built('sim/local-cluster/local-cluster.js')
  )
  const figures: Figures = {}
  for (const durability of ['sync', 'memory'] as const) {
    const directory = mkdtempSync(join(tmpdir(), 'catenary-builds-'))
    const cluster = await startLocalCluster({ directory, entry: built('cli/main.js'), durability })
    try {
      const client = await connect({ servers: cluster.clientServers })
      const found = durability === 'sync' ? durable(cluster, client) : writes(cluster, client, 'in-memory')
      Object.assign(figures, await found.finally(() => client.close()))
    } finally {
      await cluster.kill()
      rmSync(directory, { recursive: true, force: true })
    }
  }
  return figures
}

function compare(rounds: number, builds: readonly string[]): string {
  const runs = builds.map((): Figures[] => [])
  for (let round = 0; round < rounds; round++)
    for (const [i, build] of builds.entries()) {
      const [folder = '.', node = process.execPath] = build.split('@')
      const args = [fileURLToPath(import.meta.url), 'one', folder]
      runs[i]?.push(JSON.parse(execFileSync(node, args, { encoding: 'utf8' })))
    }
  const text = (value: number) => Number(value.toPrecision(3)).toLocaleString('en')
  const cell = (values: readonly number[]) =>
    `${text(medianOf(values))} (${text(Math.min(...values))} to ${text(Math.max(...values))})`
  return mdTable(
    ['', ...builds],
    Object.keys(runs[0]?.[0] ?? {}).map((name) => [
      name,
      ...runs.map((own) => cell(own.map((figures) => figures[name] ?? Number.NaN))),
    ]),
  )
}

const [rounds = '3', ...builds] = process.argv.slice(2)
console.log(
  rounds === 'one' ? JSON.stringify(await measureBuild(builds[0] ?? '.')) : compare(Number(rounds), builds),
)
