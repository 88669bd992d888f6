/** Implements `loadFlags`, which stores a file of flagd as one key for each flag. */
import { isDeepStrictEqual } from 'node:util'
import { isBytes } from '../protocol/is-bytes.ts'
import { decodeUserText } from '../protocol/user-text.ts'
import { type Bytes, badArgumentError, parseKeyArgument, parseValueArgument } from './arguments.ts'
import type { Client } from './client.ts'
import { isJsonObject, whyInvalidFlag, whyUnloadableFlag } from './flags.ts'
import { stringifyWithoutLoss } from './lossless-json.ts'
import { checkOptionFields } from './option-fields.ts'
import type { OptionsSchema } from './options-schema.ts'
import { applyReplacement } from './replace.ts'
import { planReplacement, type WantedRow } from './replace-plan.ts'
import type { ScanItem, StoredValue } from './stored-value.ts'
import { checkNotCollection, messageOfThrownValue } from './value-formats.ts'

/** The options of `loadFlags`. */
export interface LoadFlagsOptions {
  /**
   * Whether to refuse all that `flagCodec` refuses. If false, only what flagd itself cannot load is refused,
   * and a flag with an unknown field or a broken rule is stored. Default: true.
   */
  readonly strict?: boolean
}

/** What `loadFlags` has changed. The names are without the prefix. */
export interface LoadFlagsResult {
  /** The flags that were new or different. */
  readonly written: readonly string[]
  /** The flags that the file no longer has. */
  readonly deleted: readonly string[]
  /** True if all flags changed in one step. */
  readonly atomic: boolean
}

const OPTION_FIELDS: OptionsSchema<LoadFlagsOptions> = { strict: ['boolean'] }
const FILE_FIELDS = ['flags', '$evaluators', 'metadata', '$schema']

/**
 * Makes the flags under a prefix equal to those of a flagd file. It puts the file's `$evaluators` and metadata
 * into each flag, and checks all flags before it writes any. It then writes those that have changed, and
 * deletes the flags that the file does not have. It deletes no other value: a flag is a JSON object with
 * `variants` and the `state` `ENABLED` or `DISABLED`.
 *
 * It writes as `view.replace` does, but may delete any number of flags. So it is atomic if the flags are in one
 * chain, and it is safe to call it again. Do not load two files under one prefix.
 *
 * @param prefix - must not be empty. End it with a separator: `flags` also covers `flags-staging/`.
 * @param file - the file's bytes or JSON text, or the object that you have parsed, for example from YAML.
 * @throws {StoreError} `BAD_ARGUMENT`: the file is invalid; the message names each invalid flag. `TOO_LARGE`:
 * a name or a flag is too long. `WRONG_TYPE`: a flag's key holds a collection. In these cases nothing was
 * written. `CONFLICT`: somebody else has changed a flag meanwhile.
 *
 * @example
 * const { written, deleted } = await loadFlags(client, 'flags/', await readFile('flags.json'))
 */
export async function loadFlags(
  client: Client,
  prefix: string,
  file: string | Uint8Array | object,
  options: LoadFlagsOptions = {},
): Promise<LoadFlagsResult> {
  if (typeof client?.view !== 'function')
    throw badArgumentError('loadFlags: give a client, and then a prefix')
  if (typeof prefix !== 'string' || prefix === '')
    throw badArgumentError("loadFlags: give a prefix that is not empty, such as 'flags/'")
  checkOptionFields('loadFlags', options, OPTION_FIELDS)
  const rows: WantedRow[] = []
  for (const [name, text] of parseFlagFile(file, options.strict ?? true))
    rows.push({ name: parseKeyArgument(prefix + name), value: parseValueArgument(text), expiresAt: null })

  const mayDelete = (stored: StoredValue) => toFlag(stored) !== null
  const plan = await planReplacement(client, { prefix, rows, isSame: isSameFlag, mayDelete }, {})
  const { changes, atomic } = await applyReplacement(client, plan, {})
  const namesOf = (part: typeof changes) => part.map(({ key }) => key.toString().slice(prefix.length)).sort()
  return {
    written: namesOf(changes.filter(({ value }) => value !== null)),
    deleted: namesOf(changes.filter(({ value }) => value === null)),
    atomic,
  }
}

