/**
 * Tests the newly started nodes a, b and c with a quarter of a core each. Requests of the sizes that
 * docs/using/REDIS-COMMANDS.md promises must work there, and no request may change the chain's configuration.
 */
import { expect, onTestFinished, test } from 'vitest'
import { openCpuQuotaGroups } from '../../../workbench/compare/cpu-quota.ts'
import { STORY_TIMEOUT_MS } from '../../support/cluster.ts'
import { useNodes } from '../../support/nodes.ts'
import { encodeRequest, type RedisWire } from '../../support/redis-wire.ts'
import { NODE_NAMES, ThreeNodes } from '../../support/three-nodes.ts'

useNodes()

const CPU_PERCENT = 25
/** The most fields that one request can read, as documented. */
const LARGE_HASH_FIELDS = 103_000
const FIELDS_PER_HSET = LARGE_HASH_FIELDS / 10
/** The password of the user `nobody`, who has no grants. */
const NOBODY_PASSWORD = 'no grants'
const FLOOD_MS = 2000

type Request = readonly string[]

/** Returns the arguments that `make` gives for `count` consecutive numbers. */
const generateArguments = (count: number, make: (i: number) => string | string[], from = 0): string[] =>
  Array.from({ length: count }, (_, i) => make(from + i)).flat()
const itemName = (i: number) => `m${i}`
const nameAndValue = (i: number) => [itemName(i), `${i}`]
const scoreAndName = (i: number) => [`${i}`, itemName(i)]

async function startSlowNodes(): Promise<ThreeNodes> {
  const nodes = await ThreeNodes.start()
  await nodes.addUser('nobody', NOBODY_PASSWORD, [])
  const groups = openCpuQuotaGroups()
  onTestFinished(() => groups.close())
  for (const name of NODE_NAMES) for (const pid of nodes.at(name).pids) groups.limit(name, pid, CPU_PERCENT)
  return nodes
}

/** Sends requests together. @returns the beginning of the last reply. */
async function sendPipeline(wire: RedisWire, requests: readonly Request[]): Promise<string> {
  wire.send(Buffer.concat(requests.map(encodeRequest)))
  for (let i = 1; i < requests.length; i++) await wire.reply()
  return (await wire.reply()).slice(0, 300)
}

/** Expects the last reply to be a status, an integer, or an array without errors. @returns its beginning. */
async function expectSuccess(wire: RedisWire, requests: readonly Request[]): Promise<string> {
  const reply = await sendPipeline(wire, requests)
  const commandAndKey = requests.at(-1)?.slice(0, 2).join(' ')
  expect.soft(reply, commandAndKey).toMatch(/^[+:*]/)
  expect.soft(reply, commandAndKey).not.toContain('\n-')
  return reply
}

/** Increments one field after another. @returns a function that stops it. */
function keepChangingLargeHash(wire: RedisWire): () => Promise<void> {
  let isStopped = false
  const writing = (async () => {
    for (let i = 0; !isStopped; i++) await wire.ask('HINCRBY', 'large', itemName(i % LARGE_HASH_FIELDS), '1')
  })()
  return () => {
    isStopped = true
    return writing
  }
}

const JSON_TEXT = JSON.stringify(
  Array.from({ length: 6500 }, (_, i) => ({ id: i, name: `user:${i}`, on: true })),
)

/**
 * Each case is a list of requests, of which the last one is checked. The cases build on each other. The keys
 * `h`, `s`, `z` and `l` are a hash, a set, a sorted set and a list.
 */
const LARGEST_REQUESTS: readonly (readonly Request[])[] = [
  [['MSET', ...generateArguments(23_000, nameAndValue)]],
  [['MGET', ...generateArguments(32_000, itemName)]],
  [['DEL', 'h', 's', 'z', 'l', 'copy']],
  [['HSET', 'h', ...generateArguments(19_000, nameAndValue)]],
  [['SADD', 's', ...generateArguments(13_000, itemName)]],
  [['ZADD', 'z', ...generateArguments(17_000, scoreAndName)]],
  [['RPUSH', 'l', ...generateArguments(32_000, itemName)]],
  ...['h', 's', 'z', 'l'].flatMap((key) => [[['COPY', key, 'copy', 'REPLACE']], [['RENAME', 'copy', key]]]),
  [
    ['MULTI'],
    ...generateArguments(700, itemName).map((key) => [
      'HSET',
      `h:${key}`,
      ...generateArguments(20, nameAndValue),
    ]),
    ['EXEC'],
  ],
  [['EVAL', 'return #cjson.encode(cjson.decode(ARGV[1]))', '1', 'k', JSON_TEXT]],
  [['EVAL', "for i = 1, 3000 do redis.call('DEL', 'm' .. i) end return 1", '1', 'k']],
]

