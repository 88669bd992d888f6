import type { Client } from '../../client/index.ts'
import { defineCommand } from '../command.ts'
import { jsonOption, withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { requiredStringListOption, stringOption } from '../options/option-kinds.ts'
import { parseWholeNumber, UsageError } from '../options/parse-values.ts'
import { escapeToOneLine } from '../output/bytes-as-text.ts'
import { BufferedLineWriter } from '../output/print.ts'
import { printConditionalWriteResult } from './put.ts'

const CONCURRENT_DELETES_MAX = 256

export const deleteCommand = defineCommand({
  command: 'delete <keys..>',
  aliases: ['del'],
  describe: 'Delete keys; a missing key is not an error',
  positionals: { keys: requiredStringListOption('Keys to delete') },
  options: {
    'if-version': stringOption('Only delete this version; for one key'),
    ...jsonOption,
    ...clusterTargetOptions,
  },
  examples: {
    '$0 delete user:1 user:2': 'deletes each key separately, not in one transaction',
    '$0 del lock --if-version 17': 'only if the key still has version 17',
    "$0 scan tmp: --keys-only | tr '\\n' '\\0' | xargs -0 $0 delete --": 'all that begin with tmp:',
  },
  mayAnswerNo: true,
  handler: async (args) => {
    const ifVersion = args['if-version']
    const [key = ''] = args.keys
    if (ifVersion === undefined)
      return await withStoreClient(args, (client) => deleteEach(client, args.keys, args.json))
    if (args.keys.length > 1) throw new UsageError('--if-version works with only one key')
    const version = parseWholeNumber(ifVersion, '--if-version', 0)
    const outcome = await withStoreClient(args, (client) => client.delete(key, { ifVersion: version }))
    printConditionalWriteResult('deleted', { key, json: args.json }, outcome)
  },
})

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
