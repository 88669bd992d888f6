/** Runs one command on a snapshot of the keys, whether a client has sent it or a script has called it. */

import { extractCommandKeys, type RedisCommand, type RedisRequest } from '../command.ts'
import { BatchAbortedError, NotFloatError, ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import type { ProgramKeyspace } from './program-keyspace.ts'
import { ARGUMENTS_PER_UNIT } from './work-meter.ts'

/** The units of work for a failed command. */
const COST_OF_ERROR = 3
/** Parsing this many bytes of an invalid number counts as one unit of work. */
const PARSED_BYTES_PER_UNIT = 256

/**
 * Runs one command of a program, records its keyspace events, and writes its reply. If the reply is an error,
 * the command has changed nothing, and the following commands still run.
 *
 * @param pausesAtCost - lets a long read pause once the program has done this much work. Default: never.
 * @returns the steps that a paused read has left to do, or null.
 * @throws {BatchAbortedError} the whole batch is aborted, and its changes are discarded.
 */
export function runCommandInProgram(
  keyspace: ProgramKeyspace,
  { command, args }: RedisRequest,
  reply: ReplyWriter,
  pausesAtCost?: number,
): Iterator<void> | null {
  const replyStart = reply.length
  try {
    beginCommand(keyspace, command, args)
    if (pausesAtCost !== undefined && command.steps !== undefined) {
      const steps = command.steps(keyspace, args, reply)
      return runSteps(keyspace, steps, pausesAtCost) ? null : steps
    }
    command.run?.(keyspace, args, reply)
    if (keyspace.changedByCommand.length > 0)
      for (const [key, names] of command.events?.(keyspace.changedByCommand, args) ?? [])
        for (const name of names) keyspace.events.push({ key, name })
    keyspace.keep()
  } catch (error) {
    if (!(error instanceof ReplyError) || error instanceof BatchAbortedError) throw error
    keyspace.undo()
    // Count the cost of the exception, and of a long argument that could not be parsed as a number.
    keyspace.spend(
      COST_OF_ERROR + (error instanceof NotFloatError ? args.byteLength / PARSED_BYTES_PER_UNIT : 0),
    )
    reply.rewind(replyStart)
    reply.error(error.message)
  }
  return null
}

/**
 * Runs a long read until the program has done `untilCost` units of work.
 * @returns whether the read has ended.
 */
export function runSteps(keyspace: ProgramKeyspace, steps: Iterator<void>, untilCost: number): boolean {
  do {
    if (steps.next().done === true) return true
  } while (keyspace.cost < untilCost)
  return false
}

/** Counts the work for the arguments, refuses a command that no program may run, and tracks read keys. */
function beginCommand(keyspace: ProgramKeyspace, command: RedisCommand, args: RespRequestArguments): void {
  keyspace.spend(args.count / ARGUMENTS_PER_UNIT)
  keyspace.spendBytes(args.byteLength)
  if (command.run === undefined) throw new ReplyError('ERR Command not allowed inside a transaction')
  // Record the keys of a read for client-side caching. Skip scripts: their keys are recorded when the
  // commands that they call read them.
  if (keyspace.trackedKeys !== null && command.flags.includes('readonly') && command.group !== 'scripting')
    for (const key of extractCommandKeys(command, args)) keyspace.trackedKeys.add(key)
}
