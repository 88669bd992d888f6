/** Checks the prefix that a command is given, as an argument or as the option `--prefix`. */
import { Parser } from 'yargs/helpers'
import { printToStderr } from '../output/print.ts'
import { UsageError } from './parse-values.ts'

/**
 * Refuses a `--prefix` that differs from the positional argument. yargs silently drops the option in that
 * case, so this function parses the command line again.
 * @param prefix - the prefix that yargs has passed to the command.
 * @throws {UsageError} if the two prefixes differ.
 */
export function refuseSecondPrefix(prefix: string): void {
  const { prefix: optionValue } = Parser(process.argv.slice(2), { string: ['prefix'] })
  if (optionValue && optionValue !== prefix)
    throw new UsageError('the prefix is given 2 times: give it only once')
}

/** Returns a hint if a prefix looks like the pattern or the cursor of Redis's SCAN, and otherwise null. */
export function hintForRedisPrefix(prefix: string): string | null {
  if (prefix === '0') return '0 is a prefix here, and not a cursor. Leave it out to get all keys.'
  if (!prefix.includes('*')) return null
  return 'This is a prefix, and not a pattern, so * matches only itself. Leave out * and all that follows it.'
}

/** Prints a hint if a prefix looks like a pattern. */
export function warnIfPattern(prefix: string): void {
  const hint = prefix.includes('*') ? hintForRedisPrefix(prefix) : null
  if (hint !== null) printToStderr(hint)
}
