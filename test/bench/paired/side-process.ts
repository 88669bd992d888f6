/** Starts the nodes of one side with that build's own code, and puts load on it when it is told to. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../../client/index.ts'
import type { LatencyHistogram } from '../../../runtime/latency.ts'
import { startLocalNodes } from '../../../server/node/local/local-nodes.ts'
import { type CpuQuotaGroups, openCpuQuotaGroups } from '../../../workbench/compare/cpu-quota.ts'
import { createPreciseHistogram, summarizeLatencies } from '../../../workbench/compare/load/latencies.ts'
import { readFileOrEmpty } from '../../../workbench/compare/process-cpu.ts'
import { ZipfianGenerator } from '../../../workbench/compare/workload/zipfian.ts'
import { cpuUsOf } from '../slices.ts'
import type { Figures, Order, Side } from './side.ts'
import { type Workload, workloadByName } from './workloads.ts'

/** A prime. Steps of this size visit every key, in an order that is not the order of the store. */
const KEY_STEP = 7919
const FILLING_OUTSTANDING = 1024

const side: Side = JSON.parse(process.argv[2] ?? '')
const built = (path: string) => join(side.folder, 'dist', path)
const { connect }: typeof import('../../../client/index.ts') = await import(built('client/index.js'))

const directory = mkdtempSync(join(tmpdir(), 'catenary-paired-'))
let quota: CpuQuotaGroups | null = null
// Between these two listeners, that of `LocalProcess` kills the cluster. A control group cannot be removed
// while a process in it is still dying.
process.prependListener('exit', () => quota?.close())
process.on('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }))
for (const event of ['disconnect', 'SIGINT', 'SIGTERM']) process.on(event, () => process.exit())

const cluster = await startLocalNodes({
  directory,
  entry: built('cli/main.js'),
  count: side.replicas,
  moreOptionsOf: (name) => [`--zone=${name}`],
  settings: [
    ['scale', '--replicas', `${side.replicas}`, '--yes'],
    ['settings', '--durability', side.durability, '--yes'],
  ],
})
if (side.chains > 1) await cluster.command('scale', '--chains', `${side.chains}`, '--wait')
await cluster.untilWhole({ members: side.replicas })
const options = { ...cluster.connectOptions, timeoutMs: 30_000, connectTimeoutMs: 30_000 }
let clients: Client[] = []
let filled = ''
let step = 0
let tally = newTally()

process.on('message', async (order: Order) => {
  process.send?.(
    await { prepare, limit, slice, total }[order.type](workloadByName(order.workloadName), order.ms),
  )
})
process.send?.({})

async function prepare(workload: Workload): Promise<Figures> {
  const { cpuPercent } = workload
  quota?.close()
  quota = null
  await Promise.all(clients.map((client) => client.close()))
  clients = await Promise.all(
    cpuPercent === undefined
      ? [connect(options)]
      : cluster.nodes.map(({ name }) => connect({ zone: name, readPolicy: 'nearest', ...options })),
  )
  await fill(workload)
  return {}
}

function limit({ cpuPercent }: Workload): Figures {
  if (cpuPercent === undefined) return {}
  quota = openCpuQuotaGroups()
  for (const { name, pid } of cluster.nodes) if (pid !== null) quota.limit(name, pid, cpuPercent)
  return {}
}

async function fill({ keys, valueBytes }: Workload): Promise<void> {
  const shape = `${keys} of ${valueBytes}`
  if (filled === shape) return
  const value = Buffer.alloc(valueBytes, 'x')
  let left = keys
  const writer = async () => {
    while (left-- > 0) await clients[0]?.put(nextKey(keys), value)
  }
  await Promise.all(Array.from({ length: FILLING_OUTSTANDING }, writer))
  filled = shape
}

function nextKey(keys: number): string {
  step = (step + KEY_STEP) % keys
  return `key${step}`
}

function plainGet(client: Client, key: () => string): Promise<unknown> {
  return client.get(key())
}

function newTally() {
  const [reads, writes] = [createPreciseHistogram(), createPreciseHistogram()]
  return { reads, writes, done: 0, loadedMs: 0, beganMs: performance.now(), cpuBeforeUs: nodesCpuUs() }
}

async function slice(workload: Workload, ms: number): Promise<Figures> {
  const { outstanding, writeShare, keys, read = plainGet } = workload
  const { reads, writes } = tally
  const value = Buffer.alloc(workload.valueBytes, 'x')
  const zipfian = workload.isZipfian && new ZipfianGenerator(keys)
  const key = () => (zipfian ? `key${zipfian.next({ fraction: Math.random })}` : nextKey(keys))
  const beganMs = performance.now()
  let done = 0
  const loop = async (client: Client) => {
    for (let nowMs = performance.now(); nowMs < beganMs + ms; done++) {
      const [sentMs, isWrite] = [nowMs, Math.random() < writeShare]
      await (isWrite ? client.put(key(), value) : read(client, key))
      nowMs = performance.now()
      const latencies = isWrite ? writes : reads
      latencies.add(nowMs - sentMs)
    }
  }
  const loops = clients.flatMap((client) => Array.from({ length: outstanding }, () => loop(client)))
  await Promise.all([sleep(ms), ...loops])
  const tookMs = performance.now() - beganMs
  tally.done += done
  tally.loadedMs += tookMs
  return { rate: done / tookMs }
}

/** The CPU time includes the pauses between the slices, because a flush to LMDB may fall into one. */
function total(workload: Workload): Figures {
  const { reads, writes, done, loadedMs, beganMs, cpuBeforeUs } = tally
  tally = newTally()
  const [cpuUs, passedMs] = [tally.cpuBeforeUs - cpuBeforeUs, tally.beganMs - beganMs]
  if (done === 0) return { "a node's CPU time, ms a second": cpuUs / passedMs / side.replicas }
  return {
    'operations a second': (1000 * done) / loadedMs,
    "nodes' CPU time for one, us": cpuUs / done,
    ...latencyFigures('read', reads),
    ...latencyFigures('write', writes),
    ...(workload.showsMemory && {
      'resident memory, MiB': largestMib('VmRSS'),
      'of it anonymous, MiB': largestMib('RssAnon'),
      'of it mapped files, MiB': largestMib('RssFile'),
    }),
  }
}

function latencyFigures(kind: string, latencies: LatencyHistogram): Figures {
  const { count, p50Us, p99Us } = summarizeLatencies(latencies) ?? { count: 0, p50Us: 0, p99Us: 0 }
  return count === 0 ? {} : { [`${kind} median, us`]: p50Us, [`${kind} p99, us`]: p99Us }
}

/** Returns the CPU time of all data servers and coordinators. */
function nodesCpuUs(): number {
  return cluster.nodes.flatMap(({ pids }) => pids).reduce((sum, pid) => sum + cpuUsOf(pid), 0)
}

/** Returns the largest value of a field of `/proc/PID/status` among the servers. */
function largestMib(field: string): number {
  const pattern = new RegExp(`^${field}:\\s+(\\d+)`, 'm')
  const kib = cluster.nodes.map(({ pid }) =>
    Number(pattern.exec(readFileOrEmpty(`/proc/${pid}/status`))?.[1]),
  )
  return Math.max(...kib) / 1024
}
