/** What the listener knows about a command: its arguments, where its keys are, and how it is carried out. */

import { refuseKey } from '../chain/commands/refusals.ts'
import { asKey, type Key } from '../protocol/ids.ts'
import { KEY_BYTES_MAX, tooManyKeys } from '../protocol/limits.ts'
import { ReplyError, wrongArity } from './reply-error.ts'
import type { ReplyWriter } from './reply-writer.ts'
import type { Args } from './request-reader.ts'
import type { Scripts } from './scripts.ts'
import type { Space } from './space.ts'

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
  | 'movablekeys'
  | 'allow_busy'

/** Reads and changes a snapshot of the keys, and writes the reply. Throws `ReplyError`. */
export type Run = (space: Space, args: Args, reply: ReplyWriter) => void

/** Runs a read of the collection at its first argument, and yields after each member, where it may pause. */
export type Steps = (space: Space, args: Args, reply: ReplyWriter) => Generator<void, void>

/** A command as a replica knows it. */
export interface Command {
  readonly name: string
  /** Number of arguments, the name included; negative: at least so many. */
  readonly arity: number
  readonly flags: readonly Flag[]
  /** Positions of its keys among the arguments; a negative `last` counts from the end. */
  readonly keys?: { readonly first: number; readonly last: number; readonly step: number }
  /** Finds the keys of a command that `keys` cannot describe. */
  readonly keysOf?: (args: Args) => Key[]
  readonly group: string
  readonly summary: string
  readonly subcommands?: readonly string[]
  /** Carries the command out on a snapshot, perhaps several times. Absent: it is no command on keys. */
  readonly run?: Run
  /** Does the same as `run`, but can go on in a later piece of work (long-reads.ts). */
  readonly steps?: Steps
  /** Remembers the script of a request at the server of its client, although another server may run it. */
  readonly remember?: (args: Args, scripts: Scripts) => void
  /** Turns a request that only this server understands into one that all do. Null: it cannot. */
  readonly complete?: (args: Args, scripts: Scripts) => Args | null
}

/** A command with its arguments. */
export interface Request<Known extends Command = Command> {
  readonly command: Known
  readonly args: Args
}

/** Makes the `run` and the `steps` of a command. */
export const inSteps = (steps: Steps): Pick<Command, 'run' | 'steps'> => ({
  steps,
  run: (space, args, reply) => {
    for (const _ of steps(space, args, reply));
  },
})

export const isWrite = ({ flags }: Pick<Command, 'flags'>): boolean => flags.includes('write')

export const takes = ({ arity }: Pick<Command, 'arity'>, args: Args): boolean =>
  arity > 0 ? args.count === arity : args.count >= -arity

/** @throws {ReplyError} the command takes another number of arguments. */
export function checkArity(command: Pick<Command, 'arity'>, args: Args, name: string): void {
  if (!takes(command, args)) throw new ReplyError(wrongArity(name))
}

/** Finds the keys of a command whose arity is right. @throws {ReplyError} as `checkKeySizes` does. */
export function keysOf(command: Command, args: Args): Key[] {
  const keys = keysNamed(command, args)
  checkKeySizes(keys)
  return keys
}

/**
 * Refuses keys that no replica would take, before they are hashed, sorted into slots or sent on by a proxy.
 *
 * @throws {ReplyError} one is too long, or they are too many.
 */
export function checkKeySizes(keys: readonly Key[]): void {
  for (const key of keys)
    if (key.length > KEY_BYTES_MAX) throw new ReplyError(`ERR ${refuseKey(key, KEY_BYTES_MAX)?.message}`)
  const excess = tooManyKeys(keys)
  if (excess !== null) throw new ReplyError(`ERR ${excess}`)
}

function keysNamed(command: Command, args: Args): Key[] {
  if (command.keysOf !== undefined) return command.keysOf(args)
  if (command.keys === undefined) return []
  const { first, step } = command.keys
  const last = command.keys.last < 0 ? args.count + command.keys.last : command.keys.last
  const keys: Key[] = []
  for (let i = first; i <= last && i < args.count; i += step) keys.push(keyAt(args, i))
  return keys
}

/** The name with its subcommand, as errors show it. */
export function fullName({ name, subcommands = [] }: Command, args: Args): string {
  return args.count > 1 && subcommands.includes(args.lower(1)) ? `${name}|${args.lower(1)}` : name
}

export const keyAt = (args: Args, index: number): Key => asKey(args.area + args.text(index))

/** Reads so many keys from a position on. Default: all arguments that are left. */
export function keysFrom(args: Args, first: number, count = args.count - first): Key[] {
  const keys: Key[] = []
  for (let i = first; i < first + count; i++) keys.push(keyAt(args, i))
  return keys
}

export const ONE_KEY = { first: 1, last: 1, step: 1 }
export const TWO_KEYS = { first: 1, last: 2, step: 1 }
export const ALL_KEYS = { first: 1, last: -1, step: 1 }
export const PAIRS = { first: 1, last: -1, step: 2 }
