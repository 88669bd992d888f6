/** Runs one command on a snapshot of the keys, whether a client has sent it or a script has called it. */
import { keysOf, type Request } from './command.ts'
import { ProgramStopped, ReplyError } from './reply-error.ts'
import type { ReplyWriter } from './reply-writer.ts'
import type { Space } from './space.ts'

/**
 * Runs one command and writes its reply, which may be an error. Then the command has changed nothing, and the
 * next ones still run.
 *
 * @throws {ProgramStopped} the whole program ends without a trace.
 */
export function runCommand(space: Space, request: Request, reply: ReplyWriter): void {
  const begun = reply.length
  try {
    runOn(space, request, reply)
    space.keep()
  } catch (error) {
    if (!(error instanceof ReplyError) || error instanceof ProgramStopped) throw error
    space.undo()
    reply.rewind(begun)
    reply.error(error.message)
  }
}

/** Arguments that are read for one unit of a program's cost. */
const ARGUMENTS_PER_UNIT = 4

function runOn(space: Space, { command, args }: Request, reply: ReplyWriter): void {
  space.spend(args.count / ARGUMENTS_PER_UNIT)
  space.spendBytes(args.byteLength)
  if (command.run === undefined) throw new ReplyError('ERR Command not allowed inside a transaction')
  // The keys of a script count when its commands read them.
  if (space.read !== null && command.flags.includes('readonly') && command.group !== 'scripting')
    for (const key of keysOf(command, args)) space.read.add(key)
  command.run(space, args, reply)
}
