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

const read = (path: string): string => readFileSync(join(import.meta.dirname, '../..', path), 'utf8')

/** Removes thousands separators and line breaks. */
const normalize = (text: string): string =>
  text.replace(/(?<=\d),(?=\d{3}(?!\.?\d))/g, '').replace(/\s+/g, ' ')

/** The commands by the names that the tables give them. */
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
  return (read(page).match(/(?:^\|.*\n)+/gm) ?? []).flatMap((table) => {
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

const VALUE_BY_WORD: Readonly<Record<string, string>> = { on: 'true', none: 'false', empty: '' }

test.each(['docs/operating/SEPARATE-PROCESSES.md', 'docs/using/COORDINATOR.md'])(
  '%s names real options and defaults',
  (page) => {
    const rows = optionRows(page)
    expect(rows.length).toBeGreaterThan(5)
    for (const { flags = '', command = 'coordinator', default: cell = '' } of rows) {
      const names = flags.replace(/`-*/g, '').split(', ')
      // A table cell lists one default for the whole row, or one for each flag of the row, or one for each
      // command.
      const defaults = normalize(cell.replace(/`|;.*/g, '')).split(', ')
      for (const [i, commandName] of command.split(', ').entries()) {
        const options = optionsOf(commandName)
        for (const [k, name] of names.entries()) {
          const where = `${commandName} --${name}`
          const documented = defaults[defaults.length === 1 ? 0 : names.length > 1 ? k : i] ?? ''
          const value = options.default[name]
          expect.soft(options.key[name], where).toBe(true)
          if (value === undefined) expect.soft(documented, `${where} has no default`).not.toMatch(/^[\d.:]+$/)
          else expect.soft(VALUE_BY_WORD[documented] ?? documented, where).toBe(String(value))
        }
      }
    }
  },
)
