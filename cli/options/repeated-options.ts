import type { Arguments } from 'yargs'
import { UsageError } from './parse-values.ts'

/** Options that are lists and may be given several times. */
const LISTS = new Set(['servers', 'coordinator', 'member', 'members'])

interface DeclaredOptions {
  readonly array: readonly string[]
  readonly key: Readonly<Record<string, unknown>>
}

/** Refuses options that are given twice. yargs makes an array of them, which no command expects. */
export function refuseRepeatedOptions(argv: Arguments, declared: DeclaredOptions): true {
  for (const [name, value] of Object.entries(argv)) {
    const takesOneValue = name in declared.key && !declared.array.includes(name) && !LISTS.has(name)
    if (takesOneValue && Array.isArray(value))
      throw new UsageError(`--${name} is given ${value.length} times: give it only once`)
  }
  return true
}
