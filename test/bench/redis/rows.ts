/** The commands that are measured against redis-server, and the data that they need. */

export interface Row {
  /** The name by which the command line selects the row. */
  readonly name: string
  readonly title: string
  /** The ratio to redis-server that we aim for. */
  readonly target?: number
  /** The requests, as redis-benchmark takes them. If there are several, they share a slice equally. */
  readonly requests: readonly string[]
  /** Returns the inline commands that create the data. Rows that name the same function share the data. */
  readonly data?: () => string[]
}

/** The number of values that redis-benchmark puts in the place of `ANY`, as numbers of twelve digits. */
export const KEYS = 10_000
const ANY = '__rand_int__'
const FIRST = '000000000000'
const LARGE = 100_000
const VALUE = 'x'.repeat(100)

const times = <T>(count: number, make: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i))
const padded = (number: number): string => String(number).padStart(FIRST.length, '0')
const words = (count: number, make: (i: number) => string): string => times(count, make).join(' ')
const forEachKey = (command: string, rest: string) => () =>
  times(KEYS, (i) => `${command}:${padded(i)} ${rest}`)

const strings = forEachKey('SET {string}', VALUE)
const hashes = forEachKey(
  'HSET hash',
  words(20, (i) => `field-${i} value-of-field-${i}`),
)
const sets = forEachKey(
  'SADD set',
  words(20, (i) => `member-${i}`),
)
const lists = forEachKey(
  'RPUSH list',
  words(100, (i) => `item-${i}`),
)
const smallBoards = forEachKey(
  'ZADD board',
  words(20, (i) => `${i} player-${i}`),
)
/** The players that `ANY` can name are spread over the whole order. */
const player = (i: number): string => `${(i * 7919) % LARGE} player:${padded(i)}`
const largeBoard = () => times(LARGE / 500, (i) => `ZADD board ${words(500, (j) => player(500 * i + j))}`)

/** Makes two rows of one: the first always uses the same key, and the second draws it for each request. */
const withBothKeys = (row: Row): Row[] => [
  { ...row, requests: row.requests.map((request) => request.replaceAll(ANY, FIRST)) },
  { ...row, title: `${row.title}, 10,000 keys` },
]

const read = (title: string, target: number, data: () => string[], request: string): Row => ({
  name: nameOf(request),
  title,
  target,
  requests: [request],
  data,
})
const write = (title: string, ...requests: string[]): Row => ({ name: nameOf(title), title, requests })
const nameOf = (text: string): string => text.split(/[ ,]/)[0]?.toLowerCase() ?? ''

export const ROWS: readonly Row[] = [
  ...withBothKeys(read('GET', 0.45, strings, `GET {string}:${ANY}`)),
  read('MGET of 8', 0.3, strings, `MGET ${words(8, (i) => `{string}:${padded(i)}`)}`),
  read('MGET of 8, 10,000 keys', 0.3, strings, `MGET ${words(8, () => `{string}:${ANY}`)}`),
  ...withBothKeys(read('HGET', 0.3, hashes, `HGET hash:${ANY} field-10`)),
  ...withBothKeys(read('SISMEMBER', 0.3, sets, `SISMEMBER set:${ANY} member-10`)),
  ...withBothKeys(read('HGETALL of 20 fields', 0.3, hashes, `HGETALL hash:${ANY}`)),
  ...withBothKeys(read('LRANGE of 100', 0.4, lists, `LRANGE list:${ANY} 0 99`)),
  read('ZREVRANGE 0 9, of 100,000', 0.2, largeBoard, 'ZREVRANGE board 0 9'),
  read('ZREVRANGE 0 9, of 20, 10,000 keys', 0.2, smallBoards, `ZREVRANGE board:${ANY} 0 9`),
  read('ZRANK, of 100,000, 10,000 members', 0.03, largeBoard, `ZRANK board player:${ANY}`),
  read('ZCOUNT, of 100,000, 10,000 ranges', 0.03, largeBoard, `ZCOUNT board ${ANY} 60000`),
  ...withBothKeys(write('SET', `SET written:${ANY} ${VALUE}`)),
  ...withBothKeys(write('HSET', `HSET written-hash:${ANY} field value`)),
  { ...write('ZADD, to 100,000', `ZADD board ${ANY} player:${ANY}`), data: largeBoard },
  write('ZADD, 10,000 keys', `ZADD written-board:${ANY} ${ANY} player`),
  ...withBothKeys(write('RPUSH and LPOP', `RPUSH queue:${ANY} item`, `LPOP queue:${ANY}`)),
]
