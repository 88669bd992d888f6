import type { Arguments, Argv } from 'yargs'
import { optionsOnCommandLine } from './unused-options.ts'

const VARIABLE_PREFIX = 'CATENARY_'

/**
 * Ignores `CATENARY_...` variables that are not options of this command, because they may be meant for
 * another command. This runs before yargs rejects unknown options. Options on the command line are not
 * dropped.
 */
export function ignoreUnrelatedEnvVariables(argv: Arguments, yargs: Argv): void {
  // Get all options that the command declares. The cast is needed because the types of yargs lack
  // `getOptions`.
  const { key: declared } = (
    yargs as unknown as { getOptions(): { key: Record<string, unknown> } }
  ).getOptions()
  const onCommandLine = optionsOnCommandLine()
  for (const variable of Object.keys(process.env)) {
    if (!variable.startsWith(VARIABLE_PREFIX)) continue
    const name = variable.slice(VARIABLE_PREFIX.length).toLowerCase().replaceAll('_', '-')
    if (name in declared || onCommandLine.includes(name)) continue
    // yargs also stores each option in camel case. A variable with two underscores, such as `CATENARY__X`,
    // gives a name with a leading dash, so try that name without the dash too.
    for (const spelling of [name, camelCase(name), camelCase(name.replace(/^-+/, ''))]) delete argv[spelling]
  }
}

/**
 * Deletes the variables that Kubernetes and Docker set for a service with a name such as `catenary` or
 * `catenary-redis`. They look like our options, as `CATENARY_PORT=tcp://10.96.0.7:6379` does.
 */
export function deleteServiceLinkVariables(): void {
  for (const [variable, value = ''] of Object.entries(process.env))
    if (/^CATENARY(_\w+)?_PORT$/.test(variable) && /^(tcp|udp|sctp):\/\//.test(value))
      delete process.env[variable]
}

const camelCase = (name: string) => name.replace(/-+(.)/g, (_, letter: string) => letter.toUpperCase())
