import type { ScanItem, ScanOptions } from '../../client/index.ts'
import { command } from '../command.ts'
import { flag, text } from '../options/option-kinds.ts'
import { toConsistency, toWhole } from '../options/parse-values.ts'
import { prefixOption } from '../options/shared-options.ts'
import { showLine } from '../output/bytes-as-text.ts'
import { Lines } from '../output/print.ts'
import { jsonBytes } from '../records/json-records.ts'
import { jsonOption, storeOptions, withStore } from '../target/connect-store.ts'
import { itemJson, readOptions } from './get.ts'

const PAGE_SIZE = 256

export const scanCommand = command({
  command: 'scan',
  describe: 'List keys and values in byte order, of all chains',
  options: {
    ...prefixOption,
    limit: text('Stop after this number of keys'),
    'keys-only': flag('Print keys without values'),
    ...readOptions,
    ...jsonOption,
    ...storeOptions,
  },
  examples: {
    '$0 scan --prefix user: --limit 10': 'key, tab, value',
    '$0 scan --keys-only | wc -l': 'how many keys there are',
    '$0 scan --prefix user: --json': 'one JSON object a line, with version and committed',
  },
  epilogue:
    'Each page of a chain is a snapshot; the whole is not: what is written meanwhile may show or not.',
  handler: async (args) => {
    const limit = args.limit === undefined ? Number.POSITIVE_INFINITY : toWhole(args.limit, '--limit', 1)
    const how: ScanOptions = {
      prefix: args.prefix,
      pageSize: Math.min(limit, PAGE_SIZE),
      consistency: toConsistency(args.consistency),
      readPolicy: args['read-policy'],
    }
    await withStore(args, async (client) => {
      const lines = new Lines()
      let count = 0
      for await (const item of client.scan(how)) {
        await lines.line(itemLine(item, { json: args.json, keysOnly: args['keys-only'] }))
        if (++count >= limit) break
      }
      await lines.flush()
    })
  },
})

function itemLine(item: ScanItem, { json, keysOnly }: { json: boolean; keysOnly: boolean }): string {
  const { keyBytes } = item
  if (json) return JSON.stringify(keysOnly ? jsonBytes('key', keyBytes) : itemJson(keyBytes, item))
  if (keysOnly) return showLine(keyBytes)
  return `${showLine(keyBytes)}\t${item.type === 'string' ? showLine(item.value) : `(${item.type})`}`
}
