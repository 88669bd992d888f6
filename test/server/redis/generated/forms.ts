/**
 * Generates requests for every Redis command that we support, with numbers near the limits of 32, 53 and 64
 * bits.
 */
import { PACKED_COLLECTION_MEMBERS_MAX } from '../../../../protocol/collections.ts'
import type { Rng } from '../../../../workbench/sim/kernel/rng.ts'

const around = (bits: bigint): string[] =>
  [-1n, 0n, 1n].flatMap((by) => [2n ** bits + by, -(2n ** bits) + by]).map(String)

const SMALL = ['-100', '-3', '-2', '-1', '0', '0', '1', '1', '2', '2', '3', '100']
const EDGES = [31n, 32n, 53n, 63n, 64n].flatMap(around)
const NO_INTEGERS = ['', 'x', '1.5', '+1', '01', '-0', ' 1', '1e3', '0x10']
const FLOATS = ['0.5', '-1.5', '1e3', '1e17', '1e308', '1e400', '1e-400', '5e-324', 'inf', '-inf', 'nan']
const POSITIVE = EDGES.filter((edge) => !edge.startsWith('-'))

/** The values for each capital letter in a template. First a list is drawn, and then a value from it. */
const CHOICES: Readonly<Record<string, readonly (readonly string[])[]>> = {
  /** A member, a field or a value. */
  M: [['a', 'b', 'c', 'd', 'aa', '', '1', '7', '\xff\x00', 'x'.repeat(70)]],
  V: [['a', 'hello', '', '\xff\x00', '1.5', 'x'.repeat(70)], SMALL, EDGES],
  /** A member or a value of which a packed collection can hold one, or none. */
  H: [['h'.repeat(2100), 'i'.repeat(2100), 'j'.repeat(3900)]],
  /** An item that is too large for a chunk of a list, or for its root. */
  X: [['y'.repeat(300), 'z'.repeat(300), 'y'.repeat(5000)]],
  /** An integer. */
  I: [SMALL, SMALL, SMALL, SMALL, EDGES, EDGES, EDGES, EDGES, NO_INTEGERS],
  /**
   * The count argument of a command that returns random members. It selects all members or none, so that both
   * servers return the same members.
   */
  A: [['0', '10000', 'x'], POSITIVE],
  /**
   * An offset into a string. It is either small, or so large that Redis refuses it, so that no huge value is
   * created.
   */
  O: [SMALL, SMALL, ['4294967296', '4294967297', '9007199254740992', '18446744073709551616', 'x']],
  /** A time to live that expires at once, or outlasts the test. */
  T: [['0', '-1', '1000000', 'x'], EDGES],
  /** A timestamp, in seconds or milliseconds. */
  W: [['0', '-1', '1', '5000000000000', '5000000000001'], EDGES],
  /** A score or an increment. */
  S: [SMALL, SMALL, EDGES, FLOATS, NO_INTEGERS],
  /** A bound of a score range, and a bound of a lexicographic range. */
  B: [['-inf', '+inf', '0', '(0', '1', '(1', '2', '(2', '3'], ['-inf', '+inf'], EDGES, FLOATS],
  L: [['-', '+', '-', '+', '[', '[a', '(a', '[b', '(b', '(c', '\xff']],
  /** The type of a bit field. */
  F: [['u1', 'i8', 'u31', 'i32', 'u32', 'i33', 'u53', 'i53', 'i54', 'u63', 'i64', 'u64']],
}

/**
 * Request templates, by the type that their keys mostly have. `K` is a key, `a|b` means a or b, and `a,b`
 * means a followed by b. The part after a `?` is included half of the time.
 */
