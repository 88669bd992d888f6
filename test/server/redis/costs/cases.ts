/**
 * The requests whose cost is measured, by the complexity that Redis documents for them (`COMMAND DOCS`).
 *
 * A case is one request, or several that are separated by `;`. `{a|b}` stands for one case with each of the
 * alternatives. `$` is the first string of the previous reply.
 */

/** How the cost may grow with the size of the keys, when the request and its reply keep their size. */
export type Bound = 'constant' | 'logarithmic' | 'linear'

export interface Group {
  readonly title: string
  readonly bound: Bound
  /** Set if the head deletes many members afterwards, which Redis also does. That work is not counted. */
  readonly leavesGarbage?: true
  /** Set if the cases exceed their bound. The title is then that of a row in docs/using/REDIS-COMMANDS.md. */
  readonly isException?: true
  /** Set if the cases are more than one request may do at the greatest size. docs/using/REDIS-COMMANDS.md names them. */
  readonly isRefused?: true
  /** Set if the cost of a case depends on random numbers. */
  readonly isRandom?: true
  readonly cases: readonly string[]
}

const member = (index: number): string => `m${String(index).padStart(6, '0')}`

const BATCH = 2000

/**
 * Yields the requests that fill a store:
 * - `hash`, `set`, `list`, `zset` (whose scores are 0, 1, ...) and `ties` (whose scores are all 0) have `size`
 *   members each.
 * - `few` is a set and `zfew` a sorted set of six members. The large collections have five of them.
 * - `long` is a string of `10 * size` bytes, and `wide` is a hash with one such field.
 * - There are further keys: 1,000 for a `size` of 1,000, and 20,000 for one of 100,000.
 */
export function* contents(size: number): Generator<string[], void> {
  for (let from = 0; from < size; from += BATCH) {
    const indices = Array.from({ length: Math.min(BATCH, size - from) }, (_, i) => from + i)
    const names = indices.map(member)
    yield ['HSET', 'hash', ...names.flatMap((name) => [name, '1'])]
    yield ['SADD', 'set', ...names]
    yield ['RPUSH', 'list', ...names]
    yield ['ZADD', 'zset', ...indices.flatMap((index) => [`${index}`, member(index)])]
    yield ['ZADD', 'ties', ...names.flatMap((name) => ['0', name])]
    if (from < size / 5) yield ['MSET', ...names.flatMap((name) => [`key:${name}`, '1'])]
  }
  const few = [...[0, 1, size / 2, size - 2, size - 1].map(member), 'other']
  yield ['SADD', 'few', ...few]
  yield ['ZADD', 'zfew', ...few.flatMap((name) => ['1', name])]
  yield ['SET', 'short', '1']
  yield ['SET', 'long', 'x'.repeat(10 * size)]
  yield ['HSET', 'wide', 'field', 'x'.repeat(10 * size), 'other', '1']
}

/** A change of each large collection. A transaction makes it before it runs a case on that collection. */
export const CHANGES: Readonly<Record<string, string>> = {
  hash: 'HSET hash added 1',
  set: 'SADD set added',
  list: 'LSET list 20 added',
  zset: 'ZADD zset 20.5 added',
  ties: `ZADD ties 0 ${member(20)}+`,
}

