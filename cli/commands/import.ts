import { BACKUP_MAGIC_BYTES } from '../../server/data/backup/format.ts'
import { DATABASE_COUNT } from '../../server/redis/keys/databases.ts'
import { hasRdbSignature, RDB_HEADER_BYTES } from '../../server/redis/rdb/items.ts'
import { defineCommand } from '../command.ts'
import { withStoreClient } from '../connection/connect-store.ts'
import { type ClusterTargetArguments, clusterTargetOptions } from '../connection/options.ts'
import { type DataFile, openDataFile } from '../files/data-file.ts'
import { checkRdbAndReportImportPlan, importRdb } from '../migration/import-rdb.ts'
import { flagOption, repeatableOption, requiredStringOption, stringOption } from '../options/option-kinds.ts'
import { parseWholeNumber, UsageError } from '../options/parse-values.ts'
import { outstandingOption } from '../options/shared-options.ts'
import { quoteForMessage } from '../output/bytes-as-text.ts'
import { printToStderr } from '../output/print.ts'
import { detectFormat } from '../records/file-format.ts'
import { importFile } from '../records/import-file.ts'
import { replaceFromFile } from '../records/replace-from-file.ts'
import { parseRowMapping } from '../records/row-mapping.ts'
import { spoolToTempFile } from '../records/temp-file.ts'

