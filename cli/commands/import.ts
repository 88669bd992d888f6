import type { Client } from '../../client/index.ts'
import { BACKUP_MAGIC_BYTES } from '../../server/data/backup/format.ts'
import { DATABASE_COUNT } from '../../server/redis/keys/databases.ts'
import { hasRdbSignature, RDB_HEADER_BYTES } from '../../server/redis/rdb/items.ts'
import { defineCommand } from '../command.ts'
import { withStoreClient } from '../connection/connect-store.ts'
import { type ClusterTargetArguments, clusterTargetOptions } from '../connection/options.ts'
import { checkRdbAndReportImportPlan, importRdb } from '../migration/import-rdb.ts'
import {
  flagOption,
  requiredStringOption,
  stringOption,
  stringOptionWithDefault,
} from '../options/option-kinds.ts'
import { parseWholeNumber, UsageError } from '../options/parse-values.ts'
import { outstandingOption } from '../options/shared-options.ts'
import { exitWithSignalStatus, printToStderr, waitForInterrupt } from '../output/print.ts'
import { ExpiredKeys } from '../records/expired-keys.ts'
import { createImportDestination, RecordImporter } from '../records/importer.ts'
import { type ImportInputStream, openImportInput } from '../records/input.ts'
import { type NumberedLine, readNumberedLines } from '../records/numbered-lines.ts'
import { ProgressIndicator } from '../records/progress.ts'
import {
  type ImportExportRecord,
  IncompleteExportError,
  InvalidRecordError,
  parseImportRecord,
  RECORD_BYTES_MAX,
} from '../records/record.ts'
import { spoolToTempFile } from '../records/temp-file.ts'

export const importCommand = defineCommand({
  command: 'import <file>',
  describe: 'Import a file of JSON lines, or an RDB file of Redis or Valkey',
  positionals: { file: requiredStringOption('File to read, or - for standard input') },
  options: {
    ...outstandingOption(2048),
    'skip-bad': flagOption(
      'Report invalid lines, or keys of an RDB file that cannot be stored here, and do not fail',
    ),
    'from-line': stringOptionWithDefault('1', 'Begin with this line, or key of an RDB file'),
    db: stringOption(
      'For an RDB file: import only this database. Default: all, each into the database with the same number',
    ),
    // This option is declared only so that `refuseLiveImport` can say what to do instead.
    follow: { type: 'boolean', hidden: true },
    ...clusterTargetOptions,
  },
  examples: {
    '$0 import users.ndjson': 'with a progress bar on a terminal',
    '$0 export - --servers old:7001 | $0 import - --servers new:7001': 'from one cluster to another',
    '$0 import users.ndjson --from-line 50000': 'continues an interrupted import',
    '$0 import dump.rdb': 'what Redis has saved, or `redis-cli --rdb dump.rdb` has fetched',
  },
  epilogue: [
    'One JSON object per line. Bytes that are not UTF-8: keyBase64, valueBase64. Optional: expiresAt, as 2030-01-31T12:00:00Z.',
    'A hash: {"key": ..., "type": "hash", "fields": {"name": "value"}}; lines with "more": true add fields to it. `export` shows the other types.',
    'Each line is acknowledged by its whole chain; if several lines have the same key, the last one wins. A key that has expired is skipped.',
    'Once the import has begun, it slows down and waits if the cluster is slow, overloaded or down.',
    'If the import ends early, it prints the line to continue from. Importing lines again stores the same values again',
    '(at least once), and overwrites anything that was written to those keys in the meantime.',
    'An RDB file is checked as a whole before anything is stored. Keys that cannot be stored here are named, and the exit status is 1.',
  ].join(' '),
  handler: async (args) => {
    const outstandingMax = parseWholeNumber(args.outstanding, '--outstanding', 1)
    const fromLine = parseWholeNumber(args['from-line'], '--from-line', 1)
    const database = args.db === undefined ? null : parseDatabase(args.db)
    refuseLiveImport(args)
    const input = await openImportInput(args.file, RDB_HEADER_BYTES)
    const run = { input, outstandingMax, fromLine, skipBad: args['skip-bad'] }
    try {
      await importByFormat(args, run, database)
    } finally {
      input.close()
    }
  },
})

/**
 * Imports the input as an RDB file or as JSON lines, whichever it is.
 * @param database - the only database of an RDB file to import, or null for all of them.
 */
