/** The prefix of `scan` and `watch`, which is an argument or the option `--prefix`. */
import { Parser } from 'yargs/helpers'
import { UsageError } from './parse-values.ts'

/** @throws {UsageError} if the prefix was given in both ways. yargs would silently drop the option. */
export function refuseSecondPrefix(prefix: string): void {
  const { prefix: option } = Parser(process.argv.slice(2), { string: ['prefix'] })
  if (option && option !== prefix) throw new UsageError('the prefix is given 2 times: give it only once')
}

/** Returns a hint if a prefix looks like the pattern or the cursor of Redis's SCAN, and otherwise null. */
export function hintForRedisPrefix(prefix: string): string | null {
  if (prefix === '0') return '0 is a prefix here, and not a cursor. Leave it out to get all keys.'
  if (!prefix.includes('*')) return null
  return 'This is a prefix, and not a pattern, so * matches only itself. Leave out * and all that follows it.'
}
