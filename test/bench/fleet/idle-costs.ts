/** Measures what idle clients cost the data servers, by adding one kind after the other. */
import { setTimeout as sleep } from 'node:timers/promises'
import { readCpuSeconds, readFileOrEmpty } from '../../../workbench/compare/process-cpu.ts'
import { KINDS, type Kind } from './clients.ts'
import type { Fleet } from './fleet.ts'
import type { Run } from './phases.ts'
import { sum } from './tally.ts'

const IDLE_SECONDS = 9
/** An idle HTTP connection is closed after four or five seconds, so it is measured briefly, and last. */
const HTTP_IDLE_SECONDS = 2
/** The rare kinds have larger shares than in the fleet, so that their memory stands out from the noise. */
const STEPS = [
  { kind: 'redis', share: 0.8, seconds: IDLE_SECONDS },
  { kind: 'native', share: 0.55, seconds: IDLE_SECONDS },
  { kind: 'mirror', share: 0.15, seconds: IDLE_SECONDS },
  { kind: 'http', share: 0.8, seconds: HTTP_IDLE_SECONDS },
] as const
const WARM_UP = { inFlight: 10, seconds: 3 }

export async function measureIdleCosts({ fleet, monitor, clientCount, report }: Run): Promise<void> {
  const pids = fleet.cluster.nodes.flatMap(({ pid }) => pid ?? [])
  // The code that the first requests load, and the heap that they grow, are not the cost of a connection.
  for (const kind of KINDS) await fleet.resize(kind, pids.length * fleet.clientProcesses.length)
  await fleet.call('saturate', WARM_UP)
  await sleep(1000 * IDLE_SECONDS)
  let before = await measureIdleServers(pids, IDLE_SECONDS)
  for (const { kind, share, seconds } of STEPS) {
    const earlierCount = fleet.counts[kind]
    await monitor.during(
      `connecting ${kind}`,
      connectClients(fleet, kind, earlierCount + share * clientCount),
    )
    const after = await measureIdleServers(pids, seconds)
    const connections = after.connections - before.connections
    const each = (field: 'kib' | 'cpuUs') => ((after[field] - before[field]) / connections).toFixed(0)
    report(`${fleet.counts[kind] - earlierCount} idle ${kind} clients keep ${connections} connections.`)
    report(`  Each connection costs ${each('kib')} KiB, and ${each('cpuUs')} µs of CPU time a second.`)
    before = after
  }
}

/** The first HTTP clients go on reading until the last one has connected, so that they stay connected. */
async function connectClients(fleet: Fleet, kind: Kind, total: number): Promise<void> {
  const connected = fleet.resize(kind, total).then(() => true)
  for (let isDone = false; !isDone; ) {
    isDone = await Promise.race([connected, sleep(1000 * HTTP_IDLE_SECONDS, false)])
    if (kind === 'http') await fleet.call('readAtEach', kind)
  }
}

/** Returns sums over the servers. The CPU time is that of one second. */
async function measureIdleServers(pids: readonly number[], seconds: number) {
  const readCpuUs = () => 1e6 * sum(pids.map((pid) => readCpuSeconds(pid) ?? 0))
  const readField = (file: string, pattern: RegExp) =>
    sum(pids.map((pid) => Number(pattern.exec(readFileOrEmpty(`/proc/${pid}/${file}`))?.[1])))
  const beforeUs = readCpuUs()
  await sleep(1000 * seconds)
  return {
    cpuUs: (readCpuUs() - beforeUs) / seconds,
    kib: readField('status', /^RssAnon:\s+(\d+)/m),
    // The ninth number is `CurrEstab`, the established connections of the node's network namespace.
    connections: readField('net/snmp', /^Tcp:(?: -?\d+){8} (\d+)/m),
  }
}
