/**
 * A table of every listener's commands, for tests of boundary values. Each row has the command's fields, and
 * a function that sends it with given numbers.
 */

import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import type { Client } from '../../client/index.ts'
import { BOUNDARY_VALUES_BY_FIELD, type BoundaryValues } from '../../workbench/sim/boundary-values.ts'
import type { RedisWire } from './redis-wire.ts'

export interface Listeners {
  readonly client: Client
  /**
   * Returns an open Redis connection. An invalid request closes its connection, so a new one may be needed.
   */
  redis(): Promise<RedisWire>
  readonly znodes: CoordinatorClient
}

const ZNODE_EDGES = {
  /** A request to the coordinators has at most 1 MiB - 1 bytes, including the path and the ACL. */
  dataBytes: { least: 0, greatest: 1_000_000, beyond: 1_048_576 },
  ttlMs: { least: 1, greatest: 2 ** 40 - 1, beyond: 2 ** 40 },
} as const satisfies Record<string, BoundaryValues>

const FIELDS = { ...BOUNDARY_VALUES_BY_FIELD, ...ZNODE_EDGES }
type Field = keyof typeof FIELDS
type Numbers = Readonly<Record<Field, number>>

const ORDINARY: Numbers = {
  keyBytes: 12,
  valueBytes: 5,
  keysPerCommand: 3,
  amount: 3,
  version: 1,
  expiresAtMs: 4_000_000_000_000,
  durationMs: 1_000_000_000,
  dataBytes: 5,
  ttlMs: 1_000_000_000,
}

interface Command {
  readonly name: string
  readonly fields: readonly Field[]
  /** Fields that also accept a value above the maximum, and treat it like the maximum. */
  readonly open?: readonly Field[]
  /** Fields that this command accepts with the value 0, although other commands may refuse it. */
  readonly empty?: readonly Field[]
  /** Sends the command. Rejects if the listener refuses it. */
  send(listeners: Listeners, numbers: Numbers, keys: Keys): Promise<unknown>
}

let made = 0
let shortKeys = 0

/** Keys that no other case uses. */
class Keys {
  readonly #case = ++made

  /** @param keyIndex - the key's index, if a command has several keys. */
  of(bytes: number, keyIndex = 0): Buffer {
    if (bytes === 1) return Buffer.of(shortKeys++)
    const name = Buffer.from(`${this.#case}:${keyIndex}:`.padEnd(12, '.'))
    return bytes === 0 ? Buffer.alloc(0) : Buffer.alloc(bytes, name)
  }

  many({ keysPerCommand, keyBytes }: Numbers): Buffer[] {
    // The total size of a command's keys is limited, so use short keys when there are very many.
    const bytes =
      keysPerCommand < BOUNDARY_VALUES_BY_FIELD.keysPerCommand.greatest ? keyBytes : Math.min(keyBytes, 128)
    return Array.from({ length: keysPerCommand }, (_, keyIndex) => this.of(bytes, keyIndex))
  }

  /** Path of a znode. */
  get path(): string {
    return `/edges/${this.#case}`
  }
}

const valueWith = ({ valueBytes }: Numbers) => Buffer.alloc(valueBytes, 'value')

const native = (
  name: string,
  fields: readonly Field[],
  send: (client: Client, numbers: Numbers, keys: Keys) => Promise<unknown>,
): Command => ({
  name: `client.${name}`,
  fields,
  open: ['expiresAtMs'],
  send: ({ client }, numbers, keys) => send(client, numbers, keys),
})

