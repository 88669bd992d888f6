/** A member restarts, is away, or has a flipped bit. */

import { open, stat } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { TABLE_VALUE_BYTES_MAX } from '../../../chain/store/byte-table/table-record.ts'
import { formatDecimalBytes } from '../../../runtime/number-text.ts'
import { readFileOrEmpty } from '../../../workbench/compare/process-cpu.ts'
import { measure } from './measure.ts'
import type { MeasuredCluster } from './measured-cluster.ts'
import type { MeasuredNode } from './measured-node.ts'
import { formatSeconds } from './report.ts'
import { LABEL_BYTES, type Rows, VALUE_LABEL } from './rows.ts'
import { type Step, type StepContext, unlessSmall } from './step.ts'

const HEALTHY_WITHIN_SECONDS = 10
/** Several kills in a row show whether a start reads the stores only after some of them. */
const KILLS = 3
const FLIP_ATTEMPTS = 10
const HEAL_MS = 60_000

/**
 * Ends the third node, and starts it with an empty page cache. @returns the time until `/healthz` answers.
 */
async function restart(cluster: MeasuredCluster, how: 'stop' | 'kill'): Promise<number> {
  const { third } = cluster
  await third.end(how)
  await third.dropPageCache()
  const beganMs = performance.now()
  third.start()
  await cluster.until('/healthz answers', () => third.isHealthy())
  const seconds = (performance.now() - beganMs) / 1000
  await cluster.untilServing()
  return seconds
}

/** Requires that a node has read less than half of its store, apart from `expectedBytes`. */
function requireFewReads({ cluster, report }: StepContext, text: string, bytes: number, expectedBytes = 0) {
  const storeBytes = cluster.rows.bytes
  const holds = bytes < Math.min(storeBytes, storeBytes / 2 + expectedBytes)
  const measured = `a node read ${formatDecimalBytes(bytes)}`
  report.require({ text, holds, measured, unless: unlessSmall(cluster) })
}

const starts =
  (title: string, how: 'stop' | 'kill', count: number): Step =>
  async (context) => {
    const { cluster, report } = context
    await cluster.makeWhole()
    let [seconds, readBytes] = [0, 0]
    const figures = await measure(cluster, 'steady', async () => {
      for (let i = 0; i < count; i++) {
        const before = cluster.third.counters.readBytes
        seconds = Math.max(seconds, await restart(cluster, how))
        cluster.third.sample()
        readBytes = Math.max(readBytes, cluster.third.counters.readBytes - before)
      }
    })
    report.add(title, figures)
    const holds = seconds <= HEALTHY_WITHIN_SECONDS
    report.require({
      text: `${title}: /healthz answers within 10 s`,
      holds,
      measured: formatSeconds(seconds),
    })
    requireFewReads(context, `${title}: the store is not read whole`, readBytes)
  }

export const cleanStart = starts('a stop and a start', 'stop', 1)
export const startsAfterKills = starts('three kills and starts', 'kill', KILLS)

/** Changes rows while the third node is away, and measures its return. */
async function measureAbsence({ cluster, missedBytes }: StepContext, isLogKept: boolean) {
  const { third, nodes, rows } = cluster
  await cluster.makeWhole()
  await third.end('stop')
  await third.dropPageCache()
  const missed = await cluster.withClient((client) => rows.change(client, missedBytes))
  await cluster.untilWritten()
  if (!isLogKept) await cluster.dropRetainedLog()
  const logged = nodes.map(({ options }) => readFileOrEmpty(options.logFile).length)
  const figures = await measure(cluster, 'steady', async () => {
    third.start()
    await cluster.untilServing()
  })
  const logs = nodes.map(({ options }, i) => readFileOrEmpty(options.logFile).slice(logged[i])).join('')
  const links = logs.matchAll(new RegExp(`links ${third.name} \\(.*?\\): (.*?), epoch`, 'g'))
  const isFromLog = [...links].map(([, how]) => how?.startsWith('sends entries'))
  if (isFromLog.length === 0) throw new Error('no neighbour has logged its link to the member')
  return { figures, missed, isFromLog: isFromLog.every(Boolean) }
}

export const shortAbsence: Step = async (context) => {
  const { report } = context
  const { figures, missed, isFromLog } = await measureAbsence(context, true)
  report.add('an absence within the log on disk', figures, missed)
  report.require({
    text: 'a short absence: the member gets what it has missed from a log',
    holds: isFromLog,
    measured: `${formatDecimalBytes(figures.sentBytes)} moved for ${formatDecimalBytes(missed)}`,
  })
  const readBytes = Math.max(...figures.nodes.map((node) => node.readBytes))
  requireFewReads(context, 'a short absence: no store is read whole', readBytes, missed)
}

