/**
 * Encodes programs: batches of Redis commands that a chain runs atomically. A program contains the requests
 * as a Redis client sent them, and its answer contains the replies as that client will receive them.
 */

import { type AccessGrant, ROLES } from './access.ts'
import { CodecError, FieldReader } from './codec/field-reader.ts'
import { FieldWriter } from './codec/field-writer.ts'
import type { ProgramCall, ReadResult, WriteResult } from './commands.ts'
import { asVersion, type Key, type Version } from './ids.ts'

/** The arguments of a request, the name of the command included, as parts of one array of bytes. */
export interface RedisCommandArguments {
  readonly buffer: Uint8Array
  /** Where each argument begins, and where it ends. */
  readonly starts: readonly number[]
  readonly ends: readonly number[]
  readonly count: number
  /**
   * The prefix that is put before each key in the arguments. It stands for the Redis database that the client
   * has chosen with SELECT.
   */
  readonly databasePrefix: string
}

/** The moment at which a key was found absent. */
export interface AbsentSince {
  /** The commit point of the read, as a version. */
  readonly version: number
  /** The last slot move of the chain that answered. */
  readonly lastMove: number
}

/**
 * The version that a key had when a Redis client sent WATCH for it, or the moment at which it was absent.
 * Null stands for an absent key at a replica that remembers no deletions.
 */
export type WatchedVersion = Version | AbsentSince | null
export type WatchedKeyVersions = ReadonlyMap<Key, WatchedVersion>

/**
 * Programs have a writer of their own, because the shared one is often in the middle of a message when a
 * program is encoded.
 */
const writer = new FieldWriter()

/** The flags of a program. One byte holds the version of the Redis protocol, and one bit for each boolean. */
export interface ProgramFlags {
  /** The version of the Redis protocol (RESP) in which the replies are encoded. */
  readonly protocol: 2 | 3
  /** Whether the answer names the keys that were read and changed. */
  readonly reportsKeys?: boolean
  /**
   * Whether the commands come from a Redis listener in proxy mode, which accepts keys of all chains. If so, a
   * script may use any key of the chain that runs it. Otherwise a script may use only keys that have the same
   * hash slot as a key that it declares.
   */
  readonly isFromProxy?: boolean
  /**
   * Whether the requests are independent reads. If so, the replica may answer only the first few of them. It
   * stops early if they have taken much work, or if their replies are large.
   */
  readonly mayEndEarly?: boolean
}

const PROTOCOL_MASK = 0b11
const REPORTS_KEYS = 0b100
const FROM_PROXY = 0b1000
const MAY_END_EARLY = 0b10000

/**
 * Encodes requests as the call of a program.
 *
 * @param options.keys - all keys that the requests declare. They must belong to one chain.
 * @param options.watched - no command is run if one of these keys has changed since its WATCH.
 * @param options.grants - the user's access grants, if a Redis listener makes the call. Without them, the
 * program cannot publish messages.
 */
export function encodeProgram(
  requests: readonly RedisCommandArguments[],
  options: ProgramFlags & {
    readonly keys: readonly Key[]
    readonly watched: WatchedKeyVersions
    readonly grants?: readonly AccessGrant[] | undefined
  },
): ProgramCall {
  const { keys, protocol, watched, reportsKeys, isFromProxy, mayEndEarly, grants } = options
  const bits =
    (reportsKeys ? REPORTS_KEYS : 0) | (isFromProxy ? FROM_PROXY : 0) | (mayEndEarly ? MAY_END_EARLY : 0)
  writer.begin()
  writer.byte(protocol | bits)
  writer.list([...watched], (_, [key, version]) => {
    writer.key(key)
    writeWatchedVersion(writer, version)
  })
  writer.list(requests, writeArguments)
  if (grants !== undefined)
    writer.list(grants, (_, { role, prefix }) => {
      writer.byte(ROLES.indexOf(role))
      writer.key(prefix)
    })
  return { type: 'call', keys, payload: writer.end() }
}

/** Version 0 stands for an absent key. A flag then says whether an `AbsentSince` follows. */
function writeWatchedVersion(to: FieldWriter, watched: WatchedVersion): void {
  if (typeof watched === 'number') return to.count(watched)
  to.count(0)
  to.flag(watched !== null)
  if (watched === null) return
  to.count(watched.version)
  to.count(watched.lastMove)
}

