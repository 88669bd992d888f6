import type { Change } from '../../client/index.ts'
import { isExpiryOnlyChange, keyChangeToJson } from '../../runtime/json-records.ts'
import { defineCommand } from '../command.ts'
import { jsonOption, withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { flagOption, stringOption, stringOptionWithDefault } from '../options/option-kinds.ts'
import { parseWholeNumber, UsageError } from '../options/parse-values.ts'
import { refuseSecondPrefix, warnIfPattern } from '../options/prefix-argument.ts'
import { escapeToOneLine } from '../output/bytes-as-text.ts'
import { BufferedLineWriter, printToStderr, waitForInterrupt } from '../output/print.ts'

export const watchCommand = defineCommand({
  command: 'watch [prefix]',
  describe: 'Show changes as they are committed, until Ctrl-C',
  positionals: { prefix: stringOptionWithDefault('', 'Only keys with this prefix') },
  options: {
    snapshot: flagOption('First show all present keys, then the changes'),
    'from-seq': stringOption(
      'Continue from here: a number for all chains, c0=17,c1=4, or what this command prints at its end',
    ),
    limit: stringOption('Stop after this number of changes'),
    'keys-only': flagOption('Print keys without values'),
    ...jsonOption,
    ...clusterTargetOptions,
  },
  examples: {
    '$0 watch user:': 'chain, seq, put or delete, key, value',
    '$0 watch --snapshot --json': 'all keys, then every change, one JSON object per line',
    '$0 watch user: --from-seq c0=17': 'continues an earlier watch; shows seq 17 again',
  },
  epilogue:
    'Changes of one chain are shown in order, and at least once: use chain and seq to detect duplicates.',
  handler: async (args) => {
    const { prefix, snapshot, json, 'from-seq': fromSeq, 'keys-only': keysOnly } = args
    refuseSecondPrefix(prefix)
    if (snapshot && fromSeq !== undefined) throw new UsageError('use --snapshot or --from-seq, not both')
    const watchOptions = { snapshot, ...(fromSeq !== undefined && { fromSeq: parseFromSeq(fromSeq) }) }
    const limit =
      args.limit === undefined ? Number.POSITIVE_INFINITY : parseWholeNumber(args.limit, '--limit', 1)
    warnIfPattern(prefix)
    await withStoreClient(args, async (client) => {
      const lines = new BufferedLineWriter()
      const watch = client.watch(prefix, watchOptions)
      void waitForInterrupt().then(() => watch.close())
      let count = 0
      for await (const change of watch) {
        await lines.writeLine(
          json ? JSON.stringify(keyChangeToJson(change, { keysOnly })) : changeLine(change, keysOnly),
        )
        count++
        if (count >= limit) break
      }
      await lines.flush()
      const positions = Object.entries(watch.positions).map(([chain, seq]) => `${chain}=${seq}`)
      if (positions.length > 0) printToStderr(`to continue from here: --from-seq ${positions.join(',')}`)
    })
  },
})

function changeLine(change: Change, keysOnly: boolean): string {
  const { chain, seq, keyBytes, fieldBytes, value } = change
  const names = [keyBytes, ...(fieldBytes === null ? [] : [fieldBytes])].map(escapeToOneLine)
  const columns = [chain, seq, describeAction(change), ...names]
  if (!keysOnly && value !== null && !isExpiryOnlyChange(change)) columns.push(escapeToOneLine(value))
  return columns.join('\t')
}

function describeAction(change: Change): string {
  if (isExpiryOnlyChange(change)) return 'expire'
  return `${change.deleted ? 'delete' : 'put'}${change.field === null ? '' : '-field'}`
}

function parseFromSeq(text: string): number | Record<string, number> {
  if (/^\d+$/.test(text)) return parseWholeNumber(text, '--from-seq', 1)
  const pairs = text.split(',').map((pair) => {
    const match = /^([^=]+)=(\d+)$/.exec(pair)
    if (match?.[1] === undefined || match[2] === undefined)
      throw new UsageError(`--from-seq ${JSON.stringify(text)}: use a number, or chain=number,chain=number`)
    return [match[1], parseWholeNumber(match[2], '--from-seq', 1)] as const
  })
  return Object.fromEntries(pairs)
}
