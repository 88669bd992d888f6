import type { PutOptions, WriteOutcome } from '../../client/index.ts'
import { VALUE_BYTES_MAX } from '../../protocol/limits.ts'
import { defineCommand } from '../command.ts'
import { jsonOption, withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { expiryOptions, readExpiryOptions } from '../options/expiry-options.ts'
import { flagOption, requiredStringOption, stringOption } from '../options/option-kinds.ts'
import { parseWholeNumber, UsageError } from '../options/parse-values.ts'
import { quoteForMessage } from '../output/bytes-as-text.ts'
import { printErrorAndSetExitCode, printJson, printToStdout } from '../output/print.ts'
import { storedItemToJson } from './get.ts'

export const putCommand = defineCommand({
  command: 'put <key> <value>',
  aliases: ['set'],
  describe: 'Store a value; status 1 if a condition does not hold',
  positionals: {
    key: requiredStringOption('Key, 1 to 4096 bytes'),
    value: requiredStringOption('Value, up to 8 MiB; - reads it from standard input'),
  },
  options: {
    'if-absent': flagOption('Only if the key has no value'),
    'if-present': flagOption('Only if the key has a value'),
    'if-version': stringOption('Only if this is the key’s version, as get --json shows it'),
    ...expiryOptions,
    ...jsonOption,
    ...clusterTargetOptions,
  },
  examples: {
    '$0 put greeting hello': 'stores it on every replica of its chain',
    '$0 put photo - < photo.jpg': 'any bytes, from standard input',
    '$0 put mode green --if-absent': 'a default, which never replaces a value',
    '$0 put lock me --if-absent --expires-in 30s': 'a lock that expires after 30 seconds',
    '$0 put user:1 next --if-version 17': 'only if nobody else wrote meanwhile',
  },
  mayAnswerNo: true,
  handler: async (args) => {
    const ifVersion = args['if-version']
    const conditions = [args['if-absent'], args['if-present'], ifVersion !== undefined].filter(Boolean)
    if (conditions.length > 1)
      throw new UsageError('use only one of --if-absent, --if-present and --if-version')
    const putOptions: PutOptions = {
      ifAbsent: args['if-absent'],
      ifPresent: args['if-present'],
      ...(ifVersion === undefined ? {} : { ifVersion: parseWholeNumber(ifVersion, '--if-version', 0) }),
      ...readExpiryOptions(args),
    }
    const value = args.value === '-' ? await readValue(process.stdin) : args.value
    const outcome = await withStoreClient(args, (client) => client.put(args.key, value, putOptions))
    printConditionalWriteResult('stored', args, outcome)
  },
})

/**
 * Reads a value from a stream. Stops as soon as the value exceeds the maximum size, because the store will
 * refuse it anyway.
 */
async function readValue(stream: AsyncIterable<Buffer>): Promise<Buffer> {
  const chunks: Buffer[] = []
  let length = 0
  for await (const chunk of stream) {
    chunks.push(chunk)
    length += chunk.length
    if (length > VALUE_BYTES_MAX) break
  }
  return Buffer.concat(chunks)
}

/** Prints the result of a conditional write. The status is 1 if the condition did not hold. */
export function printConditionalWriteResult(
  verb: 'stored' | 'deleted',
  { key, json }: { readonly key: string; readonly json: boolean },
  outcome: WriteOutcome,
): void {
  const { applied } = outcome
  if (applied) {
    if (json) printJson({ applied, version: outcome.version })
    else printToStdout(`${verb}, version ${outcome.version}`)
    return
  }
  const { current } = outcome
  if (json)
    printJson({ applied, current: current === null ? null : storedItemToJson(Buffer.from(key), current) })
  const currentState =
    current === null
      ? 'there is no such key'
      : `it has version ${current.version}, value ${quoteForMessage(current.value)}`
  printErrorAndSetExitCode(`not ${verb}: ${quoteForMessage(key)}: ${currentState}`)
}
