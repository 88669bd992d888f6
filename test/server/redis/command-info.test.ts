/** Cluster clients find the keys of a request with COMMAND. The expected values are from Redis 7.0.15. */
import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

type CommandInfo = [
  name: string,
  arity: number,
  flags: string[],
  first: number,
  last: number,
  step: number,
  categories: string[],
  tips: string[],
  keySpecifications: unknown[],
  subcommands: CommandInfo[],
]

// The positions of a command's fixed keys. The command's name has the position 0, and its last argument -1.
const NO_KEYS = { first: 0, last: 0, step: 0 }
const FIRST_ARGUMENT = { first: 1, last: 1, step: 1 }
const SECOND_ARGUMENT = { first: 2, last: 2, step: 1 }

let solo: SoloServer
let redis: Redis

beforeAll(async () => {
  solo = await startSoloServer({ proxies: true })
  redis = new Redis(solo.listener.port, '127.0.0.1')
})

afterAll(async () => {
  redis?.disconnect()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/**
 * Returns what COMMAND INFO says about the keys of a command. The flag `movablekeys` means that the positions
 * of some keys depend on the request.
 *
 * @param name - the name of a command, or of a subcommand such as `object|freq`.
 */
async function reportedKeys(name: string) {
  const [commandName = name] = name.split('|')
  const commands = (await redis.call('COMMAND', 'INFO', commandName)) as CommandInfo[]
  const subcommands = commands.flatMap((command) => command.at(-1) as CommandInfo[])
  const [, , flags, first, last, step] = [...commands, ...subcommands].find(([each]) => each === name) ?? []
  return { first, last, step, movableFlags: flags?.filter((flag) => flag === 'movablekeys') }
}

test.each([
  ['eval', NO_KEYS],
  ['eval_ro', NO_KEYS],
  ['evalsha', NO_KEYS],
  ['evalsha_ro', NO_KEYS],
  ['sintercard', NO_KEYS],
  ['zdiff', NO_KEYS],
  ['zinter', NO_KEYS],
  ['zintercard', NO_KEYS],
  ['zunion', NO_KEYS],
  ['zdiffstore', FIRST_ARGUMENT],
  ['zinterstore', FIRST_ARGUMENT],
  ['zunionstore', FIRST_ARGUMENT],
])('COMMAND INFO reports only the fixed keys of %s, and `movablekeys` once', async (name, positions) => {
  expect(await reportedKeys(name)).toEqual({ ...positions, movableFlags: ['movablekeys'] })
})

test.each([
  ['get', FIRST_ARGUMENT],
  ['mset', { first: 1, last: -1, step: 2 }],
  ['memory', NO_KEYS],
  ['memory|usage', SECOND_ARGUMENT],
  ['object', NO_KEYS],
  ['object|encoding', SECOND_ARGUMENT],
  ['object|help', NO_KEYS],
])('COMMAND INFO reports the key positions of %s, without `movablekeys`', async (name, positions) => {
  expect(await reportedKeys(name)).toEqual({ ...positions, movableFlags: [] })
})

test.each([
  { request: ['ZUNIONSTORE', 'result', '2', 'a', 'b'], keys: ['result', 'a', 'b'] },
  { request: ['MEMORY', 'USAGE', 'a', 'SAMPLES', '5'], keys: ['a'] },
])('COMMAND GETKEYS finds all keys of $request', async ({ request, keys }) => {
  expect(await redis.call('COMMAND', 'GETKEYS', ...request)).toEqual(keys)
})

test('ACL CAT lists the commands of the category `pubsub`', async () => {
  expect(await redis.call('ACL', 'CAT', 'pubsub')).toEqual(expect.arrayContaining(['publish', 'subscribe']))
})
