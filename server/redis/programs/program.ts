/**
 * Runs Redis commands as programs: batches of commands that a replica executes atomically. A program that
 * writes runs at the head, on the newest versions. A read-only program runs at any replica, at one commit
 * point. A program is encoded as the requests that the client sent.
 */

import type {
  PausedProgram,
  ProgramOutcome,
  ProgramRunner,
  ProgramStoreView,
} from '../../../chain/extensions/programs/programs.ts'
import { type AccessGrant, type Principal, UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { CodecError, FieldReader } from '../../../protocol/codec/field-reader.ts'
import { collectionPartKeyPrefix, decodeCollectionRoot } from '../../../protocol/collections.ts'
import type { ProgramCall } from '../../../protocol/commands.ts'
import { type Key, NO_VERSION } from '../../../protocol/ids.ts'
import { MULTI_GET_BYTES_MAX, PAYLOAD_BYTES_MAX } from '../../../protocol/limits.ts'
import {
  encodeProgram,
  encodeProgramRefusal,
  encodeProgramReplies,
  type ProgramFlags,
  readProgramAccessGrants,
  readProgramFlags,
  readWatchedKeyVersions,
  WATCHED_KEY_CHANGED_ANSWER,
  type WatchedKeyVersions,
  type WatchedVersion,
  withAccessedKeys,
  withPublishedMessages,
} from '../../../protocol/programs.ts'
import { callMarkingErrorsFatal } from '../../data/clients/fatal-errors.ts'
import type { UndeclaredKeyPolicy } from '../access/script-key-guard.ts'
import { computeTrimCleanupMutations } from '../collections/trim-cleaners.ts'
import { extractCommandKeys, isWriteCommand, type RedisRequest, readKeyArgument } from '../command.ts'
import type { RedisListenerServices, RedisSession } from '../connection/session.ts'
import { DATABASE_COUNT, databaseKeyPrefix } from '../keys/databases.ts'
import { REDIS_LISTENER_LIMITS } from '../listener/settings.ts'
import { lookUpCommand } from '../registry.ts'
import { ProgramLimitError, ReplyError, ReplyTooLongError } from '../resp/reply-error.ts'
import { ReplyWriter } from '../resp/reply-writer.ts'
import { RespRequestArguments } from '../resp/request-reader.ts'
import { ProgramKeyspace } from './program-keyspace.ts'
import type { SharedProgramServices } from './program-services.ts'
import { runCommandInProgram, runSteps } from './run-command.ts'
import type { ScriptCache } from './script-cache.ts'

/**
 * The properties of a client's connection that affect the replies to its commands, such as its RESP version
 * and its user.
 */
type ClientContext = Pick<RedisSession, 'protocol' | 'principal'> & {
  readonly listener: Pick<RedisListenerServices, 'programServices' | 'proxies'>
}

interface ProgramOptions extends Pick<ProgramFlags, 'reportsKeys' | 'mayEndEarly'> {
  /** The keys of the requests, and the watched keys. By default they are extracted from the requests. */
  readonly keys?: readonly Key[]
  readonly watched?: WatchedKeyVersions | null
}

const NOTHING_WATCHED: WatchedKeyVersions = new Map()
const NO_BYTES = new Uint8Array(0)

/**
 * A program made of requests whose keys all belong to one chain. It is encoded only if it is sent to another
 * process; a local replica runs the object directly. The requests must not change before the program has run
 * or been encoded.
 */
export class RedisProgram implements ProgramCall {
  readonly type = 'call'
  readonly keys: readonly Key[]
  readonly requests: readonly RedisRequest[]
  readonly flags: ProgramFlags
  readonly user: Principal | null
  readonly watched: WatchedKeyVersions

  constructor(
    requests: readonly RedisRequest[],
    { protocol, principal, listener }: ClientContext,
    options: ProgramOptions = {},
  ) {
    const { keys = keysOfAll(requests), watched, reportsKeys = false, mayEndEarly = false } = options
    // Repeated keys do no harm, but count toward the limit on the keys of one command.
    this.keys = keys.length <= REDIS_LISTENER_LIMITS.readKeysMax ? keys : [...new Set(keys)]
    this.requests = cacheAndExpandScripts(requests, listener.programServices.scripts)
    this.flags = { protocol, reportsKeys, mayEndEarly, isFromProxy: listener.proxies }
    this.user = principal
    this.watched = watched ?? NOTHING_WATCHED
  }

  get payload(): Uint8Array {
    const { keys, flags, watched, user } = this
    const requests = this.requests.map(({ args }) => args)
    return encodeProgram(requests, { keys, watched, grants: user?.grants, ...flags }).payload
  }
}

/** The part of a program that its payload encodes. */
type ProgramContent = Omit<RedisProgram, keyof ProgramCall>

const keysOfAll = (requests: readonly RedisRequest[]): readonly Key[] =>
  requests.flatMap(({ command, args }) => extractCommandKeys(command, args))

/**
 * When EVALSHA is replaced by its script, the script counts as at least this many bytes toward the
 * transaction's size limit, because the replacement itself takes time.
 */
const SCRIPT_BYTES_MIN = 4096

/**
 * Caches the script of each EVAL, and expands each EVALSHA to its script.
 * @throws {ReplyError} the expanded requests are too long together.
 */
function cacheAndExpandScripts(
  requests: readonly RedisRequest[],
  scripts: ScriptCache,
): readonly RedisRequest[] {
  let bytes = 0
  return requests.map((request, i) => {
    const expanded = cacheOrExpandScript(request, scripts)
    // The first request is not counted, so that a single EVALSHA is never refused for its size.
    if (i > 0 && expanded !== request) bytes += Math.max(expanded.args.byteLength, SCRIPT_BYTES_MIN)
    if (bytes > REDIS_LISTENER_LIMITS.queuedBytesMax)
      throw new ReplyError(
        `ERR the scripts of a transaction have at most ${REDIS_LISTENER_LIMITS.queuedBytesMax} bytes together`,
      )
    return expanded
  })
}

function cacheOrExpandScript(request: RedisRequest, scripts: ScriptCache): RedisRequest {
  request.command.cacheScript?.(request.args, scripts)
  const args = request.command.expandScriptHash?.(request.args, scripts) ?? null
  return args === null ? request : { command: lookUpCommand(args), args }
}

/** @throws {CodecError | ReplyError} the request is malformed, or is not allowed in a program. */
function readRequest(reader: FieldReader): RedisRequest {
  const args = new RespRequestArguments()
  args.databasePrefix = reader.name()
  if (args.databasePrefix.length > databaseKeyPrefix(DATABASE_COUNT).length)
    throw new CodecError('there is no such database')
  for (let left = reader.listLength(); left > 0; left--) {
    const start = reader.count()
    // Overlapping arguments could be much longer in total than the encoded request.
    if (start < (args.ends.at(-1) ?? 0)) throw new CodecError('an argument begins inside another one')
    args.add(start, start + reader.count())
  }
  const { buffer, byteOffset, length } = reader.bytes()
  args.buffer = Buffer.from(buffer, byteOffset, length)
  if (args.ends.some((end) => end > length)) throw new CodecError('an argument ends after its request')
  return { command: lookUpCommand(args), args }
}

/** Creates the function that a server's replicas call to run a program. */
export function createProgramRunner(programServices: SharedProgramServices): ProgramRunner {
  return (call, view) => runProgram(call, view, programServices)
}

/**
 * Runs a program atomically. If it throws, the error becomes its reply and nothing is changed. Only failures
 * of the store and violated invariants are thrown to the caller.
 */
export function runProgram(
  call: ProgramCall,
  view: ProgramStoreView,
  programServices: SharedProgramServices,
): ProgramOutcome {
  try {
    // With a trim budget, the call has no requests: it deletes members that were trimmed from its collections.
    if (view.trimBudget !== undefined)
      return {
        writes: computeTrimCleanupMutations(call.keys, view, view.trimBudget),
        reply: NO_BYTES,
      }
    programServices.onWork(call.keys.length)
    const program = call instanceof RedisProgram ? call : decodeProgram(call, view)
    for (const [key, version] of program.watched) {
      programServices.onWork(COST_OF_WATCHED)
      if (callMarkingErrorsFatal(() => hasChanged(view, key, version)))
        return { writes: [], reply: WATCHED_KEY_CHANGED_ANSWER }
    }
    return runRequests(program, view, programServices, undeclaredKeyPolicyFor(call, program, view))
  } catch (error) {
    return refusalFor(error, programServices)
  }
}

/**
 * The units of work for a watched key. They do not count toward the work limit: WATCH has its own limit.
 */
const COST_OF_WATCHED = 2

/** Whether a key may have changed since its WATCH. */
function hasChanged(view: ProgramStoreView, key: Key, watched: WatchedVersion): boolean {
  const version = view.newest(key, 'without-value')?.version ?? null
  if (watched === null || typeof watched === 'number') return version !== watched
  // The key was absent at the WATCH. It may have been created and deleted again since then.
  return version !== null || (view.absentKeys?.().mayHaveExisted(key, watched) ?? true)
}

function refusalFor(error: unknown, programServices: SharedProgramServices): ProgramOutcome {
  const message =
    error instanceof CodecError
      ? `ERR invalid program: ${error.message}`
      : programServices.errorFor(error).message
  const limit = error instanceof ProgramLimitError ? error.limit : undefined
  return { writes: [], reply: encodeProgramRefusal(Buffer.from(message), limit) }
}

/** Returns a user who has only these permissions. */
const userWith = (grants: readonly AccessGrant[]): Principal => ({
  ...UNRESTRICTED_PRINCIPAL,
  member: false,
  grants,
})

/**
 * Determines which keys a Lua script may use besides those that it declares in KEYS. A proxy sends the
 * permissions of its Redis user along with the commands, but any other sender could forge such permissions.
 * So both the Redis user and the sender must have permission for a key.
 */
function undeclaredKeyPolicyFor(
  call: ProgramCall,
  { user, flags: { isFromProxy = false } }: ProgramContent,
  { undeclared }: ProgramStoreView,
): UndeclaredKeyPolicy | null {
  const sender = call instanceof RedisProgram ? user : call.senderGrants && userWith(call.senderGrants)
  if (!sender || undeclared === undefined) return null
  return { undeclared, users: user === null || user === sender ? [sender] : [sender, user], isFromProxy }
}

/**
 * Limits for decoding a program. They are needed because any client of Catenary's own protocol can send one,
 * and decoding happens before the work limit applies. They still allow the largest transaction that a Redis
 * listener accepts, with its watched keys, scripts and permissions.
 */
const PROGRAM_LIMITS = {
  // Besides its arguments, a program has three lists: requests, watched keys and permissions.
  itemsMax: REDIS_LISTENER_LIMITS.argumentsMax + 3 * REDIS_LISTENER_LIMITS.queuedMax,
  keyBytesMax: PAYLOAD_BYTES_MAX,
}
/** The commands and the scripts may each have `queuedBytesMax`. The rest is room for keys and permissions. */
const PROGRAM_BYTES_MAX = 2 * REDIS_LISTENER_LIMITS.queuedBytesMax + PAYLOAD_BYTES_MAX

/** @throws {CodecError | ReplyError} the program is malformed, or may not run here. */
function decodeProgram({ keys, payload }: ProgramCall, view: ProgramStoreView): ProgramContent {
  if (payload.length > PROGRAM_BYTES_MAX) throw new CodecError(`more than ${PROGRAM_BYTES_MAX} bytes`)
  const reader = new FieldReader(payload)
  reader.limit(PROGRAM_LIMITS)
  const flags = readProgramFlags(reader)
  const watched = readWatchedKeyVersions(reader)
  const count = reader.listLength()
  if (count > REDIS_LISTENER_LIMITS.queuedMax)
    throw new CodecError(`more than ${REDIS_LISTENER_LIMITS.queuedMax} requests`)
  const requests = Array.from({ length: count }, () => readRequest(reader))
  if (view.isRepeated) refuseScripts(requests)
  const grants = readProgramAccessGrants(reader)
  const declared = new Set(keys)
  // The sender's permissions were checked only for the keys that it declared in `keys`, so refuse any other
  // key. That includes watched keys, because watching reveals whether a key has changed.
  const isUndeclared = (key: Key) => !declared.has(key)
  const usesUndeclaredKey = ({ command, args }: RedisRequest) =>
    extractCommandKeys(command, args).some(isUndeclared)
  if ([...watched.keys()].some(isUndeclared) || requests.some(usesUndeclaredKey))
    throw new ReplyError('ERR a program may only use the keys that it names')
  const user = grants === null ? null : userWith(grants)
  return { requests, flags, watched, user }
}

/**
 * Refuses Lua scripts under quorum replication, where every replica runs the commands itself and must get the
 * same result. Scripts are not deterministic: their work and their memory depend on earlier scripts, and
 * they can see memory addresses.
 *
 * @throws {ReplyError} one of the requests is a script.
 */
function refuseScripts(requests: readonly RedisRequest[]): void {
  if (requests.some(({ command }) => command.group === 'scripting'))
    throw new ReplyError(
      'ERR a write cannot run scripts with --replication raft, raft-lease or raft-quorum-leases; no key was changed',
    )
}

/**
 * A program of independent reads stops early after this many units of work (a few milliseconds), so that
 * other clients are served before its remaining reads.
 */
const EARLY_END_COST = 4000

/** The buffer for replies. Every program reuses it. */
const sharedReplies = new ReplyWriter(undefined, MULTI_GET_BYTES_MAX)

/**
 * Runs the requests of a program in order, and collects their replies and writes.
 * @throws {ReplyError} the whole program is refused.
 */
function runRequests(
  { requests, flags, user }: ProgramContent,
  view: ProgramStoreView,
  programServices: SharedProgramServices,
  undeclaredKeyPolicy: UndeclaredKeyPolicy | null,
): ProgramOutcome {
  // Whether the reply may become part of a log entry. That can happen even if the program only reads, because
  // a client can send read-only commands to the head as a write.
  const isLogged = view.isRepeated || requests.some(({ command }) => isWriteCommand(command))
  const seed = isLogged ? 0 : Math.floor(programServices.environment.rng.next() * 2 ** 32)
  const keyspace = new ProgramKeyspace(view, seed, user, programServices)
  keyspace.undeclaredKeyPolicy = undeclaredKeyPolicy
  if (flags.reportsKeys) keyspace.trackedKeys = new Set()
  sharedReplies.reset(false)
  sharedReplies.protocol = flags.protocol
  const replyEnds: number[] = []
  // In a program of independent reads, only the first may pause. If it does, the program ends with that read.
  let pausesAtCost = view.mayPause && flags.mayEndEarly ? programServices.readSliceUnits : undefined
  try {
    for (const request of requests) {
      const steps = runCommandInProgram(keyspace, request, sharedReplies, pausesAtCost)
      if (steps !== null) return new PausedRead(keyspace, request, steps).pause()
      pausesAtCost = undefined
      replyEnds.push(sharedReplies.length)
      if (
        flags.mayEndEarly &&
        (keyspace.cost > EARLY_END_COST || sharedReplies.length > REDIS_LISTENER_LIMITS.readBatchBytesTarget)
      )
        break
    }
    return finishProgram(keyspace, encodeProgramReplies(sharedReplies.written, replyEnds))
  } finally {
    keyspace.reportWork()
  }
}

/** Ends a program: flushes its changes, and adds the tracked keys and published messages to its replies. */
function finishProgram(keyspace: ProgramKeyspace, replies: Uint8Array): ProgramOutcome {
  const reported =
    keyspace.trackedKeys === null
      ? replies
      : withAccessedKeys(replies, [...keyspace.trackedKeys], keyspace.changed)
  return {
    writes: keyspace.flushToMutations(),
    reply: withPublishedMessages(reported, keyspace.messages),
    events: keyspace.events,
  }
}

/** A paused read of one large collection (`chain/extensions/programs/long-reads.ts`). */
class PausedRead implements PausedProgram {
  readonly prefix: Key
  bytes = 0
  readonly #keyspace: ProgramKeyspace
  readonly #steps: Iterator<void>
  readonly #protocol = sharedReplies.protocol
  /** The reply so far. The steps write into the shared buffer, which other programs use in between. */
  readonly #written: Buffer[] = []

  constructor(keyspace: ProgramKeyspace, { args }: RedisRequest, steps: Iterator<void>) {
    const key = readKeyArgument(args, 1)
    const root = decodeCollectionRoot(keyspace.item(key)?.value ?? NO_BYTES)
    this.prefix = collectionPartKeyPrefix(key, root?.born ?? NO_VERSION)
    this.#keyspace = keyspace
    this.#steps = steps
  }

  pause(): ProgramOutcome {
    this.#keepWritten()
    return { writes: [], reply: NO_BYTES, paused: this }
  }

  resume(view: Parameters<PausedProgram['resume']>[0]): ProgramOutcome {
    const keyspace = this.#keyspace
    keyspace.resumeOn(view)
    sharedReplies.reset(false)
    sharedReplies.protocol = this.#protocol
    try {
      const untilCost = view.mayPause ? keyspace.cost + keyspace.programServices.readSliceUnits : Infinity
      if (!runSteps(keyspace, this.#steps, untilCost)) return this.pause()
      this.#keepWritten()
      return finishProgram(keyspace, encodeProgramReplies(Buffer.concat(this.#written), [this.bytes]))
    } catch (error) {
      return refusalFor(error, keyspace.programServices)
    } finally {
      keyspace.reportWork()
    }
  }

  /**
   * Copies the new part of the reply out of the shared buffer.
   * @throws {ReplyTooLongError} the reply has become too long.
   */
  #keepWritten(): void {
    this.bytes += sharedReplies.length
    if (this.bytes > MULTI_GET_BYTES_MAX) throw new ReplyTooLongError(MULTI_GET_BYTES_MAX)
    this.#written.push(Buffer.from(sharedReplies.written))
  }
}
