/** Runs one command on a snapshot of the keys, whether a client has sent it or a script has called it. */
import { keysOf, type Request } from './command.ts'
import type { LongReads } from './long-reads.ts'
import { ProgramStopped, ReplyError } from './reply-error.ts'
import type { ReplyWriter } from './reply-writer.ts'
import type { Space } from './space.ts'

/**
 * Runs one command and writes its reply, which may be an error. Then the command has changed nothing, and the
 * next ones still run.
 *
 * @param longReads - lets a read pause that is alone in its program. Default: it runs in one piece.
 * @throws {ProgramStopped} the whole program ends without a trace.
 */
export function runCommand(space: Space, request: Request, reply: ReplyWriter, longReads?: LongReads): void {
  const begun = reply.length
  try {
    runOn(space, request, reply, longReads)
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

function runOn(space: Space, { command, args }: Request, reply: ReplyWriter, longReads?: LongReads): void {
  space.spend(args.count / ARGUMENTS_PER_UNIT)
  space.spendBytes(args.byteLength)
  if (command.run === undefined) throw new ReplyError('ERR Command not allowed inside a transaction')
  // The keys of a script count when its commands read them.
  if (space.read !== null && command.flags.includes('readonly') && command.group !== 'scripting')
    for (const key of keysOf(command, args)) space.read.add(key)
  if (longReads !== undefined && command.steps !== undefined) longReads.run(command.steps, space, args, reply)
  else command.run(space, args, reply)
}
