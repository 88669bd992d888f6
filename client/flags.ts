/** Defines a feature flag in flagd's format, and finds the mistakes that flagd-core would pass over. */
import { FlagdCore, type FlagdCoreOptions } from '@openfeature/flagd-core'
import { ErrorCode, type JsonValue, type Logger } from '@openfeature/server-sdk'
import { stringifyWithoutLoss } from './lossless-json.ts'
import { parseJsonBytes } from './value-formats.ts'
import type { Codec } from './view.ts'

/** One flag in flagd's format. Give its variants' names as `Variant`, and the compiler checks the default. */
export interface FlagDefinition<Variant extends string = string> {
  /** A disabled flag returns the caller's default. */
  readonly state: 'ENABLED' | 'DISABLED'
  /** The values that the flag can have, by their names. They all have one type. */
  readonly variants:
    | Readonly<Record<Variant, boolean>>
    | Readonly<Record<Variant, string>>
    | Readonly<Record<Variant, number>>
    | Readonly<Record<Variant, object>>
  /** The variant to use if no rule chooses one. Without it, the flag then returns the caller's default. */
  readonly defaultVariant?: Variant | null
  /** A rule in JsonLogic, which returns the name of a variant, or null for the default variant. */
  readonly targeting?: Readonly<Record<string, JsonValue>>
  /** Data that each evaluation returns as `flagMetadata`. */
  readonly metadata?: Readonly<Record<string, string | number | boolean>>
  /** A note for people. It has no effect. */
  readonly description?: string
}

const FLAG_FIELDS = ['state', 'variants', 'defaultVariant', 'targeting', 'metadata', 'description']
/** The operators that return true or false. flagd takes that result as the name of a variant. */
const TEST_OPERATORS = '== === != !== < <= > >= ! !! in all some none starts_with ends_with sem_ver'.split(
  ' ',
)
const SILENT_LOGGER: Logger = { error() {}, warn() {}, info() {}, debug() {} }

/**
 * Stores flags as JSON. A view with this codec refuses to write an invalid flag, with `BAD_ARGUMENT` and the
 * reason. Reads are not checked, so that `update` can mend a flag that was written in another way.
 *
 * @example
 * const flags = client.view('flags/', { codec: flagCodec })
 * await flags.put('banner', { state: 'ENABLED', variants: { on: true, off: false }, defaultVariant: 'on' })
 */
export const flagCodec: Codec<FlagDefinition> = {
  encode(flag) {
    const text = stringifyWithoutLoss(flag)
    // Check what will be stored: JSON drops `undefined`.
    const reason = whyInvalidFlag(JSON.parse(text))
    if (reason !== null) throw new TypeError(reason)
    return text
  },
  decode: (bytes) => parseJsonBytes(bytes) as FlagDefinition,
}

/** Returns why flagd would refuse to load a flag, or null if it would load it. */
export function whyUnloadableFlag(flag: unknown): string | null {
  if (!isJsonObject(flag) || typeof flag.variants !== 'object' || flag.variants === null)
    return 'it must be an object with a state and variants'
  if (flag.state !== 'ENABLED' && flag.state !== 'DISABLED')
    return `its state is ${JSON.stringify(flag.state)}; use "ENABLED" or "DISABLED"`
  return flag.defaultVariant
    ? whyNoVariant('its defaultVariant is', flag.defaultVariant, flag.variants)
    : null
}

