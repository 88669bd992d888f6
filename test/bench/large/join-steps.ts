/** A new node gets a copy of the whole store. */
import { setTimeout as sleep } from 'node:timers/promises'
import { formatDecimalBytes, formatFactor } from '../../../runtime/number-text.ts'
import { type CpuQuotaGroups, openCpuQuotaGroups } from '../../../workbench/compare/cpu-quota.ts'
import type { LoadName } from './client-load.ts'
import { type Figures, measure } from './measure.ts'
import type { MeasuredCluster } from './measured-cluster.ts'
import { formatByteRate, formatPercent } from './report.ts'
import { type Step, unlessSmall } from './step.ts'
import { loadRows } from './upkeep-steps.ts'

/** docs/internals/server.md gives this bound for the changes that wait for a slow disk. */
const BACKLOG_BYTES_MAX = 192 * 1024 * 1024
/** The joiner's thread that writes the store gets this percentage of a core, which stands for a slow disk. */
const SLOW_WRITER_PERCENT = 1
const WARMING_WINDOWS_MAX = 12

/** Removes the third node. @returns a function that starts a new one. */
async function prepareJoin(cluster: MeasuredCluster): Promise<() => void> {
  await cluster.removeThird()
  await cluster.dropRetainedLog()
  await cluster.untilWritten()
  const token = await cluster.newToken()
  return () => cluster.third.start('--join', token)
}

/** Returns the share of the rows that the third node has. */
async function copiedShare(cluster: MeasuredCluster): Promise<number> {
  const replica = await cluster.replicaAt(cluster.third)
  return replica?.serving ? 1 : Math.min(1, (replica?.keys ?? 0) / cluster.rows.spec.count)
}

const untilCopied = (cluster: MeasuredCluster, share: number): Promise<void> =>
  cluster.until('the joiner has more rows', async () => (await copiedShare(cluster)) > share)

/**
 * Returns the CPU time for each MB at the sender, which is the node that has sent most, and at the joiner.
 */
function cpuMsPerMegabyte({ nodes }: Figures, bytes: number): { sender: number; joiner: number } {
  const [sender] = nodes.toSorted((a, b) => b.sentBytes - a.sentBytes)
  return { sender: (1e6 * (sender?.cpuMs ?? 0)) / bytes, joiner: (1e6 * (nodes[2]?.cpuMs ?? 0)) / bytes }
}

export const join: Step = async ({ cluster, report }) => {
  const start = await prepareJoin(cluster)
  const figures = await measure(cluster, 'steady', async () => {
    start()
    await cluster.untilServing()
  })
  cluster.saved.joinBytes = figures.sentBytes
  report.add('a join', figures, cluster.rows.bytes)
  report.note(`The whole join ran at ${formatByteRate(cluster.rows.bytes / figures.seconds)}.`)
}

export const restartedJoin: Step = async ({ cluster, report }) => {
  const { third, rows, saved } = cluster
  const start = await prepareJoin(cluster)
  let share = 0
  const figures = await measure(cluster, 'steady', async () => {
    start()
    await untilCopied(cluster, 0.25)
    share = await copiedShare(cluster)
    await third.end('kill')
    third.start()
    await cluster.untilServing()
  })
  report.add('a join, killed at 25 %', figures, rows.bytes)
  if (share === 1) return report.note('The join had ended before it could be killed.')
  const repeated = figures.sentBytes / (saved.joinBytes ?? rows.bytes) - 1
  report.require({
    text: 'a restarted join repeats under 5 %',
    holds: repeated < 0.05,
    measured: `${formatPercent(repeated)}, killed at ${formatPercent(share)}`,
    unless: unlessSmall(cluster) || (saved.joinBytes === null && 'the step join has not run'),
  })
}

