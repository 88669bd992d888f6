/** Describes a command to the listener: its arguments, where its keys are, and how it is executed. */

import { validateKey } from '../../chain/commands/validation.ts'
import { asKey, type Key } from '../../protocol/ids.ts'
import { KEY_BYTES_MAX, whyKeysExceedCommandLimit } from '../../protocol/limits.ts'
import type { EventRule } from './programs/command-events.ts'
import type { ProgramKeyspace } from './programs/program-keyspace.ts'
import type { ScriptCache } from './programs/script-cache.ts'
import { ReplyError, wrongArityMessage } from './resp/reply-error.ts'
import type { ReplyWriter } from './resp/reply-writer.ts'
import type { RespRequestArguments } from './resp/request-reader.ts'

/** Redis's flags of a command, as COMMAND INFO reports them. */
type Flag =
  | 'write'
  | 'readonly'
  | 'denyoom'
  | 'admin'
  | 'noscript'
  | 'loading'
  | 'stale'
  | 'fast'
  | 'pubsub'
  | 'no_auth'
  | 'allow_busy'

/**
 * The implementation of a command. It reads and changes the keys in `keyspace`, and writes the reply. It
 * throws `ReplyError` to answer with an error.
 */
export type KeyspaceCommandHandler = (
  keyspace: ProgramKeyspace,
  args: RespRequestArguments,
  reply: ReplyWriter,
) => void

/**
 * A command that reads a whole collection (such as a hash) in steps, between which a long read can pause. It
 * returns the steps that are left to do.
 */
export type PausableCommandHandler = (
  keyspace: ProgramKeyspace,
  args: RespRequestArguments,
  reply: ReplyWriter,
) => IterableIterator<void>

/** The iterator that a pausable command returns if it has finished at once. */
export const FINISHED_COMMAND_ITERATOR: IterableIterator<void> = [].values()

/**
 * Describes a Redis command: its name, its arguments and keys, and how a replica executes it. The union makes
 * the compiler demand `events`, the keyspace events, of every command that has the flag `write`.
 */
export type RedisCommand = CommandFields &
  (
    | { readonly flags: { readonly [index: number]: Exclude<Flag, 'write'> }; readonly events?: undefined }
    | { readonly events: EventRule }
  )

interface CommandFields {
  readonly name: string
  /** The number of arguments, including the command name. A negative value -n means at least n. */
  readonly arity: number
  readonly flags: readonly Flag[]
  /**
   * The fixed positions of keys among the arguments, which COMMAND INFO reports. A negative `last` counts
   * from the end. If the command has `keysOf`, it may have more keys than these.
   */
  readonly keys?: { readonly first: number; readonly last: number; readonly step: number }
  /**
   * Finds all keys among the arguments, for a command such as EVAL whose keys are not all at fixed positions.
   * It takes precedence over `keys`.
   */
  readonly keysOf?: (args: RespRequestArguments) => Key[]
  /**
   * Lets a proxy split the command by chain, and says how the replies of its parts become one: as a sum, as
   * the values in the order of the keys, or as OK. The last kind (MSET) is split only if the setting
   * `splitMset` allows it, because the command is then no longer atomic.
   */
  readonly joins?: 'counts' | 'values' | 'ok'
  /** Redis's group of the command, such as `hash`. COMMAND DOCS reports it with the `summary`. */
  readonly group: string
  readonly summary: string
  readonly subcommands?: readonly string[]
  /**
   * Executes the command on a snapshot, possibly more than once. Absent if the listener must serve the
   * command itself.
   */
  readonly run?: KeyspaceCommandHandler
  /** Does the same as `run`, but can pause and resume later (`chain/extensions/programs/long-reads.ts`). */
  readonly steps?: PausableCommandHandler
  /**
   * Caches the request's script at the server that the client is connected to, even if another server runs
   * it.
   */
  readonly cacheScript?: (args: RespRequestArguments, scripts: ScriptCache) => void
  /**
   * Converts an EVALSHA to the EVAL of its script, which any server can run.
   * Returns null if that is impossible.
   */
  readonly expandScriptHash?: (
    args: RespRequestArguments,
    scripts: ScriptCache,
  ) => RespRequestArguments | null
}

