import type { Change } from '../../client/index.ts'
import { command } from '../command.ts'
import { flag, text, textOr } from '../options/option-kinds.ts'
import { toWhole, UsageError } from '../options/parse-values.ts'
import { showLine } from '../output/bytes-as-text.ts'
import { interrupted, Lines, note } from '../output/print.ts'
import { changeJson, isNewExpiry } from '../records/json-records.ts'
import { jsonOption, storeOptions, withStore } from '../target/connect-store.ts'

export const watchCommand = command({
  command: 'watch [prefix]',
  describe: 'Show changes as they are committed, until Ctrl-C',
  positionals: { prefix: textOr('', 'Only keys with this prefix') },
  options: {
    snapshot: flag('First show all present keys, then the changes'),
    'from-seq': text(
      'Continue from here: a number for all chains, or c0=17,c1=4 as this command prints at its end',
    ),
    limit: text('Stop after this number of changes'),
    'keys-only': flag('Print keys without values'),
    ...jsonOption,
    ...storeOptions,
  },
  examples: {
    '$0 watch user:': 'chain, seq, put or delete, key, value',
    '$0 watch --snapshot --json': 'everything there is, and every change of it, one JSON object a line',
    '$0 watch user: --from-seq c0=17': 'goes on where an earlier one ended; shows seq 17 again',
  },
  epilogue:
    'Changes of one chain are shown in order, and at least once: drop those that you know by chain and seq.',
  handler: async (args) => {
    const { prefix, snapshot, json, 'from-seq': fromSeq, 'keys-only': keysOnly } = args
    if (snapshot && fromSeq !== undefined) throw new UsageError('use --snapshot or --from-seq, not both')
    const how = { snapshot, ...(fromSeq !== undefined && { fromSeq: toPositions(fromSeq) }) }
    const most = args.limit === undefined ? Number.POSITIVE_INFINITY : toWhole(args.limit, '--limit', 1)
    await withStore(args, async (client) => {
      const lines = new Lines()
      const watch = client.watch(prefix, how)
      void interrupted().then(() => watch.close())
      let count = 0
      for await (const change of watch) {
        await lines.line(
          json ? JSON.stringify(changeJson(change, { keysOnly })) : changeLine(change, keysOnly),
        )
        if (++count >= most) break
      }
      await lines.flush()
      const positions = Object.entries(watch.positions).map(([chain, seq]) => `${chain}=${seq}`)
      if (positions.length > 0) note(`to go on from here: --from-seq ${positions.join(',')}`)
    })
  },
})

function changeLine(change: Change, keysOnly: boolean): string {
  const { chain, seq, keyBytes, fieldBytes, value } = change
  const names = [keyBytes, ...(fieldBytes === null ? [] : [fieldBytes])].map(showLine)
  const columns = [chain, seq, actionOf(change), ...names]
  if (!keysOnly && value !== null && !isNewExpiry(change)) columns.push(showLine(value))
  return columns.join('\t')
}

function actionOf(change: Change): string {
  if (isNewExpiry(change)) return 'expire'
  return `${change.deleted ? 'delete' : 'put'}${change.field === null ? '' : '-field'}`
}

function toPositions(text: string): number | Record<string, number> {
  if (/^\d+$/.test(text)) return toWhole(text, '--from-seq', 1)
  const pairs = text.split(',').map((pair) => {
    const match = /^([^=]+)=(\d+)$/.exec(pair)
    if (match?.[1] === undefined || match[2] === undefined)
      throw new UsageError(`--from-seq ${JSON.stringify(text)}: use a number, or chain=number,chain=number`)
    return [match[1], toWhole(match[2], '--from-seq', 1)] as const
  })
  return Object.fromEntries(pairs)
}
