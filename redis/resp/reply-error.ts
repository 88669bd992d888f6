/** An error for the client, in the words of Redis 7 if Redis has this error. Any other exception is a bug. */
export class ReplyError extends Error {}

/** Aborts a whole transaction or script and discards all its changes, instead of failing only one command. */
export class ProgramStopped extends ReplyError {}

/** The replies exceed the output buffer. */
export class ReplyTooLong extends ProgramStopped {
  constructor(bytesMax: number) {
    super(`ERR the replies have more than ${bytesMax} bytes; no key was changed`)
  }
}

/** The client broke the protocol. It gets this error, and its connection is closed. */
export class RequestError extends Error {}

const SYNTAX = 'ERR syntax error'
export const NOT_INTEGER = 'ERR value is not an integer or out of range'
export const NOT_FLOAT = 'ERR value is not a valid float'
export const TOO_LONG = 'ERR string exceeds maximum allowed size (proto-max-bulk-len)'
export const CROSS_SLOT = "CROSSSLOT Keys in request don't hash to the same slot"
export const SLOT_DOWN = 'CLUSTERDOWN Hash slot not served'
export const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value'
export const TOO_MUCH =
  'ERR this request reads or writes too much at once; no key was changed. Use HSCAN, SSCAN, ZSCAN or smaller requests'
export const NO_KEY = 'ERR no such key'

export const wrongArity = (name: string) => `ERR wrong number of arguments for '${name}' command`

/** Refuses an option that is unknown, repeated, or excluded by another one. @throws {ReplyError} always. */
export function syntaxError(): never {
  throw new ReplyError(SYNTAX)
}
