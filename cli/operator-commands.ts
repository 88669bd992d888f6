/**
 * Runs the commands with which operators and their scripts look after a cluster. Loading their modules one by
 * one would take most of their time, so scripts/bundle-commands.mjs makes a few files of them.
 */
import type { CommandModule } from 'yargs'
import { runCommandLine } from './command-line.ts'
import { OPERATOR_LOADERS, type OperatorCommand } from './operator-loaders.ts'

void OPERATOR_LOADERS[process.argv[2] as OperatorCommand]().then((command) =>
  runCommandLine([command as CommandModule]),
)
