import { createWriteStream } from 'node:fs'
import { finished } from 'node:stream/promises'
import type { Client } from '../../client/index.ts'
import { escapeOutput } from '../../protocol/escape-text.ts'
import { defineCommand } from '../command.ts'
import { withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { flagOption, stringOptionWithDefault } from '../options/option-kinds.ts'
import { UsageError } from '../options/parse-values.ts'
import { keyPrefixOption } from '../options/shared-options.ts'
import { isStandardOutput, OutputError, type OutputFile, openOutputFile } from '../output/output-file.ts'
import {
  BufferedLineWriter,
  exitWithSignalStatus,
  printToStderr,
  waitForInterrupt,
  writeToStdout,
} from '../output/print.ts'
import { readKeyAsExportRecords } from '../records/export-records.ts'
import { ProgressIndicator } from '../records/progress.ts'
import { type ImportExportRecord, INCOMPLETE_EXPORT_LINE, recordToJsonLine } from '../records/record.ts'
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
    'A file gets its name only when it is complete. With --format resp, the keys that begin with redis-db-1/ go to database 1, and so on. Existing keys with the same names are replaced.',
  ].join(' '),
  handler: async (args) => {
    const { file, prefix } = args
    if (/^(redis|valkey)s?:\/\//.test(file))
      throw new UsageError(
        'export does not connect to a Redis. Use: catenary export --format resp | redis-cli -h HOST --pipe',
      )
    const format = args.format === 'resp' ? respFormat() : JSON_FORMAT
    const refuseExisting = args.overwrite ? undefined : { advice: '--overwrite replaces it' }
    const isToStdout = isStandardOutput(file)
    if (args.format === 'resp' && isToStdout && process.stdout.isTTY)
      throw new UsageError('--format resp writes raw bytes, so name a file, or pipe it into redis-cli --pipe')
    let isConnected = false
    try {
      await withStoreClient(args, async (client) => {
        isConnected = true
        const output = isToStdout ? null : openOutputFile(file, { content: 'the export', refuseExisting })
        await exportAll(client, { prefix, format, output }).finally(() => output?.close())
      })
    } finally {
      // If we could not connect, write a line that marks the export as failed. Otherwise the reader of the
      // pipe would mistake the empty output for an empty store.
      if (!isConnected && isToStdout) await writeToStdout(format.failureMarker)
    }
  },
})

interface Format {
  readonly encoding: BufferEncoding
  encode(record: ImportExportRecord): string
  /** The text that ends a failed export, so that its reader can tell that the output is incomplete. */
  readonly failureMarker: string
}

const JSON_FORMAT: Format = {
  encoding: 'utf8',
  encode: (record) => `${escapeOutput(recordToJsonLine(record))}\n`,
  failureMarker: `${INCOMPLETE_EXPORT_LINE}\n`,
}

function respFormat(): Format {
  const encoder = new RespRecordEncoder()
  return {
    encoding: 'latin1', // the encoder returns one character per byte
    encode: (record) => encoder.encode(record),
    failureMarker: INCOMPLETE_EXPORT_RESP_MARKER,
  }
}

interface ExportRun {
  readonly prefix: string
  readonly format: Format
  /** The open file, or null for standard output. */
  readonly output: OutputFile | null
}

/** Writes all records. After an error or a signal, it ends the output with the format's failure marker. */
async function exportAll(client: Client, { prefix, format, output }: ExportRun): Promise<void> {
  const fileStream = output && createWriteStream('', { fd: output.fd, autoClose: false })
  const lines = new BufferedLineWriter(fileStream ?? process.stdout, format.encoding)
  const progress = new ProgressIndicator('exporting', null)
  const close = async (finalText: string) => {
    await lines.write(finalText)
    await lines.flush()
    // The empty write resolves when all earlier output is written.
    await (fileStream === null ? writeToStdout('') : finished(fileStream.end()))
  }
  const describeIncomplete = () =>
    output?.hasDraft
      ? `the export is incomplete, so it was not saved as ${output.location}`
      : 'the export is incomplete'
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
    const { message } = output && fileStream?.errored ? new OutputError(output, error) : (error as Error)
    await close(format.failureMarker).catch(() => {}) // the output itself may be what has failed
    throw new Error(`${message}\n${describeIncomplete()}`, { cause: error })
  } finally {
    progress.stop()
  }
  output?.finish()
  printToStderr(`exported ${progress.summary}`)
}
