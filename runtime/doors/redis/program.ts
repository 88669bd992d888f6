/**
 * Commands of Redis that the chain does not know, as procedures. A program that writes runs at the head, in
 * one piece and on the newest versions; one that only reads runs at any replica, at one commit point.
 * Programs travel as the requests that clients sent.
 */

import type { ProcedureOutcome, ProcedureState, Procedures } from '../../../chain/procedures.ts'
import { ANYBODY, type Principal } from '../../../protocol/access.ts'
import { CodecError, FieldReader } from '../../../protocol/codec/fields.ts'
import type { Call, Failure, ReadResult, WriteCommand, WriteResult } from '../../../protocol/commands.ts'
import { asMillis, asSeq, type ChainId, type Key, NO_SEQ } from '../../../protocol/ids.ts'
import { KEY_BYTES_MAX, READ_BYTES_MAX } from '../../../protocol/limits.ts'
import {
  answerBytesOf,
  CHANGED,
  decodeAnswer,
  encodeProgram,
  encodeRefusal,
  encodeReplies,
  messagesIn,
  type ProgramAnswer,
  programAnswerOf,
  readGrants,
  type Watched,
  withMessages,
} from '../../../protocol/programs.ts'
import { type HeadOperation, isWrite, keysOf, type Request } from './command.ts'
import { areaOf, DATABASES } from './databases.ts'
import type { ProgramHost } from './program-host.ts'
import { commandOf } from './registry.ts'
import { ReplyError } from './reply-error.ts'
import { type Replies, ReplyWriter } from './reply-writer.ts'
import { Args } from './request-reader.ts'
import { runCommand } from './run-command.ts'
import type { Scripts } from './scripts.ts'
import type { DoorServices, RedisSession } from './session.ts'
import { LIMITS } from './settings.ts'
import { Space } from './space.ts'

/** The parts of a session that decide about the replies. */
type Asker = Pick<RedisSession, 'protocol' | 'principal'> & { readonly door: Pick<DoorServices, 'host'> }

const NOTHING_WATCHED: Watched = new Map()

/**
 * A procedure made of requests, whose keys must all belong to one chain. It is only encoded if it travels: a
 * replica of this process runs it as it is. The requests must stay as they are until then.
 */
export class Program implements Call {
  readonly type = 'call'
  readonly keys: readonly Key[]
  readonly requests: readonly Request[]
  readonly protocol: 2 | 3
  readonly user: Principal | null
  readonly watched: Watched

  constructor(
    given: readonly Request[],
    { protocol, principal, door }: Asker,
    watched: Watched = NOTHING_WATCHED,
  ) {
    const requests = completedAll(given, door.host.scripts)
    const keys = keysOfAll(requests)
    this.keys = keys.length < 2 && watched.size === 0 ? keys : distinct([...keys, ...watched.keys()])
    this.requests = requests
    this.protocol = protocol
    this.user = principal
    this.watched = watched
  }

  get procedure(): Uint8Array {
    const { keys, protocol, watched, user } = this
    const requests = this.requests.map(({ args }) => args)
    return encodeProgram(requests, { keys, protocol, watched, grants: user?.grants }).procedure
  }
}

/**
 * Leaves out repeated keys. If one is too long, only that one is left, and the store refuses the program.
 * So no work is spent on keys that cannot be valid.
 */
const distinct = (keys: readonly Key[]): readonly Key[] => {
  const tooLong = keys.find(({ length }) => length > KEY_BYTES_MAX)
  return tooLong === undefined ? [...new Set(keys)] : [tooLong]
}

function keysOfAll(requests: readonly Request[]): readonly Key[] {
  const [first] = requests
  if (first !== undefined && requests.length === 1) return keysOf(first.command, first.args)
  return requests.flatMap(({ command, args }) => keysOf(command, args))
}

