/** The allowed differences between our replies and those of Redis, for generated requests. */

/** The commands that get no generated requests, with the reason. */
export const NOT_GENERATED: Readonly<Record<string, string>> = {
  'the comparison itself sends them': 'flushall multi exec hello',
  'they change the mode of the connection': `auth quit reset select readonly readwrite asking subscribe psubscribe
    ssubscribe unsubscribe punsubscribe sunsubscribe`,
  'they describe the server, or draw from all its keys': `info time lastsave role lolwut config latency slowlog
    module debug acl cluster sentinel command randomkey flushdb`,
  'they are refused': 'blpop brpop blmove brpoplpush blmpop bzpopmin bzpopmax bzmpop function fcall fcall_ro',
}

/** One request, with our reply and the reply of real Redis. */
export interface Answered {
  /**
   * The command and its arguments. If it was sent inside a script, this is the inner command and not the
   * EVAL.
   */
  readonly request: readonly string[]
  readonly ours: string
  readonly theirs: string
}

/** The differences that docs/using/REDIS-COMMANDS.md lists. Each key is a phrase from its entry in that list. */
export const DIFFERENCES: Readonly<Record<string, (answered: Answered) => boolean>> = {
  '`INCRBYFLOAT` and `HINCRBYFLOAT` calculate': ({ request, ours, theirs }) => {
    if (!request[0]?.endsWith('INCRBYFLOAT')) return false
    const [our, their, by] = [numberIn(ours), numberIn(theirs), Number(request.at(-1))]
    if (!Number.isFinite(their)) return ours.includes('NaN or Infinity') && theirs.startsWith('$')
    return Math.abs(our - their) <= 1e-15 * Math.max(Math.abs(their), Math.abs(by), 0.01)
  },
  'An expiry later than 2^53 - 1 ms': ({ request: [name = ''], theirs }) =>
    /^P?(TTL|EXPIRETIME)$/.test(name) && numberIn(theirs) > (name.startsWith('P') ? 9e15 : 9e12),
  '`tonumber("0x")` is 0': ({ request }) => request[1]?.includes('tonumber("0x"') === true,
  'A score of `-0` is stored as `0`': ({ request: [name = ''], ours, theirs }) =>
    name.startsWith('Z') && /[\n,]-0\r/.test(theirs) && !/[\n,]-0\r/.test(ours),
  '`ZSCAN` writes a score of 1e17 or more with an exponent': ({ request: [name], ours, theirs }) =>
    name === 'ZSCAN' && /e\+1[78]\r/.test(ours) && /\d{18}\r/.test(theirs),
  '`RESTORE` refuses a time to live that overflows 64 bits': ({ request: [name, , ms], ours }) =>
    name?.startsWith('RESTORE') === true && Number(ms) > 9.2e18 && ours.includes('invalid expire time'),
  '`BITFIELD` with `OVERFLOW SAT` stores the least number': ({ request }) =>
    request[3] === 'SAT' && Number(request[7]) <= -(2 ** 62),
  '`LPOS` with the least 64-bit number as its `RANK` finds nothing': ({ request }) =>
    request[0] === 'LPOS' && request[3] === 'RANK' && request[4] === String(-(2n ** 63n)),
  'Redis counts such a key in `DBSIZE`': ({ request: [name], ours, theirs }) =>
    name === 'DBSIZE' && numberIn(ours) < numberIn(theirs),
}

/** Reads a reply that is an integer, or a string with a number. */
const numberIn = (reply: string): number => Number(reply.trimEnd().split('\n').at(-1)?.replace(':', ''))
