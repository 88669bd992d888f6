import { setImmediate } from 'node:timers/promises'
import type { Client } from '../../client/index.ts'
import { APPEND_ONLY_BASE_TEXT } from '../../server/redis/rdb/items.ts'
import { RdbError } from '../../server/redis/rdb/rdb-error.ts'
import { exitWithSignalStatus, printToStderr, waitForInterrupt } from '../output/print.ts'
import { createImportDestination, RecordImporter } from '../records/importer.ts'
import { ProgressIndicator } from '../records/progress.ts'
import { type RdbKeyDecision, type RdbKeyFilter, RdbRecordReader } from './rdb-records.ts'

interface RdbImportOptions {
  /** The name of the input, for messages. */
  readonly name: string
  /** Maximum number of writes in flight. */
  readonly outstandingMax: number
  /** Whether the import succeeds even though it leaves something out. */
  readonly skipBad: boolean
}

/** The import yields to the event loop after this many keys, so that Ctrl-C works while it skips keys. */
const KEYS_PER_YIELD = 1000

const DECISION_LABELS: readonly (readonly [RdbKeyDecision, string])[] = [
  ['to-store', 'to store'],
  ['expired', 'expired'],
  ['refused', 'cannot be stored'],
  ['unwanted', 'not selected'],
]

/**
 * Checks a whole RDB file, and reports what will happen to its keys.
 * @returns the reader with which `importRdb` stores the keys.
 * @throws if the file cannot be imported.
 */
export function checkRdbAndReportImportPlan(
  { fd, name }: { fd: number; name: string },
  filter: RdbKeyFilter,
): RdbRecordReader {
  let reader: RdbRecordReader
  try {
    // A server may also rename an ordinary RDB file to become the base. Only the name shows that.
    if (/\.\d+\.base\.rdb$/.test(name)) throw new RdbError(APPEND_ONLY_BASE_TEXT)
    reader = new RdbRecordReader(fd, filter)
  } catch (error) {
    if (!(error instanceof RdbError)) throw error
    throw new Error(`${name} cannot be imported, and nothing was stored: ${error.message}`, { cause: error })
  }
  for (const [database, counts] of reader.counts) {
    const shown = DECISION_LABELS.filter(([decision]) => counts[decision] > 0).map(
      ([decision, text]) => `${counts[decision]} ${text}`,
    )
    printToStderr(`keys of database ${database}: ${shown.join(', ')}`)
  }
  return reader
}

/**
 * Stores what a checked file holds, and lists everything that cannot be stored here. After Ctrl-C, it says
 * where to resume, and ends the process.
 *
 * @throws if reading or storing fails, or if something was left out and `skipBad` is off.
 */
export async function importRdb(
  client: Client,
  reader: RdbRecordReader,
  { name, outstandingMax, skipBad }: RdbImportOptions,
): Promise<void> {
  const file = reader.openFile()
  const importer = new RecordImporter(createImportDestination(client), { outstandingMax, unit: 'key' })
  let signal: NodeJS.Signals | null = null
  void waitForInterrupt().then((received) => {
    signal = received
    importer.stop()
  })

  const progress = new ProgressIndicator('importing', file.left)
  let bytesLeft = file.left
  let leftOutCount = 0
  let readFailure: string | null = null
  try {
    for (const step of reader.steps(file)) {
      importer.advanceTo(step.keyNumber)
      if (signal !== null || importer.error !== null) break
      if (step.type === 'left-out') {
        printToStderr(`catenary: left out ${step.what}`)
        leftOutCount++
      } else if (step.type === 'record') await importer.put(step.keyNumber, step.record)
      else if (step.keyNumber % KEYS_PER_YIELD === 0) await setImmediate()
      progress.addBytes(bytesLeft - file.left)
      bytesLeft = file.left
      progress.setRecordCount(importer.stored)
    }
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    readFailure = `the file has changed since it was checked, or cannot be read: ${reason}`
  }

  await importer.drain()
  progress.setRecordCount(importer.stored)
  progress.stop()
  printToStderr(`imported ${progress.summary}${leftOutCount === 0 ? '' : `; left out: ${leftOutCount}`}`)

  if (readFailure !== null) throw new Error(`${name}: ${readFailure}\nImport all of it again`)
  // An RDB file has no lines, so the importer and `--from-line` count its keys instead.
  const { storedBelow } = importer
  const resumeAdvice = `All keys before number ${storedBelow} are done; continue with --from-line ${storedBelow}`
  if (importer.error !== null) throw new Error(`${name}: ${importer.error.message}\n${resumeAdvice}`)
  if (signal !== null) {
    printToStderr(resumeAdvice)
    exitWithSignalStatus(signal)
  }
  if (leftOutCount > 0 && !skipBad)
    throw new Error('everything else is stored, but what is named above cannot be stored here')
}
