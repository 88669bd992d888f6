/** COMMAND, by which clients learn about the commands of this server. */
import { extractCommandKeys, hasValidArity, isWriteCommand, type RedisCommand } from '../command.ts'
import type {
  RedisListenerServices,
  RedisSession,
  SessionCommand,
  SessionCommandHandler,
} from '../connection/session.ts'
import { matchesGlob, readGlobPatternArgument } from '../keys/glob.ts'
import { ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import { RespRequestArguments } from '../resp/request-reader.ts'
import { commandAclCategories } from './categories.ts'
import { createSubcommandDispatcher, type SubcommandTable } from './subcommands.ts'

/** The maximum number of command names in one request. The description of each can take some kilobytes. */
const NAMES_MAX = 1024
const COMMAND_INFO_FIELD_COUNT = 10
const NO_KEYS = { first: 0, last: 0, step: 0 }
/** The arity that is reported for every subcommand: at least the command's name and its own. */
const SUBCOMMAND_ARITY = -2

function writeCommandInfo(
  command: Pick<SessionCommand, 'name' | 'arity' | 'flags' | 'keys' | 'keysOf' | 'subcommands' | 'group'>,
  reply: ReplyWriter,
): void {
  const { name, arity, flags, keys = NO_KEYS, group, subcommands = [] } = command
  reply.array(COMMAND_INFO_FIELD_COUNT)
  reply.text(name)
  reply.integer(arity)
  reply.lines(command.keysOf === undefined ? flags : [...flags, 'movablekeys'], 'set')
  // As in Redis 7, the key of a command such as OBJECT is reported with its subcommands, except HELP.
  const { first, last, step } = subcommands.length > 0 ? NO_KEYS : keys
  reply.integer(first)
  reply.integer(last)
  reply.integer(step)
  reply.lines(commandAclCategories(command), 'set')
  reply.array(0) // tips
  reply.array(0) // key specifications
  reply.array(subcommands.length)
  for (const each of subcommands) {
    const subcommandKeys = each === 'help' ? NO_KEYS : keys
    writeCommandInfo(
      { name: `${name}|${each}`, arity: SUBCOMMAND_ARITY, flags, keys: subcommandKeys, group },
      reply,
    )
  }
}

/**
 * Returns the command names that a COMMAND request asks about, or the names of all commands if it gives none.
 */
function requestedNames(args: RespRequestArguments, { commands }: RedisListenerServices): string[] {
  if (args.count - 2 > NAMES_MAX) throw new ReplyError(`ERR COMMAND takes at most ${NAMES_MAX} names`)
  return args.count > 2 ? args.texts(2).map((name) => name.toLowerCase()) : [...commands.keys()]
}

const commandInfo: SessionCommandHandler = ({ listener }, args, reply) => {
  const names = requestedNames(args, listener)
  reply.array(names.length)
  for (const name of names) {
    const command = listener.commands.get(name)
    if (command === undefined) reply.nullArray()
    else writeCommandInfo(command, reply)
  }
}

const commandDocs: SessionCommandHandler = ({ listener }, args, reply) => {
  const names = requestedNames(args, listener)
  const known = names.flatMap((name) => listener.commands.get(name) ?? [])
  reply.map(known.length)
  for (const { name, summary, group } of known) {
    reply.text(name)
    reply.fields({ summary, since: '1.0.0', group }) // `since` is a placeholder
  }
}

const LIST_FILTERS = new Map<string, (command: RedisCommand, value: string) => boolean>([
  ['aclcat', (command, value) => commandAclCategories(command).includes(`@${value}`)],
  ['pattern', ({ name }, value) => matchesGlob(value, name)],
  ['module', () => false],
])

/** Implements COMMAND LIST [FILTERBY filter value]. */
const commandList: SessionCommandHandler = ({ listener }, args, reply) => {
  let commands = [...listener.commands.values()]
  if (args.count > 2) {
    if (args.count !== 5 || args.lower(2) !== 'filterby') throwSyntaxError()
    const filter = LIST_FILTERS.get(args.lower(3))
    if (filter === undefined) throwSyntaxError()
    const value = readGlobPatternArgument(args, 4).toLowerCase()
    commands = commands.filter((command) => filter(command, value))
  }
  reply.texts(commands.map(({ name }) => name))
}

/** Finds the command that COMMAND GETKEYS is given as its arguments, and the keys of that command. */
function keysOfCommand({ listener }: RedisSession, args: RespRequestArguments) {
  const inner = RespRequestArguments.of(args.texts(2))
  const command = listener.commands.get(args.lower(2))
  if (command === undefined) throw new ReplyError('ERR Invalid command specified')
  if (!hasValidArity(command, inner))
    throw new ReplyError('ERR Invalid number of arguments specified for command')
  const keys = extractCommandKeys(command, inner)
  if (keys.length === 0) throw new ReplyError('ERR The command has no key arguments')
  return { keys, command }
}

const COMMAND: SubcommandTable = {
  count: { arity: 2, serve: ({ listener }, _, reply) => reply.integer(listener.commands.size) },
  list: { arity: -2, serve: commandList },
  info: { arity: -2, serve: commandInfo },
  docs: { arity: -2, serve: commandDocs },
  getkeys: { arity: -4, serve: (session, args, reply) => reply.texts(keysOfCommand(session, args).keys) },
  getkeysandflags: {
    arity: -4,
    serve: (session, args, reply) => {
      const { keys, command } = keysOfCommand(session, args)
      reply.array(keys.length)
      for (const key of keys) {
        reply.array(2)
        reply.text(key)
        reply.texts(isWriteCommand(command) ? ['RW', 'ACCESS', 'UPDATE'] : ['RO', 'ACCESS'])
      }
    },
  },
}

export const INTROSPECTION_COMMANDS: readonly SessionCommand[] = [
  {
    name: 'command',
    arity: -1,
    flags: ['loading', 'stale'],
    group: 'server',
    summary: 'The commands that this server knows.',
    subcommands: Object.keys(COMMAND),
    serve: (session, args, reply) => {
      const mayWait = false
      if (args.count === 1) commandInfo(session, args, reply, mayWait)
      else createSubcommandDispatcher('command', COMMAND)(session, args, reply, mayWait)
    },
  },
]
