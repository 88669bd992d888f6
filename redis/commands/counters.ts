/** Commands on values that are numbers. */

import { type Command, keyAt, ONE_KEY, type Run } from '../command.ts'
import { KEEP } from '../programs/program-keyspace.ts'
import { addToDecimal, addToInteger, int64, isInt64, latin1 } from '../resp/numbers.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { Args } from '../resp/request-reader.ts'

const COUNTER = { flags: ['write', 'denyoom', 'fast'], keys: ONE_KEY, group: 'string' } as const

const counter = (name: string, arity: number, amountOf: (args: Args) => bigint): Command => ({
  ...COUNTER,
  name,
  arity,
  summary: 'Adds to a value that is an integer.',
  run: (space, args, reply) => {
    const [key, by] = [keyAt(args, 1), amountOf(args)]
    const sum = addToInteger(space.get(key)?.value ?? null, by)
    space.put(key, latin1(sum.toString()), KEEP)
    reply.integer(sum)
  },
})

function negated(args: Args): bigint {
  const by = int64(args, 2)
  if (!isInt64(-by)) throw new ReplyError('ERR decrement would overflow')
  return -by
}

const addFloat: Run = (space, args, reply) => {
  const key = keyAt(args, 1)
  const sum = addToDecimal(space.get(key)?.value ?? null, args.text(2))
  space.put(key, latin1(sum), KEEP)
  reply.text(sum)
}

export const COUNTER_COMMANDS: readonly Command[] = [
  counter('incr', 2, () => 1n),
  counter('decr', 2, () => -1n),
  counter('incrby', 3, (args) => int64(args, 2)),
  counter('decrby', 3, negated),
  {
    ...COUNTER,
    name: 'incrbyfloat',
    arity: 3,
    summary: 'Adds to a value that is a decimal number.',
    run: addFloat,
  },
]
