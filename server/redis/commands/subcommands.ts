/** Commands that consist of subcommands. */
import { checkArity } from '../command.ts'
import type { SessionCommandHandler } from '../connection/session.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'

export interface Subcommand {
  /** The number of arguments, including the command and subcommand names. A value -n means at least n. */
  readonly arity: number
  readonly serve: SessionCommandHandler
}

export type SubcommandTable = Readonly<Record<string, Subcommand>>

/** An error quotes at most this many characters of an unknown subcommand, as in Redis. */
const QUOTED_SUBCOMMAND_LENGTH_MAX = 128

/** Creates a handler that dispatches to a subcommand by its name. */
export const createSubcommandDispatcher =
  (name: string, table: SubcommandTable): SessionCommandHandler =>
  (session, args, reply, mayWait) => {
    const subcommandName = args.lower(1)
    if (subcommandName === 'help' && args.count === 2) return writeHelp(name, table, reply)
    const subcommand = Object.hasOwn(table, subcommandName) ? table[subcommandName] : undefined
    if (subcommand === undefined)
      throw new ReplyError(
        `ERR unknown subcommand '${args.text(1).slice(0, QUOTED_SUBCOMMAND_LENGTH_MAX)}'. Try ${name.toUpperCase()} HELP.`,
      )
    checkArity(subcommand, args, `${name}|${subcommandName}`)
    return subcommand.serve(session, args, reply, mayWait)
  }

/** Creates the fields of a command that consists of these subcommands. */
export const commandWithSubcommands = (name: string, table: SubcommandTable) => ({
  name,
  arity: -2,
  subcommands: Object.keys(table),
  serve: createSubcommandDispatcher(name, table),
})

/** Creates a subcommand that always answers with this error. */
export const alwaysFailingSubcommand = (arity: number, error: string): Subcommand => ({
  arity,
  serve: () => {
    throw new ReplyError(error)
  },
})

export const replyOk: SessionCommandHandler = (_, __, reply) => reply.ok()
export const replyEmptyArray: SessionCommandHandler = (_, __, reply) => reply.array(0)
export const replyZero: SessionCommandHandler = (_, __, reply) => reply.integer(0)

function writeHelp(name: string, table: SubcommandTable, reply: ReplyWriter): void {
  reply.lines([
    `${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`,
    ...Object.keys(table).map((subcommand) => subcommand.toUpperCase()),
    'HELP',
    '    Prints this help.',
  ])
}