function writeArguments(
  to: FieldWriter,
  { databasePrefix, buffer, starts, ends, count }: RedisCommandArguments,
): void {
  const first = starts[0] ?? 0
  to.name(databasePrefix)
  to.count(count)
  for (let i = 0; i < count; i++) {
    const start = starts[i] ?? 0
    to.count(start - first)
    to.count((ends[i] ?? 0) - start)
  }
  to.bytes(buffer.subarray(first, ends[count - 1] ?? first))
}

/** Decodes the first byte of a program, which holds its flags. */
export function readProgramFlags(reader: FieldReader): ProgramFlags {
  const byte = reader.byte()
  return {
    protocol: (byte & PROTOCOL_MASK) === 3 ? 3 : 2,
    reportsKeys: (byte & REPORTS_KEYS) !== 0,
    isFromProxy: (byte & FROM_PROXY) !== 0,
    mayEndEarly: (byte & MAY_END_EARLY) !== 0,
  }
}

/** Decodes the watched keys of a program, which follow its flags. */
export const readWatchedKeyVersions = (reader: FieldReader): WatchedKeyVersions =>
  new Map(reader.list((from) => [from.key(), readWatchedVersion(from)] as const))

function readWatchedVersion(reader: FieldReader): WatchedVersion {
  const version = reader.count()
  if (version > 0) return asVersion(version)
  return reader.flag() ? { version: reader.count(), lastMove: reader.count() } : null
}

/**
 * Decodes the user's access grants, which are at the end of an encoded program.
 * @returns null if there are none.
 */
export function readProgramAccessGrants(reader: FieldReader): readonly AccessGrant[] | null {
  if (reader.done) return null
  return reader.list((from) => {
    const role = ROLES[from.byte()]
    if (role === undefined) throw new CodecError('an access grant has an unknown role')
    return { role, prefix: from.key() }
  })
}

/**
 * The first byte of a program's answer. `messages` and `keys` begin optional prefixes, in this order. The
 * answer itself follows them, and starts with its own kind.
 */
const KIND = {
  watchedKeyChanged: 0,
  /** The end offset of each reply follows, and then all replies. */
  replies: 1,
  /** The rest is the reason for the refusal. */
  refused: 2,
  /** The rest is the reply to the only request, so it needs no offsets. */
  singleReply: 3,
  /** The messages that the program has published. */
  messages: 4,
  /** The keys that the program has read and changed. */
  keys: 5,
  /** Refusals that name a `ProgramLimit`. A reader takes any kind that it does not know for `refused`. */
  refusedForSize: 6,
  refusedForLua: 7,
} as const

/** A limit that a program can exceed: on the work or the replies of its commands, or on what its scripts calculate. */
export type ProgramLimit = 'size' | 'lua'
const KIND_BY_LIMIT = { size: KIND.refusedForSize, lua: KIND.refusedForLua }
const LIMIT_BY_KIND: Readonly<Record<number, ProgramLimit>> = {
  [KIND.refusedForSize]: 'size',
  [KIND.refusedForLua]: 'lua',
}

export type ProgramAnswer =
  /** A key that the client named in WATCH has changed since, so no command was run. */
  | { readonly type: 'changed' }
  /** The program as a whole was refused, for this reason. Nothing was done. */
  | { readonly type: 'refused'; readonly reason: Uint8Array; readonly limit: ProgramLimit | undefined }
  /** One reply for each request. */
  | { readonly type: 'replies'; readonly replies: readonly Uint8Array[] }

interface JoinedReplies {
  readonly type: 'replies'
  readonly joined: Uint8Array
  /** Reply `i` begins at `bounds[i]` in `joined`, and ends at `bounds[i + 1]`. */
  readonly bounds: readonly number[]
}

/** The effects of a program that concern clients other than its sender, such as published messages. */
export interface ProgramSideEffects {
  /** Messages for subscribers. */
  readonly messages: readonly Uint8Array[]
  /**
   * The keys that the program has read, and the keys that it has changed. Both are empty unless `reportsKeys`
   * was set.
   */
  readonly read: readonly Key[]
  readonly changed: readonly Key[]
}

export const WATCHED_KEY_CHANGED_ANSWER = Uint8Array.of(KIND.watchedKeyChanged)

export const encodeProgramRefusal = (reason: Uint8Array, limit?: ProgramLimit): Uint8Array =>
  withKind(limit === undefined ? KIND.refused : KIND_BY_LIMIT[limit], reason)

function withKind(kind: number, bytes: Uint8Array): Uint8Array {
  const answer = new Uint8Array(bytes.length + 1)
  answer[0] = kind
  answer.set(bytes, 1)
  return answer
}

