/** Commands that consist of subcommands. */
import { checkArity } from '../command.ts'
import { ReplyError } from '../reply-error.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { Now } from '../session.ts'

interface Subcommand {
  /** Number of arguments, both names included; negative: at least so many. */
  readonly arity: number
  readonly now: Now
}

export type Subcommands = Readonly<Record<string, Subcommand>>

/** Makes a command that calls one of its subcommands by name. */
export const byName =
  (name: string, table: Subcommands): Now =>
  (session, args, reply) => {
    const wanted = args.lower(1)
    if (wanted === 'help' && args.count === 2) return help(name, table, reply)
    const found = Object.hasOwn(table, wanted) ? table[wanted] : undefined
    if (found === undefined)
      throw new ReplyError(
        `ERR unknown subcommand '${args.text(1).slice(0, 128)}'. Try ${name.toUpperCase()} HELP.`,
      )
    checkArity(found, args, `${name}|${wanted}`)
    found.now(session, args, reply)
  }

function help(name: string, table: Subcommands, reply: ReplyWriter): void {
  const lines = [
    `${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`,
    ...Object.keys(table).map((subcommand) => subcommand.toUpperCase()),
    'HELP',
    '    Prints this help.',
  ]
  reply.array(lines.length)
  for (const line of lines) reply.simple(line)
}
