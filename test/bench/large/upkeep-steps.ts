/** The store is loaded, compacted, scrubbed, backed up, restored and read. */
import { existsSync, statSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { formatDecimalBytes } from '../../../runtime/number-text.ts'
import { writeHotKeys } from './client-load.ts'
import { type Figures, measure } from './measure.ts'
import type { MeasuredCluster } from './measured-cluster.ts'
import { formatByteRate, formatPercent } from './report.ts'
import type { Step } from './step.ts'

/**
 * Founds a cluster of two nodes, and loads it. The third node gets its rows by a join.
 * @returns null if the directory has been loaded before.
 */
export async function loadRows(cluster: MeasuredCluster): Promise<Figures | null> {
  if (cluster.saved.isLoaded) return null
  await cluster.found()
  await cluster.withClient(writeHotKeys)
  const figures = await measure(cluster, 'light', async () => {
    await cluster.withClient((client) => cluster.rows.write(client))
    await cluster.untilWritten()
  })
  cluster.saved.isLoaded = true
  cluster.save()
  return figures
}

export const load: Step = async ({ cluster, report }) => {
  const figures = await loadRows(cluster)
  if (figures !== null) report.add('loading two members', figures)
}

export const compaction: Step = async ({ cluster, report }) => {
  const { third } = cluster
  await cluster.makeWhole()
  const epochBefore = (await cluster.replicaAt(third))?.epoch
  const figures = await measure(cluster, 'steady', async () => {
    await cluster.command(['compact', '--server', third.name, '--timeout', '60s'])
    await sleep(1000) // the old file is deleted meanwhile
  })
  report.add('a compaction of one member', figures)
  const holds = (await cluster.replicaAt(third))?.epoch === epochBefore
  const measured = `the chain ${holds ? 'did not change' : 'changed'}`
  report.require({ text: 'a member stays in its chain while its old file is deleted', holds, measured })
}

/** An ordered scrub begins beside busy clients, loses its head, and ends beside a few clients. */
export const scrub: Step = async ({ cluster, report, windowMs }) => {
  const { nodes, rows } = cluster
  await cluster.makeWhole()
  const replicas = await Promise.all(nodes.map((node) => cluster.replicaAt(node)))
  const head = nodes[replicas.findIndex((replica) => replica?.role === 'head')] ?? nodes[0]
  const witness = head === nodes[0] ? nodes[1] : nodes[0]
  const progress = async () => (await cluster.replicaAt(witness))?.scrub
  const orderBefore = (await progress())?.order
  let ended: Promise<unknown> = Promise.resolve()
  let [first, busyRate] = [await progress(), 0]
  const busy = await measure(cluster, 'steady', async () => {
    ended = cluster.command(['scrub', '--timeout', '120s'])
    ended.catch(() => {}) // it is awaited below
    const hasBegun = async () => ![orderBefore, null].includes((await progress())?.order)
    await cluster.until('the scrub begins', hasBegun)
    const rowsBefore = (await progress())?.rows ?? 0
    await sleep(windowMs)
    first = await progress()
    busyRate = (1000 * ((first?.rows ?? 0) - rowsBefore) * rows.rowBytes) / windowMs
  })
  report.add('a part of a scrub beside busy clients', busy)
  // The clients stay busy until the head is back, so that the scrub is still running then.
  await measure(cluster, 'steady', async () => {
    await head.end('kill')
    head.start()
    await cluster.untilServing()
  })
  const second = await progress()
  report.require({
    text: 'a scrub goes on after its head is killed',
    holds: second?.beganAtWallMs === first?.beganAtWallMs && (second?.rows ?? 0) >= (first?.rows ?? 0),
    measured: `at ${formatPercent(first?.share ?? 0)} before, and ${formatPercent(second?.share ?? 0)} after`,
  })
  const figures = await measure(cluster, 'light', () => ended)
  report.add('the rest of it, beside few clients', figures)
  const rate = ((1 - (second?.share ?? 0)) * rows.bytes) / figures.seconds
  report.note(
    `The scrub ran at ${formatByteRate(busyRate)} beside busy clients, and then at ${formatByteRate(rate)}.`,
  )
  // A larger store gets a faster pace by itself, so the question is whether the members can read that fast.
  const hours = 1e11 / rate / 3600
  report.require({
    text: 'a scrub can read 100 GB within a day',
    holds: hours < 24,
    measured: `${hours.toFixed(1)} hours at the rate beside few clients`,
    unless: second?.isRunning === false && 'the scrub ended too soon',
  })
}

export const backup: Step = async ({ cluster, report }) => {
  const { nodes, backupFile } = cluster
  await cluster.makeWhole()
  await rm(backupFile, { force: true })
  const sizes = () => nodes.map(({ storeFile }) => statSync(storeFile).size)
  const before = sizes()
  report.add('a backup', await measure(cluster, 'steady', () => cluster.command(['backup', backupFile])))
  const grownBytes = Math.max(...sizes().map((size, i) => size - (before[i] ?? 0)))
  report.note(`During the backup, no store grew by more than ${formatDecimalBytes(Math.max(grownBytes, 0))}.`)
  cluster.saved.backupChanges = cluster.rows.spec.changes.length
}

/** Replaces the cluster by a new one with the rows of the backup. */
export const restore: Step = async ({ cluster, report }) => {
  const { saved, rows, backupFile } = cluster
  if (!existsSync(backupFile) || saved.backupChanges === null) throw new Error('the step backup has not run')
  rows.spec.changes.length = saved.backupChanges
  await cluster.found()
  await cluster.makeWhole()
  await cluster.withClient(writeHotKeys)
  // The cluster is not empty, because the clients have begun to write.
  const figures = await measure(cluster, 'steady', async () => {
    await cluster.command(['restore', backupFile, '--overwrite'])
    await cluster.untilWritten()
  })
  report.add('a restore into three members', figures)
}

export const readAll: Step = async ({ cluster, report }) => {
  await cluster.makeWhole()
  const check = () => cluster.withClient((client) => cluster.rows.checkAll(client))
  report.add('reading and checking every row', await measure(cluster, 'light', check))
}
