import { command } from '../command.ts'
import { required, textOr } from '../options/option-kinds.ts'
import { toWhole } from '../options/parse-values.ts'
import { say, sayJson } from '../output/print.ts'
import { jsonOption, storeOptions, withStore } from '../target/connect-store.ts'

export const incrCommand = command({
  command: 'incr <key> [by]',
  describe: 'Add to a number, once, and print the sum',
  positionals: {
    key: required('Key of a whole number; absent counts as 0'),
    by: textOr('1', 'Number to add; a negative one subtracts'),
  },
  options: { ...jsonOption, ...storeOptions },
  examples: {
    '$0 incr visits': 'adds 1; retries included, it adds once',
    '$0 incr stock -5': 'takes 5 away',
  },
  handler: async (args) => {
    const by = toWhole(args.by, 'by')
    const value = await withStore(args, (client) => client.increment(args.key, by))
    if (args.json) sayJson({ key: args.key, value })
    else say(String(value))
  },
})
