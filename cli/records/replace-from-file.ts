/** Implements `import --replace`, which makes a prefix equal to a file. */
import { TIMEOUT_MS_MAX } from '../../client/arguments.ts'
import type { Client, ReplaceResult } from '../../client/index.ts'
import {
  applyReplacement,
  atomicRefusal,
  checkDeletions,
  summarize,
  whyNotAtomic,
} from '../../client/replace.ts'
import { planReplacement, type Replacement, type WantedRow } from '../../client/replace-plan.ts'
import { asKey } from '../../protocol/ids.ts'
import { withStoreClient } from '../connection/connect-store.ts'
import type { ClusterTargetArguments } from '../connection/options.ts'
import type { DataFile } from '../files/data-file.ts'
import { printToStderr } from '../output/print.ts'
import { placeOf, type RecordSource, readRecords } from './read-records.ts'
import { beforeStoring, RecordFilter } from './record-filter.ts'

export interface FileReplacement {
  readonly file: DataFile
  readonly source: RecordSource
  readonly dryRun: boolean
  readonly atomic: boolean
  readonly deleteMax: number | undefined
  /** The key of the lock to hold meanwhile. */
  readonly lock: string | undefined
}

export async function replaceFromFile(target: ClusterTargetArguments, run: FileReplacement): Promise<void> {
  const filter = new RecordFilter(run.source, 'fail')
  const rows = await beforeStoring(() => readRows(run, filter))
  const summary = await withStoreClient(target, (client) =>
    replace(client, { prefix: run.source.prefix, rows }, run),
  )
  printToStderr(filter.describe(summary))
}

async function readRows({ file, source }: FileReplacement, filter: RecordFilter): Promise<WantedRow[]> {
  const rows: WantedRow[] = []
  for await (const batch of readRecords(file.chunks, source))
    for (const item of batch) {
      const record = filter.take(item)
      if (record === null) continue
      if (!('value' in record))
        throw new Error(
          `${placeOf(source, item.line)}: --replace stores only plain values, and this is a ${record.type}`,
        )
      rows.push(
        'name' in record
          ? record
          : { name: asKey(record.key.toString('latin1')), value: record.value, expiresAt: record.expiresAt },
      )
    }
  filter.requireValidLine()
  return rows
}

/** Returns the summary. */
async function replace(client: Client, replacement: Replacement, run: FileReplacement): Promise<string> {
  const { dryRun, atomic, deleteMax } = run
  await using lock = run.lock === undefined ? null : await client.lock(run.lock)
  const compare = lock === null ? [] : [lock.condition]
  const plan = await planReplacement(client, replacement, { compare })
  checkDeletions(plan, { deleteMax, optionName: '--delete-max' })
  const obstacle = whyNotAtomic(client, plan, compare)
  if (atomic && obstacle !== null) throw atomicRefusal(obstacle)
  const manner = obstacle === null ? 'atomically' : `not atomically, because ${obstacle.message}`
  if (dryRun) {
    const planned = summarize(plan, { changes: [...plan.puts, ...plan.deletions], atomic: obstacle === null })
    return `nothing was stored; it would be: ${formatCounts(planned)}; ${manner}`
  }
  // A write waits for a cluster that is slow or down, as in any import.
  const applied = await applyReplacement(client, plan, { atomic, compare, timeoutMs: TIMEOUT_MS_MAX })
  return `replaced: ${formatCounts(summarize(plan, applied))}; ${manner}`
}

const formatCounts = ({ written, deleted, unchanged }: ReplaceResult): string =>
  `${written} written, ${deleted} deleted, ${unchanged} unchanged`