/** @param ends - where the reply to each request ends in `replies`. */
export function encodeProgramReplies(replies: Uint8Array, ends: readonly number[]): Uint8Array {
  if (ends.length === 1) return withKind(KIND.singleReply, replies)
  writer.begin()
  writer.byte(KIND.replies)
  writer.list(ends, (_, end) => writer.count(end))
  writer.bytes(replies)
  return writer.end()
}

/**
 * Adds published messages to an answer. The calling Redis listener delivers them once the program has
 * committed.
 */
export function withPublishedMessages(answer: Uint8Array, messages: readonly Uint8Array[]): Uint8Array {
  if (messages.length === 0) return answer
  writer.begin()
  writer.byte(KIND.messages)
  writer.list(messages, (_, message) => writer.bytes(message))
  writer.bytes(answer)
  return writer.end()
}

/** Adds to an answer which keys the program has read and changed. */
export function withAccessedKeys(
  answer: Uint8Array,
  read: readonly Key[],
  changed: readonly Key[],
): Uint8Array {
  writer.begin()
  writer.byte(KIND.keys)
  for (const keys of [read, changed]) writer.list(keys, (_, key) => writer.key(key))
  writer.bytes(answer)
  return writer.end()
}

const NONE = [] as const

/** Splits a program's answer into its optional prefixes and the rest, which holds the replies. */
function splitAnswer(answer: Uint8Array): ProgramSideEffects & { readonly rest: Uint8Array } {
  const kind = answer[0]
  if (kind !== KIND.messages && kind !== KIND.keys)
    return { messages: NONE, read: NONE, changed: NONE, rest: answer }
  const reader = new FieldReader(answer.subarray(1))
  if (kind === KIND.keys) {
    const read = reader.list((from) => from.key())
    const changed = reader.list((from) => from.key())
    return { messages: NONE, read, changed, rest: reader.bytes() }
  }
  const messages = reader.list((from) => from.bytes())
  const { read, changed, rest } = splitAnswer(reader.bytes())
  return { messages, read, changed, rest }
}

export const decodeProgramSideEffects = (answer: Uint8Array): ProgramSideEffects => splitAnswer(answer)

/** Decodes a program's answer from the result of the successful read or write that ran it. */
export const programAnswerFromResult = (result: WriteResult | ReadResult): ProgramAnswer =>
  decodeProgramAnswer(programAnswerBytesFromResult(result))

const NO_BYTES = new Uint8Array()

/** Returns a program's encoded answer from the result of the read or write that ran it. */
export function programAnswerBytesFromResult(result: WriteResult | ReadResult): Uint8Array {
  if (result.type === 'read-back') return result.reads[0]?.value ?? NO_BYTES
  if (result.type === 'values') return result.values[0]?.value ?? NO_BYTES
  return NO_BYTES
}

export function decodeProgramAnswer(encoded: Uint8Array): ProgramAnswer {
  const answer = decodeAnswerWithJoinedReplies(encoded)
  if (answer.type !== 'replies') return answer
  const { joined, bounds } = answer
  return { type: 'replies', replies: bounds.slice(1).map((end, i) => joined.subarray(bounds[i], end)) }
}

/**
 * Decodes an answer, but leaves its replies in one array. Creating a subarray for each reply would cost more
 * than copying the reply's bytes.
 */
export function decodeAnswerWithJoinedReplies(
  encoded: Uint8Array,
): Exclude<ProgramAnswer, { type: 'replies' }> | JoinedReplies {
  const answer = splitAnswer(encoded).rest
  if (answer[0] === KIND.watchedKeyChanged) return { type: 'changed' }
  if (answer[0] === KIND.singleReply) return { type: 'replies', joined: answer, bounds: [1, answer.length] }
  if (answer[0] !== KIND.replies)
    return { type: 'refused', reason: answer.subarray(1), limit: LIMIT_BY_KIND[answer[0] ?? KIND.refused] }
  const reader = new FieldReader(answer)
  reader.skip(1)
  const ends = reader.list((from) => from.count())
  // The joined replies are the last field, so their length shows where the first one begins.
  const first = answer.length - reader.count()
  const bounds = [first]
  for (const end of ends) bounds.push(first + end)
  if (first !== reader.at || bounds.some((bound, i) => bound > (bounds[i + 1] ?? answer.length)))
    throw new CodecError('the replies of a program do not fit its answer')
  return { type: 'replies', joined: answer, bounds }
}
