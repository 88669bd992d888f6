/** Commands that hashes, sets and sorted sets have in common. */
import type { Key } from '../../../protocol/ids.ts'
import {
  type DrawMode,
  type HashOrSetCollection,
  type HashOrSetType,
  openHashOrSet,
} from '../collections/hash-or-set.ts'
import type { ScannedMember } from '../collections/sorted/sorted-set.ts'
import { type KeyspaceCommandHandler, readKeyArgument } from '../command.ts'
import { matchesGlob, readGlobPatternArgument } from '../keys/glob.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { parseInt64OrNull, parseIntegerArgument } from '../resp/numbers.ts'
import { ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'

/** The methods of a collection that scans and random draws use. */
interface ScannableCollection extends Pick<HashOrSetCollection, 'draw'> {
  /** Yields the members from `position` on. `wanted` is how many of them the caller expects to take. */
  members(position: number, wanted: number): Iterable<ScannedMember>
}

/**
 * Tells the shared handlers how to open one type of collection, and how to put a member's value into a reply.
 * That value is a field's value in a hash, and a score in a sorted set.
 */
export interface CollectionTypeAdapter {
  /**
   * Opens the collection at a key, or returns null if the key is absent.
   * @throws {ReplyError} the key holds another type.
   */
  readonly open: (keyspace: ProgramKeyspace, key: Key) => ScannableCollection | null
  /**
   * The option with which HRANDFIELD or ZRANDMEMBER also returns values, such as WITHVALUES. Absent for sets,
   * whose members have no values.
   */
  readonly withValuesOption?: string
  /** Writes the value of a random member into the reply. Absent for sets. */
  readonly writeValue?: (value: Uint8Array, reply: ReplyWriter) => void
  /** Converts the value of a member to the string that a scan returns. Absent for sets. */
  readonly formatForScan?: (value: Uint8Array) => Uint8Array
}

/**
 * Parses a non-negative integer argument. The default message is that of Redis, which says "positive"
 * although it accepts 0.
 * @throws {ReplyError} the argument is not such an integer.
 */
export function parseCountArgument(
  args: RespRequestArguments,
  index: number,
  errorMessage = 'ERR value is out of range, must be positive',
): number {
  const count = parseInt64OrNull(args.text(index))
  if (count === null || count < 0n) throw new ReplyError(errorMessage)
  return Number(count)
}

/** Implements HLEN or SCARD. */
export const memberCountHandler =
  (type: HashOrSetType): KeyspaceCommandHandler =>
  (keyspace, args, reply) =>
    reply.integer(openHashOrSet(keyspace, readKeyArgument(args, 1), type)?.size ?? 0)

/** Implements HEXISTS or SISMEMBER. */
export const memberExistsHandler =
  (type: HashOrSetType): KeyspaceCommandHandler =>
  (keyspace, args, reply) =>
    reply.integer(openHashOrSet(keyspace, readKeyArgument(args, 1), type)?.has(args.text(2)) ? 1 : 0)

/** Implements HDEL or SREM. */
export const removeMembersHandler =
  (type: HashOrSetType): KeyspaceCommandHandler =>
  (keyspace, args, reply) => {
    const collection = openHashOrSet(keyspace, readKeyArgument(args, 1), type)
    if (collection === null) return reply.integer(0)
    const removedCount = args.texts(2).filter((name) => collection.delete(name)).length
    if (removedCount > 0) collection.close()
    reply.integer(removedCount)
  }

/** The most random members that one command may draw with repeats. Redis has no such limit. */
const DRAWS_WITH_REPEATS_MAX = 10_000
/**
 * The lowest count that is refused if values are wanted. Redis refuses it, because the reply has two elements
 * per member, and their number would overflow a signed 64-bit integer.
 */
const COUNT_WITH_VALUES_LIMIT = 2 ** 62

/**
 * Implements HRANDFIELD, SRANDMEMBER or ZRANDMEMBER: key [count [option]]. With a negative count, a member
 * may be returned several times.
 */
export const randomMembersHandler =
  ({ open, withValuesOption, writeValue }: CollectionTypeAdapter): KeyspaceCommandHandler =>
  (keyspace, args, reply) => {
    const draw = (count: number, mode: DrawMode) =>
      open(keyspace, readKeyArgument(args, 1))?.draw(count, () => keyspace.random(), mode) ?? []
    if (args.count === 2) return reply.textOrNull(draw(1, 'distinct')[0]?.name)
    if (withValuesOption === undefined && args.count > 3) throwSyntaxError()
    const count = parseIntegerArgument(args, 2)
    const withValues = args.count > 3
    if (args.count > 4 || (withValues && args.upper(3) !== withValuesOption)) throwSyntaxError()
    if (count < -DRAWS_WITH_REPEATS_MAX || (withValues && count >= COUNT_WITH_VALUES_LIMIT))
      throw new ReplyError('ERR value is out of range')
    const drawn = draw(Math.abs(count), count < 0 ? 'with-repeats' : 'distinct')
    // With a negative count, a member can be returned many times although it was read only once. Count the
    // work for each copy, so that the work limit also bounds this reply.
    if (count < 0)
      for (const { name, value } of drawn) keyspace.spendOnItem(name.length + (withValues ? value.length : 0))
    // RESP3 has one array for each member and its value. RESP2 has one flat array.
    const isNested = withValues && reply.protocol === 3
    reply.array(withValues && !isNested ? 2 * drawn.length : drawn.length)
    for (const { name, value } of drawn) {
      if (isNested) reply.array(2)
      reply.text(name)
      if (withValues) writeValue?.(value, reply)
    }
  }

interface ScanOptions {
  readonly pattern: string | null
  readonly count: number
}

const DEFAULT_SCAN_OPTIONS: ScanOptions = { pattern: null, count: 10 }
/** A scan returns fewer members than requested once their total size reaches this limit. */
const SCANNED_BYTES_MAX = 1024 * 1024
/** The number of possible *positions*. Scans visit members by position, a 32-bit hash of their names. */
const POSITION_COUNT = 2 ** 32

function parseScanOptions(args: RespRequestArguments): ScanOptions {
  let { pattern, count } = DEFAULT_SCAN_OPTIONS
  for (let i = 3; i < args.count; i += 2) {
    const option = args.upper(i)
    if (i + 1 >= args.count) throwSyntaxError()
    if (option === 'MATCH') pattern = readGlobPatternArgument(args, i + 1)
    else if (option === 'COUNT') count = parseIntegerArgument(args, i + 1)
    else throwSyntaxError()
  }
  if (count < 1) throwSyntaxError()
  return { pattern, count }
}

/**
 * Implements HSCAN, SSCAN or ZSCAN: key cursor [MATCH pattern] [COUNT n]. The cursor is the position of the
 * next member, or 0 at the start and at the end of the scan.
 */
export const scanMembersHandler =
  ({ open, formatForScan }: CollectionTypeAdapter): KeyspaceCommandHandler =>
  (keyspace, args, reply) => {
    const cursor = args.text(2)
    if (!/^\d{1,20}$/.test(cursor)) throw new ReplyError('ERR invalid cursor')
    const collection = open(keyspace, readKeyArgument(args, 1))
    // Redis reads the options only if the key exists.
    const { pattern, count } = collection === null ? DEFAULT_SCAN_OPTIONS : parseScanOptions(args)

    const elements: (string | Uint8Array)[] = []
    let nextCursor = 0
    let seenCount = 0
    let lastPosition = 0
    let seenBytes = 0
    // One more member is read than the page holds, because its position is the next cursor.
    const members = collection?.members(Number(cursor) % POSITION_COUNT, count + 1) ?? []
    for (const { name, value, position, isStale } of members) {
      // End the page only where the position changes. A cursor cannot point between two members with the
      // same position.
      if ((seenCount >= count || seenBytes >= SCANNED_BYTES_MAX) && position !== lastPosition) {
        nextCursor = position
        break
      }
      lastPosition = position
      seenCount++
      seenBytes += name.length + value.length
      keyspace.spendOnEachByte((pattern?.length ?? 0) * name.length)
      if (isStale || (pattern !== null && !matchesGlob(pattern, name))) continue
      elements.push(name)
      if (formatForScan !== undefined) elements.push(formatForScan(value))
    }

    reply.array(2)
    reply.text(String(nextCursor))
    reply.array(elements.length)
    for (const element of elements) {
      if (typeof element === 'string') reply.text(element)
      else reply.bulk(element)
    }
  }
