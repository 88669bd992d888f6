/**
 * MULTI, EXEC and WATCH. At EXEC, the queued commands on keys run first, atomically at a replica. Then the
 * queued messages are published. The commands about the connection or the server run last.
 */
import { asVersion, type Key } from '../../../protocol/ids.ts'
import { COMMAND_KEY_BYTES_MAX, totalKeyCostBytes } from '../../../protocol/limits.ts'
import type { WatchedVersion } from '../../../protocol/programs.ts'
import { supportsFeature } from '../../../protocol/replication.ts'
import { findPermissionRefusal } from '../access/permissions.ts'
import {
  extractCommandKeys,
  fullCommandName,
  isWriteCommand,
  KEY_SPEC_ALL_ARGUMENTS,
  type KeyspaceCommandHandler,
  type RedisCommand,
  type RedisRequest,
  readKeyArguments,
} from '../command.ts'
import type {
  AsyncReply,
  ExecutedBatchResult,
  RedisSession,
  RedisTransaction,
  SessionCommand,
  SessionCommandHandler,
} from '../connection/session.ts'
import { fetchKeyCount } from '../keys/key-listing.ts'
import { REDIS_LISTENER_LIMITS } from '../listener/settings.ts'
import { ARGUMENTS_PER_UNIT, WorkMeter } from '../programs/work-meter.ts'
import { isNextReadCachedByClient } from '../pubsub/tracking.ts'
import { BatchAbortedError, ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import { RespRequestArguments } from '../resp/request-reader.ts'
import { untilSubscribable } from './pub-sub.ts'

const workLimitError = (unitsMax: number) =>
  new BatchAbortedError(
    `ERR the commands of this transaction that are not on keys have reached the limit of ${unitsMax} units of work; this one was not carried out. Send it outside MULTI`,
  )
const ERR_EXEC_ABORT = 'EXECABORT Transaction discarded because of previous errors.'

/**
 * Reads the versions of the keys of a WATCH, at a replica. The reply goes to `parseWatchedVersions`, and not
 * to the client. It has the form `<version> <version> ...[,<commit point>,<last slot move>]`. An absent key
 * has the version 0. The part in brackets is present if the replica remembers deletions.
 */
const readVersions: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const versions = readKeyArguments(args, 1).map((key) => keyspace.item(key, 'without-value')?.version ?? 0)
  const { absentKeys } = keyspace
  reply.simple(
    `${versions.join(' ')}${absentKeys === null ? '' : `,${keyspace.version},${absentKeys.lastMove}`}`,
  )
}

/**
 * Parses the reply of `readVersions`, which must be the first request of `result`. It uses `reply` only as a
 * temporary buffer, and leaves nothing in it.
 */
function parseWatchedVersions(result: ExecutedBatchResult, reply: ReplyWriter): WatchedVersion[] {
  const replyStart = reply.length
  result.writeReply(0, reply)
  const text = reply.written.toString('latin1', replyStart + '+'.length)
  const [versions = '', commitPoint, lastMove] = text.split(',')
  reply.rewind(replyStart)
  const absent =
    commitPoint === undefined ? null : { version: Number(commitPoint), lastMove: Number(lastMove) }
  return versions.split(' ').map((version) => (Number(version) === 0 ? absent : asVersion(Number(version))))
}

const versionIfPresent = (version: WatchedVersion): number | null =>
  typeof version === 'number' ? version : null

function watch(session: RedisSession, args: RespRequestArguments): void {
  const { multi } = session
  if (multi.isOpen) throw new ReplyError('ERR WATCH inside MULTI is not allowed')
  const keys = readKeyArguments(args, 1)
  // Limit the total size of the watched keys, because EXEC has to send all of them in one command.
  const newKeys = keys.filter((key) => !multi.watched.has(key))
  if (multi.watchedBytes + totalKeyCostBytes(newKeys) > COMMAND_KEY_BYTES_MAX)
    throw new ReplyError(`ERR the keys that a connection watches have at most ${COMMAND_KEY_BYTES_MAX} bytes`)
  const writeReply = (result: ExecutedBatchResult, reply: ReplyWriter) => {
    const versions = parseWatchedVersions(result, reply)
    for (const [i, key] of keys.entries()) multi.watch(key, versions[i] ?? null)
    // EXEC compares with these versions, so the client must not go on to read older ones from its cache.
    // Mutant: watch-overtakes-invalidation
    if (session.tracking !== null)
      session.listener.tracking.invalidate(session, keys, versions.map(versionIfPresent))
    reply.ok()
  }
  session.pipeline.addTransaction({
    operation: 'watch',
    requests: [{ command: WATCH, args }],
    watched: new Map(),
    isTracked: false,
    writeReply,
  })
}

/**
 * Returns those keys of a read that were absent when WATCH ran at a replica that remembers no deletions.
 * Returns no keys for a write.
 */
export const watchedKeysThatWereAbsent = (
  { multi }: RedisSession,
  command: RedisCommand,
  args: RespRequestArguments,
): Key[] =>
  isWriteCommand(command)
    ? []
    : extractCommandKeys(command, args).filter((key) => multi.watched.get(key) === null)

