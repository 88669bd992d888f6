/** Runs one command on a snapshot of the keys, whether a client has sent it or a script has called it. */
import { extractCommandKeys, type RedisRequest } from '../command.ts'
import { BatchAbortedError, ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { PausableCollectionReads } from './long-reads.ts'
import type { ProgramKeyspace } from './program-keyspace.ts'

/**
 * Runs one command of a batch (a program) and writes its reply. If the reply is an error, the command has
 * changed nothing, and the following commands still run.
 *
 * @param longReads - allows a read to pause, if it is the only command of its batch. By default it runs to
 * its end.
 * @throws {BatchAbortedError} the whole batch is aborted, and its changes are discarded.
 */
export function runCommandInProgram(
  space: ProgramKeyspace,
  request: RedisRequest,
  reply: ReplyWriter,
  longReads?: PausableCollectionReads,
): void {
  const begun = reply.length
  try {
    runOn(space, request, reply, longReads)
    space.keep()
  } catch (error) {
    if (!(error instanceof ReplyError) || error instanceof BatchAbortedError) throw error
    space.undo()
    reply.rewind(begun)
    reply.error(error.message)
  }
}

/**
 * Reading this many arguments counts as one unit of work. The work of a request is limited (see `COST_MAX` in
 * space.ts).
 */
const ARGUMENTS_PER_UNIT = 4

function runOn(
  space: ProgramKeyspace,
  { command, args }: RedisRequest,
  reply: ReplyWriter,
  longReads?: PausableCollectionReads,
): void {
  space.spend(args.count / ARGUMENTS_PER_UNIT)
  space.spendBytes(args.byteLength)
  if (command.run === undefined) throw new ReplyError('ERR Command not allowed inside a transaction')
  // Record the keys of a read for client-side caching. Skip scripts: their keys are recorded when the
  // commands that they call read them.
  if (space.read !== null && command.flags.includes('readonly') && command.group !== 'scripting')
    for (const key of extractCommandKeys(command, args)) space.read.add(key)
  if (longReads !== undefined && command.steps !== undefined) longReads.run(command.steps, space, args, reply)
  else command.run(space, args, reply)
}
