import type { Arguments } from 'yargs'
import { UsageError } from './parse-values.ts'

/** Options that yargs knows as single strings, but that may be repeated. Their values form one list. */
const REPEATABLE_OPTIONS = new Set(['servers', 'coordinator', 'member', 'members'])

/** The options of the running command, in the form in which yargs passes them to a check. */
interface DeclaredOptions {
  /** The names of the options that are declared as arrays. */
  readonly array: readonly string[]
  /** Has a property for each declared option. */
  readonly key: Readonly<Record<string, unknown>>
}

/** Refuses a repeated option that takes one value. yargs would pass the command an array of the values. */
export function refuseRepeatedOptions(argv: Arguments, declared: DeclaredOptions): true {
  for (const [name, value] of Object.entries(argv)) {
    const takesOneValue =
      name in declared.key && !declared.array.includes(name) && !REPEATABLE_OPTIONS.has(name)
    if (takesOneValue && Array.isArray(value))
      throw new UsageError(`--${name} is given ${value.length} times: give it only once`)
  }
  return true
}
