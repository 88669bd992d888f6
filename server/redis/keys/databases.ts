/**
 * Redis's numbered databases: SELECT 1, or `/1` in a URL. They exist only at a proxy; cluster clients have
 * only database 0, as in Redis. In the store, the keys of database 1 begin with `redis-db-1/`, and so on.
 * Database 0 holds all other keys.
 */
import { asKey, type Key } from '../../../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../../../protocol/limits.ts'

export const DATABASE_COUNT = 16
/** The prefix of all keys outside database 0. A key of database 0, such as `redis-db-x`, may have it too. */
export const NUMBERED_DATABASE_PREFIX = asKey('redis-db-')

/** Returns the prefix of all keys of a database. It is empty for database 0. */
export const databaseKeyPrefix = (database: number): Key =>
  asKey(database === 0 ? '' : `${NUMBERED_DATABASE_PREFIX}${database}/`)

/** Whether a key belongs to a database other than 0. */
export const isOutsideDefaultDatabase = (key: Key): boolean =>
  key.startsWith(NUMBERED_DATABASE_PREFIX) && splitDatabaseKey(key).database !== '0'

/**
 * Returns the greatest possible key in the same database as `key`, so that a scan can skip the rest of that
 * database. `key` must not belong to database 0.
 */
export const greatestKeyInDatabase = (key: Key): Key =>
  asKey(databaseKeyPrefix(Number(splitDatabaseKey(key).database)).padEnd(KEY_BYTES_MAX, '\xff'))

/**
 * Splits a stored key into its database number and its name in that database. A key with an invalid number,
 * such as `redis-db-99/a`, belongs to database 0.
 */
export function splitDatabaseKey(key: Key): { readonly database: string; readonly name: string } {
  const match = key.startsWith(NUMBERED_DATABASE_PREFIX) ? /^redis-db-([1-9]\d?)\//.exec(key) : null
  const [databasePrefix = '', database = '0'] = match ?? []
  return Number(database) < DATABASE_COUNT
    ? { database, name: key.slice(databasePrefix.length) }
    : { database: '0', name: key }
}
