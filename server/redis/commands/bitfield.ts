/** BITFIELD: integers of 1 to 64 bits at any bit offset in a value. */

import { VALUE_BYTES_MAX } from '../../../protocol/limits.ts'
import {
  KEY_SPEC_FIRST_ARGUMENT,
  type KeyspaceCommandHandler,
  type RedisCommand,
  readKeyArgument,
} from '../command.ts'
import { changeEvent } from '../programs/command-events.ts'
import { EXPIRY_UNCHANGED } from '../programs/program-keyspace.ts'
import { parseInt64Argument, parseInt64OrNull } from '../resp/numbers.ts'
import { ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { bitAt } from './bits.ts'

const EMPTY = new Uint8Array(0)
const OVERFLOWS = ['WRAP', 'SAT', 'FAIL'] as const
type Overflow = (typeof OVERFLOWS)[number]

interface Field {
  readonly isSigned: boolean
  readonly bits: number
  /** Position of its first bit. */
  readonly at: number
}

/** One GET, SET or INCRBY of a request. */
interface Step {
  readonly type: 'GET' | 'SET' | 'INCRBY'
  readonly field: Field
  /** The number that SET writes or INCRBY adds. It is 0 for GET. */
  readonly amount: bigint
  readonly overflow: Overflow
}

/**
 * Parses the type and the offset of a field.
 *
 * @param index - the index of the type argument, such as `u8`. The next argument is the offset: a bit number,
 * or `#2` for the third field of that width.
 */
function parseField(args: RespRequestArguments, index: number): Field {
  const [, sign, width] = /^([iu])([1-9]\d?)$/.exec(args.text(index)) ?? []
  const bits = Number(width)
  if (sign === undefined || bits > (sign === 'i' ? 64 : 63))
    throw new ReplyError(
      'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.',
    )
  const text = args.text(index + 1)
  const number = parseInt64OrNull(text.replace(/^#/, ''))
  const at = Number(number) * (text.startsWith('#') ? bits : 1)
  if (number === null || at < 0 || at + bits > VALUE_BYTES_MAX * 8)
    throw new ReplyError('ERR bit offset is not an integer or out of range')
  return { isSigned: sign === 'i', bits, at }
}

function parseSteps(args: RespRequestArguments): readonly Step[] {
  const steps: Step[] = []
  let overflow: Overflow = 'WRAP'
  for (let i = 2; i < args.count;) {
    const type = args.upper(i)
    const left = args.count - i - 1
    if (type === 'OVERFLOW' && left >= 1) {
      const wanted = OVERFLOWS.find((each) => each === args.upper(i + 1))
      if (wanted === undefined) throw new ReplyError('ERR Invalid OVERFLOW type specified')
      overflow = wanted
      i += 2
    } else if (type === 'GET' && left >= 2) {
      steps.push({ type, field: parseField(args, i + 1), amount: 0n, overflow })
      i += 3
    } else if ((type === 'SET' || type === 'INCRBY') && left >= 3) {
      steps.push({ type, field: parseField(args, i + 1), amount: parseInt64Argument(args, i + 3), overflow })
      i += 4
    } else throwSyntaxError()
  }
  return steps
}

function read(value: Uint8Array, { isSigned, bits, at }: Field): bigint {
  let number = 0n
  for (let bit = at; bit < at + bits; bit++) number = (number << 1n) | BigInt(bitAt(value, bit))
  return isSigned ? BigInt.asIntN(bits, number) : number
}

function write(value: Uint8Array, { bits, at }: Field, number: bigint): void {
  for (let i = 0; i < bits; i++) {
    const bit = at + bits - 1 - i
    const mask = 1 << (7 - (bit & 7))
    const byte = value[bit >> 3] ?? 0
    value[bit >> 3] = (number >> BigInt(i)) & 1n ? byte | mask : byte & ~mask
  }
}

/** A negative number that is written to an unsigned field counts as a large positive number. */
const numberToSet = (amount: bigint, { isSigned }: Field): bigint =>
  isSigned ? amount : BigInt.asUintN(64, amount)

/** Applies the overflow rule to a number. Returns null if the number does not fit and must not be written. */
function applyOverflowRule(number: bigint, { isSigned, bits }: Field, overflow: Overflow): bigint | null {
  const span = 1n << BigInt(bits)
  const [min, max] = isSigned ? [-span / 2n, span / 2n - 1n] : [0n, span - 1n]
  if (number >= min && number <= max) return number
  if (overflow === 'FAIL') return null
  if (overflow === 'SAT') return number < min ? min : max
  return isSigned ? BigInt.asIntN(bits, number) : BigInt.asUintN(bits, number)
}

/** Reading and writing this many bits counts as one unit of work. */
const BITS_PER_UNIT = 6

/** Executes the steps in order. Each one sees the changes of the earlier ones. */
const bitField: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const steps = parseSteps(args)
  for (const { field } of steps) keyspace.spend(1 + field.bits / BITS_PER_UNIT)
  const key = readKeyArgument(args, 1)
  const before = keyspace.get(key)?.value ?? EMPTY
  const ends = steps.map(({ type, field }) => (type === 'GET' ? 0 : Math.ceil((field.at + field.bits) / 8)))
  const value = new Uint8Array(ends.reduce((most, end) => Math.max(most, end), before.length))
  value.set(before)
  reply.array(steps.length)
  for (const { type, field, amount, overflow } of steps) {
    const old = read(value, field)
    if (type === 'GET') {
      reply.integer(old)
      continue
    }
    const wanted = type === 'INCRBY' ? old + amount : numberToSet(amount, field)
    const next = applyOverflowRule(wanted, field, overflow)
    if (next !== null) write(value, field, next)
    if (next === null) reply.null()
    else reply.integer(type === 'SET' ? old : next)
  }
  if (Buffer.compare(before, value) !== 0) keyspace.put(key, value, EXPIRY_UNCHANGED)
}

export const BITFIELD_COMMANDS: readonly RedisCommand[] = [
  {
    name: 'bitfield',
    arity: -2,
    flags: ['write', 'denyoom'],
    keys: KEY_SPEC_FIRST_ARGUMENT,
    group: 'bitmap',
    summary: 'Reads, sets and adds to integers of any size within a value.',
    events: changeEvent('setbit'),
    run: bitField,
  },
  {
    name: 'bitfield_ro',
    arity: -2,
    flags: ['readonly', 'fast'],
    keys: KEY_SPEC_FIRST_ARGUMENT,
    group: 'bitmap',
    summary: 'Reads integers of any size within a value.',
    run: (keyspace, args, reply) => {
      for (let i = 2; i < args.count; i += 3)
        if (args.upper(i) !== 'GET') throw new ReplyError('ERR BITFIELD_RO only supports the GET subcommand')
      bitField(keyspace, args, reply)
    },
  },
]
