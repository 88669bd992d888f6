/** Checks that the options and defaults in the documents' tables match those of the commands. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import yargs, { type Argv, type CommandModule } from 'yargs'
import { runCoordinatorCommand } from '../../cli/commands/coordinator/run.ts'
import { getCommand } from '../../cli/commands/get.ts'
import { managerCommand } from '../../cli/commands/manager.ts'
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
  'client commands': getCommand,
}

/** Returns the options of a command. `key` has all their names, and `default` their defaults. */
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
    // Cell 0 is the empty text before the first `|`, so cell 1 is the first column. Its title varies.
    const names = titles.map((title, i) => (i === 1 ? 'options' : title.toLowerCase()))
    if (!names.includes('default')) return []
    return rows.map((cells) => Object.fromEntries(names.map((name, i) => [name, cells[i] ?? ''])))
  })
}

/**
 * Pairs each command and option of a row with its default. A row has one default, or a list with one
 * for each of its options or commands.
 */
function documentedDefaults(row: Record<string, string>) {
  // The tables of COORDINATOR.md have no column for the command.
  const commands = (row['command'] ?? 'coordinator').split(', ')
  const options = (row['options'] ?? '').replace(BACKTICKS_AND_LEADING_DASHES, '').split(', ')
  const defaults = normalize((row['default'] ?? '').replace(BACKTICKS_AND_REMARK, '')).split(', ')
  return commands.flatMap((command, commandIndex) =>
    options.map((option, optionIndex) => {
      const position = options.length > 1 ? optionIndex : commandIndex
      const documented = defaults.length === 1 ? defaults[0] : defaults[position]
      return { command, option, documented: documented ?? '' }
    }),
  )
}

/** The words with which the tables write some defaults. */
const VALUE_BY_WORD: Readonly<Record<string, string>> = { on: 'true', none: 'false', empty: '' }

test.each(['docs/operating/SEPARATE-PROCESSES.md', 'docs/using/COORDINATOR.md'])(
  '%s names real options and defaults',
  (page) => {
    const rows = optionRows(page)
    expect(rows.length, 'the tables were found').toBeGreaterThan(5)
    for (const { command, option, documented } of rows.flatMap(documentedDefaults)) {
      const defined = optionsOf(command)
      const where = `${command} --${option}`
      const actual = defined.default[option]
      expect.soft(defined.key[option], where).toBe(true)
      if (actual === undefined)
        expect.soft(documented, `${where} has no default`).not.toMatch(NUMBER_OR_ADDRESS)
      else expect.soft(VALUE_BY_WORD[documented] ?? documented, where).toBe(String(actual))
    }
  },
)
