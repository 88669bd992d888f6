/** The limits and defaults that the documents state are those of the code. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import yargs, { type Argv, type CommandModule } from 'yargs'
import { runCoordinatorCommand } from '../../cli/commands/coordinator/run.ts'
import { getCommand } from '../../cli/commands/get.ts'
import { managerCommand } from '../../cli/commands/manager.ts'
import { natsGatewayCommand } from '../../cli/commands/nats-gateway.ts'
import { serverCommand } from '../../cli/commands/server.ts'
import { STATED_LIMITS } from './stated-limits.ts'

const read = (path: string): string => readFileSync(join(import.meta.dirname, '../..', path), 'utf8')

const [KiB, MiB] = [1024, 1024 ** 2]
const UNITS: Readonly<Record<string, number>> = {
  KiB,
  MiB,
  MEBIBYTE: MiB,
  GiB: 1024 ** 3,
  s: 1000,
  seconds: 1000,
  minutes: 60_000,
  '%': 0.01,
}

/** Computes a constant such as `64 * 1024 ** 2`. The name `A.b` means the field `b` of the constant `A`. */
function constantIn(source: string, name: string): number {
  const [field, owner] = name.split('.').reverse()
  const from = owner === undefined ? '' : `const ${owner}\\b[^]*?`
  const pattern = `${from}\\b${field}(?:: \\w+)? ?(?:[:=]|\\?\\?) (\\d\\w*(?:\\.\\d+)?(?: \\*+ \\w+)*)`
  const factors = new RegExp(pattern).exec(source)?.[1] ?? expect.fail(`the file does not define ${name}`)
  return factors.split(' * ').reduce((product, factor) => {
    const [base = '', power = '1'] = factor.replaceAll('_', '').split(' ** ')
    return product * (UNITS[base] ?? Number(base)) ** Number(power)
  }, 1)
}

/** Removes the commas of thousands, and line breaks. */
const plain = (text: string): string => text.replace(/(?<=\d),(?=\d{3}(?!\.?\d))/g, '').replace(/\s+/g, ' ')

test.each(Object.entries(STATED_LIMITS))('%s states the limits of the code', (page, files) => {
  const said = plain(read(page))
  const sentences = Object.entries(files).flatMap(([file, texts]) =>
    texts.map((text) =>
      text.replace(/\{([\w.]+)\}(?= ?(\w+|%)?)/g, (_, name: string, unit = '') =>
        String(constantIn(read(file), name) / (UNITS[unit] ?? 1)),
      ),
    ),
  )
  const isSaid = (text: string) => new RegExp(`(?<!\\d)${text.replace(/[^\w ]/g, '\\$&')}(?!\\d)`).test(said)
  expect(sentences.filter((text) => !isSaid(text))).toEqual([])
})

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
  // The declarations of yargs leave this method out.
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
    const names = titles.map((title, i) => (i === 1 ? 'flags' : title.toLowerCase()))
    if (!names.includes('default')) return []
    return rows.map((cells) => Object.fromEntries(names.map((name, i) => [name, cells[i] ?? ''])))
  })
}

const WORDS: Readonly<Record<string, string>> = { on: 'true', none: 'false', empty: '' }

test.each(['docs/OPERATIONS.md', 'docs/COORDINATOR.md'])('%s names real options and defaults', (page) => {
  const rows = optionRows(page)
  expect(rows.length).toBeGreaterThan(5)
  for (const { flags = '', command = 'coordinator', default: cell = '' } of rows) {
    const names = flags.replace(/`-*/g, '').split(', ')
    // A cell has one default for all, or one for each flag, or one for each command.
    const defaults = plain(cell.replace(/`|;.*/g, '')).split(', ')
    for (const [i, commandName] of command.split(', ').entries()) {
      const options = optionsOf(commandName)
      for (const [k, name] of names.entries()) {
        const where = `${commandName} --${name}`
        const said = defaults[defaults.length === 1 ? 0 : names.length > 1 ? k : i] ?? ''
        const value = options.default[name]
        expect.soft(options.key[name], where).toBe(true)
        if (value === undefined) expect.soft(said, `${where} has no default`).not.toMatch(/^[\d.:]+$/)
        else expect.soft(WORDS[said] ?? said, where).toBe(String(value))
      }
    }
  }
})
