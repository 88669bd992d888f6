/** Runs one command of a transaction or a script on a snapshot of the keys. */
import { type HeadOperation, keyAt, type Request, type Steps } from './command.ts'
import { ProgramStopped, ReplyError, WRONG_TYPE } from './reply-error.ts'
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

/** Arguments that are read in the time that it takes to find an item. */
const ARGUMENTS_PER_LOOKUP = 4

function runOn(space: Space, { command, args }: Request, reply: ReplyWriter): void {
  space.spend(args.count / ARGUMENTS_PER_LOOKUP)
  space.spendBytes(args.byteLength)
  if (command.plan !== undefined) carryOut(command.plan(args, space.wallMs), space, reply)
  else if (command.run !== undefined) command.run(space, args, reply)
  else if (command.show !== undefined) {
    const key = keyAt(args, 1)
    command.show(command.group === 'string' ? space.get(key) : space.item(key), reply, space.wallMs)
  } else throw new ReplyError('ERR Command not allowed inside a transaction')
}

function carryOut(plan: HeadOperation | Steps, space: Space, reply: ReplyWriter): void {
  if (typeof plan === 'function') return plan(space, reply)
  const result = space.apply(plan.command)
  if (result.type === 'refused' && result.code === 'WRONG_TYPE') throw new ReplyError(WRONG_TYPE)
  if (result.type === 'refused' && plan.ifRefused !== undefined) plan.ifRefused(space, reply)
  else plan.show(result, reply)
}
