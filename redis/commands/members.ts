/** Commands that hashes, sets and sorted sets have in common. */
import type { CollectionType } from '../../protocol/collections.ts'
import { type Collection, collectionAt } from '../collection.ts'
import { keyAt, type Run } from '../command.ts'
import { matchesGlob, patternAt } from '../glob.ts'
import { integer, toInt64 } from '../numbers.ts'
import { ReplyError, syntaxError } from '../reply-error.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { Args } from '../request-reader.ts'

/** The form in which a type shows a member besides its name. */
export interface Look {
  readonly type: CollectionType
  /** The option that asks for the values of random members. The members of a set have only names. */
  readonly option?: string
  readonly show?: (value: Uint8Array, reply: ReplyWriter) => void
  /** Turns the value of a member into the string that a scan shows. */
  readonly bytes?: (value: Uint8Array) => Uint8Array
}

/** Reads a number that is 0 or greater. @throws {ReplyError} this is none. */
export function countAt(
  args: Args,
  index: number,
  refusal = 'ERR value is out of range, must be positive',
): number {
  const count = toInt64(args.text(index))
  if (count === null || count < 0n) throw new ReplyError(refusal)
  return Number(count)
}

/** Makes HLEN, LLEN, SCARD or ZCARD. */
export const size =
  (type: CollectionType): Run =>
  (space, args, reply) =>
    reply.integer(collectionAt(space, keyAt(args, 1), type)?.size ?? 0)

/** Makes HEXISTS or SISMEMBER. */
export const has =
  (type: CollectionType): Run =>
  (space, args, reply) =>
    reply.integer(collectionAt(space, keyAt(args, 1), type)?.get(args.text(2)) ? 1 : 0)

/** Makes HDEL, SREM or ZREM. `drop` deletes one member, and returns whether it was there. */
export const remove =
  (type: CollectionType, drop = (from: Collection, name: string) => from.delete(name)): Run =>
  (space, args, reply) => {
    const collection = collectionAt(space, keyAt(args, 1), type)
    const count = collection === null ? 0 : args.texts(2).filter((name) => drop(collection, name)).length
    if (count > 0) collection?.close()
    reply.integer(count)
  }

/** How many members may be drawn with repetition, where Redis has no bound. */
const REPEATED_MAX = 10_000

/**
 * Makes HRANDFIELD, SRANDMEMBER or ZRANDMEMBER: key [count [option]]. A negative count may show a member
 * several times.
 */
export const pick =
  ({ type, option, show }: Look): Run =>
  (space, args, reply) => {
    const draw = (count: number, repeats = false) =>
      collectionAt(space, keyAt(args, 1), type)?.draw(count, () => space.random(), repeats) ?? []
    if (args.count === 2) return reply.textOrNull(draw(1)[0]?.name)
    if (option === undefined && args.count > 3) syntaxError()
    const count = integer(args, 2)
    const withValues = args.count > 3
    if (args.count > 4 || (withValues && args.upper(3) !== option)) syntaxError()
    if (count < -REPEATED_MAX || (withValues && count >= 2 ** 62))
      throw new ReplyError('ERR value is out of range')
    const picked = draw(Math.abs(count), count < 0)
    // A member that is drawn again and again was read only once.
    if (count < 0)
      for (const { name, value } of picked) space.spendOnItem(name.length + (withValues ? value.length : 0))
    const isNested = withValues && reply.protocol === 3
    reply.array(withValues && !isNested ? 2 * picked.length : picked.length)
    for (const { name, value } of picked) {
      if (isNested) reply.array(2)
      reply.text(name)
      if (withValues) show?.(value, reply)
    }
  }

const COUNT = 10
/** A scan returns fewer members than it is asked for if they are as large as this together. */
const SCANNED_BYTES = 1024 * 1024

/** Makes HSCAN, SSCAN or ZSCAN: key cursor [MATCH pattern] [COUNT n]. A cursor is the next member's place. */
export const scan =
  ({ type, bytes }: Look): Run =>
  (space, args, reply) => {
    const cursor = args.text(2)
    if (!/^\d{1,20}$/.test(cursor)) throw new ReplyError('ERR invalid cursor')
    const collection = collectionAt(space, keyAt(args, 1), type)
    let [pattern, count]: [string | null, number] = [null, COUNT]
    // Redis reads the options only if the key exists.
    for (let i = 3; i < args.count && collection !== null; i += 2) {
      const option = args.upper(i)
      if (i + 1 >= args.count) syntaxError()
      if (option === 'MATCH') pattern = patternAt(args, i + 1)
      else if (option === 'COUNT') count = integer(args, i + 1)
      else syntaxError()
    }
    if (count < 1) syntaxError()
    const shown: (string | Uint8Array)[] = []
    let [next, seen, last, seenBytes] = [0, 0, 0, 0]
    for (const { name, value, position } of collection?.members(Number(cursor)) ?? []) {
      // Members of one place are shown together, because the cursor cannot tell them apart.
      if ((seen >= count || seenBytes >= SCANNED_BYTES) && position !== last) {
        next = position
        break
      }
      last = position
      seen++
      seenBytes += name.length + value.length
      space.spendOnEachByte((pattern?.length ?? 0) * name.length)
      if (pattern !== null && !matchesGlob(pattern, name)) continue
      shown.push(name)
      if (bytes !== undefined) shown.push(bytes(value))
    }
    reply.array(2)
    reply.text(String(next))
    reply.array(shown.length)
    for (const each of shown) typeof each === 'string' ? reply.text(each) : reply.bulk(each)
  }