/** Whether a key holds this flag, with its fields in any order. */
function isSameFlag(stored: ScanItem, wanted: Bytes): boolean {
  checkNotCollection(stored.key, stored.type)
  return isDeepStrictEqual(toFlag(stored), JSON.parse(Buffer.from(wanted).toString()))
}

/** Returns the JSON text to store for each flag of a file, by the flag's name. */
function parseFlagFile(file: string | object, isStrict: boolean): Map<string, string> {
  let parsed: unknown
  try {
    const isSaved = typeof file === 'string' || isBytes(file)
    parsed = JSON.parse(isSaved ? decodeUserText(Buffer.from(file)) : stringifyWithoutLoss(file))
  } catch (error) {
    throw badArgumentError(`loadFlags: the file is not JSON: ${messageOfThrownValue(error)}`)
  }
  if (!isJsonObject(parsed) || !isJsonObject(parsed.flags))
    throw badArgumentError('loadFlags: give the text or the object of a file, with an object in "flags"')
  const [evaluators, metadata] = [parsed.$evaluators ?? {}, parsed.metadata ?? {}]
  if (!isJsonObject(evaluators) || !isJsonObject(metadata))
    throw badArgumentError('loadFlags: the "$evaluators" and "metadata" of the file must be objects')

  const unknownFields = isStrict ? Object.keys(parsed).filter((field) => !FILE_FIELDS.includes(field)) : []
  const problems = unknownFields.map((field) => `the file has the unknown field ${JSON.stringify(field)}`)
  const texts = new Map<string, string>()
  for (const [name, flag] of Object.entries(parsed.flags)) {
    if (isJsonObject(flag)) {
      const own = flag.metadata ?? {}
      if (isJsonObject(own) && Object.keys(metadata).length > 0) flag.metadata = { ...metadata, ...own }
      if ('targeting' in flag) flag.targeting = inlineEvaluators(flag.targeting, evaluators, [])
    }
    const reason = name === '' ? 'its name is empty' : (isStrict ? whyInvalidFlag : whyUnloadableFlag)(flag)
    if (reason !== null) problems.push(`flag ${JSON.stringify(name)} is invalid: ${reason}`)
    texts.set(name, JSON.stringify(flag))
  }
  if (problems.length > 0) throw badArgumentError(`loadFlags: nothing was written:\n${problems.join('\n')}`)
  return texts
}

/**
 * Replaces each `{ "$ref": name }` in a rule by that evaluator. A reference stays if its evaluator is unknown,
 * or is one of those that enclose it. The flag's check then reports it.
 */
function inlineEvaluators(rule: unknown, evaluators: Record<string, unknown>, enclosing: string[]): unknown {
  const inline = (part: unknown) => inlineEvaluators(part, evaluators, enclosing)
  if (Array.isArray(rule)) return rule.map(inline)
  if (!isJsonObject(rule)) return rule
  const name = Object.keys(rule).length === 1 ? rule.$ref : undefined
  if (typeof name === 'string' && Object.hasOwn(evaluators, name) && !enclosing.includes(name))
    return inlineEvaluators(evaluators[name], evaluators, [...enclosing, name])
  return Object.fromEntries(Object.entries(rule).map(([operator, operands]) => [operator, inline(operands)]))
}

/** Returns the flag that a key holds, even an invalid one, or null if it holds something else. */
function toFlag(stored: StoredValue): object | null {
  try {
    const value = stored.json()
    if (!isJsonObject(value) || !isJsonObject(value.variants)) return null
    return value.state === 'ENABLED' || value.state === 'DISABLED' ? value : null
  } catch {
    return null // it is a collection, or not JSON
  }
}