/** A command with its arguments. */
export interface RedisRequest<Command = RedisCommand> {
  readonly command: Command
  readonly args: RespRequestArguments
}

/**
 * Builds both forms of a command from one function: `steps`, which can pause, and `run`, which runs to the
 * end.
 */
export const definePausableCommand = (
  steps: PausableCommandHandler,
): Pick<RedisCommand, 'run' | 'steps'> => ({
  steps,
  run: (keyspace, args, reply) => {
    for (const _ of steps(keyspace, args, reply));
  },
})

export const isWriteCommand = ({ flags }: Pick<RedisCommand, 'flags'>): boolean => flags.includes('write')

export const hasValidArity = ({ arity }: Pick<RedisCommand, 'arity'>, args: RespRequestArguments): boolean =>
  arity > 0 ? args.count === arity : args.count >= -arity

/** @throws {ReplyError} the request has the wrong number of arguments. */
export function checkArity(
  command: Pick<RedisCommand, 'arity'>,
  args: RespRequestArguments,
  name: string,
): void {
  if (!hasValidArity(command, args)) throw new ReplyError(wrongArityMessage(name))
}

/**
 * Finds the keys of a request whose number of arguments is valid.
 * @throws {ReplyError} see `checkKeySizes`.
 */
export function extractCommandKeys(command: RedisCommand, args: RespRequestArguments): Key[] {
  const keys = findKeyArguments(command, args)
  checkKeySizes(keys)
  return keys
}

/**
 * Refuses keys that no replica would accept, before they are hashed to slots or forwarded by a proxy.
 *
 * @throws {ReplyError} a key is too long, or there are too many keys.
 */
export function checkKeySizes(keys: readonly Key[]): void {
  for (const key of keys)
    if (key.length > KEY_BYTES_MAX) throw new ReplyError(`ERR ${validateKey(key, KEY_BYTES_MAX)?.message}`)
  const excess = whyKeysExceedCommandLimit(keys)
  if (excess !== null) throw new ReplyError(`ERR ${excess}`)
}

function findKeyArguments(command: RedisCommand, args: RespRequestArguments): Key[] {
  if (command.keysOf !== undefined) return command.keysOf(args)
  if (command.keys === undefined) return []
  const { first, step } = command.keys
  const last = command.keys.last < 0 ? args.count + command.keys.last : command.keys.last
  // A single key gets an array of its exact size. After `push`, V8 would reserve room for 17 elements.
  if (first === last && first < args.count) return [readKeyArgument(args, first)]
  const keys: Key[] = []
  for (let i = first; i <= last && i < args.count; i += step) keys.push(readKeyArgument(args, i))
  return keys
}

/** Returns the name of the command with its subcommand, as used in error messages. */
export function fullCommandName(
  { name, subcommands = [] }: RedisCommand,
  args: RespRequestArguments,
): string {
  return args.count > 1 && subcommands.includes(args.lower(1)) ? `${name}|${args.lower(1)}` : name
}

/** Reads a key, with the prefix of the client's database. A key that is already decoded is reused. */
export const readKeyArgument = (args: RespRequestArguments, index: number): Key =>
  args.leadingKeys[index - 1] ??
  asKey(args.databasePrefix === '' ? args.text(index) : args.databasePrefix + args.text(index))

/** Whether the keys of a command are its arguments from 1 on, without a gap. */
export const keysAreLeadingArguments = ({ keys, keysOf }: RedisCommand): boolean =>
  keysOf === undefined && keys?.first === 1 && keys.step === 1

/** Reads `count` keys, starting at argument `first`. Default: all remaining arguments. */
export function readKeyArguments(
  args: RespRequestArguments,
  first: number,
  count = args.count - first,
): Key[] {
  const keys: Key[] = []
  for (let i = first; i < first + count; i++) keys.push(readKeyArgument(args, i))
  return keys
}

export const KEY_SPEC_FIRST_ARGUMENT = { first: 1, last: 1, step: 1 }
export const KEY_SPEC_FIRST_TWO_ARGUMENTS = { first: 1, last: 2, step: 1 }
export const KEY_SPEC_ALL_ARGUMENTS = { first: 1, last: -1, step: 1 }
export const KEY_SPEC_KEY_VALUE_PAIRS = { first: 1, last: -1, step: 2 }
