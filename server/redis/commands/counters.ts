/** Commands on values that are numbers. */

import {
  KEY_SPEC_FIRST_ARGUMENT,
  type KeyspaceCommandHandler,
  type RedisCommand,
  readKeyArgument,
} from '../command.ts'
import { changeEvent } from '../programs/command-events.ts'
import { EXPIRY_UNCHANGED } from '../programs/program-keyspace.ts'
import { encodeLatin1 } from '../resp/latin1.ts'
import { addToStoredDecimal, addToStoredInteger, isInt64, parseInt64Argument } from '../resp/numbers.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'

const COUNTER = {
  flags: ['write', 'denyoom', 'fast'],
  keys: KEY_SPEC_FIRST_ARGUMENT,
  group: 'string',
} as const

const counter = (
  name: string,
  arity: number,
  amountOf: (args: RespRequestArguments) => bigint,
): RedisCommand => ({
  ...COUNTER,
  name,
  arity,
  summary: 'Adds to or subtracts from a value that is an integer.',
  events: changeEvent('incrby'),
  run: (keyspace, args, reply) => {
    const key = readKeyArgument(args, 1)
    const amount = amountOf(args)
    const sum = addToStoredInteger(keyspace.get(key)?.value ?? null, amount)
    keyspace.put(key, encodeLatin1(sum.toString()), EXPIRY_UNCHANGED)
    reply.integer(sum)
  },
})

function parseNegatedArgument(args: RespRequestArguments): bigint {
  const amount = parseInt64Argument(args, 2)
  if (!isInt64(-amount)) throw new ReplyError('ERR decrement would overflow')
  return -amount
}

const addFloat: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const key = readKeyArgument(args, 1)
  const sum = addToStoredDecimal(keyspace.get(key)?.value ?? null, args.text(2))
  keyspace.put(key, encodeLatin1(sum), EXPIRY_UNCHANGED)
  reply.text(sum)
}

export const COUNTER_COMMANDS: readonly RedisCommand[] = [
  counter('incr', 2, () => 1n),
  counter('decr', 2, () => -1n),
  counter('incrby', 3, (args) => parseInt64Argument(args, 2)),
  counter('decrby', 3, parseNegatedArgument),
  {
    ...COUNTER,
    name: 'incrbyfloat',
    arity: 3,
    summary: 'Adds to a value that is a decimal number.',
    events: changeEvent('incrbyfloat'),
    run: addFloat,
  },
]
