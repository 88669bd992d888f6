import type { CommandModule } from 'yargs'
import { CLUSTER_COMMANDS, type CommandLoaders, loaderOf } from './cluster-commands.ts'

/** All commands, in the order of `catenary --help`. */
const COMMANDS: CommandLoaders = {
  demo: async () => (await import('./commands/demo.ts')).demoCommand,
  ...CLUSTER_COMMANDS,
  lab: async () => (await import('./commands/lab.ts')).labCommand,
  sim: async () => (await import('./commands/sim.ts')).simCommand,
  explore: async () => (await import('./commands/explore.ts')).exploreCommand,
  torture: async () => (await import('./commands/torture.ts')).tortureCommand,
  compare: async () => (await import('./commands/compare.ts')).compareCommand,
  check: async () => (await import('./commands/check.ts')).checkCommand,
}

/** Loads the command that the first word of a command line names. If it names none, loads all commands. */
export async function commandsFor(first: string): Promise<CommandModule[]> {
  const named = loaderOf(first, COMMANDS)
  return Promise.all((named === undefined ? Object.values(COMMANDS) : [named]).map((load) => load()))
}
