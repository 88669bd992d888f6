import yargs, { type CommandModule } from 'yargs'
import { hideBin } from 'yargs/helpers'
import { packageVersion } from '../runtime/package-version.ts'
import { writePrivately } from '../runtime/storage/private-files.ts'
import { shield, unshield } from './options/dash-arguments.ts'
import { dropForeignVariables } from './options/foreign-variables.ts'
import { natsOptions, refuseNatsWithoutBroker } from './options/nats-options.ts'
import { refuseNumbers } from './options/number-ranges.ts'
import { HELP_ALL } from './options/option-groups.ts'
import { usageErrorOf } from './options/parse-values.ts'
import { refuseRepeats } from './options/repeated-options.ts'
import { complain } from './output/exit-with-error.ts'
import { endOnBrokenPipe } from './output/print.ts'

/** Reads the command line of this process, and runs the command that it names. */
export async function runCommandLine(commands: CommandModule[]): Promise<void> {
  writePrivately()
  endOnBrokenPipe()

  const words = shield(hideBin(process.argv)).map((word) => (word === HELP_ALL ? '--help' : word))
  const parser = yargs(words)
    .scriptName('catenary')
    .command(commands)
    .locale('en')
    .updateStrings({
      'Not enough non-option arguments: got %s, need at least %s': {
        one: 'Something is missing: %s given, at least %s needed',
        other: 'Something is missing: %s given, at least %s needed',
      } as never,
    })
    .version(packageVersion())
    .env('CATENARY')
    .middleware([unshield, dropForeignVariables, natsOptions] as never, true)
    .config('config', 'A JSON file with any of the options; flags and environment (CATENARY_...) come first')
    .check(refuseRepeats as never, true)
    .check(refuseNumbers as never, true)
    .check(refuseNatsWithoutBroker as never, true)
    .completion('completion', 'Print a completion script for bash or zsh')
    .demandCommand(1, 'Which command?')
    .recommendCommands()
    .strict()
    .alias('h', 'help')
    .group(['config', 'help'], 'Every command:')
    .wrap(Math.min(110, process.stdout.columns ?? 110))
    .fail((message, error, usage) => {
      const written = usageErrorOf(error)
      return complain(written ?? message, written === null ? error : undefined, usage)
    })

  await parser.parseAsync()
}