/**
 * Runs a read, and marks each of the `absent` watched keys as changed if it exists now. In a cluster that
 * replicates with Raft, the replicas remember no deletions, so EXEC alone would miss this race:
 *
 * 1. The client watches x, which is absent.
 * 2. Another client creates x, and our client reads it.
 * 3. x is deleted. EXEC finds x absent again, although the transaction depends on the value that was read.
 *
 * The pipeline must be empty.
 */
export function submitReadWithAbsentKeyCheck(
  session: RedisSession,
  read: RedisRequest,
  absent: readonly Key[],
): void {
  session.pipeline.addTransaction({
    operation: read.command.name,
    requests: [{ command: WATCH, args: RespRequestArguments.of(['watch', ...absent]) }, read],
    watched: new Map(),
    isTracked: isNextReadCachedByClient(session),
    writeReply: (result, reply) => {
      const versions = parseWatchedVersions(result, reply)
      for (const [i, key] of absent.entries())
        if (typeof versions[i] === 'number') session.multi.noteChange(key)
      result.writeReply(1, reply)
    },
  })
}

/** Implements MULTI. It need not wait for the writes in flight, because its reply does. */
export function beginTransaction({ multi, pipeline }: RedisSession, reply: ReplyWriter): void {
  if (multi.isOpen) throw new ReplyError('ERR MULTI calls can not be nested')
  multi.isOpen = true
  pipeline.addStatus('OK', reply)
}

/**
 * Implements EXEC. A queued command cannot wait, so EXEC first does the waiting for two kinds of commands:
 * - A subscription waits until it can receive its messages (`untilSubscribable`), as it does outside MULTI.
 * - DBSIZE counts the keys of this server's replicas. A strong read before it ensures that these replicas
 *   have committed every acknowledged write.
 */
const execWhenReady: SessionCommandHandler = (session) => {
  const { multi, listener } = session
  const subscribable = untilSubscribable(listener, multi.requests)
  const hasDbsize = !multi.hasQueueError && multi.requests.some(({ command }) => command.name === 'dbsize')
  const counted =
    hasDbsize && supportsFeature(listener.store.view.protocol, 'scan') ? fetchKeyCount(session) : null
  if (subscribable === null && counted === null) return exec(session)
  return Promise.all([subscribable, counted]).then(
    (): AsyncReply => () => exec(session),
    (error: unknown) => {
      multi.clear()
      throw error
    },
  )
}

function exec(session: RedisSession): void {
  const { multi } = session
  if (!multi.isOpen) throw new ReplyError('ERR EXEC without MULTI')
  try {
    session.pipeline.addTransaction(buildTransaction(session))
  } finally {
    multi.clear()
  }
}

/**
 * Implements an EXEC that arrives while earlier writes are in flight. Without this, the clients that share one
 * connection would together get one transaction for each round trip of the chain.
 *
 * @returns false if it has to wait for those writes.
 * @throws {ReplyError} it would be refused. The transaction is still open then.
 */
export function execBehindWrites(session: RedisSession): boolean {
  if (!mayPipeline(session) || !session.pipeline.addTransactionBehindWrites(buildTransaction(session)))
    return false
  session.multi.clear()
  return true
}

/**
 * Whether the open transaction is small, and concerns only keys. Any other command runs when the transaction
 * is answered, and could change the meaning of the requests that were taken meanwhile.
 */
const mayPipeline = ({ multi, tracking }: RedisSession): boolean =>
  tracking === null &&
  multi.watched.size === 0 &&
  multi.queuedBytes <= REDIS_LISTENER_LIMITS.pipelinedTransactionBytesMax &&
  multi.requests.every(isOnKeys)

const isOnKeys = ({ command }: RedisRequest<SessionCommand>): boolean =>
  command.serve === undefined && command.message === undefined

/** @throws {ReplyError} the open transaction may not run. */
function buildTransaction(session: RedisSession): RedisTransaction {
  const { requests, hasQueueError, watched } = session.multi
  if (hasQueueError) throw new ReplyError(ERR_EXEC_ABORT)
  recheckPermissions(session, requests)
  // Cache the scripts of queued SCRIPT LOAD commands now. EXEC runs the commands on keys before any SCRIPT
  // LOAD, but an EVALSHA in the same transaction may already need the script.
  for (const { command, args } of requests)
    if (command.serve !== undefined) command.cacheScript?.(args, session.listener.programServices.scripts)
  const { messages, refusals } = encodeQueuedMessages(session, requests)
  return {
    operation: 'exec',
    requests: requests.filter(isOnKeys),
    watched: new Map(watched),
    isPipelined: mayPipeline(session),
    isTracked: isNextReadCachedByClient(session) || requests.some(mayBeginTracking),
    messages,
    writeReply: (result, reply, receivers) =>
      writeExecReply(session, { requests, refusals, result, receivers }, reply),
  }
}

