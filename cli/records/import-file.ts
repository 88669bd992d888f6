/** Stores the records of a file of text, after it has checked all of them if it can read the file twice. */
import type { Client } from '../../client/index.ts'
import { withStoreClient } from '../connection/connect-store.ts'
import type { ClusterTargetArguments } from '../connection/options.ts'
import type { DataFile } from '../files/data-file.ts'
import { exitWithSignalStatus, printToStderr, waitForInterrupt } from '../output/print.ts'
import { createImportDestination, RecordImporter } from './importer.ts'
import { ProgressIndicator } from './progress.ts'
import { type NumberedRecord, type RecordSource, readRecords } from './read-records.ts'
import { withBuffers } from './record.ts'
import { beforeStoring, RecordFilter } from './record-filter.ts'

export interface FileImport {
  readonly file: DataFile
  readonly source: RecordSource
  readonly outstandingMax: number
  readonly skipBad: boolean
  readonly dryRun: boolean
}

type Batches = Iterable<NumberedRecord[]> | AsyncIterable<NumberedRecord[]>

/** The check keeps the records while they take about this much memory. A larger file is parsed twice. */
const KEPT_BYTES_MAX = 256 * 1024 * 1024
/** About what the objects of a record with buffers take. */
const RECORD_COST_BYTES = 320

export async function importFile(target: ClusterTargetArguments, run: FileImport): Promise<void> {
  const { file, source, skipBad, dryRun } = run
  const { readAgain } = file
  const filter = new RecordFilter(source, skipBad ? 'report' : 'fail')
  if (readAgain === null && !dryRun)
    return withStoreClient(target, (client) =>
      storeRecords(client, readRecords(file.chunks, source), { ...run, filter, lineCount: null }),
    )

  // The check comes before the connection, which could not answer the servers while JSON is being parsed.
  const { kept, lineCount, recordCount } = await beforeStoring(() => checkRecords(run, filter))
  if (dryRun || readAgain === null)
    return printToStderr(filter.describe(`checked ${recordCount} records; nothing was stored`))
  const batches = kept ?? readRecords(readAgain(), { ...source, onHeader: () => {} })
  await withStoreClient(target, (client) =>
    storeRecords(client, batches, {
      ...run,
      filter: new RecordFilter(source, skipBad ? 'skip' : 'fail'),
      lineCount,
    }),
  )
}

async function checkRecords({ file, source }: FileImport, filter: RecordFilter) {
  const progress = new ProgressIndicator('checking', null)
  let kept: NumberedRecord[][] | null = []
  let lineCount = 0
  let bytes = 0
  async function* countedChunks() {
    for await (const chunk of file.chunks) {
      bytes += chunk.length
      yield chunk
    }
  }
  try {
    for await (const batch of readRecords(countedChunks(), source)) {
      progress.addRecords(batch.filter((item) => filter.take(item) !== null).length)
      lineCount += batch.length
      if (bytes + lineCount * RECORD_COST_BYTES > KEPT_BYTES_MAX) kept = null
      kept?.push(batch)
    }
  } finally {
    progress.stop()
  }
  filter.requireValidLine()
  return { kept, lineCount, recordCount: progress.recordCount }
}

async function storeRecords(
  client: Client,
  batches: Batches,
  run: FileImport & { readonly filter: RecordFilter; readonly lineCount: number | null },
): Promise<void> {
  const { file, filter, outstandingMax } = run
  const progress = new ProgressIndicator('importing', run.lineCount)
  const importer = new RecordImporter(createImportDestination(client), { outstandingMax })
  let signal: NodeJS.Signals | null = null
  void waitForInterrupt().then((received) => {
    signal = received
    importer.stop()
    file.close()
  })

  async function putAll(): Promise<void> {
    for await (const batch of batches) {
      for (const item of batch) {
        if (importer.error !== null || signal !== null) return
        importer.advanceTo(item.line)
        const record = filter.take(item)
        if (record !== null) await importer.put(item.line, withBuffers(record))
      }
      progress.addBytes(batch.length)
      progress.setRecordCount(importer.stored)
    }
  }
  // If a signal destroyed the stream, the error is not a problem of the input.
  let failure = await putAll().then(
    () => null,
    (error: Error) => (signal === null ? error : null),
  )

  await importer.drain()
  progress.setRecordCount(importer.stored)
  progress.stop()
  printToStderr(filter.describe(`imported ${progress.summary}`))
  if (importer.error !== null) failure = new Error(`${file.name}: ${importer.error.message}`)
  const { storedBelow } = importer
  const resumeAdvice = `All lines before ${storedBelow} are stored; continue with --from-line ${storedBelow}`
  if (failure !== null) throw storedBelow > 1 ? new Error(`${failure.message}\n${resumeAdvice}`) : failure
  if (signal === null) return filter.requireValidLine()
  printToStderr(resumeAdvice)
  exitWithSignalStatus(signal)
}
