import type { Command } from './command.ts'
import type { CommandName } from './overview.ts'

type CommandLoader = () => Promise<Command>
export type CommandLoadersByName = Readonly<Record<CommandName, CommandLoader>>

/** Other names of commands. The commands declare them as `aliases`, too. */
const ALIASES = new Map([
  ['del', 'delete'],
  ['set', 'put'],
])

/**
 * The commands that run, use or administer a cluster. They load nothing from the simulator, the comparison of
 * protocols or the teaching page.
 */
export const CLUSTER_COMMAND_LOADERS = {
  node: async () => (await import('./commands/node.ts')).nodeCommand,
  dev: async () => (await import('./commands/dev.ts')).devCommand,
  coordinator: async () => (await import('./commands/coordinator.ts')).coordinatorCommand,
  server: async () => (await import('./commands/server.ts')).serverCommand,
  manager: async () => (await import('./commands/manager.ts')).managerCommand,
  status: async () => (await import('./commands/status.ts')).statusCommand,
  health: async () => (await import('./commands/health.ts')).healthCommand,
  top: async () => (await import('./commands/top.ts')).topCommand,
  get: async () => (await import('./commands/get.ts')).getCommand,
  put: async () => (await import('./commands/put.ts')).putCommand,
  delete: async () => (await import('./commands/delete.ts')).deleteCommand,
  incr: async () => (await import('./commands/incr.ts')).incrCommand,
  cas: async () => (await import('./commands/cas.ts')).casCommand,
  scan: async () => (await import('./commands/scan.ts')).scanCommand,
  history: async () => (await import('./commands/history.ts')).historyCommand,
  revert: async () => (await import('./commands/revert.ts')).revertCommand,
  watch: async () => (await import('./commands/watch.ts')).watchCommand,
  import: async () => (await import('./commands/import.ts')).importCommand,
  export: async () => (await import('./commands/export.ts')).exportCommand,
  backup: async () => (await import('./commands/backup.ts')).backupCommand,
  restore: async () => (await import('./commands/restore.ts')).restoreCommand,
  chain: async () => (await import('./commands/chain.ts')).chainCommand,
  scale: async () => (await import('./commands/scale.ts')).scaleCommand,
  rebalance: async () => (await import('./commands/rebalance.ts')).rebalanceCommand,
  compact: async () => (await import('./commands/compact.ts')).compactCommand,
  scrub: async () => (await import('./commands/scrub.ts')).scrubCommand,
  settings: async () => (await import('./commands/settings.ts')).settingsCommand,
  upgrade: async () => (await import('./commands/upgrade.ts')).upgradeCommand,
  slots: async () => (await import('./commands/slots.ts')).slotsCommand,
  znode: async () => (await import('./commands/znode.ts')).znodeCommand,
  user: async () => (await import('./commands/user.ts')).userCommand,
  login: async () => (await import('./commands/login.ts')).loginCommand,
  logout: async () => (await import('./commands/login.ts')).logoutCommand,
  secret: async () => (await import('./commands/secret.ts')).secretCommand,
} satisfies Partial<CommandLoadersByName>

/** Finds the loader of the command that has this name or alias. */
export function findCommandLoader(
  word: string,
  loaders: Readonly<Record<string, CommandLoader>>,
): CommandLoader | undefined {
  const name = ALIASES.get(word) ?? word
  return Object.hasOwn(loaders, name) ? loaders[name] : undefined
}
