/** All commands, in the order of `catenary --help`. */
import type { CommandModule } from 'yargs'
import { OPERATOR_LOADERS } from './operator-loaders.ts'

const LOADERS = {
  demo: async () => (await import('./commands/demo.ts')).demoCommand,
  coordinator: async () => (await import('./commands/coordinator.ts')).coordinatorCommand,
  server: async () => (await import('./commands/server.ts')).serverCommand,
  manager: async () => (await import('./commands/manager.ts')).managerCommand,
  status: OPERATOR_LOADERS.status,
  health: OPERATOR_LOADERS.health,
  get: async () => (await import('./commands/get.ts')).getCommand,
  put: async () => (await import('./commands/put.ts')).putCommand,
  delete: async () => (await import('./commands/delete.ts')).deleteCommand,
  incr: async () => (await import('./commands/incr.ts')).incrCommand,
  cas: async () => (await import('./commands/cas.ts')).casCommand,
  scan: async () => (await import('./commands/scan.ts')).scanCommand,
  watch: OPERATOR_LOADERS.watch,
  import: OPERATOR_LOADERS.import,
  export: OPERATOR_LOADERS.export,
  backup: OPERATOR_LOADERS.backup,
  restore: OPERATOR_LOADERS.restore,
  'nats-gateway': async () => (await import('./commands/nats-gateway.ts')).natsGatewayCommand,
  chain: OPERATOR_LOADERS.chain,
  scale: OPERATOR_LOADERS.scale,
  rebalance: OPERATOR_LOADERS.rebalance,
  settings: OPERATOR_LOADERS.settings,
  slots: OPERATOR_LOADERS.slots,
  znode: OPERATOR_LOADERS.znode,
  user: OPERATOR_LOADERS.user,
  secret: OPERATOR_LOADERS.secret,
  lab: async () => (await import('./commands/lab.ts')).labCommand,
  sim: async () => (await import('./commands/sim.ts')).simCommand,
  explore: async () => (await import('./commands/explore.ts')).exploreCommand,
  torture: async () => (await import('./commands/torture.ts')).tortureCommand,
  compare: async () => (await import('./commands/compare.ts')).compareCommand,
  check: async () => (await import('./commands/check.ts')).checkCommand,
} satisfies Readonly<Record<string, () => Promise<unknown>>>

const ALIASES: Readonly<Record<string, keyof typeof LOADERS>> = { del: 'delete' }

const isCommand = (word: string): word is keyof typeof LOADERS => Object.hasOwn(LOADERS, word)

/**
 * Loads the command that `first`, the first word of a command line, names; if it names none, all commands. So
 * a coordinator does not keep the code of the simulator in memory.
 */
export async function commandsFor(first: string): Promise<CommandModule[]> {
  const name = ALIASES[first] ?? first
  const loaders = isCommand(name) ? [LOADERS[name]] : Object.values(LOADERS)
  return (await Promise.all(loaders.map((load) => load()))) as CommandModule[]
}
