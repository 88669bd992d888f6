import { CLUSTER_COMMAND_LOADERS, type CommandLoadersByName, findCommandLoader } from './cluster-commands.ts'
import type { Command } from './command.ts'
import { wordsBeforeDashes } from './options/dash-arguments.ts'
import { HELP_ALL_FLAG } from './options/option-groups.ts'

/** All commands. Each of them needs a place in overview.ts. */
const COMMANDS: CommandLoadersByName = {
  demo: async () => (await import('./commands/demo.ts')).demoCommand,
  ...CLUSTER_COMMAND_LOADERS,
  lab: async () => (await import('./commands/lab.ts')).labCommand,
  sim: async () => (await import('./commands/sim.ts')).simCommand,
  compare: async () => (await import('./commands/compare.ts')).compareCommand,
  check: async () => (await import('./commands/check.ts')).checkCommand,
}

/** Whether a command line is empty, or asks for help without naming a command. */
export function asksForHelpOverview(words: readonly string[]): boolean {
  const isForCommand = (word: string) =>
    findCommandLoader(word, COMMANDS) !== undefined || word === '--get-yargs-completions'
  const isHelp = (word: string) => ['help', '--help', '-h', HELP_ALL_FLAG].includes(word)
  return words.length === 0 || (words.some(isHelp) && !words.some(isForCommand) && !hasFalseHelpFlag(words))
}

/**
 * Whether yargs would show the help although the user meant something else: `-h HOST` as in redis-cli, or an
 * option such as Consul's `-http-addr`, which yargs reads letter by letter.
 */
export function hasFalseHelpFlag(words: readonly string[]): boolean {
  return wordsBeforeDashes(words).some((word, i) =>
    word === '-h' ? looksLikeValue(words[i + 1]) : isSingleDashWordWithH(word),
  )
}

const looksLikeValue = (word: string | undefined): boolean =>
  word !== undefined && !word.startsWith('-') && findCommandLoader(word, COMMANDS) === undefined

/** `-help` does not count, because whoever types it does want the help. */
const isSingleDashWordWithH = (word: string): boolean => word !== '-help' && /^-(?!-)[\w-]*h/.test(word)

/** Loads the command that the first word of a command line names. If it names none, loads all commands. */
export async function loadCommands(first: string): Promise<Command[]> {
  const named = findCommandLoader(first, COMMANDS)
  return Promise.all((named === undefined ? Object.values(COMMANDS) : [named]).map((load) => load()))
}
