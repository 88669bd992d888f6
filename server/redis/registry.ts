/**
 * The table of all Redis commands. It imports every command, so no command may import it. Scripts get
 * `findCommand` as an argument instead, and other commands ask the listener.
 */

import { checkArity } from './command.ts'
import { ACL_COMMANDS } from './commands/acl.ts'
import { BITFIELD_COMMANDS } from './commands/bitfield.ts'
import { BIT_COMMANDS } from './commands/bits.ts'
import { CLIENT_TASKS } from './commands/clients.ts'
import { CLUSTER_COMMANDS } from './commands/cluster.ts'
import { CONNECTION_COMMANDS } from './commands/connection.ts'
import { COUNTER_COMMANDS } from './commands/counters.ts'
import { DUMP_COMMANDS } from './commands/dumps.ts'
import { HASH_COMMANDS } from './commands/hashes.ts'
import { INTROSPECTION_COMMANDS } from './commands/introspection.ts'
import { KEY_COMMANDS } from './commands/keys.ts'
import { LCS_COMMANDS } from './commands/lcs.ts'
import { LIST_COMMANDS } from './commands/lists.ts'
import { PUB_SUB_COMMANDS, PUB_SUB_TASKS } from './commands/pub-sub.ts'
import { SCAN_COMMANDS } from './commands/scanning.ts'
import { createLuaScriptCommands } from './commands/scripts.ts'
import { SENTINEL_COMMAND } from './commands/sentinel.ts'
import { SERVER_COMMANDS, SET_EVENT_CLASSES } from './commands/server.ts'
import { SET_ALGEBRA_COMMANDS } from './commands/set-algebra.ts'
import { SET_COMMANDS } from './commands/sets.ts'
import { SORTED_RANGE_COMMANDS } from './commands/sorted-ranges.ts'
import { SORTED_SET_COMMANDS } from './commands/sorted-sets.ts'
import { STRING_COMMANDS } from './commands/strings.ts'
import { TRANSACTION_COMMANDS } from './commands/transactions.ts'
import type { SessionCommand } from './connection/session.ts'
import { REDIS_LISTENER_LIMITS } from './listener/settings.ts'
import type { ListenerTask } from './peers/listener-tasks.ts'
import { SCRIPT_TASKS } from './peers/shared-scripts.ts'
import { ReplyError } from './resp/reply-error.ts'
import type { RespRequestArguments } from './resp/request-reader.ts'

export const REDIS_COMMANDS_BY_NAME: ReadonlyMap<string, SessionCommand> = new Map(
  [
    ...STRING_COMMANDS,
    ...COUNTER_COMMANDS,
    ...BIT_COMMANDS,
    ...BITFIELD_COMMANDS,
    ...HASH_COMMANDS,
    ...LIST_COMMANDS,
    ...SET_COMMANDS,
    ...SORTED_SET_COMMANDS,
    ...SORTED_RANGE_COMMANDS,
    ...SET_ALGEBRA_COMMANDS,
    ...KEY_COMMANDS,
    ...DUMP_COMMANDS,
    ...LCS_COMMANDS,
    ...SCAN_COMMANDS,
    ...TRANSACTION_COMMANDS,
    ...createLuaScriptCommands(findCommand),
    ...CONNECTION_COMMANDS,
    ...PUB_SUB_COMMANDS,
    ...SERVER_COMMANDS,
    ...ACL_COMMANDS,
    ...CLUSTER_COMMANDS,
    ...INTROSPECTION_COMMANDS,
    SENTINEL_COMMAND,
  ].map((command) => [command.name, inOneShape(command)]),
)

/** The tasks that a proxy may give to the listeners of other servers, by name. */
export const LISTENER_TASKS: ReadonlyMap<string, ListenerTask<unknown, unknown>> = new Map(
  [...PUB_SUB_TASKS, ...CLIENT_TASKS, ...SCRIPT_TASKS, SET_EVENT_CLASSES].map((task) => [task.name, task]),
)

/**
 * Copies a command into an object that has all fields, in a fixed order. Node.js then gives all commands one
 * hidden class, and the code that handles every request reads their fields much faster.
 */
