import { isBytes } from '../protocol/is-bytes.ts'
import { type Bytes, badArgumentError, parseIncrementAmount, parseValueArgument } from './arguments.ts'
import {
  type CollectionCommandSender,
  type CollectionKeyCommand,
  type Member,
  type MembersOptions,
  scanCollectionMembers,
} from './collection-commands.ts'
import type { CallOptions, GetOptions } from './options.ts'
import { addFieldValueMethods, type FieldValue } from './value-formats.ts'

/** Fields with their values: an object, a `Map`, or pairs. */
export type HashFields = Readonly<Record<string, Bytes>> | Iterable<readonly [Bytes, Bytes]>

const NO_OPTIONS = {}
const INVALID_FIELDS_MESSAGE = 'the fields of a hash must be an object, a Map, or pairs of a name and a value'

/**
 * A hash: fields with values under one key, as in Redis. A small hash is stored as one value, and a large one
 * field by field. So a change writes the field and a few KiB at most, however large the hash is. A hash is
 * created with its first field and deleted with its last. `client.delete` and `client.expire` work on the
 * whole hash.
 *
 * Reads are linearizable and answered by any replica, and each method is one atomic step. Values are Buffers:
 * `String(value)` is their text, and `value.json()` parses it. A field name may have about 4000 bytes, minus
 * the length of the key.
 *
 * Every method may fail with a `StoreError`, as those of the client do. `WRONG_TYPE`: the key holds something
 * other than a hash.
 */
export class Hash {
  readonly #commands: CollectionCommandSender

  /** Applications do not call this constructor. They call `client.hash(key)`. @internal */
  constructor(commands: CollectionCommandSender) {
    this.#commands = commands
  }

  /**
   * Reads one field. Returns null if there is no such field.
   *
   * @example
   * const name = await client.hash('user:42').get('name')
   * console.log(name === null ? 'nobody' : name.toString())
   */
  async get(field: Bytes, options: GetOptions = NO_OPTIONS): Promise<FieldValue | null> {
    const value = (await this.#commands.read(['HGET', field], options)) as Buffer | null
    return value && addFieldValueMethods(value)
  }

  /**
   * Reads all fields at one moment. Use `scan` for a hash that may be large.
   *
   * @throws {StoreError} `TOO_LARGE`: the fields together have more than 32 MiB.
   */
  async getAll(options: GetOptions = NO_OPTIONS): Promise<Map<string, FieldValue>> {
    const fields = (await this.#commands.read(['HGETALL'], options)) as Map<Buffer, Buffer>
    return new Map(Array.from(fields, ([field, value]) => [field.toString(), addFieldValueMethods(value)]))
  }

  /** Tells whether there is such a field. */
  async has(field: Bytes, options: GetOptions = NO_OPTIONS): Promise<boolean> {
    return (await this.#commands.read(['HEXISTS', field], options)) === 1
  }

  /** Counts the fields. */
  async size(options: GetOptions = NO_OPTIONS): Promise<number> {
    return (await this.#commands.read(['HLEN'], options)) as number
  }

  /**
   * Sets one field, or many in one step. Other fields stay, and so does the time to live of the hash.
   *
   * @returns how many fields are new.
   *
   * @example
   * await client.hash('user:42').set('name', 'Ada')
   * await client.hash('user:42').set({ name: 'Ada', born: '1815' })
   */
  set(field: Bytes, value: Bytes, options?: CallOptions): Promise<number>
  /** Sets many fields in one step. Returns how many of them are new. */
  set(fields: HashFields, options?: CallOptions): Promise<number>
  async set(
    first: Bytes | HashFields,
    second: Bytes | CallOptions = NO_OPTIONS,
    third: CallOptions = NO_OPTIONS,
  ): Promise<number> {
    const isOneField = typeof first === 'string' || isBytes(first)
    const fields: HashFields = isOneField ? [[first, second as Bytes]] : first
    if (!isOneField && third !== NO_OPTIONS) throw badArgumentError('set: give the options after the fields')
    const options = isOneField ? third : (second as CallOptions)
    return (await this.#commands.write([buildSetCommand(fields)], options)) as number
  }

  /**
   * Replaces whatever the key holds by a hash with these fields, in one step. The new hash does not expire.
   *
   * @example
   * await client.hash('session:7').replace({ user: '42' })
   */
  async replace(fields: HashFields, options: CallOptions = NO_OPTIONS): Promise<void> {
    await this.#commands.write([['DEL'], buildSetCommand(fields)], options)
  }

  /** Deletes one field, or several atomically. Returns how many of them existed. */
  async delete(fields: Bytes | readonly Bytes[], options: CallOptions = NO_OPTIONS): Promise<number> {
    const all = typeof fields === 'string' || isBytes(fields) ? [fields] : fields
    if (!Array.isArray(all)) throw badArgumentError('delete: name a field, or an array of fields')
    if (all.length === 0) return 0
    return (await this.#commands.write([['HDEL', ...all]], options)) as number
  }

  /**
   * Adds to a whole number that is stored as decimal text. An absent field counts as 0. The increment is
   * applied once, even if it has to be retried.
   *
   * @returns the sum.
   * @throws {StoreError} `NOT_A_NUMBER`: the value is not a whole number; nothing changed.
   *
   * @example
   * const visits = await client.hash('page:7').increment('visits')
   */
  async increment(field: Bytes, by = 1, options: CallOptions = NO_OPTIONS): Promise<number> {
    const command = ['HINCRBY', field, String(parseIncrementAmount(by))] as const
    return Number(await this.#commands.write([command], options, 'NOT_A_NUMBER'))
  }

  /**
   * Yields all fields, in no particular order. It reads page by page, as fields are consumed. A field that
   * exists during the whole scan is returned once. A field that is added or deleted meanwhile may or may not
   * be returned.
   *
   * @example
   * for await (const { field, value } of client.hash('user:42').scan()) console.log(field, String(value))
   */
  scan(options: MembersOptions = NO_OPTIONS): AsyncGenerator<Member, void, void> {
    return scanCollectionMembers(this.#commands, 'hash', options)
  }
}

function buildSetCommand(fields: HashFields): CollectionKeyCommand {
  if (typeof fields !== 'object' || fields === null) throw badArgumentError(INVALID_FIELDS_MESSAGE)
  const pairs = Symbol.iterator in fields ? [...fields] : Object.entries(fields)
  if (!pairs.every((pair) => Array.isArray(pair) && pair.length === 2))
    throw badArgumentError(INVALID_FIELDS_MESSAGE)
  if (pairs.length === 0) throw badArgumentError('a hash has at least one field: name one')
  return ['HSET', ...pairs.flatMap(([field, value]) => [field, parseValueArgument(value)])]
}
