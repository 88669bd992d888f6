/**
 * Opens many idle sessions with many watches on three coordinators. Reports the resources that each member
 * needs, the sessions that expired wrongly, and whether every watcher was notified.
 *
 *     npm run bench sessions -- --sessions 10000 --minutes 10
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { coordinator } from '../../client/coordinator/client.ts'
import { readCpuSeconds } from '../../compare/process-cpu.ts'
import { buildOutputPath } from '../../compare/systems/built-files.ts'
import { waitUntilZooKeeperServes } from '../../compare/systems/zookeeper.ts'
import { type LocalCluster, prepareLocalCluster } from '../../launcher/local-cluster.ts'
import { SilentSession } from './silent-session.ts'

const HOST = '127.0.0.1'
const TIMEOUT_MS = 30_000
/** Number of connections that are opened concurrently. */
const OPENING = 200
const REPORT_MS = 15_000
const NODES = 100
const MEMBER_OPTIONS = {
  CATENARY_MANAGER: 'false',
  CATENARY_TICK_TIME: '2000',
  CATENARY_MAX_CLIENT_CONNECTIONS: '0',
}

const { values } = parseArgs({
  options: {
    sessions: { type: 'string', default: '10000' },
    watches: { type: 'string', default: '10' },
    minutes: { type: 'string', default: '10' },
  },
})

/** Resident memory of a process in MiB: the current value and the peak. */
function memoryOf(pid: number | null): readonly [now: number, peak: number] {
  const text = readFileSync(`/proc/${pid}/status`, 'utf8')
  const mib = (line: RegExp) => Math.round(Number(line.exec(text)?.[1] ?? 0) / 1024)
  return [mib(/^VmRSS:\s+(\d+)/m), mib(/^VmHWM:\s+(\d+)/m)]
}

async function openAll(ports: readonly number[], count: number, paths: (n: number) => string[]) {
  const sessions: SilentSession[] = []
  let next = 0
  const open = async () => {
    while (next < count) {
      const n = next++
      const address = { host: HOST, port: ports[n % ports.length] ?? 0 }
      sessions.push(await SilentSession.open(address, { timeoutMs: TIMEOUT_MS, paths: paths(n) }))
    }
  }
  await Promise.all(Array.from({ length: OPENING }, open))
  return sessions
}

async function main(directory: string): Promise<void> {
  const [count, watches, minutes] = [Number(values.sessions), Number(values.watches), Number(values.minutes)]
  const shape = { coordinators: 3, servers: 0, logLevel: 'error', env: MEMBER_OPTIONS }
  const cluster = await prepareLocalCluster({ directory, entry: buildOutputPath('cli/main.js'), ...shape })
  const members = cluster.coordinators
  for (const member of members) member.start()
  try {
    const zk = coordinator({ servers: cluster.coordinatorAddresses, sessionTimeoutMs: TIMEOUT_MS })
    await Promise.all(members.map(({ name }) => waitUntilZooKeeperServes(cluster.port(name))))
    await zk.ensurePath('/watched')
    for (let n = 0; n < NODES; n += 1) await zk.create(`/watched/n${n}`, 'x')
    report(cluster, 'before')
    const startedMs = performance.now()
    // Each session watches some shared znodes, and some that no other session watches.
    const ports = members.map(({ name }) => cluster.port(name))
    const sessions = await openAll(ports, count, (n) =>
      Array.from({ length: watches }, (_, w) =>
        w % 2 === 0 ? `/watched/n${(n + w) % NODES}` : `/watched/own-${n}-${w}`,
      ),
    )
    const seconds = (performance.now() - startedMs) / 1000
    console.log(`${count} sessions with ${watches} watches each opened in ${seconds.toFixed(1)} s`)
    const endMs = performance.now() + minutes * 60_000
    let worst = 0
    while (performance.now() < endMs) {
      await sleep(Math.min(REPORT_MS, Math.max(0, endMs - performance.now())))
      const statuses = await Promise.all(members.map(({ name }) => cluster.coordinatorStatus(name)))
      const counts = (what: 'sessions' | 'watches' | 'connections') =>
        statuses.map((status) => Number(status?.[what] ?? 0))
      const alive = sessions.filter(({ isOpen }) => isOpen).length
      worst = Math.max(worst, count - alive, count + 1 - Math.min(...counts('sessions')))
      const watched = counts('watches').reduce((sum, watches) => sum + watches, 0)
      report(cluster, `${alive} sessions alive, ${watched} watches, ${worst} ended wrongly`)
    }
    await changeAll(zk, sessions, watches)
    report(cluster, `at the end, ${worst} ended wrongly`)
    for (const session of sessions) session.hangUp()
    await zk.close()
    if (worst > 0) process.exitCode = 1
  } finally {
    await cluster.kill()
  }
}

/** Changes every existing znode, so that every session that watches it must get an event. */
async function changeAll(
  zk: ReturnType<typeof coordinator>,
  sessions: readonly SilentSession[],
  watches: number,
): Promise<void> {
  const due = sessions.length * Math.ceil(watches / 2)
  const startedMs = performance.now()
  for (let n = 0; n < NODES; n += 1) await zk.setData(`/watched/n${n}`, 'y')
  const heard = () => sessions.reduce((sum, { events }) => sum + events, 0)
  const untilMs = performance.now() + 30_000
  while (heard() < due && performance.now() < untilMs) await sleep(10)
  const ms = Math.round(performance.now() - startedMs)
  console.log(`${NODES} changes: ${heard()} of ${due} events heard in ${ms} ms`)
  if (heard() !== due) process.exitCode = 1
}

function report(cluster: LocalCluster, what: string): void {
  const rows = cluster.coordinators.map(({ name, pid }) => {
    const [now, peak] = memoryOf(pid)
    return `${name} ${now} MiB (peak ${peak}), ${readCpuSeconds(pid ?? 0)?.toFixed(1)} s of CPU`
  })
  console.log(`${what}: ${rows.join('; ')}`)
}

const directory = mkdtempSync(join(tmpdir(), 'catenary-sessions-'))
try {
  await main(directory)
} finally {
  rmSync(directory, { recursive: true, force: true })
}