const NATIVE: readonly Command[] = [
  native('put', ['keyBytes', 'valueBytes', 'expiresAtMs'], (client, n, keys) =>
    client.put(keys.of(n.keyBytes), valueWith(n), { expiresAt: n.expiresAtMs }),
  ),
  native('put if version', ['durationMs', 'version'], (client, n, keys) =>
    client.put(keys.of(n.keyBytes), valueWith(n), { expiresInMs: n.durationMs, ifVersion: n.version }),
  ),
  native('delete', ['keyBytes', 'version'], (client, n, keys) =>
    client.delete(keys.of(n.keyBytes), { ifVersion: n.version }),
  ),
  native('compareAndSet', ['keyBytes', 'valueBytes', 'durationMs'], async (client, n, keys) => {
    const key = keys.of(n.keyBytes)
    await client.put(key, valueWith(n))
    return client.compareAndSet(key, valueWith(n), valueWith(n), { expiresInMs: n.durationMs })
  }),
  native('append', ['keyBytes', 'valueBytes'], (client, n, keys) =>
    client.append(keys.of(n.keyBytes), valueWith(n)),
  ),
  native('prepend', ['keyBytes', 'valueBytes'], (client, n, keys) =>
    client.prepend(keys.of(n.keyBytes), valueWith(n)),
  ),
  native('increment', ['keyBytes', 'amount'], (client, n, keys) =>
    client.increment(keys.of(n.keyBytes), n.amount),
  ),
  native('decrement', ['keyBytes', 'amount'], (client, n, keys) =>
    client.decrement(keys.of(n.keyBytes), n.amount),
  ),
  native('getAndSet', ['keyBytes', 'valueBytes', 'durationMs'], async (client, n, keys) => {
    const key = keys.of(n.keyBytes)
    await client.put(key, 'v')
    return client.getAndSet(key, valueWith(n), { expiresInMs: n.durationMs })
  }),
  native('expire', ['keyBytes', 'expiresAtMs'], async (client, n, keys) => {
    const key = keys.of(n.keyBytes)
    await client.put(key, 'v')
    return client.expire(key, { at: n.expiresAtMs })
  }),
  native(
    'transaction of writes',
    ['keysPerCommand', 'keyBytes', 'valueBytes', 'expiresAtMs'],
    (client, n, keys) =>
      client.transaction({
        write: keys
          .many(n)
          .map((key, i) => ({ key, value: i === 0 ? valueWith(n) : '', expiresAt: n.expiresAtMs })),
      }),
  ),
  native('transaction of compares', ['keysPerCommand', 'keyBytes', 'valueBytes'], (client, n, keys) =>
    client.transaction({
      compare: keys.many(n).map((key, i) => ({ key, ifValue: i === 0 ? valueWith(n) : '' })),
    }),
  ),
  native('transaction of reads', ['keysPerCommand', 'keyBytes'], (client, n, keys) =>
    client.transaction({ read: keys.many(n) }),
  ),
  {
    ...native('getMany', ['keysPerCommand', 'keyBytes'], (client, n, keys) => client.getMany(keys.many(n))),
    empty: ['keysPerCommand'],
  },
  native('get of an age', ['keyBytes', 'durationMs'], (client, n, keys) =>
    client.get(keys.of(n.keyBytes), { consistency: { maxAgeMs: n.durationMs } }),
  ),
  native('get of versions', ['keyBytes', 'version'], (client, n, keys) =>
    client.get(keys.of(n.keyBytes), { consistency: { maxVersions: n.version } }),
  ),
]

/** Builds a Redis command. Its arguments may be numbers, strings or bytes. */
const redis = (
  fields: readonly Field[],
  words: (numbers: Numbers, keys: Keys) => readonly (string | number | Buffer)[],
): Command => ({
  name: `redis ${words(ORDINARY, new Keys())
    .filter((word) => typeof word === 'string')
    .join(' ')}`,
  fields,
  open: ['expiresAtMs', 'durationMs', 'amount'],
  send: async (listeners, numbers, keys) => {
    const wire = await listeners.redis()
    const text = (word: string | number | Buffer) =>
      Buffer.isBuffer(word) ? word.toString('latin1') : String(word)
    const request = words(numbers, keys).map(text)
    const reply = await wire.ask(...request)
    if (reply.startsWith('-ERR Protocol error')) await wire.untilClosed()
    if (wire.closed || reply.startsWith('-')) throw new Error(reply.slice(0, 200))
    return reply
  },
})

