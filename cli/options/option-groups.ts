/** Groups of shared options. A command's help shows its own options first, and these groups below them. */
import type { Options } from 'yargs'

export const CONNECTION_OPTION_GROUP = 'Connecting:'
export const TLS_OPTION_GROUP = 'TLS:'
export const NATS_OPTION_GROUP = 'NATS:'
export const ZOOKEEPER_OPTION_GROUP = 'ZooKeeper:'
/** Options for tuning and for rare situations. */
export const ADVANCED_OPTION_GROUP = 'Advanced:'
export const EXPERIMENT_OPTION_GROUP = 'Tests and experiments:'

/** The flag that shows a command's help with the options of all groups. */
export const HELP_ALL_FLAG = '--help-all'

/** The groups that `--help` only names, because few users need them. */
export const COLLAPSED_HELP_GROUPS: readonly string[] = [
  TLS_OPTION_GROUP,
  NATS_OPTION_GROUP,
  ZOOKEEPER_OPTION_GROUP,
  ADVANCED_OPTION_GROUP,
  EXPERIMENT_OPTION_GROUP,
]

/** Puts the options of a table into a group, except those that are in a group already. */
export function inHelpGroup<const Table extends Readonly<Record<string, Options>>>(
  group: string,
  table: Table,
): Table {
  const entries = Object.entries(table).map(([name, option]) => [name, { group, ...option }])
  return Object.fromEntries(entries) as Table // each option keeps its name and its fields
}