export const importCommand = defineCommand({
  command: 'import <file>',
  describe: 'Import CSV, JSON, JSON lines, a .env file, or an RDB file of Redis or Valkey',
  positionals: { file: requiredStringOption('File to read, also in gzip or zstd, or - for standard input') },
  options: {
    prefix: stringOption('Put this before every key'),
    key: repeatableOption(
      'The column or field with the keys. Several, as in a,b, are joined with a colon. from:10 pads with zeros to 10 digits',
    ),
    value: stringOption('Store only this column, as text. Default: the whole row, as JSON'),
    columns: stringOption('The names of the columns, as in a,b,c, if the file has no header'),
    'dry-run': flagOption('Check the file, and store nothing. With --replace, also count what would change'),
    replace: flagOption('Make the prefix equal to the file: write what differs, and delete what is gone'),
    atomic: flagOption('With --replace: refuse a difference that does not fit into one transaction'),
    'delete-max': stringOption(
      'With --replace: how many keys it may delete. Default: a tenth of the keys, but at least 10',
    ),
    lock: stringOption('With --replace: wait for the lock with this key, and write only while holding it'),
    ...outstandingOption(2048),
    'skip-bad': flagOption(
      'Report invalid lines, or keys of an RDB file that cannot be stored here, and do not fail',
    ),
    'from-line': stringOption('Begin with this line, item of a JSON array, or key of an RDB file'),
    db: stringOption(
      'For an RDB file: import only this database. Default: all, each into the database with the same number',
    ),
    // This option is declared only so that `refuseLiveImport` can say what to do instead.
    follow: { type: 'boolean', hidden: true },
    ...clusterTargetOptions,
  },
  examples: {
    '$0 import prices.csv --prefix price: --key sku': 'stores each row as JSON',
    '$0 import prices.csv --prefix price: --key sku --replace': 'also deletes the rows that are gone',
    '$0 export - --servers old:7001 | $0 import - --servers new:7001': 'from one cluster to another',
    '$0 import users.ndjson --from-line 50000': 'continues an interrupted import',
    '$0 import dump.rdb': 'what Redis has saved, or `redis-cli --rdb dump.rdb` has fetched',
  },
  epilogue: [
    'A file is checked as a whole before anything is stored. Standard input is stored as it comes, except with --replace.',
    'Without --key, a JSON line is {"key": ..., "value": ...}. Bytes that are not UTF-8: keyBase64, valueBase64. Optional: expiresAt, as 2030-01-31T12:00:00Z.',
    'A hash: {"key": ..., "type": "hash", "fields": {"name": "value"}}; lines with "more": true add fields to it. `export` shows the other types.',
    'If several such lines have the same key, the last one wins. A key that has expired is skipped.',
    'Once the import has begun, it slows down and waits if the cluster is slow, overloaded or down.',
    'If the import ends early, it prints the line to continue from. Importing lines again stores the same values again',
    '(at least once), and overwrites anything that was written to those keys in the meantime.',
    'Keys of an RDB file that cannot be stored here are named, and the exit status is 1. docs/using/DATA-SETS.md has the details.',
  ].join(' '),
  handler: async (args) => {
    const { prefix = '', replace, atomic, lock, 'dry-run': dryRun, 'skip-bad': skipBad } = args
    const outstandingMax = parseWholeNumber(args.outstanding, '--outstanding', 1)
    const fromLine = parseWholeNumber(args['from-line'] ?? '1', '--from-line', 1)
    const givenMax = args['delete-max']
    const deleteMax = givenMax === undefined ? undefined : parseWholeNumber(givenMax, '--delete-max', 0)
    const database = args.db === undefined ? null : parseDatabase(args.db)
    const mapping = parseRowMapping(args)
    refuseLiveImport(args)
    if (!replace) refuseOptions(args, ['atomic', 'delete-max', 'lock'], 'needs --replace')
    else
      refuseOptions(args, ['skip-bad', 'from-line'], 'leaves rows out, and --replace would delete their keys')
    if (replace && prefix === '')
      throw new UsageError('--replace needs a --prefix, or it would delete all other keys')

    const input = await openDataFile(args.file, RDB_HEADER_BYTES)
    try {
      if (input.first.subarray(0, BACKUP_MAGIC_BYTES.length).equals(BACKUP_MAGIC_BYTES))
        throw new UsageError(
          `${input.name} is a backup: use \`catenary restore\`, with --prefix for some keys`,
        )
      // Also check the file name. An RDB file that was cut off within its first bytes has no recognizable
      // header, and would otherwise be read as text.
      if (hasRdbSignature(input.first) || input.extension === '.rdb') {
        refuseOptions(args, ['prefix', 'key', 'replace'], 'is not for RDB files')
        return await importRdbFile(args, input, { database, fromLine, outstandingMax, skipBad, dryRun })
      }
      if (database !== null) throw new UsageError(`--db is for RDB files, and ${input.name} is not one`)
      const { format, file } = await detectFormat(input, { hasKeyOption: mapping !== null })
      const source = { name: file.name, format, mapping, prefix, fromLine, onHeader: printHeader }
      if (replace) await replaceFromFile(args, { file, source, dryRun, atomic, deleteMax, lock })
      else await importFile(args, { file, source, dryRun, outstandingMax, skipBad })
    } finally {
      input.close()
    }
  },
})

const printHeader = (columns: readonly string[], line: number): void =>
  printToStderr(`columns in line ${line}: ${columns.map(quoteForMessage).join(', ')}`)

/** @throws {UsageError} if one of these options is given. */
function refuseOptions<Args>(args: Args, names: readonly (keyof Args & string)[], reason: string): void {
  const given = names.find((name) => args[name] !== undefined && args[name] !== false)
  if (given !== undefined) throw new UsageError(`--${given} ${reason}`)
}

/** @param run.database - the only database to import, or null for all of them. */
async function importRdbFile(
  target: ClusterTargetArguments,
  { name, file, isCompressed, chunks }: DataFile,
  run: {
    database: number | null
    fromLine: number
    outstandingMax: number
    skipBad: boolean
    dryRun: boolean
  },
): Promise<void> {
  const fd = file === null || isCompressed ? await spoolToTempFile(chunks) : file.fd
  // Check the file before connecting. The check may block this process for minutes, and during that
  // time an open connection could not answer the servers.
  const reader = checkRdbAndReportImportPlan({ fd, name }, { database: run.database, fromKey: run.fromLine })
  if (!run.dryRun) await withStoreClient(target, (client) => importRdb(client, reader, { name, ...run }))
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