const REDIS: readonly Command[] = [
  redis(['keyBytes', 'valueBytes', 'expiresAtMs'], (n, keys) => [
    'SET',
    keys.of(n.keyBytes),
    valueWith(n),
    'PXAT',
    n.expiresAtMs,
  ]),
  redis(['durationMs'], (n, keys) => ['SET', keys.of(n.keyBytes), valueWith(n), 'PX', n.durationMs]),
  redis(['keyBytes', 'valueBytes', 'durationMs'], (n, keys) => [
    'PSETEX',
    keys.of(n.keyBytes),
    n.durationMs,
    valueWith(n),
  ]),
  redis(['keyBytes', 'valueBytes'], (n, keys) => ['GETSET', keys.of(n.keyBytes), valueWith(n)]),
  redis(['keyBytes', 'valueBytes'], (n, keys) => ['APPEND', keys.of(n.keyBytes), valueWith(n)]),
  redis(['keyBytes', 'valueBytes'], (n, keys) => ['SETRANGE', keys.of(n.keyBytes), 0, valueWith(n)]),
  redis(['keyBytes', 'valueBytes'], (n, keys) => ['MSET', keys.of(n.keyBytes), valueWith(n)]),
  redis(['keyBytes', 'amount'], (n, keys) => ['INCRBY', keys.of(n.keyBytes), n.amount]),
  redis(['keyBytes', 'amount'], (n, keys) => ['INCRBYFLOAT', keys.of(n.keyBytes), n.amount]),
  {
    ...redis(['keyBytes', 'expiresAtMs'], (n, keys) => ['PEXPIREAT', keys.of(n.keyBytes), n.expiresAtMs]),
    empty: ['expiresAtMs'], // 0 deletes the key
  },
  redis(['keyBytes', 'keysPerCommand'], (n, keys) => ['MGET', ...keys.many(n)]),
]

const znodes = (
  name: string,
  fields: readonly Field[],
  send: (client: CoordinatorClient, numbers: Numbers, path: string) => Promise<unknown>,
): Command => ({
  name: `znodes.${name}`,
  fields,
  send: ({ znodes: client }, numbers, { path }) => send(client, numbers, path),
})

/** The suffix in the names of znodes that are deleted automatically. */
export const TEMPORARY_SUFFIX = '-passing'

const dataOf = ({ dataBytes }: Numbers) => Buffer.alloc(dataBytes, 'data')

const ZNODES: readonly Command[] = [
  znodes('create', ['dataBytes', 'ttlMs'], (client, n, path) =>
    client.create(`${path}${TEMPORARY_SUFFIX}`, dataOf(n), { ttlMs: n.ttlMs }),
  ),
  znodes('setData', ['dataBytes'], async (client, n, path) => {
    await client.create(path, null)
    return client.setData(path, dataOf(n), 0)
  }),
  znodes('multi', ['dataBytes'], (client, n, path) =>
    client.multi([
      { type: 'create', path, data: dataOf(n) },
      { type: 'check', path, version: 0 },
    ]),
  ),
]

export const COMMANDS: readonly Command[] = [...NATIVE, ...REDIS, ...ZNODES]

interface EdgeCase {
  readonly name: string
  /** Whether the listener must accept this case. */
  readonly isValid: boolean
  send(listeners: Listeners): Promise<unknown>
  /**
   * The key under which this case stores a very large value, or null. Later steps keep only a few such
   * values.
   */
  readonly largeKey: Buffer | null
}

/**
 * Builds the test cases of a command. First, each field takes each of its boundary values while the other
 * fields have ordinary values. Then all fields are at their minimum, and then at their maximum.
 */
export function casesOf(command: Command): EdgeCase[] {
  const { name, fields, open = [], empty = [], send } = command
  const isTaken = (field: Field, value: number) =>
    (value === 0 && empty.includes(field)) ||
    (value >= FIELDS[field].least && (value <= FIELDS[field].greatest || open.includes(field)))
  const caseOf = (what: string, given: Partial<Numbers>): EdgeCase => {
    const [numbers, keys] = [{ ...ORDINARY, ...given }, new Keys()]
    const isLarge = numbers.valueBytes === FIELDS.valueBytes.greatest
    return {
      name: `${name}, ${what}`,
      isValid: fields.every((field) => isTaken(field, numbers[field])),
      send: (listeners) => send(listeners, numbers, keys),
      largeKey: isLarge ? keys.of(numbers.keyBytes) : null,
    }
  }
  const all = (edge: keyof BoundaryValues) =>
    Object.fromEntries(fields.map((field) => [field, FIELDS[field][edge]]))
  const single = fields.flatMap((field) => {
    const { least, greatest, beyond } = FIELDS[field]
    // The largest value is sent only once, in the case with all fields at their maximum.
    const isLarge = field === 'valueBytes'
    const values = new Set([0, least, ...(isLarge ? [] : [greatest]), beyond])
    return [...values].map((value) => caseOf(`${field} ${value}`, { [field]: value }))
  })
  return [
    ...single,
    caseOf('all at their least', all('least')),
    caseOf('all at their greatest', all('greatest')),
  ]
}
