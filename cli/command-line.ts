import yargs, { type CommandModule } from 'yargs'
import { packageVersion } from '../runtime/package-version.ts'
import { setPrivateUmask } from '../storage/files/private-files.ts'
import { escapeDashArguments, unescapeDashArguments } from './options/dash-arguments.ts'
import { deleteServiceLinkVariables, ignoreUnrelatedEnvVariables } from './options/env-variables.ts'
import { addNatsOptionsToTransportUrl, refuseUnusedNatsOptions } from './options/nats-options.ts'
import { validateNumericOptions } from './options/number-ranges.ts'
import { HELP_ALL_FLAG } from './options/option-groups.ts'
import { usageErrorMessage } from './options/parse-values.ts'
import { refuseRepeatedOptions } from './options/repeated-options.ts'
import { exitWithError } from './output/exit-with-error.ts'
import { exitOnBrokenPipe } from './output/print.ts'

const HELP_COLUMNS_MAX = 110

/** Runs the command that these words of a command line name. */
export async function runCommandLine(given: readonly string[], commands: CommandModule[]): Promise<void> {
  setPrivateUmask()
  exitOnBrokenPipe()
  deleteServiceLinkVariables()

  const words = escapeDashArguments(given).map((word) => (word === HELP_ALL_FLAG ? '--help' : word))
  const parser = yargs(words)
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
    .middleware(
      [unescapeDashArguments, ignoreUnrelatedEnvVariables, addNatsOptionsToTransportUrl] as never,
      true,
    )
    .config(
      'config',
      'A JSON file with any of the options; flags and environment variables (CATENARY_...) override it',
    )
    .check(refuseRepeatedOptions as never, true)
    .check(validateNumericOptions as never, true)
    .check(refuseUnusedNatsOptions as never, true)
    .completion('completion', 'Print a completion script for bash or zsh')
    .demandCommand(1, 'Name a command')
    .recommendCommands()
    .strict()
    .alias('h', 'help')
    .group(['config', 'help'], 'Every command:')
    .wrap(Math.min(HELP_COLUMNS_MAX, process.stdout.columns ?? HELP_COLUMNS_MAX))
    .fail((message, error, usage) => {
      const usageMessage = usageErrorMessage(error)
      return exitWithError(usageMessage ?? message, usageMessage === null ? error : undefined, usage)
    })

  await parser.parseAsync()
}
