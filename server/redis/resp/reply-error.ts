import type { ProgramLimit } from '../../../protocol/programs.ts'

/** An error for the client, in the words of Redis 7 if Redis has this error. Any other exception is a bug. */
export class ReplyError extends Error {}

/** An argument or a stored value is not a floating-point number. */
export class NotFloatError extends ReplyError {}

/** Aborts a whole transaction or script and discards all its changes, instead of failing only one command. */
export class BatchAbortedError extends ReplyError {}

/** A program has exceeded a limit. The listener adds advice to the message (`refusal-advice.ts`). */
export class ProgramLimitError extends BatchAbortedError {
  readonly limit: ProgramLimit

  constructor(limit: ProgramLimit, message: string) {
    super(message)
    this.limit = limit
  }
}

/** The replies exceed the output buffer. */
export class ReplyTooLongError extends ProgramLimitError {
  constructor(bytesMax: number) {
    super('size', `ERR the replies have more than ${bytesMax} bytes; no key was changed`)
  }
}

/** The interpreter has stopped a script that needs too much memory, or too deep a stack. */
export class ScriptLimitError extends BatchAbortedError {}

/** The client broke the protocol. It gets this error, and its connection is closed. */
export class RespProtocolError extends Error {}

const ERR_SYNTAX = 'ERR syntax error'
export const ERR_NOT_INTEGER = 'ERR value is not an integer or out of range'
export const ERR_NOT_FLOAT = 'ERR value is not a valid float'
export const ERR_VALUE_TOO_LONG = 'ERR string exceeds maximum allowed size (proto-max-bulk-len)'
export const ERR_CROSS_SLOT = "CROSSSLOT Keys in request don't hash to the same slot"
export const ERR_SLOT_NOT_SERVED = 'CLUSTERDOWN Hash slot not served'
export const ERR_WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value'
export const ERR_NO_SUCH_KEY = 'ERR no such key'

/** In RESP, the first word of an error is its code. */
export const hasRespErrorCode = (
  error: string,
  code: 'ERR' | 'MOVED' | 'CLUSTERDOWN' | 'TRYAGAIN' | 'OOM',
): boolean => error.startsWith(`${code} `)

export const wrongArityMessage = (name: string) => `ERR wrong number of arguments for '${name}' command`

/**
 * Refuses an option that is unknown, repeated, or excluded by another one.
 * @throws {ReplyError} always.
 */
export function throwSyntaxError(): never {
  throw new ReplyError(ERR_SYNTAX)
}
