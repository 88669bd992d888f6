/** Groups of shared options. A command's help shows its own options first, and these groups below them. */
import type { Options } from 'yargs'

export const CONNECTING = 'Connecting:'
export const TLS = 'TLS:'
export const NATS = 'NATS:'

/** Asks for the help of a command with all groups. */
export const HELP_ALL = '--help-all'

/** The groups that `--help` only names, because few users need them. */
export const FOLDED: readonly string[] = [TLS, NATS]

/** Puts the options of a table into a group, except those that are in a group already. */
export function inGroup<const Table extends Readonly<Record<string, Options>>>(
  group: string,
  table: Table,
): Table {
  const entries = Object.entries(table).map(([name, option]) => [name, { group, ...option }])
  return Object.fromEntries(entries) as Table
}