/** @throws {ReplyError} the requests are too long together, now that each hash has become its script. */
function completedAll(given: readonly Request[], scripts: Scripts): readonly Request[] {
  let bytes = 0
  return given.map((request, i) => {
    const whole = completed(request, scripts)
    // One request alone is never refused.
    if (i > 0 && whole !== request) bytes += whole.args.byteLength
    if (bytes > LIMITS.queuedBytesMax)
      throw new ReplyError(
        `ERR the scripts of a transaction have at most ${LIMITS.queuedBytesMax} bytes together`,
      )
    return whole
  })
}

function completed(request: Request, scripts: Scripts): Request {
  const args = request.command.complete?.(request.args, scripts) ?? null
  return args === null ? request : { command: commandOf(args), args }
}

/** @throws {CodecError | ReplyError} these are not the bytes of a request that may be part of a program. */
function readRequest(reader: FieldReader): Request {
  const args = new Args()
  args.area = reader.name()
  if (args.area.length > areaOf(DATABASES).length) throw new CodecError('there is no such database')
  for (let left = reader.count(); left > 0; left--) {
    const start = reader.count()
    // Arguments that share their bytes could be far longer together than their request.
    if (start < (args.ends.at(-1) ?? 0)) throw new CodecError('an argument begins inside another one')
    args.add(start, start + reader.count())
  }
  const { buffer, byteOffset, length } = reader.bytes()
  args.buffer = Buffer.from(buffer, byteOffset, length)
  if (args.ends.some((end) => end > length)) throw new CodecError('an argument ends behind its request')
  return { command: commandOf(args), args }
}

/** Makes the function with which the replicas of a server run programs. */
export const proceduresOf =
  (host: ProgramHost): Procedures =>
  (call, state) =>
    runProgram(call, state, host)

function runProgram(call: Call, state: ProcedureState, host: ProgramHost): ProcedureOutcome {
  try {
    const program = call instanceof Program ? call : decodeProgram(call, state)
    for (const [key, version] of program.watched)
      if ((state.newest(key)?.version ?? null) !== version) return { writes: [], reply: CHANGED }
    return runRequests(program, state, host)
  } catch (error) {
    if (!(error instanceof ReplyError || error instanceof CodecError)) throw error
    const message = error instanceof CodecError ? `ERR no program: ${error.message}` : error.message
    return { writes: [], reply: encodeRefusal(Buffer.from(message)) }
  }
}

/** @throws {CodecError | ReplyError} this is no program, or one that may not run here. */
function decodeProgram({ keys, procedure }: Call, state: ProcedureState): Omit<Program, keyof Call> {
  const reader = new FieldReader(procedure)
  const protocol = reader.byte() === 3 ? 3 : 2
  const versions = reader.list((from) => [from.key(), from.count()] as const)
  const requests = reader.list(readRequest)
  if (state.isRepeated) refuseScripts(requests)
  const grants = readGrants(reader)
  const given = new Set(keys)
  // The sender's rights were checked for the given keys alone. To watch a key tells something about it, too.
  if ([...versions.map(([key]) => key), ...keysOfAll(requests)].some((key) => !given.has(key)))
    throw new ReplyError('ERR a program may only use the keys that it names')
  const watched = new Map(versions.map(([key, seq]) => [key, seq === 0 ? null : asSeq(seq)]))
  return { requests, protocol, watched, user: grants === null ? null : { ...ANYBODY, member: false, grants } }
}

/**
 * Refuses scripts in a program that every member of a quorum runs. The members would not agree: a script is
 * ended by the clock, its steps and its memory depend on what its interpreter has run before, and it can see
 * addresses.
 *
 * @throws {ReplyError} one of the requests is a script.
 */
function refuseScripts(requests: readonly Request[]): void {
  if (requests.some(({ command }) => command.group === 'scripting'))
    throw new ReplyError(
      'ERR a write cannot run scripts with --replication raft or raft-lease; no key was changed',
    )
}

/** Takes the replies of one program after the other. */
const replies = new ReplyWriter(undefined, READ_BYTES_MAX)