export const slowJoin: Step = async ({ cluster, report, windowMs }) => {
  const { third } = cluster
  const start = await prepareJoin(cluster)
  start()
  await cluster.until(
    'the joiner writes',
    async () => (await copiedShare(cluster)) > 0 && third.backgroundThreadIds.length > 0,
  )
  const text = 'a joiner that writes slowly keeps the bound on unwritten changes'
  let quota: CpuQuotaGroups | undefined
  try {
    quota = openCpuQuotaGroups()
    for (const id of third.backgroundThreadIds) quota.limitThread('writer', id, SLOW_WRITER_PERCENT)
  } catch (error) {
    quota?.close()
    return report.require({
      text,
      holds: false,
      measured: '',
      unless: `no thread can be slowed down: ${error}`,
    })
  }
  let backlogBytes = 0
  const figures = await measure(cluster, 'light', () => {
    const endMs = performance.now() + 3 * windowMs
    return cluster.until('the time is over', async () => {
      backlogBytes = Math.max(backlogBytes, (await cluster.replicaAt(third))?.storeBacklogBytes ?? 0)
      return performance.now() > endMs
    })
  }).finally(() => quota.close())
  report.add('a part of a join that writes slowly', figures)
  const holds = backlogBytes <= BACKLOG_BYTES_MAX
  report.require({ text, holds, measured: `${formatDecimalBytes(backlogBytes)} of 192 MiB` })
}

/** Returns the rate of saturating clients, once it has twice failed to grow by a twentieth. */
async function levelClientRate(cluster: MeasuredCluster, windowMs: number): Promise<number> {
  let [best, levelWindows] = [0, 0]
  for (let i = 0; i < WARMING_WINDOWS_MAX && levelWindows < 2; i++) {
    const rate = (await measure(cluster, 'saturating', () => sleep(windowMs))).clients?.rate ?? 0
    levelWindows = rate < 1.05 * best ? levelWindows + 1 : 0
    best = Math.max(best, rate)
  }
  return best
}

/** Measures three parts of one join, each beside another load. A part is at most a quarter of the join. */
async function measurePace(cluster: MeasuredCluster, windowMs: number) {
  const start = await prepareJoin(cluster)
  const calmRate = await levelClientRate(cluster, windowMs)
  start()
  await untilCopied(cluster, 0.02)
  const part = async (load: LoadName) => {
    let [from, to] = [0, 0]
    const figures = await measure(cluster, load, async () => {
      from = await copiedShare(cluster)
      const endMs = performance.now() + windowMs
      await cluster.until('the time is over', async () => {
        to = await copiedShare(cluster)
        return to >= Math.min(1, from + 0.25) || (to > from && performance.now() > endMs)
      })
    })
    const bytes = (to - from) * cluster.rows.bytes
    return { ...figures, bytes, rate: bytes / figures.seconds, hasEnded: to === 1 }
  }
  const [steady, saturating, idle] = [await part('steady'), await part('saturating'), await part('none')]
  const keptShare = (saturating.clients?.rate ?? 0) / calmRate
  if (idle.hasEnded)
    throw new Error('the join has ended too soon: the store is too small to measure its pace')
  const cpu = cpuMsPerMegabyte(idle, idle.bytes)
  const text = [
    `ran at ${formatByteRate(idle.rate)} without clients, for ${cpu.sender.toFixed(1)} ms of CPU time for each MB`,
    `at the sender and ${cpu.joiner.toFixed(1)} ms at the joiner. It ran at ${formatByteRate(steady.rate)} beside`,
    `900 reads a second, and at ${formatByteRate(saturating.rate)} beside saturating clients, which kept`,
    `${formatPercent(keptShare)} of their rate.`,
  ].join(' ')
  return { cpu, rate: steady.rate, keptShare, text }
}

export const joinPace: Step = async ({ cluster, report, windowMs, openBase }) => {
  const own = await measurePace(cluster, windowMs)
  report.note(`A join ${own.text}`)
  report.require({
    text: 'saturating clients keep 80 % of their rate beside a join',
    holds: own.keptShare >= 0.8,
    measured: formatPercent(own.keptShare),
  })
  if (openBase === null) return report.note('The join was not compared with another build: see --base.')
  await cluster.end('stop')
  const baseCluster = openBase()
  const base = await loadRows(baseCluster)
    .then(() => measurePace(baseCluster, windowMs))
    .finally(() => baseCluster.end('stop'))
  report.note(`A join of the base ${base.text}`)
  for (const side of ['sender', 'joiner'] as const) {
    const ratio = own.cpu[side] / base.cpu[side]
    const text = `a join takes a third of the base's CPU time at the ${side}`
    report.require({ text, holds: ratio <= 1 / 3, measured: formatFactor(ratio) })
  }
  report.require({
    text: "a join has four times the base's rate beside 900 reads a second",
    holds: own.rate >= 4 * base.rate,
    measured: formatFactor(own.rate / base.rate),
  })
}
