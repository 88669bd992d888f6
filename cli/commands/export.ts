import { createWriteStream, fchmodSync, fstatSync, type WriteStream } from 'node:fs'
import { finished } from 'node:stream/promises'
import type { Client } from '../../client/index.ts'
import { defineCommand } from '../command.ts'
import { withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { flagOption, stringOptionWithDefault } from '../options/option-kinds.ts'
import { UsageError } from '../options/parse-values.ts'
import { keyPrefixOption } from '../options/shared-options.ts'
import { BufferedLineWriter, exitWithSignalStatus, printToStderr, waitForInterrupt } from '../output/print.ts'
import { readKeyAsExportRecords } from '../records/export-records.ts'
import { ProgressIndicator } from '../records/progress.ts'
import { type ImportExportRecord, recordToJsonLine } from '../records/record.ts'
import { INCOMPLETE_EXPORT_RESP_MARKER, RespRecordEncoder } from '../records/resp.ts'

export const exportCommand = defineCommand({
  command: 'export [file]',
  describe: 'Write all keys and values as JSON lines, for import, or as commands for a Redis',
  positionals: { file: stringOptionWithDefault('-', 'File to write, or - for standard output') },
  options: {
    ...keyPrefixOption,
    format: {
      choices: ['json', 'resp'] as const,
      default: 'json' as const,
      requiresArg: true,
      describe: 'JSON lines, or commands for `redis-cli --pipe`',
    },
    overwrite: flagOption('Replace the file if there is one'),
    ...clusterTargetOptions,
  },
  examples: {
    '$0 export all.ndjson': 'everything',
    '$0 export - --prefix user: | gzip > users.ndjson.gz': 'only some keys, compressed',
    '$0 export --format resp | redis-cli -h new --pipe': 'into a Redis',
  },
  epilogue: [
    'It uses strong reads, page by page, in key order. Each page of a chain is a snapshot, but the whole export is not: writes made',
    'during the export may or may not be in it. Whatever was acknowledged before the export began, and not changed since, is in it.',
    'With --format resp, the keys that begin with redis-db-1/ go to database 1, and so on. Existing keys with the same names are replaced.',
  ].join(' '),
  handler: async (args) => {
    const { file, prefix } = args
    if (/^(redis|valkey)s?:\/\//.test(file))
      throw new UsageError(
        'export does not connect to a Redis. Use: catenary export --format resp | redis-cli -h HOST --pipe',
      )
    const format = args.format === 'resp' ? respFormat() : JSON_FORMAT
    const open = () => (file === '-' ? null : openOutputFile(file, args.overwrite))
    let isConnected = false
    try {
      await withStoreClient(args, async (client) => {
        isConnected = true
        await exportAll(client, { file, prefix, format, fileStream: await open() })
      })
    } finally {
      // We could not connect, so write a line that marks the export as failed. Otherwise the reader of the
      // pipe would mistake the empty output for an empty store.
      if (!isConnected && file === '-') process.stdout.write(format.failureMarker)
    }
  },
})

interface Format {
  readonly encoding: BufferEncoding
  encode(record: ImportExportRecord): string
  /**
   * The text that is written at the end of a failed export, so that its reader can tell that the output is
   * incomplete.
   */
  readonly failureMarker: string
}

const JSON_FORMAT: Format = {
  encoding: 'utf8',
  encode: (record) => `${recordToJsonLine(record)}\n`,
  failureMarker: '',
}

function respFormat(): Format {
  const encoder = new RespRecordEncoder()
  return {
    encoding: 'latin1',
    encode: (record) => encoder.encode(record),
    failureMarker: INCOMPLETE_EXPORT_RESP_MARKER,
  }
}

interface ExportRun {
  readonly file: string
  readonly prefix: string
  readonly format: Format
  /** The open file, or null for standard output. */
  readonly fileStream: WriteStream | null
}

async function exportAll(client: Client, { file, prefix, format, fileStream }: ExportRun): Promise<void> {
  const lines = new BufferedLineWriter(fileStream ?? process.stdout, format.encoding)
  const progress = new ProgressIndicator('exporting', null)
  const close = async (finalText: string) => {
    await lines.write(finalText)
    await lines.flush()
    if (fileStream !== null) await finished(fileStream.end())
    else await new Promise((resolve) => process.stdout.write('', resolve))
  }
  const describeIncomplete = () =>
    `${fileStream === null ? 'the output' : file} is incomplete: it ends after ${progress.recordCount} records`
  let isInterrupted = false
  const copy = async () => {
    for await (const item of client.scan({ prefix })) {
      for await (const record of readKeyAsExportRecords(client, item)) {
        if (isInterrupted) return
        await lines.write(format.encode(record))
      }
      progress.addRecords(1)
    }
  }
  try {
    const signal = await Promise.race([copy(), waitForInterrupt()])
    isInterrupted = signal !== undefined
    await close(isInterrupted ? format.failureMarker : '')
    if (signal !== undefined) {
      printToStderr(`\n${describeIncomplete()}`)
      exitWithSignalStatus(signal)
    }
  } catch (error) {
    await close(format.failureMarker).catch(() => {}) // the output itself may be what has failed
    throw new Error(`${(error as Error).message}\n${describeIncomplete()}`, { cause: error })
  } finally {
    progress.stop()
  }
  printToStderr(`exported ${progress.summary}`)
}

/** Opens the file. An existing one is only replaced if `overwrite` is set. */
function openOutputFile(file: string, overwrite: boolean): Promise<WriteStream> {
  const stream = createWriteStream(file, { flags: overwrite ? 'w' : 'wx' })
  return new Promise((resolve, reject) => {
    stream.once('open', (fd) => {
      // An overwritten file keeps its old permissions, which may let other users read it. So restrict them,
      // unless the target is a terminal or a pipe.
      if (fstatSync(fd).isFile()) fchmodSync(fd, 0o600)
      resolve(stream)
    })
    stream.once('error', (error: NodeJS.ErrnoException) => {
      reject(error.code === 'EEXIST' ? new Error(`${file} exists: --overwrite replaces it`) : error)
    })
  })
}
