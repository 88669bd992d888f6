import type { ScanItem, ScanOptions } from '../../client/index.ts'
import { bytesToJsonField } from '../../runtime/json-records.ts'
import { defineCommand } from '../command.ts'
import { jsonOption, withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { flagOption, stringOption } from '../options/option-kinds.ts'
import { parseConsistencyOption, parseWholeNumber } from '../options/parse-values.ts'
import { hintForRedisPrefix, refuseSecondPrefix } from '../options/prefix-argument.ts'
import { keyPrefixOption } from '../options/shared-options.ts'
import { escapeToOneLine, quoteForMessage } from '../output/bytes-as-text.ts'
import { BufferedLineWriter, printToStderr } from '../output/print.ts'
import { readConsistencyOptions, storedItemToJson } from './get.ts'

export const scanCommand = defineCommand({
  command: 'scan [prefix]',
  describe: 'List keys and values in byte order, of all chains',
  positionals: keyPrefixOption,
  options: {
    start: stringOption('Begin at this key, or at the next greater one; a whole key, with its prefix'),
    end: stringOption('Stop before this key'),
    limit: stringOption('Stop after this number of keys'),
    'keys-only': flagOption('Print keys without values'),
    ...readConsistencyOptions,
    ...jsonOption,
    ...clusterTargetOptions,
  },
  examples: {
    '$0 scan user: --limit 10': 'key, tab, value',
    '$0 scan --start day:2027-03 --end day:2027-04': 'the keys of March',
    '$0 scan --keys-only | wc -l': 'how many keys there are',
    '$0 scan user: --json': 'one JSON object per line, with version and committed',
  },
  epilogue:
    'Each page of a chain is a snapshot, but the whole scan is not: it may or may not show writes made while it runs.',
  handler: async (args) => {
    refuseSecondPrefix(args.prefix)
    const scanOptions: ScanOptions = {
      prefix: args.prefix,
      start: args.start,
      end: args.end,
      limit: args.limit === undefined ? undefined : parseWholeNumber(args.limit, '--limit', 1),
      consistency: parseConsistencyOption(args.consistency),
      readPolicy: args['read-policy'],
    }
    await withStoreClient(args, async (client) => {
      const lines = new BufferedLineWriter()
      let count = 0
      for await (const item of client.scan(scanOptions)) {
        await lines.writeLine(itemLine(item, { json: args.json, keysOnly: args['keys-only'] }))
        count++
      }
      await lines.flush()
      const hint = count === 0 ? hintForRedisPrefix(args.prefix) : null
      if (hint !== null) printToStderr(`No key begins with ${quoteForMessage(args.prefix)}. ${hint}`)
    })
  },
})

function itemLine(item: ScanItem, { json, keysOnly }: { json: boolean; keysOnly: boolean }): string {
  const { keyBytes } = item
  if (json)
    return JSON.stringify(keysOnly ? bytesToJsonField('key', keyBytes) : storedItemToJson(keyBytes, item))
  if (keysOnly) return escapeToOneLine(keyBytes)
  return `${escapeToOneLine(keyBytes)}\t${item.type === 'string' ? escapeToOneLine(item.value) : `(${item.type})`}`
}
