/** Loads each command that looks after a cluster when it is named. */
export const OPERATOR_LOADERS = {
  status: async () => (await import('./commands/status.ts')).statusCommand,
  health: async () => (await import('./commands/health.ts')).healthCommand,
  watch: async () => (await import('./commands/watch.ts')).watchCommand,
  import: async () => (await import('./commands/import.ts')).importCommand,
  export: async () => (await import('./commands/export.ts')).exportCommand,
  backup: async () => (await import('./commands/backup.ts')).backupCommand,
  restore: async () => (await import('./commands/restore.ts')).restoreCommand,
  chain: async () => (await import('./commands/chain.ts')).chainCommand,
  scale: async () => (await import('./commands/scale.ts')).scaleCommand,
  rebalance: async () => (await import('./commands/rebalance.ts')).rebalanceCommand,
  settings: async () => (await import('./commands/settings.ts')).settingsCommand,
  slots: async () => (await import('./commands/slots.ts')).slotsCommand,
  znode: async () => (await import('./commands/znode.ts')).znodeCommand,
  user: async () => (await import('./commands/user.ts')).userCommand,
  secret: async () => (await import('./commands/secret.ts')).secretCommand,
} as const

export type OperatorCommand = keyof typeof OPERATOR_LOADERS
