/** Generates the requests of a hostile Redis client: valid ones, mutated ones, and random bytes. */
import { REDIS_COMMANDS_BY_NAME } from '../../server/redis/registry.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import { changedOnce, joined, type Requests } from './mutations.ts'

const NAMES = [...REDIS_COMMANDS_BY_NAME.keys()].filter((name) => !['quit', 'debug', 'reset'].includes(name))
/** Most requests use these commands. */
const FREQUENT = ['get', 'set', 'incr', 'mget', 'mset', 'append', 'setrange', 'multi', 'exec', 'watch', 'del']
const WORDS = [
  '',
  '0',
  '1',
  '-1',
  '9223372036854775807',
  '-9223372036854775808',
  '1e400',
  'nan',
  '0x10',
  '*',
  '[^',
  'EX',
  'PX',
  'NX',
  'XX',
  'GET',
  'KEEPTTL',
  'IDX',
  'LEN',
  'COUNT',
  'MATCH',
  'REPLACE',
  'DB',
  'ID',
  'TYPE',
  '\r\n',
  '\0',
  '\xff\xfe',
  '$5',
  '*3',
  '{}',
  '{x}',
  '{',
  '}',
  '-ERR x',
  'default',
  'SETNAME',
  'AUTH',
]
const LINES = [
  '*',
  '$',
  '*-1',
  '*0',
  '$-1',
  '*1000000',
  '$8388608',
  '$8388609',
  '*2147483648',
  '$00',
  '*+1',
  '$ 1',
]
const KEYS = 50
/**
 * Patterns with which a mutation may overwrite four bytes: digits, line ends, a line end followed by `*$`,
 * and zeros.
 */
const NUMBERS = [0x39393939, 0x0d0a0d0a, 0x0d0a2a24, 0]
const REQUESTS_MAX = 60

/** Generates a sequence of requests, most of them mutated. */
export function redisRequests(rng: Rng): Requests {
  const maker = new RequestMaker(rng)
  const inputs = Array.from({ length: rng.scale(1, REQUESTS_MAX) }, () => maker.input())
  return { bytes: joined(...inputs), right: inputs.length - maker.mutated, mutated: maker.mutated }
}

class RequestMaker {
  readonly #rng: Rng
  /** Number of mutated inputs so far. */
  mutated = 0

  constructor(rng: Rng) {
    this.#rng = rng
  }

  #word(): string {
    const rng = this.#rng
    if (rng.chance(0.5)) return `{t}${rng.below(KEYS)}`
    if (rng.chance(0.8)) return rng.pick(WORDS)
    if (rng.chance(0.95)) return 'x'.repeat(rng.below(200))
    return 'y'.repeat(rng.below(20_000))
  }

  /** Generates one well-formed request. Its arguments may be invalid. */
  request(): Buffer {
    const rng = this.#rng
    const name = rng.chance(0.5) ? rng.pick(FREQUENT) : rng.pick(NAMES)
    const command = REDIS_COMMANDS_BY_NAME.get(name)
    const arity = command?.arity ?? 2
    const few = Math.abs(arity) - 1
    const count = rng.chance(0.7) ? few + (arity < 0 ? rng.below(4) : 0) : rng.below(6)
    const words = [name, ...Array.from({ length: count }, () => this.#word())]
    const { subcommands } = command ?? {}
    if (subcommands !== undefined && words.length > 1 && rng.chance(0.9)) words[1] = rng.pick(subcommands)
    if (rng.chance(0.03)) return Buffer.from(`${words.join(' ')}\r\n`, 'latin1')
    const parts = words.map((word) => `$${word.length}\r\n${word}\r\n`)
    return Buffer.from(`*${words.length}\r\n${parts.join('')}`, 'latin1')
  }

  /** Generates a request, and usually mutates it. */
  input(): Uint8Array {
    const rng = this.#rng
    const bytes = this.request()
    if (rng.chance(0.3)) return bytes
    this.mutated++
    if (rng.chance(0.2)) {
      const text = bytes.toString('latin1').replace(/\d+/, String(rng.below(1 << 30)))
      return Buffer.from(text, 'latin1')
    }
    const other = Buffer.from(`${rng.pick(LINES)}\r\n`)
    return changedOnce(rng, bytes, { headerBytes: 1, numbers: NUMBERS, other })
  }
}