/** @throws {ReplyError} the program as a whole is refused. */
function runRequests(
  { requests, protocol, user }: Omit<Program, keyof Call>,
  state: ProcedureState,
  host: ProgramHost,
): ProcedureOutcome {
  // A client can send a program as a write although it only reads. Its reply is then part of the entry.
  const isLogged = state.isRepeated || requests.some(({ command }) => isWrite(command))
  const space = new Space(state, isLogged ? 0 : Math.floor(host.ports.rng.next() * 2 ** 32), user, host)
  replies.reset(false)
  replies.protocol = protocol
  const ends: number[] = []
  for (const request of requests) {
    runCommand(space, request, replies)
    ends.push(replies.length)
  }
  return {
    writes: space.mutations,
    reply: withMessages(encodeReplies(replies.written, ends), space.messages),
  }
}

/** @throws {ReplyError} the store has refused the program. */
function answerOf(result: WriteResult | ReadResult): ProgramAnswer {
  if (result.type === 'refused') throw new ReplyError(`ERR ${result.message}`)
  return programAnswerOf(result)
}

/**
 * Returns one reply for each request; null if a watched key had changed, so that nothing was done.
 *
 * @throws {ReplyError} the program as a whole was refused.
 */
function repliesIn(answer: ProgramAnswer): Replies | null {
  if (answer.type === 'refused') throw new ReplyError(Buffer.from(answer.reason).toString('latin1'))
  return answer.type === 'changed' ? null : answer.replies
}

/** Makes a write of a command that the chain does not know. */
export const asOperation = (request: Request, asker: Asker): HeadOperation => ({
  command: new Program([{ ...request, args: request.args.keep() }], asker),
  show: (result, reply) => reply.relay(repliesIn(answerOf(result))?.[0]),
})

/**
 * Runs requests in one piece: at the head if one of them writes, otherwise at any replica.
 *
 * @returns one reply for each; null if a watched key has changed, so that nothing was done.
 * @throws {ReplyError} the program as a whole was refused.
 */
export async function runTogether(
  session: RedisSession,
  chain: ChainId,
  requests: readonly Request[],
  watched?: Watched,
): Promise<Replies | null> {
  const { door } = session
  const program = new Program(requests, session, watched)
  const writes = requests.some(({ command }) => isWrite(command))
  return repliesIn(answerOf(await (writes ? door.write(chain, program) : door.read(chain, program))))
}

/** Finds the chain of a transaction and runs it there. Returns and throws as `runTogether` does. */
export async function runTransaction(session: RedisSession, requests: readonly Request[], watched: Watched) {
  const keys = [...keysOfAll(requests), ...watched.keys()]
  if (keys.length === 0) return runWithoutKeys(requests, session)
  // A server that can carry out a write can also answer the reads.
  const write = requests.find(({ command }) => isWrite(command))
  const { chain } = session.door.routeFor(session, write?.command ?? { flags: [] }, keys)
  return runTogether(session, chain, requests, watched)
}

/** Sends what a write has published, now that it has committed. */
export function publishAfter(
  command: WriteCommand,
  result: WriteResult | Failure,
  { channels }: Pick<DoorServices, 'channels'>,
): void {
  if (command.type !== 'call' || result.type === 'failure') return
  for (const message of messagesIn(answerBytesOf(result))) channels.publish(message)
}

/** Returns the replies to so many requests that only read; null if they are too long together. */
export function repliesOfRead(result: ReadResult, count: number): Replies | null {
  const answer = programAnswerOf(result)
  if (answer.type === 'replies') return answer.replies
  if (count > 1 || answer.type === 'changed') return null
  return [Buffer.concat([Buffer.from('-'), answer.reason, Buffer.from('\r\n')])]
}

/** Runs requests that name no key, such as a script that only calculates. */
export function runWithoutKeys(requests: readonly Request[], session: RedisSession): Replies {
  const { door } = session
  const state = { newest: () => null, newestFrom: () => [], seq: NO_SEQ, wallMs: asMillis(door.wallMs()) }
  const { reply } = runProgram(new Program(requests, session), state, door.host)
  for (const message of messagesIn(reply)) door.channels.publish(message)
  return repliesIn(decodeAnswer(reply)) ?? []
}
