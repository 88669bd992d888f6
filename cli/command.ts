/** A helper for defining yargs commands, so that each command's file needs no boilerplate. */
import type { Argv, CommandModule, InferredOptionTypes, Options } from 'yargs'
import { listOf } from '../runtime/list-text.ts'
import { refuseStoreOnWindows } from '../runtime/supported-systems.ts'
import { COLLAPSED_HELP_GROUPS, HELP_ALL_FLAG } from './options/option-groups.ts'
import { EXIT_STATUS_HELP } from './output/exit-status.ts'

type OptionTable = Readonly<Record<string, Options>>

interface Definition<Positionals extends OptionTable, Flags extends OptionTable> {
  /** Name and positional arguments in the notation of yargs, such as `get <keys..>`. */
  readonly command: string
  readonly aliases?: readonly string[]
  readonly describe: string
  readonly positionals?: Positionals
  readonly options?: Flags
  /** Examples of command lines, each with its effect. */
  readonly examples?: Readonly<Record<string, string>>
  readonly epilogue?: string
  /** Subcommands. The user must name one, unless there is a `handler` or one of them has the alias `$0`. */
  readonly commands?: readonly Command[]
  /** Whether the command runs a part of the store, or changes its files. It is then refused on Windows. */
  readonly hostsStore?: boolean
  /** Whether status 1 means "absent" or "not applied", also for its subcommands. A failure then has another. */
  readonly mayAnswerNo?: boolean
  readonly handler?: (args: InferredOptionTypes<Positionals & Flags>) => void | Promise<void>
}

/** A yargs command that also tells which words it takes. The hints for a wrong command line need that. */
export interface Command extends CommandModule {
  /** The main name, and then the aliases. The alias `$0` marks the default subcommand. */
  readonly names: readonly [string, ...string[]]
  readonly argumentsMax: number
  readonly optionNames: readonly string[]
  readonly subcommands: readonly Command[]
  readonly mayAnswerNo: boolean
}

/**
 * Builds a yargs command. The types of its arguments are inferred from the tables of positionals and options.
 */
export function defineCommand<
  Positionals extends OptionTable = Record<never, never>,
  Flags extends OptionTable = Record<never, never>,
>(definition: Definition<Positionals, Flags>): Command {
  const {
    command,
    aliases = [],
    describe,
    positionals,
    options,
    commands = [],
    handler = () => {},
  } = definition
  const builder = (yargs: Argv) => build(yargs, definition as unknown as Definition<OptionTable, OptionTable>)
  // This function is async because yargs reports a rejected promise, whereas a synchronous error would end
  // the process with a stack trace.
  const run: CommandModule['handler'] = async (args) => {
    if (definition.hostsStore) refuseStoreOnWindows()
    return handler(args as Parameters<typeof handler>[0])
  }
  const [name = '', ...argumentForms] = command.split(' ')
  return {
    command,
    aliases,
    describe,
    builder,
    handler: run,
    names: [name, ...aliases],
    argumentsMax: command.includes('..') ? Number.POSITIVE_INFINITY : argumentForms.length,
    // yargs also takes a positional argument as an option.
    optionNames: Object.keys({ ...positionals, ...options }),
    subcommands: commands,
    mayAnswerNo: definition.mayAnswerNo ?? false,
  }
}

function build(yargs: Argv, definition: Definition<OptionTable, OptionTable>): Argv {
  const { positionals = {}, options = {}, examples = {}, epilogue, commands = [], handler } = definition
  // The command's own `--version`, as in `cas`, replaces the built-in one.
  if ('version' in options) yargs.version(false)
  else if (commands.length === 0) yargs.hide('version')
  for (const subcommand of commands) yargs.command(subcommand)
  const hasDefault = handler !== undefined || commands.some(({ aliases }) => aliases?.includes('$0'))
  const mainNames = commands.map(({ names }) => names[0])
  if (!hasDefault) yargs.demandCommand(1, `Name a subcommand: ${listOf(mainNames, 'or')}`)
  for (const [name, positional] of Object.entries(positionals)) yargs.positional(name, positional as never)
  // yargs prints groups in the order in which they are declared.
  const ungrouped = Object.keys(options).filter((name) => options[name]?.group === undefined)
  yargs.group(ungrouped, 'Options:').options(options)
  // If a command has its own handler, its subcommands neither accept nor list its options.
  if (handler !== undefined && commands.length > 0)
    for (const name of Object.keys(options)) yargs.option(name, { global: false })
  for (const [line, effect] of Object.entries(examples)) yargs.example(line, effect)
  if (epilogue !== undefined) yargs.epilogue(epilogue)
  if (definition.mayAnswerNo) yargs.epilogue(EXIT_STATUS_HELP)
  // Hide nothing for the shell's completion either, because it does not offer hidden options.
  if (![HELP_ALL_FLAG, '--get-yargs-completions'].some((word) => process.argv.includes(word)))
    hideCollapsedGroups(yargs, options)
  return yargs
}

/** Hides the options of rarely used groups, and adds a line that says how to see them. */
function hideCollapsedGroups(yargs: Argv, options: OptionTable): void {
  const titles = new Set<string>()
  for (const [name, { group = '' }] of Object.entries(options)) {
    if (!COLLAPSED_HELP_GROUPS.includes(group)) continue
    yargs.hide(name)
    titles.add(group.replace(':', ''))
  }
  if (titles.size > 0) yargs.epilogue(`${HELP_ALL_FLAG} shows more options: ${[...titles].join(', ')}.`)
}
