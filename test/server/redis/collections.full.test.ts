/**
 * Sends random commands on hashes, sets, sorted sets and lists to `redis-server` and to our Redis listener.
 * Both must give the same replies.
 */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { wordsOf } from '../../support/moving-cluster.ts'
import {
  elementsOf,
  encodeRequest,
  type RealRedis,
  RedisWire,
  startRealRedis,
} from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

/** Set the variable ROUNDS for a longer run. */
const ROUNDS = Number(process.env['ROUNDS'] ?? 8)
const REQUESTS_PER_ROUND = 1000

let real: RealRedis
let solo: SoloServer

beforeAll(async () => {
  real = await startRealRedis({ cluster: false })
  solo = await startSoloServer({ proxies: true })
})

afterAll(async () => {
  await real?.stop()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/** The values that a letter in a request template stands for. M is a member, S a score, and K a key. */
const CHOICES: Readonly<Record<string, readonly string[]>> = {
  M: ['a', 'b', 'c', 'd', 'aa', '', '1', '7', '\xff\x00', 'x'.repeat(70)],
  S: ['-1', '0', '1', '1.5', '2', '3', '1e3', '-inf', 'inf', 'x'],
  /** An index or a count. */
  I: ['-100', '-3', '-2', '-1', '0', '1', '2', '3', '100'],
  /** A count that is not negative. */
  N: ['0', '1', '2', '3', '100'],
  /** A bound of a score range. */
  B: ['-inf', '+inf', '0', '(0', '1', '(1', '2', '(2', '3'],
  /** A bound of a lexicographic range. */
  L: ['-', '+', '[', '[a', '(a', '[b', '(b', '(c', '\xff'],
}

/** Request templates. `a|b` means a or b. The part after a `?` is included half of the time. */
const TEMPLATES = [
  'DEL K',
  'TYPE K',
  'EXISTS K K',
  'RENAME K K',
  'COPY K K ?REPLACE',
  'SET K M',
  'GET K',
  'OBJECT ENCODING K',
  'HSET K M M ?M ?M',
  'HSETNX K M M',
  'HINCRBY K M I',
  'HDEL K M ?M',
  'HGET K M',
  'HMGET K M M',
  'HLEN K',
  'HGETALL K',
  'HKEYS K',
  'HVALS K',
  'HSCAN K 0 COUNT 100',
  'HSTRLEN K M',
  'HEXISTS K M',
  'SADD K M ?M ?M',
  'SADD K M M M',
  'SREM K M ?M',
  'SISMEMBER K M',
  'SMISMEMBER K M M',
  'SCARD K',
  'SMEMBERS K',
  'SPOP K 100',
  'SRANDMEMBER K 100',
  'SMOVE K K M',
  'SSCAN K 0 COUNT 100',
  'SINTER|SUNION|SDIFF K K ?K',
  'SINTERSTORE|SUNIONSTORE|SDIFFSTORE K K ?K',
  'SINTERCARD 2 K K ?LIMIT ?N',
  'ZADD K S M ?S ?M',
  'ZADD K S M S M S M',
  'ZADD K ?NX|XX|GT|LT ?CH ?INCR S M',
  'ZINCRBY K S M',
  'ZREM K M ?M',
  'ZCARD K',
  'ZSCORE K M',
  'ZMSCORE K M M',
  'ZRANK|ZREVRANK K M',
  'ZCOUNT K B B',
  'ZPOPMIN|ZPOPMAX K ?N',
  'ZRANGE|ZREVRANGE K I I ?WITHSCORES',
  'ZRANGE K B B BYSCORE ?REV ?WITHSCORES',
  'ZRANGE K I I REV',
  'ZRANGEBYSCORE|ZREVRANGEBYSCORE K B B ?WITHSCORES',
  'ZRANGEBYSCORE|ZREVRANGEBYSCORE K B B LIMIT I I',
  'ZRANGESTORE K K I I ?REV',
  'ZREMRANGEBYSCORE K B B',
  'ZREMRANGEBYRANK K I I',
  'ZSCAN K 0 COUNT 100',
  'ZUNION|ZINTER|ZDIFF 2 K K ?WITHSCORES',
  'ZUNIONSTORE|ZINTERSTORE K 2 K K',
  'ZDIFFSTORE K 2 K K',
  'ZUNION 2 K K WEIGHTS S S ?WITHSCORES',
  'ZINTER 2 K K AGGREGATE MIN|MAX|SUM WITHSCORES',
  'ZINTERCARD 2 K K',
  // The commands for lexicographic ranges use their own sorted set, in which every score is 0. Redis defines
  // their result only if all scores are equal.
  'ZADD {t}n 0 M 0 M 0 M',
  'ZRANGEBYLEX|ZREVRANGEBYLEX {t}n L L ?LIMIT ?I ?I',
  'ZRANGE {t}n L L BYLEX ?REV',
  'ZLEXCOUNT {t}n L L',
  'ZREMRANGEBYLEX {t}n L L',
  'ZREM {t}n M',
  'LPUSH|RPUSH K M ?M ?M',
  'RPUSH K M M M M',
  'LPUSHX|RPUSHX K M',
  'LPOP|RPOP K ?N',
  'LLEN K',
  'LRANGE K I I',
  'LINDEX K I',
  'LSET K I M',
  'LTRIM K I I',
  'LREM K I M',
  'LINSERT K BEFORE|AFTER M M',
  'RPOPLPUSH K K',
  'LPOS K M ?RANK ?I',
  'LPOS K M RANK I COUNT N MAXLEN N',
  'LMOVE K K LEFT|RIGHT LEFT|RIGHT',
]

/** These commands return members in no defined order. */
const UNORDERED = /^(HGETALL|HKEYS|HVALS|HSCAN|SMEMBERS|SPOP|SRANDMEMBER|SSCAN|SINTER|SUNION|SDIFF|ZSCAN)$/

/** Picks a key. Mostly its name has the command's first letter, so that it tends to have the right type. */
function randomKey(rng: Rng, command: string): string {
  const type = 'HSZL'.includes(command[0] ?? '') && rng.chance(0.7) ? command[0] : rng.pick([...'HSZL'])
  return `{t}${type}${rng.below(2)}`
}

function randomRequest(rng: Rng): string[] {
  const words: string[] = []
  for (const token of rng.pick(TEMPLATES).split(' ')) {
    if (token.startsWith('?') && rng.chance(0.5)) continue
    const word = rng.pick(token.replace('?', '').split('|'))
    words.push(word === 'K' ? randomKey(rng, words[0] ?? '') : rng.pick(CHOICES[word] ?? [word]))
  }
  return words
}

/** Generates random requests, some of them inside transactions. */
function randomRequests(rng: Rng): string[][] {
  const requests: string[][] = []
  while (requests.length < REQUESTS_PER_ROUND) {
    const batch = Array.from({ length: rng.scale(1, 100) }, () => randomRequest(rng))
    requests.push(...(rng.chance(0.3) ? [['MULTI'], ...batch, ['EXEC']] : batch))
  }
  return requests
}

function normalizeReply([name = '']: readonly string[], reply: string): string {
  return UNORDERED.test(name) ? reply.split('\r\n').sort().join(' ') : reply
}

/**
 * Sends the requests to an emptied server, in the RESP version `protocol`.
 * @returns a line for each request and its reply. The reply to EXEC is split among the queued requests.
 */
async function repliesFrom(port: number, requests: readonly string[][], protocol: string): Promise<string[]> {
  const wire = await RedisWire.open(port)
  await wire.ask('FLUSHALL')
  await wire.ask('HELLO', protocol)
  wire.send(Buffer.concat(requests.map(encodeRequest)))
  const replies: string[] = []
  const note = (request: readonly string[], reply: string) =>
    replies.push(`${JSON.stringify(request)} -> ${JSON.stringify(normalizeReply(request, reply))}`)
  const queued: string[][] = []
  for (const request of requests) {
    const reply = await wire.reply()
    if (reply === '+QUEUED\r\n') queued.push(request)
    else if (request[0] !== 'EXEC') note(request, reply)
    else for (const [i, each] of elementsOf(reply).entries()) note(queued[i] ?? request, each)
    if (request[0] === 'EXEC') queued.length = 0
  }
  wire.close()
  return replies
}

test(`${ROUNDS} rounds of ${REQUESTS_PER_ROUND} random commands get the same replies as from Redis`, {
  timeout: 300_000 + 5_000 * ROUNDS,
}, async () => {
  for (let seed = 1; seed <= ROUNDS; seed++) {
    const rng = new Rng(seed)
    const requests = randomRequests(rng)
    const protocol = rng.pick(['2', '3'])
    const [ours, theirs] = await Promise.all([
      repliesFrom(solo.listener.port, requests, protocol),
      repliesFrom(real.port, requests, protocol),
    ])
    // A failure shows only the first difference, and the 40 replies before it.
    const different = theirs.findIndex((reply, i) => reply !== ours[i])
    if (different >= 0) {
      const near = (replies: readonly string[]) => replies.slice(Math.max(0, different - 40), different + 1)
      expect(near(ours), `seed ${seed}, reply ${different}`).toEqual(near(theirs))
    }
    expect(ours, `seed ${seed}`).toHaveLength(theirs.length)
    // Enough replies were compared. There are fewer than requests if a transaction is refused as a whole.
    expect(ours.length, `seed ${seed}`).toBeGreaterThan(REQUESTS_PER_ROUND / 2)
  }
})

test('reads and pops at the ends of large sorted sets get the same replies as from Redis', async () => {
  const rng = new Rng(1)
  const requests: string[][] = []
  /** For each sorted set, the score of its member number `i`. */
  const scoresByKey: Record<string, (i: number) => number> = {
    'all-different': (i) => i * 1.5 - 2000,
    'three-scores': (i) => i % 3,
    'mostly-equal': (i) => Math.max(i, 2900),
  }
  for (const [key, scoreOf] of Object.entries(scoresByKey)) {
    const members = Array.from({ length: 3000 }, (_, i) => [String(scoreOf(i)), `m${i}`])
    requests.push(['ZADD', key, ...members.flat()])
    for (let i = 0; i < 40; i++) {
      const [from, count, score] = [rng.below(40), rng.below(40), String(scoreOf(rng.below(3000)))]
      requests.push(['ZREVRANGE', key, String(from), String(from + count), 'WITHSCORES'])
      requests.push(['ZRANGE', key, String(-from - count), String(-from)])
      const upperBound = rng.pick([score, `(${score}`, '+inf'])
      requests.push(['ZREVRANGEBYSCORE', key, upperBound, '-inf', 'LIMIT', '1', '20'])
      requests.push([rng.pick(['ZPOPMAX', 'ZPOPMIN']), key, '3'])
    }
  }
  const [ours, theirs] = await Promise.all(
    [solo.listener.port, real.port].map((port) => repliesFrom(port, requests, '2')),
  )
  expect(ours).toEqual(theirs)
})

// Redis defines this command only for equal scores, so there is no reply to compare with.
test('ZREMRANGEBYLEX deletes nothing outside its range, even if the scores differ', async () => {
  const wire = await RedisWire.open(solo.listener.port)
  // By its score, `a` stands between the two members whose names are in the range.
  await wire.ask('ZADD', 'unequal', '1', 'm', '2', 'a', '3', 'n')
  expect(await wire.ask('ZREMRANGEBYLEX', 'unequal', '[m', '[n')).toBe(':2\r\n')
  expect(await wire.ask('ZRANGE', 'unequal', '0', '-1')).toBe('*1\r\n$1\r\na\r\n')
  wire.close()
})

test('SRANDMEMBER draws each member at least half as often as expected', async () => {
  const wire = await RedisWire.open(solo.listener.port)
  await wire.ask('SADD', 'few', 'a', 'b', 'c', 'd', 'e')
  const counts = new Map<string, number>()
  for (let i = 0; i < 1000; i++) {
    const [name = ''] = wordsOf(await wire.ask('SRANDMEMBER', 'few'))
    counts.set(name, (counts.get(name) ?? 0) + 1)
  }
  expect(counts.size).toBe(5)
  // Each member is expected 200 times. 100 lies about eight standard deviations below that.
  expect(Math.min(...counts.values())).toBeGreaterThan(100)
  wire.close()
})

test('SRANDMEMBER and SPOP with a count draw different members, and only SPOP removes them', async () => {
  const wire = await RedisWire.open(solo.listener.port)
  await wire.ask('SADD', 'many', ...Array.from({ length: 1000 }, (_, i) => `m${i}`))
  for (const command of ['SRANDMEMBER', 'SPOP'])
    for (const count of [30, 300]) {
      const drawn = wordsOf(await wire.ask(command, 'many', String(count)))
      expect(new Set(drawn).size, `${command} ${count}`).toBe(count)
    }
  expect(await wire.ask('SCARD', 'many')).toBe(`:${1000 - 30 - 300}\r\n`)
  wire.close()
})