export const longAbsence: Step = async (context) => {
  const { cluster, report } = context
  const { figures, missed, isFromLog } = await measureAbsence(context, false)
  if (isFromLog) throw new Error('the log still had all entries: raise --missed')
  report.add('an absence beyond that log', figures, missed)
  const bytesMax = 2 * missed + 16 * cluster.rows.spec.count
  report.require({
    text: 'a long absence moves at most twice the missed bytes, plus 16 for each row',
    holds: figures.sentBytes <= bytesMax,
    measured: `${formatDecimalBytes(figures.sentBytes)} of ${formatDecimalBytes(bytesMax)}`,
  })
}

/**
 * Flips a bit in the value of some row in a running node's file. That may be an old copy in a free page.
 * @returns the number of the row.
 */
async function flipBit({ storeFile }: MeasuredNode, rows: Rows, spared: readonly number[]): Promise<number> {
  const { size } = await stat(storeFile)
  const chunk = Buffer.alloc(2 * rows.rowBytes + 8192)
  const file = await open(storeFile, 'r+')
  try {
    for (let tries = 0; tries < 1000; tries++) {
      const from = Math.floor(Math.random() * (size - chunk.length))
      await file.read(chunk, 0, chunk.length, from)
      const label = VALUE_LABEL.exec(chunk.toString('latin1', 0, chunk.length - 1))
      if (label === null) continue
      const row = Number(label[1])
      if (Number(label[2]) !== rows.lastChange(row) || spared.includes(row)) continue
      const at = label.index + LABEL_BYTES
      await file.write(Uint8Array.of(chunk.readUInt8(at) ^ 1), 0, 1, from + at)
      return row
    }
    throw new Error(`${storeFile} seems to have no rows`)
  } finally {
    await file.close()
  }
}

/** Flips a bit in another row at each victim, reads or scrubs those rows, and waits until all are repaired. */
async function measureFlips(cluster: MeasuredCluster, victims: readonly MeasuredNode[], healMs?: number) {
  const { rows } = cluster
  const damage = () => Promise.all(victims.map(async (node) => (await node.status())?.damage))
  for (let attempt = 0; attempt < FLIP_ATTEMPTS; attempt++) {
    const before = await damage()
    const flipped: number[] = []
    for (const victim of victims) flipped.push(await flipBit(victim, rows, flipped))
    let isEachFound = false
    const figures = await measure(cluster, 'steady', () =>
      cluster.withClient(async (client) => {
        const read = async () => {
          for (const row of flipped) await rows.checkRow(client, row)
        }
        await read()
        await sleep(100)
        await read()
        const areFound = async () =>
          (await damage()).map((now, i) => (now?.found ?? 0) > (before[i]?.found ?? 0))
        // A row that is in the table is not read from the file. A scrub that finds it ends with status 1.
        const isInTable = rows.rowBytes <= TABLE_VALUE_BYTES_MAX && !(await areFound()).every(Boolean)
        if (isInTable) await cluster.command(['scrub']).catch(() => {})
        const found = await areFound()
        isEachFound = found.every(Boolean)
        const isRepaired = async () =>
          (await damage()).every((now, i) => !found[i] || (now?.repairs ?? 0) > (before[i]?.repairs ?? 0))
        await cluster.until('the rows are repaired', isRepaired, healMs)
        await cluster.untilServing()
        await read()
      }),
    )
    if (isEachFound) return figures
  }
  throw new Error('the flipped bits were not noticed')
}

export const flippedBit: Step = async ({ cluster, report }) => {
  const { third, rows } = cluster
  await cluster.makeWhole()
  await cluster.untilWritten()
  const epochBefore = (await cluster.replicaAt(third))?.epoch
  const figures = await measureFlips(cluster, [third])
  const hasStayed = (await cluster.replicaAt(third))?.epoch === epochBefore
  report.add('a flipped bit', figures, rows.rowBytes)
  report.require({
    text: 'a flipped bit moves under 1 MB, and the member stays in its chain',
    holds: figures.sentBytes < 1e6 && hasStayed,
    measured: `${formatDecimalBytes(figures.sentBytes)}, and the chain ${hasStayed ? 'did not change' : 'changed'}`,
  })
}

export const threeFlippedBits: Step = async ({ cluster, report }) => {
  await cluster.makeWhole()
  await cluster.untilWritten()
  const figures = await measureFlips(cluster, cluster.nodes, HEAL_MS)
  report.add('a flipped bit at each member', figures, 3 * cluster.rows.rowBytes)
  // The step has thrown an error unless they have healed.
  report.require({
    text: 'three flipped bits heal by themselves',
    holds: true,
    measured: formatSeconds(figures.seconds),
  })
}
