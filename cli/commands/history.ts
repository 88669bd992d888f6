import { parseKeyArgument, parsePrefixArgument } from '../../client/arguments.ts'
import { formatCount } from '../../runtime/number-text.ts'
import { defineCommand } from '../command.ts'
import { jsonOption, withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { Coverage, formatTime } from '../history/coverage.ts'
import { changeToJson, changeToLine, describeAuthor } from '../history/describe-change.ts'
import { HiddenTimes } from '../history/hidden-times.ts'
import { ChainLogReader, type KeyChange } from '../history/log-reader.ts'
import { parsePastTime } from '../history/past-time.ts'
import { flagOption, requiredStringOption, stringOption } from '../options/option-kinds.ts'
import { warnIfPattern } from '../options/prefix-argument.ts'
import { BufferedLineWriter, printToStderr } from '../output/print.ts'

export const historyCommand = defineCommand({
  command: 'history <key>',
  describe: 'Show who has changed a key, when, and what it held before',
  positionals: { key: requiredStringOption('The key, or with --prefix the beginning of keys') },
  options: {
    prefix: flagOption('Show all keys that begin with the given text'),
    since: stringOption(
      'Show only changes from this time on: a time with its zone, or a time ago, such as 10m',
    ),
    by: stringOption('Show only the changes of this user'),
    ...jsonOption,
    ...clusterTargetOptions,
  },
  examples: {
    '$0 history flag:checkout': 'time, user, key, old value, new value',
    '$0 history perm: --prefix --since 1h --by bob': 'what bob has changed in the last hour',
    '$0 history perm: --prefix --json': 'one JSON object for each change of these keys',
  },
  epilogue: [
    'It needs an admin. Time, user and old value are known only for the prefixes of `catenary settings --history`.',
    'The changes come from the log, which may hold only hours. They are in order within each chain.',
  ].join('\n'),
  handler: async (args) => {
    const wanted = args.prefix ? parsePrefixArgument(args.key) : parseKeyArgument(args.key)
    const sinceWallMs = args.since === undefined ? -Infinity : parsePastTime(args.since, '--since')
    const hasFilter = args.since !== undefined || args.by !== undefined
    const isFilteredOut = ({ record }: KeyChange) =>
      record !== null &&
      (record.atWallMs < sinceWallMs || (args.by !== undefined && describeAuthor(record.author) !== args.by))
    warnIfPattern(args.key)
    await withStoreClient(args, async (client) => {
      const lines = new BufferedLineWriter()
      let longerKeyCount = 0
      let unrecordedCount = 0
      for (const reader of ChainLogReader.forEachChain(client, wanted)) {
        const coverage = new Coverage(wanted)
        const times = new HiddenTimes(reader.config, 0)
        for await (const event of reader.read()) {
          coverage.add(event)
          times.add(event)
          if (event.type !== 'change' || isFilteredOut(event.change)) continue
          const { change } = event
          if (!args.prefix && change.key !== wanted) longerKeyCount++
          else if (hasFilter && change.record === null) unrecordedCount++
          else
            await lines.writeLine(
              args.json ? JSON.stringify(changeToJson(reader.chain, change)) : changeToLine(change),
            )
        }
        await lines.flush()
        const { firstWallMs } = coverage
        const reach = firstWallMs === null ? 'has no times' : `has times from ${formatTime(firstWallMs)} on`
        printToStderr(`${reader.chain}: the log of ${reader.server} ${reach}, and ${coverage.describe()}`)
        for (const loss of times.describeLosses()) printToStderr(`${reader.chain}: but ${loss}`)
      }
      if (unrecordedCount > 0)
        printToStderr(`left out: ${formatCount(unrecordedCount, 'change')} whose time and user are unknown`)
      if (longerKeyCount > 0) printToStderr(`--prefix shows ${longerKeyCount} more changes, of longer keys`)
    })
  },
})