test(
  'the largest requests work, and so does a long read of a hash that is being written',
  async () => {
    const nodes = await startSlowNodes()
    const chainBefore = await nodes.chainAt('a')
    const wires = await Promise.all(NODE_NAMES.map((name) => nodes.connect(name)))

    // The nodes take turns to get the cases.
    for (const [i, requests] of LARGEST_REQUESTS.entries())
      await expectSuccess(wires[i % wires.length] as RedisWire, requests)

    // Fill the large hash, and read all of it while another client changes it.
    const reader = wires[0] as RedisWire
    for (let from = 0; from < LARGE_HASH_FIELDS; from += FIELDS_PER_HSET)
      await expectSuccess(reader, [
        ['HSET', 'large', ...generateArguments(FIELDS_PER_HSET, nameAndValue, from)],
      ])
    const stopWriter = keepChangingLargeHash(await nodes.connect('a'))
    const namesAndValues = await expectSuccess(reader, [['HGETALL', 'large']])
    await stopWriter()

    const [arrayHeader] = namesAndValues.split('\r\n')
    expect(arrayHeader).toBe(`*${2 * LARGE_HASH_FIELDS}`)
    expect(await nodes.chainAt('a'), nodes.warnings).toEqual(chainBefore)
  },
  STORY_TIMEOUT_MS,
)

const LONG_VALUE = 'v'.repeat(4 * 1024 * 1024)

interface Flood {
  readonly user: 'admin' | 'nobody'
  readonly connectionCount: number
  readonly requests: readonly Request[]
}

/** Each flood keeps the event loop busy in a different way. */
const FLOODS: readonly Flood[] = [
  { user: 'nobody', connectionCount: 1, requests: [['EVAL', 'while true do end', '0']] },
  {
    user: 'nobody',
    connectionCount: 4,
    requests: [['EVAL', 'local t = {} while true do t[#t + 1] = {} end', '0']],
  },
  {
    user: 'nobody',
    connectionCount: 1,
    requests: [['EVAL', "while true do cjson.decode('[' .. ('1,'):rep(50000) .. '1]') end", '0']],
  },
  {
    user: 'nobody',
    connectionCount: 1,
    requests: [['MULTI'], ...Array<Request>(2000).fill(['INFO']), ['EXEC']],
  },
  { user: 'nobody', connectionCount: 20, requests: Array<Request>(2000).fill(['PING']) },
  {
    user: 'admin',
    connectionCount: 2,
    requests: [
      ['SET', 'long', LONG_VALUE],
      ['BITOP', 'XOR', 'xor', 'long', 'long', 'long'],
      ['BITCOUNT', 'long'],
    ],
  },
  {
    user: 'admin',
    connectionCount: 2,
    requests: [
      ['DEL', 'z'],
      ['ZADD', 'z', ...generateArguments(17_000, scoreAndName)],
      ['ZUNION', '2', 'z', 'z'],
    ],
  },
  { user: 'admin', connectionCount: 2, requests: [['MSET', ...generateArguments(23_000, nameAndValue)]] },
  {
    user: 'admin',
    connectionCount: 20,
    requests: generateArguments(500, itemName).map((key) => ['SET', key, 'v']),
  },
]

/** Repeats the flood's requests at one node for `FLOOD_MS`. */
async function runFlood(nodes: ThreeNodes, name: string, { user, connectionCount, requests }: Flood) {
  const connect = () => (user === 'admin' ? nodes.connect(name) : nodes.connect(name, user, NOBODY_PASSWORD))
  const wires: RedisWire[] = []
  while (wires.length < connectionCount) wires.push(await connect())
  const endMs = performance.now() + FLOOD_MS
  await Promise.all(
    wires.map(async (wire) => {
      while (performance.now() < endMs && !wire.closed) await sendPipeline(wire, requests)
    }),
  )
}

test(
  'floods of requests remove no member from the chain, but a busy member that freezes is removed',
  async () => {
    const nodes = await startSlowNodes()
    const chainBefore = await nodes.chainAt('a')

    for (const [i, flood] of FLOODS.entries()) {
      await runFlood(nodes, NODE_NAMES[i % NODE_NAMES.length] ?? '', flood)
      expect(await nodes.chainAt('a'), `flood ${i}\n${nodes.warnings}`).toEqual(chainBefore)
    }

    // Freeze b after the first of five endless scripts was stopped, while it works on the others.
    const busy = await nodes.connect('b', 'nobody', NOBODY_PASSWORD)
    busy.send(Buffer.concat(Array(5).fill(encodeRequest(['EVAL', 'while true do end', '0']))))
    await busy.reply()
    const heal = await nodes.hit('b', 'freeze')
    await nodes.untilServing(['a', 'c']) // fails unless b is removed
    busy.close()
    await heal()
  },
  STORY_TIMEOUT_MS,
)
