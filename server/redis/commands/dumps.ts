/** DUMP and RESTORE, by which tools move keys from one Redis to another. */

import { CHAIN_LIMITS } from '../../../chain/extensions/limits.ts'
import { decodeCollectionRoot } from '../../../protocol/collections.ts'
import type { Key } from '../../../protocol/ids.ts'
import { MULTI_GET_BYTES_MAX, VALUE_BYTES_MAX } from '../../../protocol/limits.ts'
import type { ScoredMember } from '../../../protocol/sorted-set-layout.ts'
import { type HashOrSetCollection, openOrCreateHashOrSet } from '../collections/hash-or-set.ts'
import { RedisList, replaceKeyWithList } from '../collections/list.ts'
import { EMPTY_MEMBER_VALUE } from '../collections/parts.ts'
import { parseStoredScore, replaceKeyWithSortedSet, SortedSet } from '../collections/sorted/sorted-set.ts'
import {
  KEY_SPEC_FIRST_ARGUMENT,
  type KeyspaceCommandHandler,
  type RedisCommand,
  readKeyArgument,
} from '../command.ts'
import { eventOrDel } from '../programs/command-events.ts'
import { EXPIRY_NEVER, type ProgramKeyspace } from '../programs/program-keyspace.ts'
import { DumpPayloadWriter, parseDumpPayload } from '../rdb/dump.ts'
import { RdbError } from '../rdb/rdb-error.ts'
import { memberExpiryErrorText, type RdbMember, type RdbValue } from '../rdb/value-reader.ts'
import { decodeLatin1, encodeLatin1 } from '../resp/latin1.ts'
import { parseInt64Argument } from '../resp/numbers.ts'
import { ReplyError, ReplyTooLongError, throwSyntaxError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { parseExpiryArgument } from './set-options.ts'

/**
 * The maximum number of collection members that RESTORE accepts. All of them are written in one log entry,
 * which has a limited number of writes. One of these writes is for the collection's root.
 */
const MEMBERS_MAX = CHAIN_LIMITS.writesPerEntryMax - 1
const ERR_TOO_MANY_MEMBERS = `ERR more than ${MEMBERS_MAX} members cannot be restored at once`
/**
 * The maximum size of a DUMP payload and its decompressed strings together. The largest allowed value fits
 * even if it is counted in both forms. The extra kilobyte is for the payload's header and trailer.
 */
const PAYLOAD_BYTES_MAX = 2 * VALUE_BYTES_MAX + 1024

/**
 * The units of work that DUMP counts for serialising one collection member. Reading the member is counted
 * separately.
 */
const COST_OF_DUMPED_MEMBER = 2
/** The units of work for an item of a list, which is copied without a conversion. */
const COST_OF_DUMPED_ITEM = 0.5

const dump: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const key = readKeyArgument(args, 1)
  const found = keyspace.item(key)
  if (found === null) return reply.null()
  const root = decodeCollectionRoot(found.value)
  const writer = new DumpPayloadWriter(root?.type ?? 'string')
  keyspace.spend(
    (root?.counts[0] ?? 0) * (root?.type === 'list' ? COST_OF_DUMPED_ITEM : COST_OF_DUMPED_MEMBER),
  )
  if (root === null) writer.string(found.value)
  else if (root.type === 'list') writeList(new RedisList(keyspace, key, root), writer)
  else if (root.type === 'zset') writeSortedSet(new SortedSet(keyspace, key, root), writer)
  else writeHashOrSet(openOrCreateHashOrSet(keyspace, key, root.type), writer)
  keyspace.spendOnEachByte(writer.length) // the checksum
  reply.bulk(writer.end())
}

/** @throws {ReplyError} the payload is too long for one reply. */
function writeList(list: RedisList, writer: DumpPayloadWriter): void {
  writer.count(list.size)
  for (const item of list.between(0, list.size)) {
    writer.string(item)
    checkFitsInReply(writer)
  }
}

/** @throws {ReplyError} the payload is too long for one reply. */
function writeHashOrSet(collection: HashOrSetCollection, writer: DumpPayloadWriter): void {
  const { type, size } = collection
  writer.count(size)
  for (const { name, value } of collection.members()) {
    writer.string(encodeLatin1(name))
    checkFitsInReply(writer)
    if (type !== 'hash') continue
    writer.string(value)
    checkFitsInReply(writer)
  }
}

/** @throws {ReplyError} the payload is too long for one reply. */
function writeSortedSet(zset: SortedSet, writer: DumpPayloadWriter): void {
  writer.count(zset.size)
  for (const { name, score } of zset.inOrder()) {
    writer.string(encodeLatin1(name))
    writer.score(score)
    checkFitsInReply(writer)
  }
}

function checkFitsInReply(writer: DumpPayloadWriter): void {
  if (writer.length > MULTI_GET_BYTES_MAX) throw new ReplyTooLongError(MULTI_GET_BYTES_MAX)
}

interface RestoreOptions {
  readonly mayReplace: boolean
  /** True if the time to live is an absolute Unix time. */
  readonly isAbsolute: boolean
}

