/** Checks that the options and defaults in the documents' tables match those of the commands. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import yargs, { type Argv, type CommandModule } from 'yargs'
import { runCoordinatorCommand } from '../../cli/commands/coordinator/run.ts'
import { getCommand } from '../../cli/commands/get.ts'
import { managerCommand } from '../../cli/commands/manager.ts'
import { natsGatewayCommand } from '../../cli/commands/nats-gateway.ts'
import { serverCommand } from '../../cli/commands/server.ts'

const MARKDOWN_TABLE = /(?:^\|.*\n)+/gm
const BACKTICKS_AND_LEADING_DASHES = /`-*/g
const BACKTICKS_AND_REMARK = /`|;.*/g
const NUMBER_OR_ADDRESS = /^[\d.:]+$/

const read = (path: string): string => readFileSync(join(import.meta.dirname, '../..', path), 'utf8')

/** Removes thousands separators and line breaks. */
const normalize = (text: string): string =>
  text.replace(/(?<=\d),(?=\d{3}(?!\.?\d))/g, '').replace(/\s+/g, ' ')

/** Maps the name of a command in the tables to its definition. */
const COMMANDS: Readonly<Record<string, CommandModule>> = {
  coordinator: runCoordinatorCommand,
  server: serverCommand,
  manager: managerCommand,
  'nats-gateway': natsGatewayCommand,
  'client commands': getCommand,
}

function optionsOf(name: string): { key: Record<string, true>; default: Record<string, unknown> } {
  const { builder } = COMMANDS[name] ?? expect.fail(`there is no command ${name}`)
  // The type declarations of yargs omit `getOptions`.
  const built = (builder as (argv: Argv) => Argv)(yargs([])) as Argv & { getOptions(): never }
  return built.getOptions()
}

/** Returns the rows of all tables that have a column of defaults, with their cells by the columns' titles. */
function optionRows(page: string): Record<string, string>[] {
  return (read(page).match(MARKDOWN_TABLE) ?? []).flatMap((table) => {
    const [titles = [], , ...rows] = table
      .trim()
      .split('\n')
      .map((line) => line.split('|').map((cell) => cell.trim()))
    // Cell 0 is the empty text before the first `|`, so cell 1 is the first column.
    const names = titles.map((title, i) => (i === 1 ? 'flags' : title.toLowerCase()))
    if (!names.includes('default')) return []
    return rows.map((cells) => Object.fromEntries(names.map((name, i) => [name, cells[i] ?? ''])))
  })
}

/** Pairs each command and flag of a row with its default. A row has one, or one per flag or command. */
function documentedDefaults(row: Record<string, string>) {
  const commands = (row['command'] ?? 'coordinator').split(', ')
  const flags = (row['flags'] ?? '').replace(BACKTICKS_AND_LEADING_DASHES, '').split(', ')
  const defaults = normalize((row['default'] ?? '').replace(BACKTICKS_AND_REMARK, '')).split(', ')
  return commands.flatMap((command, commandIndex) =>
    flags.map((flag, flagIndex) => {
      const position = flags.length > 1 ? flagIndex : commandIndex
      const documented = defaults.length === 1 ? defaults[0] : defaults[position]
      return { command, flag, documented: documented ?? '' }
    }),
  )
}

const VALUE_BY_WORD: Readonly<Record<string, string>> = { on: 'true', none: 'false', empty: '' }

test.each(['docs/operating/SEPARATE-PROCESSES.md', 'docs/using/COORDINATOR.md'])(
  '%s names real options and defaults',
  (page) => {
    const rows = optionRows(page)
    expect(rows.length).toBeGreaterThan(5)
    for (const { command, flag, documented } of rows.flatMap(documentedDefaults)) {
      const options = optionsOf(command)
      const where = `${command} --${flag}`
      const actual = options.default[flag]
      expect.soft(options.key[flag], where).toBe(true)
      if (actual === undefined)
        expect.soft(documented, `${where} has no default`).not.toMatch(NUMBER_OR_ADDRESS)
      else expect.soft(VALUE_BY_WORD[documented] ?? documented, where).toBe(String(actual))
    }
  },
)
