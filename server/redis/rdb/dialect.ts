/**
 * Redis and Valkey share the RDB format up to version 11. In later versions, the same type number can mean
 * different things. For example, type 22 is a hash with expiring fields only in Valkey. So the version
 * decides how a value is read.
 */
export type RdbDialect = 'redis' | 'valkey'

/** The RDB format version of Redis 8.12. Redis 8.10 has version 15. */
const REDIS_VERSION_MAX = 17
/** The RDB format version of Valkey 9.0 and 9.1. */
const VALKEY_VERSION = 80

/** The supported versions as text, for error messages. */
export const SUPPORTED_RDB_VERSIONS_TEXT = `up to ${REDIS_VERSION_MAX} (Redis 8.12), and ${VALKEY_VERSION} (Valkey 9.1)`

/**
 * Finds the dialect of a format version.
 * @returns null if the version is unknown.
 */
export function dialectForVersion(version: number): RdbDialect | null {
  if (version <= REDIS_VERSION_MAX) return 'redis'
  return version === VALKEY_VERSION ? 'valkey' : null
}