const FORMS: Readonly<Record<string, string>> = {
  string: `
    GET|STRLEN|GETDEL|INCR|DECR K; MGET K K; GETRANGE|SUBSTR K I I; SETRANGE K O M; LCS K K ?LEN
    SET K V; SET K V ?NX|XX ?GET ?EX,T|PX,T|EXAT,W|PXAT,W|KEEPTTL; SETNX|GETSET|APPEND K V
    SETEX|PSETEX K T V; GETEX K ?EX,T|PX,T|EXAT,W|PXAT,W|PERSIST; MSET|MSETNX K V ?K,V
    INCRBY|DECRBY K I; INCRBYFLOAT K S; LCS K K IDX ?MINMATCHLEN,I ?WITHMATCHLEN
    SETBIT K O 0|1|I; GETBIT K I; BITCOUNT K ?I,I ?BIT|BYTE; BITPOS K 0|1 ?I ?I ?BIT|BYTE
    BITOP AND|OR|XOR|NOT K K ?K; BITFIELD|BITFIELD_RO K GET F O
    BITFIELD K OVERFLOW WRAP|SAT|FAIL SET|INCRBY F O I GET i64 0 GET i64 64 GET i64 128`,
  hash: `
    HSET|HMSET K M V ?M,V; HSETNX K M V; HINCRBY K M I; HINCRBYFLOAT K M S; HDEL|HMGET K M ?M
    HGET|HSTRLEN|HEXISTS K M; HLEN|HGETALL|HKEYS|HVALS K; HSCAN K 0 COUNT A; HRANDFIELD K A ?WITHVALUES
    HSET K M H; HSET|HDEL K FIELDS`,
  list: `
    LPUSH|RPUSH|LPUSHX|RPUSHX K M ?M ?M; LPOP|RPOP K ?I; LLEN K; LRANGE|LTRIM K I I; LINDEX K I
    LSET|LREM K I M; LINSERT K BEFORE|AFTER M M; RPOPLPUSH K K; LMOVE K K LEFT|RIGHT LEFT|RIGHT
    LPUSH|RPUSH K X; LSET|LREM K I X; LINSERT K BEFORE|AFTER M|X M|X; LPOS K X ?RANK,I
    LPOS K M ?RANK,I ?COUNT,I ?MAXLEN,I`,
  set: `
    SADD|SADD|SREM|SMISMEMBER K M ?M ?M; SISMEMBER K M; SCARD|SMEMBERS K; SPOP|SRANDMEMBER K A; SMOVE K K M
    SSCAN K 0 COUNT A; SINTER|SUNION|SDIFF|SINTERSTORE|SUNIONSTORE|SDIFFSTORE K K ?K
    SINTERCARD 2 K K ?LIMIT,I; SADD|SREM|SISMEMBER K H; SADD|SREM K MEMBERS`,
  zset: `
    ZADD K S M ?S,M; ZADD K ?NX|XX|GT|LT ?CH ?INCR S M; ZINCRBY K S M; ZREM|ZMSCORE K M ?M; ZCARD K
    ZSCORE|ZRANK|ZREVRANK K M; ZCOUNT|ZREMRANGEBYSCORE K B B; ZPOPMIN|ZPOPMAX K ?I; ZREMRANGEBYRANK K I I
    ZRANGE|ZREVRANGE K I I ?WITHSCORES; ZRANGE K B B BYSCORE ?REV ?LIMIT,I,I ?WITHSCORES; ZRANGE K I I REV
    ZRANGEBYSCORE|ZREVRANGEBYSCORE K B B ?WITHSCORES ?LIMIT,I,I; ZRANGESTORE K K I I ?REV
    ZSCAN K 0 COUNT A; ZRANDMEMBER K A ?WITHSCORES; ZUNION|ZINTER|ZDIFF 2 K K ?WITHSCORES
    ZUNIONSTORE|ZINTERSTORE K 2 K K ?WEIGHTS,S,S; ZDIFFSTORE K 2 K K; ZINTERCARD 2 K K ?LIMIT,I
    ZUNION|ZINTER 2 K K ?WEIGHTS,S,S AGGREGATE MIN|MAX|SUM WITHSCORES
    ZADD {t}names 0 M 0 M 0 M; ZRANGEBYLEX|ZREVRANGEBYLEX {t}names L L ?LIMIT,I,I
    ZRANGE {t}names L L BYLEX ?REV; ZLEXCOUNT|ZREMRANGEBYLEX {t}names L L`,
  any: `
    DEL|UNLINK|EXISTS|TOUCH K ?K; TYPE|PERSIST|TTL|PTTL|EXPIRETIME|PEXPIRETIME K; RENAME|RENAMENX K K
    COPY K K ?REPLACE; EXPIRE|PEXPIRE K T ?NX|XX; EXPIREAT|PEXPIREAT K W ?NX|XX|GT|LT; OBJECT REFCOUNT {t}none
    MEMORY USAGE {t}none ?SAMPLES,I; DUMP {t}none; RESTORE|RESTORE-ASKING K T PAYLOAD ?REPLACE ?IDLETIME,I|FREQ,I
    PING ?V; ECHO V; PUBLISH|SPUBLISH {t}channel V`,
  /** Commands that are only sent directly, never inside a transaction or a script. */
  alone: `
    KEYS *|{t}s*|{t}[hl]*; SCAN 0 COUNT A; DBSIZE; WATCH K; UNWATCH; DISCARD; WAIT 0 I; SCRIPT EXISTS V
    EVALSHA|EVALSHA_RO ${'0'.repeat(40)} I; EVAL|EVAL_RO return#KEYS I ?K; PUBSUB NUMSUB V; CLIENT SETNAME V; CLIENT GETNAME`,
}