/** Encodes the messages of the queued PUBLISH commands. A refusal fails only that command. */
function encodeQueuedMessages(session: RedisSession, requests: readonly RedisRequest<SessionCommand>[]) {
  const messages: Uint8Array[] = []
  const refusals = new Map<RedisRequest, ReplyError>()
  for (const request of requests)
    try {
      if (request.command.message !== undefined)
        messages.push(request.command.message(session.listener, request.args))
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error
      refusals.set(request, error)
    }
  return { messages, refusals }
}

interface ExecutedTransaction {
  readonly requests: readonly RedisRequest<SessionCommand>[]
  /** The PUBLISH requests that were refused, with their errors. */
  readonly refusals: ReadonlyMap<RedisRequest, ReplyError>
  readonly result: ExecutedBatchResult
  /** The number of receivers of each published message. */
  readonly receivers: readonly number[]
}

/** Whether a queued command may switch tracking on. It runs after the reads, which must then be tracked. */
const mayBeginTracking = ({ command, args }: RedisRequest): boolean =>
  ['client|tracking', 'client|caching'].includes(fullCommandName(command, args))

/**
 * Writes the reply of EXEC. The queued commands on keys have already run, and the messages are published. The
 * other queued commands, which concern the connection or the server, are executed here.
 */
function writeExecReply(
  session: RedisSession,
  { requests, refusals, result, receivers }: ExecutedTransaction,
  reply: ReplyWriter,
): void {
  reply.array(requests.length)
  const replyStart = reply.length
  const meter = new WorkMeter(session.listener.programServices, workLimitError)
  session.multi.meter = meter
  let replyIndex = 0
  let messageIndex = 0
  for (const request of requests)
    session.listener.writeReplyOrError(reply, () => {
      const { command, args } = request
      if (refusals.has(request)) throw refusals.get(request)
      if (command.message !== undefined) return reply.integer(receivers[messageIndex++] ?? 0)
      if (command.serve === undefined) return result.writeReply(replyIndex++, reply)
      if (reply.length - replyStart > REDIS_LISTENER_LIMITS.outputBytesMax)
        throw new ReplyError(
          `ERR the replies of a transaction have at most ${REDIS_LISTENER_LIMITS.outputBytesMax} bytes`,
        )
      meter.spend(costOfQueuedCommand(request))
      const before = reply.length
      command.serve(session, args, reply, false)
      // This command has run already, so do not call `spend`, which could refuse it.
      meter.units += (reply.length - before) / REPLY_BYTES_PER_UNIT
    })
  meter.reportWork()
  session.multi.meter = null
  session.caching = null // the choice made with CLIENT CACHING ends with the transaction
}

/** The units of work for a queued command about the connection or the server that is slow, such as INFO. */
const COST_OF_SLOW_COMMAND = 100
/** This many bytes of a reply count as one unit of work. */
const REPLY_BYTES_PER_UNIT = 32

function costOfQueuedCommand({ command, args }: RedisRequest): number {
  // Some subcommands of CLIENT, such as LIST, visit every connection.
  const isFast = command.flags.includes('fast') && command.name !== 'client'
  return (isFast ? 1 : COST_OF_SLOW_COMMAND) + args.count / ARGUMENTS_PER_UNIT
}

/**
 * Checks permissions once more, because they may have changed.
 * @throws {ReplyError} a permission is missing.
 */
function recheckPermissions({ principal }: RedisSession, requests: readonly RedisRequest[]): void {
  for (const { command, args } of requests) {
    const refusal = principal === null ? null : findPermissionRefusal(principal, command, args)
    if (refusal !== null)
      throw new ReplyError(
        `NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command is no longer allowed for the following reason: ${refusal.dryRun}`,
      )
  }
}

const FLAGS = ['noscript', 'loading', 'stale', 'fast', 'allow_busy'] as const
const BASE = { group: 'transactions', flags: FLAGS } as const

const WATCH: SessionCommand = {
  ...BASE,
  name: 'watch',
  arity: -2,
  keys: KEY_SPEC_ALL_ARGUMENTS,
  summary: 'Makes the next EXEC do nothing if one of these keys has changed.',
  serve: watch,
  run: readVersions,
}

export const TRANSACTION_COMMANDS: readonly SessionCommand[] = [
  WATCH,
  {
    ...BASE,
    name: 'unwatch',
    arity: 1,
    summary: 'Stops watching all keys.',
    serve: ({ multi }, _, reply) => {
      multi.unwatch()
      reply.ok()
    },
  },
  {
    ...BASE,
    name: 'multi',
    arity: 1,
    summary: 'Begins a transaction.',
    serve: (session, _, reply) => beginTransaction(session, reply),
  },
  {
    ...BASE,
    name: 'exec',
    arity: 1,
    flags: ['noscript', 'loading', 'stale'],
    summary: 'Executes the queued commands of a transaction.',
    serve: execWhenReady,
  },
  {
    ...BASE,
    name: 'discard',
    arity: 1,
    summary: 'Discards the queued commands of a transaction.',
    serve: ({ multi }, _, reply) => {
      if (!multi.isOpen) throw new ReplyError('ERR DISCARD without MULTI')
      multi.clear()
      reply.ok()
    },
  },
]
