import type { Client } from '../../client/index.ts'
import { BULK_PAGE_SIZE } from '../../client/write-batches.ts'
import { formatCount } from '../../runtime/number-text.ts'
import { defineCommand } from '../command.ts'
import { jsonOption, withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { flagOption, stringOption } from '../options/option-kinds.ts'
import { parseWholeNumber, UsageError } from '../options/parse-values.ts'
import { warnIfPattern } from '../options/prefix-argument.ts'
import { escapeToOneLine, quoteForMessage } from '../output/bytes-as-text.ts'
import { confirmByTyping } from '../output/confirm.ts'
import { BufferedLineWriter, printJson, printToStdout } from '../output/print.ts'
import { printConditionalWriteResult } from './put.ts'

const CONCURRENT_DELETES_MAX = 256

export const deleteCommand = defineCommand({
  command: 'delete [keys..]',
  aliases: ['del'],
  describe: 'Delete keys, or all keys with a prefix; a missing key is not an error',
  positionals: { keys: { type: 'string', array: true, describe: 'Keys to delete' } },
  options: {
    'if-version': stringOption('Only delete this version; for one key'),
    prefix: stringOption('Delete all keys that begin with this; not in one transaction'),
    yes: flagOption('With --prefix: do not ask'),
    ...jsonOption,
    ...clusterTargetOptions,
  },
  examples: {
    '$0 delete user:1 user:2': 'deletes each key separately, not in one transaction',
    '$0 del lock --if-version 17': 'only if the key still has version 17',
    '$0 delete --prefix tmp:': 'counts the keys that begin with tmp:, and asks',
  },
  mayAnswerNo: true,
  handler: async (args) => {
    const { keys = [], prefix, 'if-version': ifVersion } = args
    const [key] = keys
    if (prefix !== undefined) {
      if (key !== undefined || ifVersion !== undefined)
        throw new UsageError('--prefix cannot be combined with keys, or with --if-version')
      if (prefix === '') throw new UsageError('--prefix is empty, so it would delete every key')
      return await withStoreClient(args, (client) => deletePrefix(client, prefix, args))
    }
    if (key === undefined) throw new UsageError('Missing arguments: name a key, or give --prefix')
    if (ifVersion === undefined)
      return await withStoreClient(args, (client) => deleteEach(client, keys, args.json))
    if (keys.length > 1) throw new UsageError('--if-version works with only one key')
    const version = parseWholeNumber(ifVersion, '--if-version', 0)
    const outcome = await withStoreClient(args, (client) => client.delete(key, { ifVersion: version }))
    printConditionalWriteResult('deleted', { key, json: args.json }, outcome)
  },
})

async function deletePrefix(client: Client, prefix: string, { yes, json }: { yes: boolean; json: boolean }) {
  let foundCount = 0
  if (!yes) for await (const _ of client.scan({ prefix, pageSize: BULK_PAGE_SIZE })) foundCount++
  if (foundCount > 0) {
    const keys = `${formatCount(foundCount, 'key')} with the prefix ${quoteForMessage(prefix)}`
    await confirmByTyping('yes', `Type yes to delete ${keys}, or anything else to cancel: `)
  }
  const deleted = yes || foundCount > 0 ? await client.deletePrefix(prefix) : 0
  if (deleted === 0) warnIfPattern(prefix)
  if (json) printJson({ prefix, deleted })
  else printToStdout(`deleted ${formatCount(deleted, 'key')}`)
}

/** Deletes the keys, and prints for each whether it existed. */
async function deleteEach(client: Client, keys: readonly string[], json: boolean): Promise<void> {
  const lines = new BufferedLineWriter()
  for (let i = 0; i < keys.length; i += CONCURRENT_DELETES_MAX) {
    const batch = keys.slice(i, i + CONCURRENT_DELETES_MAX)
    const outcomes = await Promise.all(batch.map((key) => client.delete(key)))
    for (const [j, key] of batch.entries()) {
      const outcome = outcomes[j]
      const version = outcome?.applied ? outcome.version : 0
      const deleted = version > 0 // the version is 0 if the key was absent
      if (json) await lines.writeLine(JSON.stringify({ key, deleted, version }))
      else await lines.writeLine(`${deleted ? 'deleted' : 'absent'}\t${escapeToOneLine(Buffer.from(key))}`)
    }
  }
  await lines.flush()
}
