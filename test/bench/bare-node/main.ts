/**
 * The baseline for our throughput: Node.js processes that do the work of a store without any protocol,
 * recovery or exactly-once. One process answers reads, and a chain of three forwards writes. The load
 * generator is that of `catenary compare`.
 *
 *     npm run bench:bare -- [SECONDS] [FOLDER]    # the logs are written below FOLDER
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { insertAll } from '../../../compare/load/load-records.ts'
import { runLoad } from '../../../compare/load/run-load.ts'
import { mdTable } from '../../../compare/report/markdown-table.ts'
import { mix } from '../../../compare/workload/workloads.ts'
import { NODE_ARGS } from '../../../launcher/node-args.ts'
import { latencyText, rateText } from '../../../runtime/number-text.ts'
import type { BareShape } from './bare-server.ts'
import { openBare } from './bare-target.ts'
import type { CodecName } from './codecs.ts'

const CASES = [
  { name: 'reads', readPercent: 100, processes: 1, isDurable: false },
  { name: 'durable writes', readPercent: 0, processes: 3, isDurable: true },
  { name: 'writes in memory', readPercent: 0, processes: 3, isDurable: false },
] as const
const OUTSTANDING = [1, 64, 256]

const spanMs = 1000 * Number(process.argv[2] ?? 3)
const folder = mkdtempSync(join(process.argv[3] ?? '.', 'bare-node-'))
try {
  const rows: string[][] = []
  for (const one of CASES)
    for (const codec of ['fixed', 'fields'] as const)
      rows.push([one.name, codec, ...(await measure(one, codec))])
  console.log(mdTable(['', 'codec', ...OUTSTANDING.map((count) => `${count} outstanding`)], rows))
} finally {
  rmSync(folder, { recursive: true })
}

/** @returns the median latency of a single operation, and the throughput with many operations in flight. */
async function measure(
  { readPercent, processes, isDurable }: (typeof CASES)[number],
  codec: CodecName,
): Promise<string[]> {
  const children: ChildProcess[] = []
  let port = 0
  // The last process of the chain starts first, because each process connects to its successor.
  for (let i = 0; i < processes; i++) {
    const file = isDurable ? join(folder, `log-${i}`) : null
    const shape: BareShape = { codec, port: 0, next: i === 0 ? null : port, file }
    const child = fork(join(import.meta.dirname, 'bare-server.js'), [JSON.stringify(shape)], {
      execArgv: [...NODE_ARGS.server],
    })
    children.push(child)
    port = Number((await once(child, 'message'))[0])
  }
  const target = await openBare({ port, codec })
  const workload = mix(readPercent, { valueBytes: 100 })
  await insertAll(target, workload)
  const cells: string[] = []
  for (const outstanding of OUTSTANDING) {
    const loop = { type: 'closed', outstanding } as const
    const load = { workload, loop, leadInMs: spanMs, measureMs: spanMs, seed: 1, hasTimeline: false }
    const { figures, firstError } = await runLoad(load, [target])
    if (firstError !== null) throw new Error(firstError)
    cells.push(outstanding === 1 ? latencyText(figures.all?.p50Us ?? 0) : rateText(figures.perSecond))
  }
  await target.close()
  for (const child of children.reverse()) child.kill()
  return cells
}
