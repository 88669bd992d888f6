/**
 * Three nodes with a quarter of a core each, which have served no request yet. Requests of the sizes that
 * docs/using/REDIS-COMMANDS.md promises must work there, and no request may change the chain.
 */
import { expect, onTestFinished, test } from 'vitest'
import { openCpuQuotaGroups } from '../../../workbench/compare/cpu-quota.ts'
import { STORY_TIMEOUT_MS } from '../../support/cluster.ts'
import { useNodes } from '../../support/nodes.ts'
import { encodeRequest, type RedisWire } from '../../support/redis-wire.ts'
import { NODE_NAMES, ThreeNodes } from '../../support/three-nodes.ts'

useNodes()

const ROUNDS = 1
const STREAM_MS = 2000

type Request = readonly string[]

const generateArguments = (count: number, of: (i: number) => string | string[], from = 0): string[] =>
  Array.from({ length: count }, (_, i) => of(from + i)).flat()
const member = (i: number) => `m${i}`
const pair = (i: number) => [member(i), `${i}`]
const scored = (i: number) => [`${i}`, member(i)]

async function startSlowNodes(): Promise<ThreeNodes> {
  const nodes = await ThreeNodes.start()
  await nodes.addUser('nobody', 'no grants', [])
  const groups = openCpuQuotaGroups()
  onTestFinished(() => groups.close())
  for (const name of NODE_NAMES) for (const pid of nodes.at(name).pids) groups.limit(name, pid, 25)
  return nodes
}

/** Sends requests together. @returns the beginning of the last reply. */
async function askAll(wire: RedisWire, requests: readonly Request[]): Promise<string> {
  wire.send(Buffer.concat(requests.map(encodeRequest)))
  for (let i = 1; i < requests.length; i++) await wire.reply()
  return (await wire.reply()).slice(0, 300)
}

const JSON_TEXT = JSON.stringify(
  Array.from({ length: 6500 }, (_, i) => ({ id: i, name: `user:${i}`, on: true })),
)

/** Each case is a list of requests, of which the last one is checked. */
const LARGEST_REQUESTS: readonly (readonly Request[])[] = [
  [['MSET', ...generateArguments(23_000, pair)]],
  [['MGET', ...generateArguments(32_000, member)]],
  [['DEL', 'h', 's', 'z', 'l', 'copy']],
  [['HSET', 'h', ...generateArguments(19_000, pair)]],
  [['SADD', 's', ...generateArguments(13_000, member)]],
  [['ZADD', 'z', ...generateArguments(17_000, scored)]],
  [['RPUSH', 'l', ...generateArguments(32_000, member)]],
  ...['h', 's', 'z', 'l'].flatMap((key) => [[['COPY', key, 'copy', 'REPLACE']], [['RENAME', 'copy', key]]]),
  [
    ['MULTI'],
    ...generateArguments(700, member).map((key) => ['HSET', `h:${key}`, ...generateArguments(20, pair)]),
    ['EXEC'],
  ],
  [['EVAL', 'return #cjson.encode(cjson.decode(ARGV[1]))', '1', 'k', JSON_TEXT]],
  [['EVAL', "for i = 1, 3000 do redis.call('DEL', 'm' .. i) end return 1", '1', 'k']],
]

test(
  'the largest requests work, also a long read beside a writer',
  async () => {
    const nodes = await startSlowNodes()
    const before = await nodes.chainAt('a')
    const wires = await Promise.all(NODE_NAMES.map((name) => nodes.connect(name)))
    const errors: string[] = []
    const ask = async (at: number, requests: readonly Request[]) => {
      const reply = await askAll(wires[at % wires.length] as RedisWire, requests)
      // A good reply is a status, an integer, or an array without an error in it.
      if (!/^[+:*]/.test(reply) || reply.includes('\n-'))
        errors.push(`${requests.at(-1)?.slice(0, 2)}: ${reply}`)
      return reply
    }
    for (let round = 0; round < ROUNDS; round++)
      for (const [i, requests] of LARGEST_REQUESTS.entries()) await ask(round + i, requests)

    for (let from = 0; from < 103_000; from += 10_300)
      await ask(0, [['HSET', 'large', ...generateArguments(10_300, pair, from)]])
    const writer = await nodes.connect('a')
    let isReading = true
    const writing = (async () => {
      for (let i = 0; isReading; i++) await writer.ask('HINCRBY', 'large', member(i % 103_000), '1')
    })()
    for (let round = 0; round < ROUNDS; round++)
      // The reply has a name and a value for each of the 103,000 fields.
      expect(await ask(round, [['HGETALL', 'large']])).toMatch(/^\*206000\r/)
    isReading = false
    await writing
    expect(errors).toEqual([])
    expect(await nodes.chainAt('a'), nodes.warnings).toEqual(before)
  },
  STORY_TIMEOUT_MS,
)

const LONG_VALUE = 'v'.repeat(4 * 1024 * 1024)

/** Requests that hold the event loop, each in another way. `nobody` has no grants. */
const STREAMS: readonly (readonly [user: string, connections: number, requests: readonly Request[]])[] = [
  ['nobody', 1, [['EVAL', 'while true do end', '0']]],
  ['nobody', 4, [['EVAL', 'local t = {} while true do t[#t + 1] = {} end', '0']]],
  ['nobody', 1, [['EVAL', "while true do cjson.decode('[' .. ('1,'):rep(50000) .. '1]') end", '0']]],
  ['nobody', 1, [['MULTI'], ...Array<Request>(2000).fill(['INFO']), ['EXEC']]],
  ['nobody', 20, Array<Request>(2000).fill(['PING'])],
  [
    'admin',
    2,
    [
      ['SET', 'long', LONG_VALUE],
      ['BITOP', 'XOR', 'xor', 'long', 'long', 'long'],
      ['BITCOUNT', 'long'],
    ],
  ],
  [
    'admin',
    2,
    [
      ['DEL', 'z'],
      ['ZADD', 'z', ...generateArguments(17_000, scored)],
      ['ZUNION', '2', 'z', 'z'],
    ],
  ],
  ['admin', 2, [['MSET', ...generateArguments(23_000, pair)]]],
  ['admin', 20, generateArguments(500, member).map((key) => ['SET', key, 'v'])],
]

test(
  'no stream of requests changes the chain, but a busy member that freezes leaves it',
  async () => {
    const nodes = await startSlowNodes()
    const before = await nodes.chainAt('a')
    const stream = async (at: string, [user, count, requests]: (typeof STREAMS)[number], ms: number) => {
      const connect = () => (user === 'admin' ? nodes.connect(at) : nodes.connect(at, user, 'no grants'))
      const wires: RedisWire[] = []
      while (wires.length < count) wires.push(await connect())
      const endMs = performance.now() + ms
      await Promise.all(
        wires.map(async (wire) => {
          while (performance.now() < endMs && !wire.closed) await askAll(wire, requests)
        }),
      )
    }
    for (const [i, each] of STREAMS.entries()) {
      await stream(NODE_NAMES[i % NODE_NAMES.length] ?? '', each, STREAM_MS)
      expect(await nodes.chainAt('a'), `stream ${i}\n${nodes.warnings}`).toEqual(before)
    }

    const busy = await nodes.connect('b', 'nobody', 'no grants')
    busy.send(Buffer.concat(Array(5).fill(encodeRequest(['EVAL', 'while true do end', '0']))))
    await busy.reply()
    const heal = await nodes.hit('b', 'freeze')
    await nodes.untilServing(['a', 'c'])
    busy.close()
    await heal()
  },
  STORY_TIMEOUT_MS,
)
