import type { PutOptions, WriteOutcome } from '../../client/index.ts'
import { VALUE_BYTES_MAX } from '../../protocol/limits.ts'
import { command } from '../command.ts'
import { flag, required, text } from '../options/option-kinds.ts'
import { toDuration, toWhole, UsageError } from '../options/parse-values.ts'
import { quoted } from '../output/bytes-as-text.ts'
import { fail, say, sayJson } from '../output/print.ts'
import { jsonOption, storeOptions, withStore } from '../target/connect-store.ts'
import { itemJson } from './get.ts'

export const putCommand = command({
  command: 'put <key> <value>',
  aliases: ['set'],
  describe: 'Store a value; status 1 if a condition does not hold',
  positionals: {
    key: required('Key, 1 to 4096 bytes'),
    value: required('Value, up to 8 MiB; - reads it from standard input'),
  },
  options: {
    'if-absent': flag('Only if the key has no value'),
    'if-present': flag('Only if the key has a value'),
    'if-version': text('Only if this is the key’s version, as get --json shows it'),
    'expires-in': text('Time after which the key expires, for example 10s'),
    'keep-expiry': flag('Keep the present expiry of the key'),
    ...jsonOption,
    ...storeOptions,
  },
  examples: {
    '$0 put greeting hello': 'stores it on every replica of its chain',
    '$0 put photo - < photo.jpg': 'any bytes, from standard input',
    '$0 put lock me --if-absent --expires-in 30s': 'a lock that does not outlive its owner by much',
    '$0 put user:1 next --if-version 17': 'only if nobody else wrote meanwhile',
  },
  handler: async (args) => {
    const ifVersion = args['if-version']
    const expiresIn = args['expires-in']
    const conditions = [args['if-absent'], args['if-present'], ifVersion !== undefined].filter(Boolean)
    if (conditions.length > 1)
      throw new UsageError('use only one of --if-absent, --if-present and --if-version')
    if (expiresIn !== undefined && args['keep-expiry'])
      throw new UsageError('use --expires-in or --keep-expiry, not both')
    const how: PutOptions = {
      ifAbsent: args['if-absent'],
      ifPresent: args['if-present'],
      ...(ifVersion === undefined ? {} : { ifVersion: toWhole(ifVersion, '--if-version', 1) }),
      ...(expiresIn === undefined ? {} : { expiresInMs: toDuration(expiresIn, '--expires-in') }),
      keepExpiry: args['keep-expiry'],
    }
    const value = args.value === '-' ? await readAll(process.stdin) : args.value
    const outcome = await withStore(args, (client) => client.put(args.key, value, how))
    tellOutcome('stored', args, outcome)
  },
})

/**
 * Reads a value from a stream. Stops as soon as it exceeds the maximum value size, because the store will
 * refuse it anyway.
 */
async function readAll(stream: AsyncIterable<Buffer>): Promise<Buffer> {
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
export function tellOutcome(
  done: 'stored' | 'deleted',
  { key, json }: { readonly key: string; readonly json: boolean },
  outcome: WriteOutcome,
): void {
  const { applied } = outcome
  if (applied) {
    if (json) sayJson({ applied, version: outcome.version })
    else say(`${done}, version ${outcome.version}`)
    return
  }
  const { current } = outcome
  if (json) sayJson({ applied, current: current === null ? null : itemJson(Buffer.from(key), current) })
  const met =
    current === null
      ? 'there is no such key'
      : `it has version ${current.version}, value ${quoted(current.value)}`
  fail(`not ${done}: ${quoted(key)}: ${met}`)
}
