import { defineCommand } from '../command.ts'
import { jsonOption, withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { expiryOptions, readExpiryOptions } from '../options/expiry-options.ts'
import { requiredStringOption, stringOption } from '../options/option-kinds.ts'
import { parseWholeNumber, UsageError } from '../options/parse-values.ts'
import { printConditionalWriteResult } from './put.ts'

export const casCommand = defineCommand({
  command: 'cas <key> <expected> [next]',
  describe: 'Compare and set: replace the expected value, or do nothing and exit with status 1',
  positionals: {
    key: requiredStringOption('Key'),
    expected: requiredStringOption('The expected value; with --version: NEXT'),
    next: { type: 'string', describe: 'The new value' },
  },
  options: {
    version: stringOption('Expect this version instead of a value; then give only KEY and NEXT'),
    ...expiryOptions,
    ...jsonOption,
    ...clusterTargetOptions,
  },
  examples: {
    '$0 cas light red green': 'sets green if the value is red',
    '$0 cas light green --version 17': 'sets green if the version is 17',
    '$0 cas lock me me --expires-in 30s': 'renews a lock that is still mine',
    '$0 put light red --if-absent': 'use put if the key must be absent',
  },
  mayAnswerNo: true,
  handler: async (args) => {
    const { expected, next } = parseExpectedAndNext(args.expected, args.next, args.version)
    const expiry = readExpiryOptions(args)
    const outcome = await withStoreClient(args, (client) =>
      client.compareAndSet(args.key, expected, next, expiry),
    )
    printConditionalWriteResult('stored', args, outcome)
  },
})

/** Reads the words after the key. They are `EXPECTED NEXT`, or only `NEXT` if a version is expected. */
function parseExpectedAndNext(
  firstWord: string,
  secondWord: string | undefined,
  version: string | undefined,
): { readonly expected: string | number; readonly next: string } {
  if (version === undefined) {
    if (secondWord === undefined) throw new UsageError('cas KEY EXPECTED NEXT: NEXT is missing')
    return { expected: firstWord, next: secondWord }
  }
  if (secondWord !== undefined)
    throw new UsageError('cas KEY NEXT --version N: --version replaces EXPECTED, so leave that out')
  return { expected: parseWholeNumber(version, '--version', 0), next: firstWord }
}
