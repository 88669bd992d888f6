/** Commands on the bits of a value. The first bit is the highest of the first byte, as in Redis. */

import { VALUE_BYTES_MAX } from '../../../protocol/limits.ts'
import {
  KEY_SPEC_FIRST_ARGUMENT,
  type KeyspaceCommandHandler,
  type RedisCommand,
  readKeyArgument,
} from '../command.ts'
import { changeEvent, eventOrDel } from '../programs/command-events.ts'
import { EXPIRY_NEVER, EXPIRY_UNCHANGED } from '../programs/program-keyspace.ts'
import { parseInt64Argument, parseInt64OrNull, parseIntegerArgument } from '../resp/numbers.ts'
import { ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'

const EMPTY = new Uint8Array(0)
/** Greatest offset of a bit that Redis allows. */
const OFFSET_MAX = 2 ** 32 - 1

export const bitAt = (value: Uint8Array, at: number): number => ((value[at >> 3] ?? 0) >> (7 - (at & 7))) & 1

function parseBitOffset(args: RespRequestArguments, offsetMax: number): number {
  const offset = parseInt64OrNull(args.text(2))
  if (offset !== null && offset >= 0n && offset <= offsetMax) return Number(offset)
  throw new ReplyError('ERR bit offset is not an integer or out of range')
}

const setBit: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const offset = parseBitOffset(args, VALUE_BYTES_MAX * 8 - 1)
  const wanted = args.text(3)
  if (wanted !== '0' && wanted !== '1') throw new ReplyError('ERR bit is not an integer or out of range')
  const key = readKeyArgument(args, 1)
  const before = keyspace.get(key)?.value ?? EMPTY
  const at = Math.floor(offset / 8)
  const mask = 1 << (7 - (offset % 8))
  const value = new Uint8Array(Math.max(before.length, at + 1))
  value.set(before)
  const byte = value[at] ?? 0
  value[at] = wanted === '1' ? byte | mask : byte & ~mask
  if (value[at] !== before[at]) keyspace.put(key, value, EXPIRY_UNCHANGED)
  reply.integer((byte & mask) === 0 ? 0 : 1)
}

/** A range of bit positions that includes both ends. It is empty if `first` is greater than `last`. */
interface Range {
  readonly first: number
  readonly last: number
}

/** The index of the argument at which the range of each command begins. */
const RANGE_INDEX = { bitcount: 2, bitpos: 3 } as const

/** Parses a range within a value of `bytes` bytes: its start, its end, and its unit (BYTE or BIT). */
function parseRange(args: RespRequestArguments, command: keyof typeof RANGE_INDEX, bytes: number): Range {
  const index = RANGE_INDEX[command]
  if (args.count <= index) return { first: 0, last: bytes * 8 - 1 }
  const start = parseIntegerArgument(args, index)
  const unit = args.count > index + 2 ? args.upper(index + 2) : 'BYTE'
  if (unit !== 'BYTE' && unit !== 'BIT') throwSyntaxError()
  const bitsPerUnit = unit === 'BIT' ? 1 : 8
  const size = (bytes * 8) / bitsPerUnit
  const end = args.count > index + 1 ? parseIntegerArgument(args, index + 1) : size - 1
  const position = (at: number) => Math.max(0, at < 0 ? size + at : at)
  // BITCOUNT treats the range as empty if both ends are negative and start is after end. It checks this
  // before they are clamped to the length of the value; BITPOS does not.
  const isReversed = () => parseInt64Argument(args, index) > parseInt64Argument(args, index + 1)
  if (command === 'bitcount' && start < 0 && end < 0 && isReversed()) return { first: 1, last: 0 }
  return {
    first: position(start) * bitsPerUnit,
    last: (Math.min(position(end), size - 1) + 1) * bitsPerUnit - 1,
  }
}

/** Number of set bits for each value of a byte. */
const SET_BITS_BY_BYTE = Uint8Array.from(
  { length: 256 },
  (_, byte) => byte.toString(2).replaceAll('0', '').length,
)

/** The work on a long value is counted in steps of this many bytes. */
const METERED_BYTES = 64 * 1024

/** Runs BITCOUNT key [start end [BYTE|BIT]]. */
const bitCount: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const value = keyspace.get(readKeyArgument(args, 1))?.value ?? null
  if (value === null) return reply.integer(0)
  if (args.count === 3 || args.count > 5) throwSyntaxError()
  const { first, last } = parseRange(args, 'bitcount', value.length)
  let count = 0
  for (let at = first; at <= last;) {
    if (at === first || at % (8 * METERED_BYTES) === 0)
      keyspace.spendOnEachByte(Math.min(METERED_BYTES, (last - at) / 8))
    if (at % 8 === 0 && at + 7 <= last) {
      count += SET_BITS_BY_BYTE[value[at >> 3] ?? 0] ?? 0
      at += 8
    } else count += bitAt(value, at++)
  }
  reply.integer(count)
}

