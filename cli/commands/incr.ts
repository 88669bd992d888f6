import { defineCommand } from '../command.ts'
import { jsonOption, withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { readExpiryOptions } from '../options/expiry-options.ts'
import { requiredStringOption, stringOption, stringOptionWithDefault } from '../options/option-kinds.ts'
import { parseWholeNumber } from '../options/parse-values.ts'
import { printJson, printToStdout } from '../output/print.ts'

export const incrCommand = defineCommand({
  command: 'incr <key> [by]',
  describe: 'Add to a number, once, and print the sum',
  positionals: {
    key: requiredStringOption('Key of a whole number; absent counts as 0'),
    by: stringOptionWithDefault('1', 'Number to add; a negative one subtracts'),
  },
  options: {
    'expires-in': stringOption('Time after which a new key expires; one that exists keeps its expiry'),
    ...jsonOption,
    ...clusterTargetOptions,
  },
  examples: {
    '$0 incr visits': 'adds 1, exactly once even if it has to retry',
    '$0 incr stock -5': 'takes 5 away',
    '$0 incr hits:ann --expires-in 60s': 'counts for a minute from the first hit',
  },
  handler: async (args) => {
    const by = parseWholeNumber(args.by, 'by')
    const expiry = readExpiryOptions(args)
    const value = await withStoreClient(args, (client) => client.increment(args.key, by, expiry))
    if (args.json) printJson({ key: args.key, value })
    else printToStdout(String(value))
  },
})
