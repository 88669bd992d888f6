import type { Arguments, Argv } from 'yargs'
import { writtenOptions } from './unused-options.ts'

const PREFIX = 'CATENARY_'

/**
 * Ignores `CATENARY_...` variables that are no options of this command: they may be meant for another one.
 * This runs before yargs refuses unknown options, and leaves those of the command line.
 */
export function dropForeignVariables(argv: Arguments, yargs: Argv): void {
  // All options that the command declares; the types of yargs do not contain this method.
  const { key } = (yargs as unknown as { getOptions(): { key: Record<string, unknown> } }).getOptions()
  const written = writtenOptions()
  for (const variable of Object.keys(process.env)) {
    if (!variable.startsWith(PREFIX)) continue
    const name = variable.slice(PREFIX.length).toLowerCase().replaceAll('_', '-')
    if (name in key || written.includes(name)) continue
    for (const spelling of [name, camelCase(name), camelCase(name.replace(/^-+/, ''))]) delete argv[spelling]
  }
}

const camelCase = (name: string) => name.replace(/-+(.)/g, (_, letter: string) => letter.toUpperCase())
