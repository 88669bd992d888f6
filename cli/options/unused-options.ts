/**
 * Refuses options that a command knows, but that have no effect in combination with its other options. Only
 * the command line is checked, because environment variables and an options file may be meant for several
 * calls.
 */
import { wordsBeforeDashes } from './dash-arguments.ts'
import { UsageError } from './parse-values.ts'

/**
 * @param reason - the text that follows the option's name, as in "has no effect with --list".
 * @throws {UsageError} if one of these options is on the command line.
 */
export function refuseOptionsIfGiven(names: readonly string[], reason: string): void {
  const unused = optionsOnCommandLine().find((name) => names.includes(name))
  if (unused !== undefined) throw new UsageError(`--${unused} ${reason}`)
}

/** @throws {UsageError} if the command line has an option other than these and `--config`. */
export function refuseOptionsExcept(names: readonly string[], reason: string): void {
  refuseOptionsIfGiven(
    optionsOnCommandLine().filter((name) => name !== 'config' && !names.includes(name)),
    reason,
  )
}

/**
 * Returns the names of the long options on the command line. It understands the same spellings as yargs:
 * `--no-dry-run`, `--dry-run=true` and `--dryRun` all give `dry-run`.
 */
export function optionsOnCommandLine(): string[] {
  return wordsBeforeDashes(process.argv.slice(2))
    .flatMap((word) => /^--(?:no-)?([^=]+)/.exec(word)?.[1] ?? [])
    .map((name) => name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`))
}