/** The string `10`, as DUMP writes it. */
const PAYLOAD = '\x00\xc0\n\n\x00n\x9fWE\x0e\xaec\xbb'
const TYPES = ['string', 'hash', 'list', 'set', 'zset']

export const KEYS = [...TYPES.flatMap((type) => [`{t}${type}0`, `{t}${type}1`]), '{t}names']

const ALL = Object.entries(FORMS).flatMap(([type, text]) =>
  text
    .trim()
    .split(/\s*[;\n]\s*/)
    .map((form) => ({ type, tokens: form.split(' ') })),
)
const NESTED = ALL.filter(({ type }) => type !== 'alone')

/** The names of all commands that have a template. */
export const GENERATED = new Set(ALL.flatMap(({ tokens }) => (tokens[0] ?? '').toLowerCase().split('|')))

/** Makes requests that give most keys a value of their type. */
export function firstRequests(rng: Rng): string[][] {
  const fill = (type: string, form: string) => [0, 1].map(() => wordsOf(rng, type, form.split(' ')))
  return [
    ...fill('string', 'SET K V'),
    ...fill('hash', 'HSET K M V M V M V'),
    ...(rng.chance(0.5) ? [...fill('hash', 'HSET K FIELDS'), ...fill('set', 'SADD K MEMBERS')] : []),
    // A list is small, or about to outgrow its root, or in chunks, or long enough for a trim in the background.
    ...fill('list', `RPUSH K${' M'.repeat(rng.pick([5, 5, 5, 5, 63, 127, 300, 1200]))}`),
    ...fill('set', 'SADD K M M M M'),
    ...fill('zset', 'ZADD K 1 M 2 M 2 M 9007199254740992 M'),
  ]
}

/** Draws a request. `isNested` says that it is for a transaction or a script. */
export function randomRequest(rng: Rng, { isNested }: { isNested: boolean }): string[] {
  const { type, tokens } = rng.pick(isNested ? NESTED : ALL)
  return wordsOf(rng, type, tokens)
}

function wordsOf(rng: Rng, type: string, tokens: readonly string[]): string[] {
  const word = (name: string): string => {
    if (name === 'K')
      return `{t}${TYPES.includes(type) && rng.chance(0.9) ? type : rng.pick(TYPES)}${rng.below(2)}`
    return name === 'PAYLOAD' ? PAYLOAD : rng.pick(rng.pick(CHOICES[name] ?? [[name]]))
  }
  return tokens
    .filter((token) => !token.startsWith('?') || rng.chance(0.5))
    .flatMap((token) => rng.pick(token.replace('?', '').split('|')).split(','))
    .flatMap((name) => (name === 'MEMBERS' || name === 'FIELDS' ? many(rng, name) : word(name)))
}

/** Returns about as many members, or fields with values, as a packed collection can have. */
function many(rng: Rng, what: 'MEMBERS' | 'FIELDS'): string[] {
  const names = Array.from({ length: PACKED_COLLECTION_MEMBERS_MAX + rng.between(-6, 1) }, (_, i) => `${i}`)
  return what === 'MEMBERS' ? names : names.flatMap((name) => [name, name])
}