async function importByFormat(
  args: ClusterTargetArguments & { readonly file: string },
  run: ImportRun,
  database: number | null,
): Promise<void> {
  const { input, fromLine } = run
  if (input.first.subarray(0, BACKUP_MAGIC_BYTES.length).equals(BACKUP_MAGIC_BYTES))
    throw new UsageError(`${input.name} is a backup: use \`catenary restore\`, with --prefix for some keys`)
  // Also check the file name. An RDB file that was cut off within its first bytes has no recognizable
  // header, and would otherwise be read as an empty text file.
  if (hasRdbSignature(input.first) || args.file.endsWith('.rdb')) {
    const { name } = input
    const fd = input.file?.fd ?? (await spoolToTempFile(input.chunks))
    // Check the file before connecting. The check may block this process for minutes, and during that
    // time an open connection could not answer the servers.
    const reader = checkRdbAndReportImportPlan({ fd, name }, { database, fromKey: fromLine })
    return withStoreClient(args, (client) => importRdb(client, reader, { name, ...run }))
  }
  if (database !== null) throw new UsageError(`--db is for RDB files, and ${input.name} is not one`)
  await withStoreClient(args, (client) => importJsonLines(client, run))
}

function parseDatabase(given: string): number {
  const database = parseWholeNumber(given, '--db', 0)
  if (database < DATABASE_COUNT) return database
  throw new UsageError(`--db ${database}: this store has only the databases 0 to ${DATABASE_COUNT - 1}`)
}

/** @throws {UsageError} if the command line asks for a copy of a running store. */
function refuseLiveImport({ file, follow }: { file: string; follow: boolean | undefined }): void {
  if (/^etcds?:\/\//.test(file))
    throw new UsageError('import does not connect to etcd. Write its keys as JSON lines, and import those')
  if (follow !== undefined || /^(redis|valkey)s?:\/\//.test(file))
    throw new UsageError(
      'import does not connect to a Redis, and does not follow changes. ' +
        'Use: redis-cli -h HOST --rdb dump.rdb && catenary import dump.rdb',
    )
}

interface ImportRun {
  readonly input: ImportInputStream
  readonly outstandingMax: number
  readonly fromLine: number
  readonly skipBad: boolean
}

async function importJsonLines(client: Client, run: ImportRun): Promise<void> {
  const { input, outstandingMax } = run
  const progress = new ProgressIndicator('importing', input.file?.bytes ?? null)
  const importer = new RecordImporter(createImportDestination(client), { outstandingMax })
  let signal: NodeJS.Signals | null = null
  waitForInterrupt().then((received) => {
    signal = received
    importer.stop()
    input.close()
  })

  let problem: string | null = null
  const skipped: Skipped = { invalidCount: 0, expired: new ExpiredKeys() }
  try {
    await importLines(run, { importer, progress, skipped })
  } catch (error) {
    // If a signal destroyed the stream, the error is not a problem of the input.
    if (signal === null) problem = (error as Error).message
  }

  await importer.drain()
  progress.setRecordCount(importer.stored)
  progress.stop()
  const summary = [`imported ${progress.summary}`]
  if (skipped.expired.count > 0) summary.push(`expired keys skipped: ${skipped.expired.count}`)
  if (skipped.invalidCount > 0) summary.push(`invalid lines skipped: ${skipped.invalidCount}`)
  printToStderr(summary.join('; '))
  if (importer.error !== null) problem = `${input.name}: ${importer.error.message}`
  const { storedBelow } = importer
  const resumeAdvice = `All lines before ${storedBelow} are stored; continue with --from-line ${storedBelow}`
  if (problem !== null) throw new Error(`${problem}\n${resumeAdvice}`)
  if (signal === null) return
  printToStderr(resumeAdvice)
  exitWithSignalStatus(signal)
}

interface Skipped {
  invalidCount: number
  readonly expired: ExpiredKeys
}

/** Starts a put for each line, until a put fails. */
async function importLines(
  { input, fromLine, skipBad }: ImportRun,
  {
    importer,
    progress,
    skipped,
  }: { importer: RecordImporter; progress: ProgressIndicator; skipped: Skipped },
): Promise<void> {
  const lines = readNumberedLines(input.chunks, RECORD_BYTES_MAX, (count) => progress.addBytes(count))
  for await (const line of lines) {
    importer.advanceTo(line.number)
    if (importer.error !== null) break
    let record: ImportExportRecord | null = null
    try {
      if (line.number >= fromLine) record = parseLine(line)
    } catch (error) {
      if (!(error instanceof InvalidRecordError)) throw error
      const problem = `${input.name}:${line.number}: ${error.message}`
      // Keys are missing, so this is more than one bad line.
      if (!skipBad || error instanceof IncompleteExportError) throw new Error(problem)
      printToStderr(`catenary: skipped ${problem}`)
      skipped.invalidCount++
    }
    if (record !== null && !skipped.expired.hasExpired(record)) await importer.put(line.number, record)
    progress.setRecordCount(importer.stored)
  }
}

/**
 * Returns the record of a line, or null for an empty line.
 * @throws {InvalidRecordError} if the line is too long, or is not a valid record.
 */
function parseLine({ bytes }: NumberedLine): ImportExportRecord | null {
  if (bytes === null) throw new InvalidRecordError(`longer than ${RECORD_BYTES_MAX} bytes`)
  return bytes.length === 0 ? null : parseImportRecord(bytes)
}
