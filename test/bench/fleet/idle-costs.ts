/** Measures what idle clients cost the data servers, by adding one kind after the other. */
import { setTimeout as sleep } from 'node:timers/promises'
import { readCpuSeconds, readFileOrEmpty } from '../../../workbench/compare/process-cpu.ts'
import { KINDS } from './clients.ts'
import type { Run } from './phases.ts'
import { sum } from './tally.ts'

const IDLE_SECONDS = 9
/** The rare kinds have larger shares than in the fleet, so that their memory stands out from the noise. */
const STEPS = [
  { kind: 'redis', share: 0.8 },
  { kind: 'native', share: 0.55 },
  { kind: 'mirror', share: 0.15 },
  { kind: 'http', share: 0.8 }, // These come last, because a node closes them after an idle minute.
] as const
const WARM_UP = { inFlight: 10, seconds: 3 }

export async function measureIdleCosts({ fleet, monitor, clientCount, report }: Run): Promise<void> {
  const pids = fleet.cluster.nodes.flatMap(({ pid }) => pid ?? [])
  // The code that the first requests load, and the heap that they grow, are not the cost of a connection.
  for (const kind of KINDS) await fleet.resize(kind, pids.length * fleet.clientProcesses.length)
  await fleet.call('saturate', WARM_UP)
  await sleep(1000 * IDLE_SECONDS)
  let before = await measureIdleServers(pids)
  for (const { kind, share } of STEPS) {
    const earlierCount = fleet.counts[kind]
    await monitor.during(`connecting ${kind}`, fleet.resize(kind, earlierCount + share * clientCount))
    const after = await measureIdleServers(pids)
    const connections = after.connections - before.connections
    const each = (field: 'kib' | 'cpuUs') => ((after[field] - before[field]) / connections).toFixed(0)
    report(`${fleet.counts[kind] - earlierCount} idle ${kind} clients keep ${connections} connections.`)
    report(`  Each connection costs ${each('kib')} KiB, and ${each('cpuUs')} µs of CPU time a second.`)
    before = after
  }
}

/** Returns sums over the servers. The CPU time is that of one second. */
async function measureIdleServers(pids: readonly number[]) {
  const readCpuUs = () => 1e6 * sum(pids.map((pid) => readCpuSeconds(pid) ?? 0))
  const readField = (file: string, pattern: RegExp) =>
    sum(pids.map((pid) => Number(pattern.exec(readFileOrEmpty(`/proc/${pid}/${file}`))?.[1])))
  const beforeUs = readCpuUs()
  await sleep(1000 * IDLE_SECONDS)
  return {
    cpuUs: (readCpuUs() - beforeUs) / IDLE_SECONDS,
    kib: readField('status', /^RssAnon:\s+(\d+)/m),
    // The ninth number is `CurrEstab`, the established connections of the node's network namespace.
    connections: readField('net/snmp', /^Tcp:(?: -?\d+){8} (\d+)/m),
  }
}
