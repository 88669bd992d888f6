import { createReadStream, fstatSync, openSync } from 'node:fs'
import type { Readable } from 'node:stream'
import type { Client } from '../../client/index.ts'
import { toWhole } from '../arguments.ts'
import { command } from '../command.ts'
import { isRdb } from '../move/rdb-file.ts'
import type { Source } from '../move/source.ts'
import { flag, required, textOr } from '../option-kinds.ts'
import { outstandingOption } from '../options.ts'
import { exitAfter, interrupted, note } from '../output.ts'
import { Importer } from '../records/importer.ts'
import { linesOf, type NumberedLine } from '../records/ndjson.ts'
import { Progress } from '../records/progress.ts'
import { type ImportRecord, parseRecord, RECORD_BYTES_MAX } from '../records/record.ts'
import { storeOptions, withStore } from '../store.ts'

export const importCommand = command({
  command: 'import <file>',
  describe: 'Store what a file of JSON lines, a Redis or an etcd holds',
  positionals: {
    file: required('File to read, - for standard input, redis://host:port or etcd://host:port'),
  },
  options: {
    ...outstandingOption,
    'skip-bad': flag('Report wrong lines, and go on'),
    'from-line': textOr('1', 'Begin with this line, or key of an RDB file'),
    db: textOr('0', 'For an RDB file: the database to import'),
    follow: flag('Copy changes, too, until Ctrl-C; for redis:// and etcd://'),
    ...storeOptions,
  },
  examples: {
    '$0 import users.ndjson': 'with a progress bar on a terminal',
    '$0 export - --servers old:7001 | $0 import - --servers new:7001': 'from one cluster to another',
    '$0 import users.ndjson --from-line 50000': 'go on where an import was interrupted',
    '$0 import redis://old:6379 --follow': 'move from a Redis, or a Redis Cluster, while it is in use',
    '$0 import etcd://old:2379': 'all keys of etcd; those with a lease keep what is left of it',
    '$0 import dump.rdb': 'what Redis has saved, or `redis-cli --rdb dump.rdb` has fetched',
  },
  epilogue: [
    'One JSON object a line. Bytes that are not UTF-8: keyBase64, valueBase64. Optional: expiresAt, as 2030-01-31T12:00:00Z.',
    'A hash: {"key": ..., "type": "hash", "fields": {"name": "value"}}; lines with "more": true add fields to it. `export` shows the other types.',
    'Each line is acknowledged by its whole chain; of lines with the same key the last one wins.',
    'When it ends early, it says from which line on to go on. To import lines again does no harm: it stores the same values again',
    '(at least once), over whatever was written meanwhile.',
  ].join(' '),
  handler: async (args) => {
    const outstandingMax = toWhole(args.outstanding, '--outstanding', 1)
    const open = await openerOf(args.file)
    if (open !== null) {
      const { importFrom } = await import('../move/from-source.ts')
      const options = { outstandingMax, follow: args.follow }
      return withStore(args, async (client) => importFrom(client, await open(args.file), options))
    }
    const fromLine = toWhole(args['from-line'], '--from-line', 1)
    if (isRdb(args.file)) {
      const { importRdb } = await import('../move/from-rdb.ts')
      const database = toWhole(args.db, '--db', 0)
      const run = { file: args.file, database, fromKey: fromLine, outstandingMax }
      return withStore(args, (client) => importRdb(client, run))
    }
    const source = openInput(args.file)
    const run = { source, outstandingMax, fromLine, skipBad: args['skip-bad'] }
    await withStore(args, (client) => importAll(client, run))
  },
})

/** Finds the store that a URL means; null: it is the name of a file. */
async function openerOf(url: string): Promise<((url: string) => Promise<Source>) | null> {
  if (/^rediss?:/.test(url)) return (await import('../move/redis-source.ts')).RedisSource.open
  if (/^etcds?:/.test(url)) return (await import('../move/etcd-source.ts')).EtcdSource.open
  return null
}

interface Input {
  readonly name: string
  readonly stream: Readable
  /** Size of the input; null if it is unknown. */
  readonly bytes: number | null
}

interface Run {
  readonly source: Input
  readonly outstandingMax: number
  readonly fromLine: number
  readonly skipBad: boolean
}

function openInput(file: string): Input {
  if (file === '-') return { name: 'standard input', stream: process.stdin, bytes: null }
  const fd = openSync(file, 'r')
  const stat = fstatSync(fd)
  if (stat.isDirectory()) throw new Error(`${file} is a directory; name a file of JSON lines`)
  return { name: file, stream: createReadStream(file, { fd }), bytes: stat.isFile() ? stat.size : null }
}

async function importAll(client: Client, run: Run): Promise<void> {
  const { source, outstandingMax } = run
  const progress = new Progress('importing', source.bytes)
  const importer = new Importer(client, { outstandingMax })
  let signal: NodeJS.Signals | null = null
  interrupted().then((received) => {
    signal = received
    source.stream.destroy()
  })
  let problem: string | null = null
  let bad = 0
  try {
    bad = await importLines(run, importer, progress)
  } catch (error) {
    // A signal has destroyed the stream, which then fails. That is no problem of the input.
    if (signal === null) problem = (error as Error).message
  }
  await importer.drain()
  progress.records(importer.stored)
  progress.stop()
  note(`imported ${progress.summary}${bad === 0 ? '' : `; bad lines passed over: ${bad}`}`)
  if (importer.error !== null) problem = `${source.name}: ${importer.error.message}`
  const { storedBelow } = importer
  const goOn = `All lines before ${storedBelow} are stored; go on with --from-line ${storedBelow}`
  if (problem !== null) throw new Error(`${problem}\n${goOn}`)
  if (signal === null) return
  note(goOn)
  exitAfter(signal)
}

/** Begins a put for each line, until a put fails. @returns the number of bad lines that were left out. */
async function importLines(
  { source, fromLine, skipBad }: Run,
  importer: Importer,
  progress: Progress,
): Promise<number> {
  let bad = 0
  for await (const line of linesOf(source.stream, RECORD_BYTES_MAX, (count) => progress.addBytes(count))) {
    importer.reach(line.number)
    if (importer.error !== null) break
    const record = line.number < fromLine ? null : recordOf(line)
    if (typeof record === 'string') {
      const complaint = `${source.name}:${line.number}: ${record}`
      if (!skipBad) throw new Error(complaint)
      note(`catenary: passed over ${complaint}`)
      bad++
    } else if (record !== null) await importer.put(line.number, record)
    progress.records(importer.stored)
  }
  return bad
}

/** Reads a record. Null: the line is empty. A string says what is wrong with the line. */
function recordOf({ bytes }: NumberedLine): ImportRecord | string | null {
  if (bytes === null) return `longer than ${RECORD_BYTES_MAX} bytes`
  return bytes.length === 0 ? null : parseRecord(bytes)
}