/** Returns all cases for a store that `contents(size)` has filled. Every size gives the same number. */
export function groupsFor(size: number): Group[] {
  const [half, tenth] = [size / 2, size / 10]
  const [first, middle, last] = [member(0), member(half), member(size - 1)]
  const any = `{${first}|${middle}|${last}|absent}`
  const large = '{hash|set|list|zset}'
  const sorted = '{zset|ties}'
  const scanning = '{|COUNT 50|MATCH absent*|MATCH m* COUNT 1}'
  const [later, laterMs] = ['4000000000', '4000000000000']
  const mixing = '{|WEIGHTS 2 3|AGGREGATE SUM|AGGREGATE MIN|AGGREGATE MAX}'
  const fewRanks = `{0 9|-10 -1|${half} ${half + 9}|${size} -1|5 2}`
  /** The ends of ranges of ten members at most, the lower end first. */
  const fewScores = [
    ['-inf', '9'],
    [`(${half}`, `${half + 9}`],
    [`${size - 10}`, '+inf'],
    ['5', '2'],
  ]
  const fewNames = [
    ['-', `[${member(9)}`],
    [`(${middle}`, `[${member(half + 9)}`],
    [`[${last}`, '+'],
    ['+', '-'],
  ]
  const manyScores = [
    ['-inf', '+inf'],
    ['0', '0'],
    ['(0', '+inf'],
    ['-inf', '(0'],
    [`${half}`, '+inf'],
    ['-inf', `(${half}`],
  ]
  const manyNames = [
    ['-', '+'],
    [`[${middle}`, '+'],
    ['-', `(${middle}`],
  ]
  const up = (ranges: string[][]) => `{${ranges.map(([min, max]) => `${min} ${max}`).join('|')}}`
  const down = (ranges: string[][]) => `{${ranges.map(([min, max]) => `${max} ${min}`).join('|')}}`
  const limit = `LIMIT {0|${tenth}} 10`
  return [
    {
      title: 'hashes',
      bound: 'constant',
      cases: [
        `{HGET|HEXISTS|HSTRLEN|HDEL} hash ${any}`,
        `{HSET|HMSET|HSETNX|HINCRBY|HINCRBYFLOAT} hash ${any} 2`,
        `{HMGET|HDEL} hash ${first} absent ${last}`,
        'HLEN hash',
        `HSCAN hash {0|2000000000|4294967295} ${scanning}`,
        'HSCAN hash 0; HSCAN hash $',
      ],
    },
    {
      title: 'sets',
      bound: 'constant',
      cases: [
        `{SADD|SREM|SISMEMBER} set ${any}`,
        `{SADD|SREM|SMISMEMBER} set ${first} absent ${last}`,
        'SCARD set',
        `SSCAN set {0|2000000000|4294967295} ${scanning}`,
        `SMOVE {set few|few set|set set|set new} ${any}`,
        '{SINTER|SINTERSTORE new} {set few|few set|set absent|set set few}',
        '{SDIFF|SDIFFSTORE new} {few set|absent set|few set set}',
        'SINTERCARD 2 {set few|few set|set absent} {|LIMIT 0|LIMIT 2}',
        'SINTERCARD {1 set|2 set set} LIMIT 10',
      ],
    },
    {
      title: 'random members',
      bound: 'constant',
      isRandom: true,
      cases: [
        '{HRANDFIELD hash|SRANDMEMBER set|SPOP set} {|0|1|10|50}',
        '{HRANDFIELD hash|SRANDMEMBER set} -10',
        'HRANDFIELD hash {10|-10} WITHVALUES',
      ],
    },
    {
      title: 'the ends of lists',
      bound: 'constant',
      cases: [
        '{LPUSH|RPUSH|LPUSHX|RPUSHX} list {a|a b c}',
        '{LPOP|RPOP} list {|0|10}',
        'LLEN list',
        `LINDEX list {0|-1|${half}|${size}}`,
        `LSET list {0|-1|${half}} new`,
        `LRANGE list ${fewRanks}`,
        'LTRIM list {0 -1|10 -1|0 -11|1 -2}',
        `LPOS list ${member(2)} {|RANK 1|COUNT 1}`,
        `LPOS list ${member(size - 3)} RANK -1 {|COUNT 1}`,
        'LPOS list absent {|RANK -1|RANK 2|COUNT 0} MAXLEN 10',
        `LINSERT list {BEFORE|AFTER} {${first}|${member(5)}} new`,
        `LREM list {1 ${member(2)}|-1 ${member(size - 3)}}`,
        'LMOVE list {list|new} {LEFT|RIGHT} {LEFT|RIGHT}',
        'RPOPLPUSH list {list|new}',
        'RPUSH new a; RPOPLPUSH new list',
      ],
    },
    {
      title: 'members of sorted sets by name',
      bound: 'constant',
      cases: [
        `ZCARD ${sorted}`,
        `ZSCORE ${sorted} ${any}`,
        `ZMSCORE ${sorted} ${first} absent ${last}`,
        `ZSCAN ${sorted} {0|2000000000} ${scanning}`,
        `ZINTER 2 {zset zfew|zfew ties|set zfew|zset few|zset absent} ${mixing} {|WITHSCORES}`,
        `ZINTERSTORE new 2 {zset zfew|zfew ties} ${mixing}`,
        'ZDIFF 2 {zfew zset|zfew set|absent zset} {|WITHSCORES}',
        'ZDIFFSTORE new 2 zfew zset',
        'ZINTERCARD 2 {zset zfew|zfew ties} {|LIMIT 2}',
        'ZINTERCARD {1 zset|2 zset ties|2 set zset} LIMIT 10',
        `{ZUNION|ZUNIONSTORE new} 2 zfew few ${mixing}`,
      ],
    },
    {
      title: 'the order of sorted sets',
      bound: 'logarithmic',
      cases: [
        `ZADD ${sorted} {-1|0|${half}.5|inf} {${middle}|absent}`,
        `ZADD ${sorted} {NX|XX|GT|LT|CH|INCR|XX GT CH} 5.5 {${middle}|absent}`,
        `ZINCRBY ${sorted} {0|1|${size}} ${any}`,
        `{ZREM|ZRANK|ZREVRANK} ${sorted} ${any}`,
        `{ZPOPMIN|ZPOPMAX} ${sorted} {|0|10}`,
        `ZRANDMEMBER ${sorted} {|0|3|-3|3 WITHSCORES}`,
        `ZCOUNT ${sorted} ${up(manyScores)}`,
        `ZLEXCOUNT ties ${up(manyNames)}`,
        `{ZRANGE|ZREVRANGE} ${sorted} ${fewRanks} {|WITHSCORES}`,
        `ZRANGE ${sorted} ${fewRanks} REV`,
        `ZRANGESTORE new ${sorted} ${fewRanks} {|REV}`,
        `{ZRANGEBYSCORE|ZREMRANGEBYSCORE} zset ${up(fewScores)}`,
        `ZREVRANGEBYSCORE zset ${down(fewScores)}`,
        `ZRANGEBYSCORE ${sorted} ${up(manyScores)} WITHSCORES ${limit}`,
        `ZREVRANGEBYSCORE ${sorted} ${down(manyScores)} WITHSCORES ${limit}`,
        `{ZRANGE|ZRANGESTORE new} ${sorted} {${up(manyScores)} BYSCORE|${down(manyScores)} BYSCORE REV} LIMIT 0 10`,
        `{ZRANGEBYLEX|ZREMRANGEBYLEX} ties ${up(fewNames)}`,
        `ZREVRANGEBYLEX ties ${down(fewNames)}`,
        `ZRANGEBYLEX ties ${up(manyNames)} ${limit}`,
        `ZREVRANGEBYLEX ties ${down(manyNames)} ${limit}`,
        `{ZRANGE|ZRANGESTORE new} ties {${up(manyNames)} BYLEX|${down(manyNames)} BYLEX REV} LIMIT 0 10`,
        `ZREMRANGEBYRANK ${sorted} ${fewRanks}`,
        'ZREMRANGEBYSCORE ties {(0 +inf|-inf (0}',
      ],
    },
    {
      title: 'keys of any type',
      bound: 'constant',
      cases: [
        `{EXISTS|TOUCH|TYPE|TTL|PTTL|EXPIRETIME|PEXPIRETIME|MGET} ${large}`,
        `{EXPIRE|PEXPIRE} ${large} 100000 {|NX|XX|GT|LT}`,
        `{EXPIREAT|PEXPIREAT} ${large} ${laterMs} {|NX|XX|GT|LT}`,
        ...['hash', 'set', 'list', 'zset'].map((key) => `EXPIRE ${key} 100; PERSIST ${key}`),
        `OBJECT {ENCODING|REFCOUNT|IDLETIME} ${large}`,
        `MEMORY USAGE ${large} {|SAMPLES 5}`,
        `{SETNX|MSETNX} ${large} 1`,
        `SET ${large} 1 NX`,
        `{RENAMENX|COPY} ${large} short`,
        'RENAME {hash hash|list list|short new|few new}',
        'COPY {short|few|zfew} new {|DB 0|REPLACE}',
        `WATCH ${large}; MULTI; SET short 2; EXEC`,
        `{EVAL|EVAL_RO} return(redis.call('hget',KEYS[1],'${middle}')) 1 hash`,
        `SCRIPT LOAD return(redis.call('scard',KEYS[1])); {EVALSHA|EVALSHA_RO} $ 1 set`,
      ],
    },
    {
      title: 'the keyspace',
      bound: 'constant',
      cases: [
        'SCAN 0 {|COUNT 50|MATCH absent*|TYPE hash}; SCAN $',
        'RANDOMKEY',
        'DBSIZE',
        'INFO keyspace',
        'SELECT 1; SET a 1; {SCAN 0|RANDOMKEY|KEYS *|DBSIZE|FLUSHDB|FLUSHDB SYNC|FLUSHDB ASYNC}; SELECT 0',
      ],
    },
    {
      title: 'short strings beside large collections',
      bound: 'constant',
      cases: [
        '{GET|STRLEN|GETDEL|INCR|DECR|BITCOUNT} short',
        '{GETSET|APPEND|INCRBY|DECRBY|INCRBYFLOAT|GETBIT|MSET} short 1',
        '{SETEX|PSETEX|SETRANGE|SETBIT|GETRANGE|SUBSTR} short 1000 1',
        `SET short 2 {|XX|GET|KEEPTTL|EX 9|PX 9|EXAT ${later}|PXAT ${laterMs}}`,
        `GETEX short {|PERSIST|EX 9|PX 9|EXAT ${later}|PXAT ${laterMs}}`,
        'BITFIELD short OVERFLOW {WRAP|SAT|FAIL} GET u8 0 SET u8 0 1 INCRBY u8 0 1',
        'BITFIELD_RO short GET u8 0',
        'LCS short short {|LEN|IDX|IDX MINMATCHLEN 1 WITHMATCHLEN}',
        'DUMP {short|few|zfew}; {RESTORE|RESTORE-ASKING} new 0 $ {|REPLACE|ABSTTL|IDLETIME 1|FREQ 1}',
      ],
    },
    {
      title: 'the deletion of a collection',
      bound: 'constant',
      leavesGarbage: true,
      cases: [
        `{DEL|UNLINK} ${large}`,
        `{SET|MSET} ${large} 1`,
        `{SETEX|PSETEX} ${large} 1000 1`,
        `{EXPIRE|PEXPIREAT} ${large} 0`,
        `RENAME {short|few} ${large}`,
        `BITOP NOT ${large} short`,
        `COPY {short|few} ${large} REPLACE`,
        `DUMP few; RESTORE ${large} 0 $ REPLACE`,
        `{SINTERSTORE|SUNIONSTORE|SDIFFSTORE} ${large} few`,
        `{ZINTERSTORE|ZUNIONSTORE|ZDIFFSTORE} ${large} 1 zfew`,
        'SINTERSTORE set set few',
        'LTRIM list 1 0',
      ],
    },
    {
      title: 'large trims, whose members are deleted in the background',
      bound: 'logarithmic',
      leavesGarbage: true,
      cases: [
        `LTRIM list {0 9|-10 -1|${half} ${half + 9}|${half} -1}`,
        `ZREMRANGEBYRANK ${sorted} {0 -1|10 -1|0 -11|10 -11}`,
        `ZREMRANGEBYSCORE zset {-inf +inf|-inf ${half}|(${half} +inf}`,
        'ZREMRANGEBYSCORE ties 0 0',
        `ZREMRANGEBYLEX ties ${up(manyNames)}`,
        'ZRANGESTORE zset zset 0 9',
      ],
    },
    {
      title: 'commands beside the members that a trim has left',
      bound: 'logarithmic',
      leavesGarbage: true,
      cases: [
        `ZREMRANGEBYRANK zset 500 -1; {ZSCORE|ZRANK|ZREM} zset ${any}`,
        `ZREMRANGEBYRANK zset {5|500} -1; {ZSCAN zset 0|ZRANDMEMBER zset 10|ZADD zset 1 ${last}|ZRANGE zset -10 -1}`,
        'ZREMRANGEBYRANK zset {5|500} -1; {COPY zset new|RENAME zset new|DUMP zset|ZUNION 1 zset|ZINTERCARD 2 zset ties}',
        'LTRIM list 0 {5|500}; {COPY list new|RENAME list new|DUMP list|LRANGE list 0 -1|RPUSH list a|LPOS list absent}',
      ],
    },
    {
      title: 'whole collections',
      bound: 'linear',
      leavesGarbage: true,
      cases: [
        '{HGETALL|HKEYS|HVALS} hash',
        'SMEMBERS set',
        '{SUNION|SDIFF} set few',
        `{SPOP set|SRANDMEMBER set|HRANDFIELD hash|ZRANDMEMBER zset} ${tenth}`,
        `SRANDMEMBER set -${tenth}`,
        'LRANGE list 0 -1',
        `{LPOP|RPOP} list ${tenth}`,
        `LPOS list {absent|${last}|${first} RANK -1|${first} COUNT 0}`,
        `LINSERT list BEFORE {${middle}|${last}|absent} new`,
        `LREM list {0 absent|0 ${middle}|-1 ${first}}`,
        'ZRANGE zset 0 -1',
        `{ZPOPMIN|ZPOPMAX} zset ${size / 20}`,
        'KEYS *0',
        'FLUSHALL ASYNC; FLUSHALL SYNC',
        '{GET|DUMP} long',
        '{BITCOUNT long|BITPOS long 1} {|0 -1 BYTE|0 -1 BIT}',
        'BITOP {AND|OR|XOR} new long short',
      ],
    },
    {
      title: 'the background work after a trim',
      bound: 'linear',
      cases: [`LTRIM list ${tenth} -1`, `ZREMRANGEBYRANK zset 1 ${tenth}`],
    },
    {
      title: 'too much at once',
      bound: 'linear',
      isRefused: true,
      leavesGarbage: true,
      cases: [
        '{SINTER|SINTERCARD 2|SINTERSTORE new} set set',
        '{SUNIONSTORE|SDIFFSTORE} new set few',
        '{ZUNION|ZDIFF} 2 zset zfew WITHSCORES',
        '{ZUNIONSTORE|ZDIFFSTORE} new 2 zset zfew',
        '{ZINTER|ZINTERSTORE new|ZINTERCARD} 2 zset ties',
        'ZRANGESTORE new zset 0 -1',
        'COPY hash new',
        'DUMP hash',
      ],
    },
    {
      title: 'a new name for a collection',
      bound: 'constant',
      isException: true,
      leavesGarbage: true,
      cases: [`{RENAME|RENAMENX} ${large} new`],
    },
    {
      title: 'random members of a sorted set',
      bound: 'constant',
      isException: true,
      cases: ['ZRANDMEMBER zset 50'],
    },
    {
      title: 'commands that do not need a long value',
      bound: 'constant',
      cases: [
        '{DEL|UNLINK|EXISTS|TOUCH|TYPE|TTL|PTTL|EXPIRETIME|PERSIST} long',
        '{SET|SETNX|MSET|MSETNX} long 1',
        'SET long 1 KEEPTTL',
        '{RENAME|RENAMENX|COPY} short long',
        '{HEXISTS|HDEL} wide field',
        '{HSET|HSETNX} wide field 1',
        'WATCH long; MULTI; SET new 1; EXEC',
        "{EVAL|EVAL_RO} return#redis.call('KEYS','long*') 0",
      ],
    },
    {
      title: 'a part of a long string',
      bound: 'constant',
      isException: true,
      cases: [
        'STRLEN long',
        '{APPEND|GETBIT} long 1',
        '{GETRANGE|SUBSTR|SETRANGE|SETBIT} long 0 1',
        '{BITFIELD|BITFIELD_RO} long GET u8 0',
      ],
    },
    {
      title: 'any other use of a long value, for example',
      bound: 'constant',
      isException: true,
      cases: ['EXPIRE long 100', 'SET long 1 {NX|XX}', 'HSTRLEN wide field', 'HKEYS wide'],
    },
    {
      title: 'the keys of a slot or a database',
      bound: 'constant',
      isException: true,
      cases: ['CLUSTER {COUNTKEYSINSLOT 0|GETKEYSINSLOT 0 1000}', 'SELECT 1; SET a 1; SELECT 0; DBSIZE'],
    },
  ]
}
