import { READ_POLICIES } from '../../client/core/read-policy.ts'
import type { StoredValue } from '../../client/index.ts'
import { COMMAND_KEY_BYTES_MAX, KEY_BYTES_MAX } from '../../protocol/limits.ts'
import { bytesToJsonField } from '../../runtime/json-records.ts'
import { defineCommand } from '../command.ts'
import { jsonOption, withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { ADVANCED_OPTION_GROUP, inHelpGroup } from '../options/option-groups.ts'
import { flagOption, requiredStringListOption, stringOptionWithDefault } from '../options/option-kinds.ts'
import { parseConsistencyOption, UsageError } from '../options/parse-values.ts'
import { escapeForTerminal, escapeToOneLine, quoteForMessage } from '../output/bytes-as-text.ts'
import { BufferedLineWriter, printErrorAndSetExitCode, writeToStdout } from '../output/print.ts'

/** The number of keys that fit into one command, even if every key has the maximum length. */
const BATCH_KEYS_MAX = COMMAND_KEY_BYTES_MAX / KEY_BYTES_MAX

/** Options for the freshness of a read, and for the replica that answers it. */
export const readConsistencyOptions = {
  consistency: stringOptionWithDefault(
    'strong',
    'How fresh the value must be: strong, eventual, age:MS or versions:N',
  ),
  ...inHelpGroup(ADVANCED_OPTION_GROUP, {
    'read-policy': {
      choices: READ_POLICIES,
      default: 'spread' as const,
      describe:
        'Replicas that answer: all (round-robin), the fastest, only the head, only the tail, or any but the tail',
    },
  }),
} as const

export const getCommand = defineCommand({
  command: 'get <keys..>',
  describe: 'Read keys, from any replica; status 1 if one is missing',
  positionals: { keys: requiredStringListOption('Keys to read') },
  options: {
    raw: flagOption('Print only the bytes of the value, even to a terminal; for one key'),
    ...readConsistencyOptions,
    ...jsonOption,
    ...clusterTargetOptions,
  },
  examples: {
    '$0 get greeting': 'its value; a terminal gets controls and bytes that are not UTF-8 as \\x00',
    '$0 get user:1 user:2': 'key, tab and value, escaped so that each key has one line',
    '$0 get user:1 user:2 --json': 'one JSON object per line, with version and committed',
    '$0 get photo > photo.jpg': 'a file or a pipe gets the stored bytes, and no line end',
    '$0 get greeting --consistency age:500': 'at most 500 ms behind; may answer without asking the tail',
    '$0 get -- -x': 'a key that begins with a dash',
  },
  mayAnswerNo: true,
  handler: async (args) => {
    const { keys, raw, json } = args
    if (raw && keys.length > 1) throw new UsageError('--raw prints one value: name one key')
    if (raw && json) throw new UsageError('use --raw or --json, not both')
    const printsExactBytes = raw || (keys.length === 1 && !process.stdout.isTTY)
    const readOptions = {
      consistency: parseConsistencyOption(args.consistency),
      readPolicy: args['read-policy'],
    }
    await withStoreClient(args, async (client) => {
      const lines = new BufferedLineWriter()
      const printValue = async (key: string, bytes: StoredValue['value']) => {
        if (printsExactBytes) await writeToStdout(bytes)
        else if (keys.length === 1) await lines.writeLine(escapeForTerminal(bytes))
        else await lines.writeLine(`${escapeToOneLine(Buffer.from(key))}\t${escapeToOneLine(bytes)}`)
      }

      for (let i = 0; i < keys.length; i += BATCH_KEYS_MAX) {
        const batch = keys.slice(i, i + BATCH_KEYS_MAX)
        const items = await client.getMany(batch, readOptions)
        for (const [j, key] of batch.entries()) {
          const item = items[j] ?? null
          if (json) await lines.writeLine(JSON.stringify(storedItemToJson(Buffer.from(key), item)))
          else if (item !== null) await printValue(key, item.value)
          if (item === null) printErrorAndSetExitCode(`no such key: ${quoteForMessage(key)}`)
        }
      }
      await lines.flush()
    })
  },
})

/** Returns the JSON form in which `get`, `put` and `scan` print a key and its value. */
export function storedItemToJson(key: Uint8Array, item: StoredValue | null): Record<string, unknown> {
  if (item === null) return { ...bytesToJsonField('key', key), value: null }
  return {
    ...bytesToJsonField('key', key),
    ...(item.type === 'string' ? bytesToJsonField('value', item.value) : { type: item.type }),
    version: item.version,
    committed: item.committed,
    ...(item.expiresAt === null ? {} : { expiresAt: item.expiresAt.toISOString() }),
  }
}
