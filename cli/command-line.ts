import yargs from 'yargs'
import { packageVersion } from '../runtime/package-version.ts'
import { setPrivateUmask } from '../storage/files/private-files.ts'
import type { Command } from './command.ts'
import { readConfigFile } from './options/config-file.ts'
import { escapeDashArguments, unescapeDashArguments } from './options/dash-arguments.ts'
import { deleteServiceLinkVariables, ignoreUnrelatedEnvVariables } from './options/env-variables.ts'
import { addNatsOptionsToTransportUrl, refuseUnusedNatsOptions } from './options/nats-options.ts'
import { validateNumericOptions } from './options/number-ranges.ts'
import { HELP_ALL_FLAG } from './options/option-groups.ts'
import { usageErrorMessage } from './options/parse-values.ts'
import { refuseRepeatedOptions } from './options/repeated-options.ts'
import { chooseExitCodeOfFailure } from './output/exit-status.ts'
import { exitWithError, exitWithUsageError } from './output/exit-with-error.ts'

const HELP_COLUMNS_MAX = 110

/** This error means that yargs has refused the command line, so no command has run. */
class RefusedCommandLineError extends Error {}

/**
 * Runs the command that these words of a command line name, and ends the process if it fails.
 * @param commands - that command, or all commands if the first word names none.
 */
export async function runCommandLine(words: readonly string[], commands: Command[]): Promise<void> {
  setPrivateUmask()
  deleteServiceLinkVariables()
  try {
    await createParser(words, commands).parseAsync()
  } catch (error) {
    if (error instanceof RefusedCommandLineError) await refuseCommandLine(words, commands, error.message)
    const usageMessage = usageErrorMessage(error)
    if (usageMessage === null) exitWithError(error as Error)
    exitWithUsageError(usageMessage)
  }
}

/** Ends the process with a hint for the unknown words of a command line, or else with `message`. */
export async function refuseCommandLine(
  words: readonly string[],
  commands: readonly Command[],
  message: string,
): Promise<never> {
  const { explainUnknownWords } = await import('./hints/explain-words.ts')
  exitWithUsageError((await explainUnknownWords(words, commands)) ?? message)
}

function createParser(given: readonly string[], commands: Command[]) {
  const words = escapeDashArguments(given).map((word) => (word === HELP_ALL_FLAG ? '--help' : word))
  // `true` makes the middleware run before the validation, and makes a check apply to subcommands too.
  return yargs(words)
    .scriptName('catenary')
    .command(commands)
    .locale('en')
    .updateStrings({
      'Not enough non-option arguments: got %s, need at least %s': {
        one: 'Missing arguments: %s given, at least %s needed',
        other: 'Missing arguments: %s given, at least %s needed',
      } as never,
    })
    .version(packageVersion())
    .env('CATENARY')
    .middleware(({ _: [name] }) => {
      chooseExitCodeOfFailure(commands.find(({ names }) => names.includes(String(name))))
    }, true)
    .middleware(
      [unescapeDashArguments, ignoreUnrelatedEnvVariables, addNatsOptionsToTransportUrl] as never,
      true,
    )
    .config(
      'config',
      'A JSON file with any of the options; flags and environment variables (CATENARY_...) override it',
      readConfigFile,
    )
    .check(refuseRepeatedOptions as never, true)
    .check(validateNumericOptions as never, true)
    .check(refuseUnusedNatsOptions as never, true)
    .completion('completion', 'Print a completion script for bash or zsh')
    .demandCommand(1, 'Name a command')
    .strict()
    .alias('h', 'help')
    .group(['config', 'help'], 'Every command:')
    .wrap(Math.min(HELP_COLUMNS_MAX, process.stdout.columns ?? HELP_COLUMNS_MAX))
    .fail((message, error: Error | undefined) => {
      // yargs passes a `YError` if it cannot parse the words, for example if an option lacks its value.
      throw error && error.name !== 'YError' ? error : new RefusedCommandLineError(message)
    })
}