/** Returns the first mistake in a flag, or null. That includes the mistakes with which flagd loads a flag. */
export function whyInvalidFlag(flag: unknown): string | null {
  const unloadable = whyUnloadableFlag(flag)
  if (unloadable !== null || !isJsonObject(flag)) return unloadable
  const { variants, defaultVariant = null, targeting = null, metadata = null } = flag
  const unknownField = Object.keys(flag).find((field) => !FLAG_FIELDS.includes(field))
  if (unknownField !== undefined)
    return `it has the unknown field ${JSON.stringify(unknownField)}; use ${FLAG_FIELDS.join(', ')}`
  if (!isJsonObject(variants) || Object.keys(variants).length === 0)
    return 'its variants must be an object with at least one name'
  const types = new Set(Object.values(variants).map((value) => (value === null ? 'null' : typeof value)))
  if (types.size > 1 || types.has('null'))
    return `its variants are ${[...types].join(' and ')}; use only booleans, strings, numbers or objects`
  if (defaultVariant !== null && !defaultVariant)
    return `its defaultVariant is ${JSON.stringify(defaultVariant)}; use the name of a variant, or null`
  if (
    metadata !== null &&
    (!isJsonObject(metadata) || Object.values(metadata).some((v) => typeof v === 'object'))
  )
    return 'its metadata must be an object of strings, numbers and booleans'
  if (targeting === null) return null
  if (!isJsonObject(targeting)) return 'its targeting must be an object'
  const brokenRule = findBrokenRule(targeting)
  if (brokenRule !== undefined)
    return `its targeting has an unknown operator or wrong arguments in ${JSON.stringify(brokenRule)}`
  return whyInvalidResult(targeting, variants)
}

/** Returns flagd's evaluator for one flag, which must be loadable. */
export function createEvaluator(key: string, flag: unknown, options?: FlagdCoreOptions): FlagdCore {
  const evaluator = new FlagdCore(undefined, SILENT_LOGGER, options)
  evaluator.setConfigurations(JSON.stringify({ flags: { [key]: flag } }))
  return evaluator
}

export const isJsonObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

function whyNoVariant(subject: string, name: unknown, variants: object): string | null {
  if (typeof name === 'string' && Object.hasOwn(variants, name)) return null
  return `${subject} ${JSON.stringify(name)}, but its variants are ${JSON.stringify(Object.keys(variants))}`
}

/** Returns the innermost part of a rule that flagd-core cannot parse. Its own error names no reason. */
function findBrokenRule(rule: Record<string, unknown>): object | undefined {
  // Only the interpreter looks for unknown operators at every depth, and only the compiler checks arguments.
  const isBroken = [true, false].some((disableDynamicCodeGeneration) => {
    const flag = { state: 'ENABLED', variants: {}, targeting: rule }
    const evaluator = createEvaluator('flag', flag, { disableDynamicCodeGeneration })
    return evaluator.resolveBooleanEvaluation('flag', false).errorCode === ErrorCode.PARSE_ERROR
  })
  if (!isBroken) return undefined
  const operands = Object.values(rule).flat(Infinity).filter(isJsonObject)
  return operands.map(findBrokenRule).find((part) => part !== undefined) ?? rule
}

/** Checks that each result of a rule names a variant. It cannot check a result that the rule computes. */
function whyInvalidResult(rule: unknown, variants: object): string | null {
  if (rule === null || rule === undefined) return null
  if (typeof rule !== 'object') return whyNoVariant('its targeting can return', String(rule), variants)
  const [operator = '', operands] = Object.entries(rule)[0] ?? []
  let results: unknown[] = TEST_OPERATORS.includes(operator) ? [true, false] : []
  // The operands of `if` are pairs of a condition and a result, and then an optional last result.
  if (operator === 'if' && Array.isArray(operands))
    results = operands.filter((_, index) => index % 2 === 1 || index === operands.length - 1)
  if (operator === 'fractional' && Array.isArray(operands)) {
    const buckets = operands.filter(Array.isArray)
    const wrong = buckets.find(([, weight = 1]) => !Number.isInteger(weight) && !isJsonObject(weight))
    if (wrong !== undefined) return `the weight in ${JSON.stringify(wrong)} must be an integer`
    results = buckets.map(([result]) => result)
  }
  return results.map((result) => whyInvalidResult(result, variants)).find((why) => why !== null) ?? null
}