function inOneShape(command: SessionCommand): SessionCommand {
  const blank: Record<keyof SessionCommand, unknown> = {
    name: undefined,
    arity: undefined,
    flags: undefined,
    keys: undefined,
    keysOf: undefined,
    group: undefined,
    summary: undefined,
    subcommands: undefined,
    run: undefined,
    steps: undefined,
    cacheScript: undefined,
    expandScriptHash: undefined,
    serve: undefined,
    message: undefined,
    events: undefined,
    joins: undefined,
    isAllowedInTransaction: undefined,
  }
  return Object.assign(blank, command)
}

/** Commands by a hash of their name. Hashing the name's bytes is cheaper than converting them to a string. */
const byHash = new Map<number, SessionCommand>()
/**
 * The maximum number of arguments of a command that does not access keys. The limit on CPU work does not
 * apply to these commands, so their size is limited instead.
 */
const KEYLESS_ARGUMENTS_MAX = 16_384
const LOWER_CASE_BIT = 0x20
const UPPER_A = 65
const UPPER_Z = 90
const HASHED_BYTES_MAX = 32

/** Hashes a command's name, ignoring its case. */
function hashOf(buffer: Buffer, start: number, length: number): number {
  let hash = length
  for (let i = 0; i < length && i < HASHED_BYTES_MAX; i++)
    hash = (Math.imul(hash, 31) + ((buffer[start + i] ?? 0) | LOWER_CASE_BIT)) | 0
  return hash
}

for (const command of REDIS_COMMANDS_BY_NAME.values()) {
  const hash = hashOf(Buffer.from(command.name), 0, command.name.length)
  if (byHash.has(hash)) throw new Error(`${command.name} and ${byHash.get(hash)?.name} have the same hash`)
  byHash.set(hash, command)
}

const QUOTED_NAME_LENGTH_MAX = 128

/**
 * Finds the command that a request names. It also checks the request's size. The limit on CPU work is not
 * enough, because the keys are extracted before it applies.
 *
 * @throws {ReplyError} the command is unknown, too large, or has the wrong number of arguments.
 */
export function lookUpCommand(args: RespRequestArguments): SessionCommand {
  const command = findCommand(args)
  if (command === null) throw new ReplyError(unknownCommandMessage(args))
  checkArity(command, args, command.name)
  const countMax = command.run === undefined ? KEYLESS_ARGUMENTS_MAX : REDIS_LISTENER_LIMITS.argumentsMax
  if (args.count > countMax) throw new ReplyError(`ERR '${command.name}' takes at most ${countMax} arguments`)
  if (args.byteLength > REDIS_LISTENER_LIMITS.commandBytesMax)
    throw new ReplyError(`ERR a command has at most ${REDIS_LISTENER_LIMITS.commandBytesMax} bytes`)
  return command
}

/** Finds the command that a request names, whatever arguments follow. */
function findCommand(args: RespRequestArguments): SessionCommand | null {
  const { buffer } = args
  const start = args.starts[0] ?? 0
  const length = args.length(0)
  const command = byHash.get(hashOf(buffer, start, length))
  return command?.name.length === length && isNamed(command.name, buffer, start) ? command : null
}

/** Whether the bytes from `start` on spell the lower-case `name`, in any case. */
function isNamed(name: string, buffer: Buffer, start: number): boolean {
  for (let i = 0; i < name.length; i++) {
    const byte = buffer[start + i] ?? 0
    const lower = byte >= UPPER_A && byte <= UPPER_Z ? byte | LOWER_CASE_BIT : byte
    if (lower !== name.charCodeAt(i)) return false
  }
  return true
}

/** Cuts a text at `lengthMax` or at its first zero byte, as C's `printf` does. */
const truncateAsC = (text: string, lengthMax: number) => text.slice(0, lengthMax).replace(/\0.*$/s, '')

/** Redis's message for an unknown command, with the beginning of its arguments. */
function unknownCommandMessage(args: RespRequestArguments): string {
  let shown = ''
  for (let i = 1; i < args.count && shown.length < QUOTED_NAME_LENGTH_MAX; i++)
    shown += `'${truncateAsC(args.text(i), QUOTED_NAME_LENGTH_MAX - shown.length)}' `
  return `ERR unknown command '${truncateAsC(args.text(0), QUOTED_NAME_LENGTH_MAX)}', with args beginning with: ${shown}`
}
