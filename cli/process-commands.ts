/**
 * Runs the commands that start a process of a cluster. scripts/bundle-commands.mjs makes a few files of their
 * modules, so that a process that was restarted is back sooner.
 */
import { runCommandLine } from './command-line.ts'

async function commandOf(name: string | undefined) {
  if (name === 'server') return (await import('./commands/server.ts')).serverCommand
  if (name === 'manager') return (await import('./commands/manager.ts')).managerCommand
  return (await import('./commands/coordinator.ts')).coordinatorCommand
}

void commandOf(process.argv[2]).then((command) => runCommandLine([command]))