/** Runs BITPOS key bit [start [end [BYTE|BIT]]]. */
const bitPosition: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const wanted = parseIntegerArgument(args, 2)
  if (wanted !== 0 && wanted !== 1) throw new ReplyError('ERR The bit argument must be 1 or 0.')
  const value = keyspace.get(readKeyArgument(args, 1))?.value ?? null
  if (value === null) return reply.integer(wanted === 1 ? -1 : 0)
  if (args.count > 6) throwSyntaxError()
  const { first, last } = parseRange(args, 'bitpos', value.length)
  const byteWithoutMatch = wanted === 1 ? 0 : 0xff
  for (let at = first; at <= last;) {
    if (at > first && at % (8 * METERED_BYTES) === 0) keyspace.spendOnEachByte(METERED_BYTES)
    if (at % 8 === 0 && value[at >> 3] === byteWithoutMatch) at += 8
    else if (bitAt(value, at) === wanted) return reply.integer(at)
    else at++
  }
  // No matching bit was found. If the client searches for a 0 and gave no end, Redis pretends that zeros
  // follow the value, and returns the first position after it.
  reply.integer(wanted === 0 && args.count < 5 && first <= last ? value.length * 8 : -1)
}

/** Each function combines a byte of the result so far with the byte of the next source. */
const OPERATIONS: Readonly<Record<string, (a: number, b: number) => number>> = {
  AND: (a, b) => a & b,
  OR: (a, b) => a | b,
  XOR: (a, b) => a ^ b,
  NOT: (_, b) => ~b,
}

/** Runs BITOP operation destination source [source ...]. */
const bitOperation: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const name = args.upper(1)
  const operation = OPERATIONS[name]
  if (operation === undefined) throwSyntaxError()
  if (name === 'NOT' && args.count !== 4)
    throw new ReplyError('ERR BITOP NOT must be called with a single source key.')
  const sources: Uint8Array[] = []
  for (let i = 3; i < args.count; i++) sources.push(keyspace.get(readKeyArgument(args, i))?.value ?? EMPTY)
  const length = sources.reduce((most, source) => Math.max(most, source.length), 0)
  keyspace.spendBytes(length)
  const result = new Uint8Array(length)
  result.set(sources[0] ?? EMPTY)
  for (const source of name === 'NOT' ? sources : sources.slice(1))
    for (let at = 0; at < length; at++) {
      if (at % METERED_BYTES === 0) keyspace.spendOnEachByte(Math.min(METERED_BYTES, length - at))
      result[at] = operation(result[at] as number, source[at] ?? 0)
    }
  if (length === 0) keyspace.delete(readKeyArgument(args, 2))
  else keyspace.put(readKeyArgument(args, 2), result, EXPIRY_NEVER)
  reply.integer(length)
}

const READ = { group: 'bitmap', keys: KEY_SPEC_FIRST_ARGUMENT, flags: ['readonly'] } as const
const WRITE = { ...READ, flags: ['write', 'denyoom'] } as const

export const BIT_COMMANDS: readonly RedisCommand[] = [
  {
    ...WRITE,
    name: 'setbit',
    arity: 4,
    summary: 'Sets a bit and returns its old value.',
    events: changeEvent('setbit'),
    run: setBit,
  },
  {
    ...READ,
    flags: ['readonly', 'fast'],
    name: 'getbit',
    arity: 3,
    summary: 'Reads a bit.',
    run: (keyspace, args, reply) => {
      const offset = parseBitOffset(args, OFFSET_MAX)
      const value = keyspace.get(readKeyArgument(args, 1))?.value ?? EMPTY
      reply.integer(offset < value.length * 8 ? bitAt(value, offset) : 0)
    },
  },
  { ...READ, name: 'bitcount', arity: -2, summary: 'Counts the set bits.', run: bitCount },
  { ...READ, name: 'bitpos', arity: -3, summary: 'Finds the first 0 or 1 bit.', run: bitPosition },
  {
    ...WRITE,
    name: 'bitop',
    arity: -4,
    keys: { first: 2, last: -1, step: 1 },
    summary: 'Combines values bit by bit.',
    events: eventOrDel('set'),
    run: bitOperation,
  },
]