/** Reads REPLACE, ABSTTL, IDLETIME seconds and FREQ frequency. The last two have no effect. */
function parseRestoreOptions(args: RespRequestArguments): RestoreOptions {
  const given = new Set<string>()
  for (let i = 4; i < args.count; i++) {
    const option = args.upper(i)
    const hasValue = i + 1 < args.count
    if (option === 'IDLETIME' && hasValue && !given.has('FREQ')) {
      i++
      if (parseInt64Argument(args, i) < 0n) throw new ReplyError('ERR Invalid IDLETIME value, must be >= 0')
    } else if (option === 'FREQ' && hasValue && !given.has('IDLETIME')) {
      i++
      const frequency = parseInt64Argument(args, i)
      if (frequency < 0n || frequency > 255n)
        throw new ReplyError('ERR Invalid FREQ value, must be >= 0 and <= 255')
    } else if (option !== 'REPLACE' && option !== 'ABSTTL') throwSyntaxError()
    given.add(option)
  }
  return { mayReplace: given.has('REPLACE'), isAbsolute: given.has('ABSTTL') }
}

/** Runs RESTORE key ttl payload [options]. */
const restore: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const { mayReplace, isAbsolute } = parseRestoreOptions(args)
  const key = readKeyArgument(args, 1)
  if (!mayReplace && keyspace.has(key)) throw new ReplyError('BUSYKEY Target key name already exists.')
  if (parseInt64Argument(args, 2) < 0n) throw new ReplyError('ERR Invalid TTL value, must be >= 0')
  let bytes = 0
  const charge = (more: number) => {
    bytes += more
    if (bytes > PAYLOAD_BYTES_MAX)
      throw new ReplyError('ERR this payload is too large to be restored at once')
    keyspace.spendOnEachByte(more)
  }
  try {
    putValue(keyspace, key, parseDumpPayload(Buffer.from(args.bytes(3)), charge))
  } catch (error) {
    throw error instanceof RdbError ? new ReplyError('ERR Bad data format') : error
  }
  if (parseInt64Argument(args, 2) !== 0n) {
    const format = { unitMs: 1, relative: !isAbsolute }
    keyspace.expire(key, parseExpiryArgument(args, 2, format, { wallMs: keyspace.wallMs, name: 'restore' }))
  }
  reply.ok()
}

/**
 * @param value - null if the payload's version or checksum is wrong.
 * @throws {RdbError} the members are corrupt.
 */
function putValue(keyspace: ProgramKeyspace, key: Key, value: RdbValue | null): void {
  if (value === null) throw new ReplyError('ERR DUMP payload version or checksum are wrong')
  if (value.type === 'unsupported') throw new ReplyError(`ERR ${value.reason}`)
  // Copy the data. It may point into the payload, which would then stay in memory.
  if (value.type === 'string') return keyspace.put(key, new Uint8Array(value.value), EXPIRY_NEVER)
  if (value.type === 'list') return replaceKeyWithList(keyspace, key, readListItems(value.members))
  if (value.type === 'zset') return putSortedSet(keyspace, key, value.members)
  keyspace.delete(key)
  const collection = openOrCreateHashOrSet(keyspace, key, value.type)
  for (const [name, bytes, expiresAt] of value.members) {
    if (expiresAt !== undefined) throw new ReplyError(`ERR ${memberExpiryErrorText(value.type)}`)
    if (collection.size === MEMBERS_MAX) throw new ReplyError(ERR_TOO_MANY_MEMBERS)
    const isNew = collection.set(
      decodeLatin1(name),
      value.type === 'set' ? EMPTY_MEMBER_VALUE : new Uint8Array(bytes),
    )
    if (!isNew) throw new RdbError('a member is there twice')
  }
  if (collection.size === 0) throw new RdbError('a collection is empty')
  collection.close()
}

/** @throws {RdbError} the items are corrupt. */
function readListItems(members: Iterable<RdbMember>): Uint8Array[] {
  const items: Uint8Array[] = []
  for (const [, item] of members) {
    items.push(new Uint8Array(item))
    if (items.length > MEMBERS_MAX) throw new ReplyError(ERR_TOO_MANY_MEMBERS)
  }
  if (items.length === 0) throw new RdbError('a collection is empty')
  return items
}

/** @throws {RdbError} the members are corrupt. */
function putSortedSet(keyspace: ProgramKeyspace, key: Key, members: Iterable<RdbMember>): void {
  const scored = new Map<string, ScoredMember>()
  for (const [bytes, score] of members) {
    if (scored.size === MEMBERS_MAX) throw new ReplyError(ERR_TOO_MANY_MEMBERS)
    const name = decodeLatin1(bytes)
    if (scored.has(name)) throw new RdbError('a member is there twice')
    scored.set(name, { name, score: parseStoredScore(score) })
    keyspace.spend(1)
  }
  if (scored.size === 0) throw new RdbError('a collection is empty')
  replaceKeyWithSortedSet(keyspace, key, [...scored.values()])
}

const RESTORE = {
  arity: -4,
  flags: ['write', 'denyoom'],
  group: 'generic',
  keys: KEY_SPEC_FIRST_ARGUMENT,
  summary: 'Makes a key from what DUMP has returned.',
  events: eventOrDel('restore'),
  run: restore,
} as const

export const DUMP_COMMANDS: readonly RedisCommand[] = [
  {
    name: 'dump',
    arity: 2,
    flags: ['readonly'],
    group: 'generic',
    keys: KEY_SPEC_FIRST_ARGUMENT,
    summary: 'Reads a value in the format of Redis, for RESTORE.',
    run: dump,
  },
  { ...RESTORE, name: 'restore' },
  // Redis's MIGRATE sends this command if the source is a cluster.
  { ...RESTORE, name: 'restore-asking' },
]
