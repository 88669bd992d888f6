import { createWriteStream, fchmodSync, fstatSync, type WriteStream } from 'node:fs'
import { finished } from 'node:stream/promises'
import type { Client } from '../../client/index.ts'
import { command } from '../command.ts'
import { flag, required } from '../option-kinds.ts'
import { prefixOption } from '../options.ts'
import { Lines, note } from '../output.ts'
import { Progress } from '../records/progress.ts'
import { recordLine } from '../records/record.ts'
import { recordsOf } from '../records/store-records.ts'
import { storeOptions, withStore } from '../store.ts'

export const exportCommand = command({
  command: 'export <file>',
  describe: 'Write all keys and values as JSON lines, for import, or into a Redis',
  positionals: { file: required('File to write, - for standard output, or redis://host:port') },
  options: {
    ...prefixOption,
    overwrite: flag('Replace the file if there is one'),
    ...storeOptions,
  },
  examples: {
    '$0 export all.ndjson': 'everything',
    '$0 export - --prefix user: | gzip > users.ndjson.gz': 'a part, compressed',
    '$0 export redis://other:6379': 'into a Redis, or a Redis Cluster',
  },
  epilogue: [
    'Strong reads, page by page, in the order of the keys. Each page of a chain is a snapshot, the whole is not: what is written',
    'meanwhile may be in it or not. Whatever was acknowledged before the export began, and not changed since, is in it.',
  ].join(' '),
  handler: async (args) => {
    if (!/^rediss?:/.test(args.file)) return withStore(args, (client) => exportAll(client, args))
    const { exportToRedis } = await import('../move/to-redis.ts')
    return withStore(args, (client) => exportToRedis(client, { url: args.file, prefix: args.prefix }))
  },
})

async function exportAll(
  client: Client,
  {
    file,
    prefix,
    overwrite,
  }: { readonly file: string; readonly prefix: string; readonly overwrite: boolean },
): Promise<void> {
  const target = file === '-' ? null : await openTarget(file, overwrite)
  const lines = new Lines(target ?? process.stdout)
  const progress = new Progress('exporting', null)
  const onSignal = () => {
    note(`\n${file === '-' ? 'the output' : file} is incomplete: interrupted after ${progress.count} records`)
    process.exit(130)
  }
  process.once('SIGINT', onSignal)
  try {
    for await (const item of client.scan({ prefix })) {
      for await (const record of recordsOf(client, item)) await lines.line(recordLine(record))
      progress.addRecords(1)
    }
    await lines.flush()
    if (target !== null) {
      target.end()
      await finished(target)
    }
  } catch (error) {
    const where = target === null ? 'the output' : file
    throw new Error(
      `${(error as Error).message}\n${where} is incomplete: it ends after ${progress.count} records`,
      {
        cause: error,
      },
    )
  } finally {
    progress.stop()
    process.off('SIGINT', onSignal)
  }
  note(`exported ${progress.summary}`)
}

/** Opens the file. An existing one is only replaced if `overwrite` is set. */
function openTarget(file: string, overwrite: boolean): Promise<WriteStream> {
  const stream = createWriteStream(file, { flags: overwrite ? 'w' : 'wx' })
  return new Promise((resolve, reject) => {
    stream.once('open', (fd) => {
      // A replaced file keeps its rights, which may be too wide. Leave those of a terminal or a pipe.
      if (fstatSync(fd).isFile()) fchmodSync(fd, 0o600)
      resolve(stream)
    })
    stream.once('error', (error: NodeJS.ErrnoException) => {
      reject(error.code === 'EEXIST' ? new Error(`${file} exists: --overwrite replaces it`) : error)
    })
  })
}
