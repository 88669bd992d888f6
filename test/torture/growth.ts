/** Measures what a node and its cluster use, and decides whether any of it grows with time. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { formatTable } from '../../cli/output/print.ts'
import { RETAINED_LOG_FOLDER } from '../../storage/directory/reserve.ts'
import { medianOrZero } from '../../workbench/compare/statistics.ts'
import { timeUs } from './clock.ts'
import type { Machine, Machines } from './machine.ts'
import { countZnodesOfRemoved } from './removed-znodes.ts'

const MIB = 1024 ** 2
/** Each quantity may exceed its earlier peak by this much, because it varies with the node's role. */
const SLACK = {
  'server memory without recent writes, MiB': 32,
  'coordinator memory, MiB': 8,
  'server descriptors without clients': 8,
  'coordinator descriptors': 4,
  files: 6,
  'size of files, MiB': 64,
  znodes: 8,
  'coordinator sessions': 2,
  'client sessions': 8,
} as const

/**
 * These rise by design, so they are shown apart. Each replica keeps recent writes up to a fixed size, which
 * takes it many minutes to reach. So does the retained log. Each removal of a node or a chain leaves znodes
 * that keep its name unused.
 */
const EXPECTED = [
  'server memory, MiB',
  'recent writes at their peak, MiB',
  'retained log, MiB',
  'znodes of removed nodes and chains',
] as const

type CheckedQuantity = keyof typeof SLACK
export type Quantity = CheckedQuantity | (typeof EXPECTED)[number]
const CHECKED = Object.keys(SLACK) as CheckedQuantity[]
export type UsageSample = Readonly<Record<Quantity | 'atUs', number>>

/**
 * Measures a machine that runs a coordinator. Memory is `RssAnon`, which leaves mapped files out. Recent
 * writes count with their peak since the sample `before`, because the allocator keeps memory that was freed.
 */
export async function sampleUsage(
  cluster: Machines,
  machine: Machine,
  before?: UsageSample,
): Promise<UsageSample> {
  const coordinator = await machine.coordinatorStatus()
  const servers = (await Promise.all(cluster.nodes.map((one) => one.status()))).filter((one) => one !== null)
  if (coordinator === null || servers.length < cluster.nodes.length)
    throw new Error('a process does not answer')
  const pid = machine.coordinatorPid
  const all = readdirSync(machine.options.path, { recursive: true, encoding: 'utf8' })
  const retained = all.filter((file) => file.includes(RETAINED_LOG_FOLDER))
  const files = all.filter((file) => !retained.includes(file))
  const bytesOf = (file: string) =>
    statSync(join(machine.options.path, file), { throwIfNoEntry: false })?.size ?? 0
  const own = servers[cluster.nodes.indexOf(machine)]?.replicas ?? []
  const recentMiB = Math.max(
    own.reduce((sum, { retainedBytes = 0 }) => sum + retainedBytes, 0) / MIB,
    before?.['recent writes at their peak, MiB'] ?? 0,
  )
  const serverMiB = memoryMiB(machine.pid)
  const ofRemoved = await countZnodesOfRemoved(machine.directory)
  return {
    atUs: timeUs(),
    'server memory, MiB': serverMiB,
    'server memory without recent writes, MiB': serverMiB - recentMiB,
    'recent writes at their peak, MiB': recentMiB,
    'coordinator memory, MiB': memoryMiB(pid),
    'server descriptors without clients': descriptorCount(machine.pid) - connectionCountTo(machine),
    'coordinator descriptors': descriptorCount(pid),
    files: files.length,
    'size of files, MiB': files.reduce((sum, file) => sum + bytesOf(file), 0) / MIB,
    'retained log, MiB': retained.reduce((sum, file) => sum + bytesOf(file), 0) / MIB,
    znodes: coordinator.znodes - ofRemoved,
    'znodes of removed nodes and chains': ofRemoved,
    'coordinator sessions': coordinator.sessions,
    'client sessions': Math.max(
      ...servers.flatMap(({ replicas }) => replicas.map(({ sessions }) => sessions)),
    ),
  }
}

const descriptorCount = (pid: number | null) => readdirSync(`/proc/${pid}/fd`).length

/**
 * Counts the connections to a machine that are open on the clients' side. Their number depends on the node's
 * role. A connection that only the server keeps open is not among them, so it still shows as a leak.
 */
function connectionCountTo({ options: { address = '127.0.0.1', ports } }: Machine): number {
  // The kernel lists an address as its four bytes in reverse order, and the state "established" as 01.
  const host = Buffer.from(address.split('.').map(Number).reverse()).toString('hex')
  const connections = readFileSync('/proc/net/tcp', 'utf8').matchAll(
    new RegExp(` ${host}:(\\w{4}) 01 `, 'gi'),
  )
  const clientPorts = [ports.port, ports['redis-port'], ports['http-port']]
  return [...connections].filter(([, port = '']) => clientPorts.includes(Number.parseInt(port, 16))).length
}

const memoryMiB = (pid: number | null) =>
  Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024

/**
 * Returns the samples of the second half of the time. A new process grows until it has had each role once:
 * it compiles code, and keeps the buffers that it needed as head, as leader, or to bring a peer up to date.
 */
export function afterWarmUp(samples: readonly UsageSample[]): UsageSample[] {
  const middleUs = ((samples[0]?.atUs ?? 0) + (samples.at(-1)?.atUs ?? 0)) / 2
  return samples.filter(({ atUs }) => atUs >= middleUs)
}

/** Returns the values of a quantity in the first, the second and the last third of the samples. */
function thirdsOf(samples: readonly UsageSample[], quantity: Quantity): number[][] {
  const end = (third: number) => Math.round((third * samples.length) / 3)
  return [0, 1, 2].map((third) => samples.slice(end(third), end(third + 1)).map((sample) => sample[quantity]))
}

/**
 * After the warm-up, a quantity grows if its median in the last third is above its peak in the first third,
 * and the slack. The peak of a coordinator's memory may also be from the warm-up: V8 shrinks the heap of a
 * quiet process by more than the slack, and a follower can be quiet for the whole first third.
 */
export function growingQuantities(samples: readonly UsageSample[]): Quantity[] {
  const warm = afterWarmUp(samples)
  const warmUp = samples.slice(0, samples.length - warm.length)
  return CHECKED.filter((quantity) => {
    const [first = [], , last = []] = thirdsOf(warm, quantity)
    const earlier = quantity === 'coordinator memory, MiB' ? warmUp.map((sample) => sample[quantity]) : []
    return first.length > 0 && medianOrZero(last) > Math.max(...earlier, ...first) + SLACK[quantity]
  })
}

export function formatUsage(samples: readonly UsageSample[]): string {
  const cell = (values: number[]) =>
    `${Math.round(medianOrZero(values))} (${Math.round(Math.max(0, ...values))})`
  return formatTable(
    ['median (peak)', 'first third', 'second third', 'last third'],
    [...CHECKED, ...EXPECTED].map((quantity) => [quantity, ...thirdsOf(samples, quantity).map(cell)]),
    (column) => column > 0,
  )
}
