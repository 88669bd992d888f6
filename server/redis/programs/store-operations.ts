/**
 * Converts Redis requests to one command of the store, and converts its result to Redis replies. In general,
 * the requests become a *program*: a batch that a replica runs atomically. The most frequent requests have a
 * fast path: GET becomes the store's `get`, and SET becomes its `put`. The pipeline handles both cases in the
 * same way.
 */

import type {
  Failure,
  ReadCommand,
  ReadResult,
  WriteCommand,
  WriteResult,
} from '../../../protocol/commands.ts'
import { asKey, asMillis, type Key, NO_VERSION, type Version } from '../../../protocol/ids.ts'
import {
  decodeAnswerWithJoinedReplies,
  decodeProgramSideEffects,
  type ProgramLimit,
  programAnswerBytesFromResult,
  type WatchedKeyVersions,
} from '../../../protocol/programs.ts'
import { keysAreLeadingArguments, type RedisCommand, type RedisRequest } from '../command.ts'
import { parseSetCommandOptions } from '../commands/set-options.ts'
import { replyWithValue } from '../commands/strings.ts'
import type { ExecutedBatchResult, RedisSession } from '../connection/session.ts'
import { BatchAbortedError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import { RespRequestArguments } from '../resp/request-reader.ts'
import { RedisProgram, runProgram } from './program.ts'
import { EXPIRY_NEVER, requireStringValue } from './program-keyspace.ts'

/** A request whose keys are known. */
export interface RedisRequestWithKeys extends RedisRequest {
  readonly keys: readonly Key[]
}

/** Requests that are executed atomically. */
export interface AtomicRequestBatch {
  readonly requests: readonly RedisRequestWithKeys[]
  /** The keys of all requests, and those that are watched. */
  readonly keys: readonly Key[]
  /** The watched keys, or null if this is not a transaction. */
  readonly watched: WatchedKeyVersions | null
  /** True if the client may cache what the requests read. */
  readonly isTracked: boolean
}

export type BatchOutcome =
  | ExecutedBatchResult
  /** A watched key had changed, so nothing was done. */
  | { readonly type: 'changed' }
  /** The whole batch of requests was refused with this error. `limit` is set if it was too large. */
  | { readonly type: 'refused'; readonly reason: string; readonly limit: ProgramLimit | undefined }
  | Failure

const NONE = [] as const
/** Stands for the arguments of a GET that `copyReadRequest` has not copied. Only its key is needed. */
const UNCOPIED_GET_ARGUMENTS = new RespRequestArguments()

/**
 * Copies a read request so that it can be sent later. A GET needs only its key, so its arguments are not
 * copied.
 */
export function copyReadRequest(
  command: RedisCommand,
  given: RespRequestArguments,
  keys: readonly Key[],
): RedisRequestWithKeys {
  if (command.name === 'get') return { command, args: UNCOPIED_GET_ARGUMENTS, keys }
  const args = given.share()
  if (keysAreLeadingArguments(command)) args.leadingKeys = keys
  return { command, args, keys }
}

export function batchToStoreReadCommand(batch: AtomicRequestBatch, session: RedisSession): ReadCommand {
  const onlyGets =
    batch.watched === null && batch.requests.every(({ args }) => args === UNCOPIED_GET_ARGUMENTS)
  return onlyGets
    ? { type: 'get', keys: batch.keys }
    : programOf(batch, batch.requests.map(withArguments), session)
}

/** Restores the arguments of a GET that `copyReadRequest` has not copied. */
const withArguments = (request: RedisRequestWithKeys): RedisRequest =>
  request.args === UNCOPIED_GET_ARGUMENTS
    ? { command: request.command, args: RespRequestArguments.of(['get', ...request.keys]) }
    : request

/**
 * Converts Redis requests to one write command of the store. The command does not refer to the connection's
 * input buffer, so that buffer may be reused.
 * @throws {ReplyError} SET has invalid options.
 */
export function batchToStoreWriteCommand(batch: AtomicRequestBatch, session: RedisSession): WriteCommand {
  if (batch.watched !== null) return programOf(batch, batch.requests, session)
  const { command, args, keys } = batch.requests[0] as RedisRequestWithKeys
  // The arguments are `SET key value [options]`.
  const options = command.name === 'set' ? parseSetCommandOptions(args, 3, session.listener.wallMs()) : null
  // The keyspace events of a `put` are inferred from what it stores. They would differ from Redis's with
  // KEEPTTL or with an absolute time, which may be in the past. So such a SET runs as a program.
  if (options?.returnsOld === false && (options.expiry.type === 'span' || options.expiry === EXPIRY_NEVER)) {
    const { expiry, condition } = options
    return { type: 'put', key: keys[0] as Key, value: args.bytes(2), expiry, condition }
  }
  return programOf(batch, [{ command, args: args.keep() }], session)
}

function programOf(
  { keys, watched, isTracked }: AtomicRequestBatch,
  requests: readonly RedisRequest[],
  session: RedisSession,
) {
  const reportsKeys = isTracked || session.tracking !== null
  return new RedisProgram(requests, session, { keys, watched, reportsKeys, mayEndEarly: watched === null })
}

/**
 * Runs requests that declare no key, such as a script that only calculates.
 *
 * @returns the outcome, or the first key that a script tried to use. In that case the run was stopped, and
 * must be repeated at the chain of that key.
 */
export function runKeylessBatch(
  batch: AtomicRequestBatch,
  session: RedisSession,
): BatchOutcome | { readonly type: 'needs-key'; readonly key: Key } {
  const { listener } = session
  const wanted: Key[] = []
  const abortAtKey = (key: Key) => {
    wanted.push(key)
    throw new BatchAbortedError('ERR the script needs a key')
  }
  // A script may list keys without a hash tag only if there is one chain, so any key leads to that chain.
  const undeclared = {
    isOnlyChain: listener.topology.isOneChain,
    use: abortAtKey,
    useAll: () => abortAtKey(asKey('*')),
  }
  // An empty store, because the run is stopped before it reads any key.
  const view = {
    newest: () => null,
    newestFrom: () => [],
    version: NO_VERSION,
    wallMs: asMillis(listener.wallMs()),
    undeclared,
  }
  const { reply } = runProgram(programOf(batch, batch.requests, session), view, listener.programServices)
  const [key] = wanted
  if (key !== undefined) return { type: 'needs-key', key }
  return outcomeOfProgram(reply, NO_VERSION)
}

export function storeResultToBatchOutcome(
  command: ReadCommand | WriteCommand,
  result: ReadResult | WriteResult | Failure,
): BatchOutcome {
  if (result.type === 'failure') return result
  if (result.type === 'refused') {
    // Redis clients know a full store as OOM. The store's message completes the sentence.
    const prefix = result.code === 'DISK_FULL' ? 'OOM command not allowed when' : 'ERR'
    const limit = result.code === 'TOO_LARGE' ? 'size' : undefined
    return { type: 'refused', reason: `${prefix} ${result.message}`, limit }
  }
  const at = commitPointOf(result)
  // The condition of a SET with NX or XX did not hold.
  if (result.type === 'unmatched')
    return { type: 'done', count: 1, at, messages: NONE, read: NONE, changed: NONE, writeReply: writeNull }
  if (command.type === 'put')
    return {
      type: 'done',
      count: 1,
      at,
      messages: NONE,
      read: NONE,
      changed: [command.key],
      writeReply: writeOk,
    }
  if (command.type !== 'get' || result.type !== 'values')
    return outcomeOfProgram(programAnswerBytesFromResult(result), at)
  const writeReply = (index: number, reply: ReplyWriter) =>
    replyWithValue(requireStringValue(result.values[index] ?? null), reply)
  return {
    type: 'done',
    count: command.keys.length,
    at,
    messages: NONE,
    read: command.keys,
    changed: NONE,
    writeReply,
  }
}

function commitPointOf(result: ReadResult | WriteResult): Version {
  if ('at' in result) return result.at
  return 'version' in result ? result.version : NO_VERSION
}

const writeNull = (_: number, reply: ReplyWriter): void => reply.null()
const writeOk = (_: number, reply: ReplyWriter): void => reply.ok()

function outcomeOfProgram(bytes: Uint8Array, at: Version): BatchOutcome {
  const answer = decodeAnswerWithJoinedReplies(bytes)
  if (answer.type === 'changed') return answer
  if (answer.type === 'refused')
    return { type: 'refused', reason: Buffer.from(answer.reason).toString('latin1'), limit: answer.limit }
  const { messages, read, changed } = decodeProgramSideEffects(bytes)
  const { joined, bounds } = answer
  const writeReply = (index: number, reply: ReplyWriter) =>
    reply.relay(joined, bounds[index] ?? 0, bounds[index + 1] ?? 0)
  return { type: 'done', count: bounds.length - 1, at, messages, read, changed, writeReply }
}
