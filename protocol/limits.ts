/**
 * The bounds of every field. Listeners, codec, log, store, snapshots, backups, changefeed and client all use
 * them, so what one part accepts, all others can read.
 */

/**
 * Counts, positions and versions are whole numbers from 0 to this. An amount, or the result of an increment,
 * may also be negative.
 */
export const NUMBER_MAX = Number.MAX_SAFE_INTEGER
/**
 * Times are milliseconds from 0 to this, with or without a fraction. A key that should expire later expires
 * at this moment, in the year 287396.
 */
export const MILLIS_MAX = Number.MAX_SAFE_INTEGER
/** The last moment that a `Date` can hold. It is shown in place of a later expiry. */
export const DATE_MS_MAX = 8.64e15

export const isCount = (n: number): boolean => n >= 0 && Number.isSafeInteger(n)

export const isMillis = (ms: number): boolean => ms >= 0 && ms <= MILLIS_MAX

/** A key has 1 to this many bytes. */
export const KEY_BYTES_MAX = 4096
/** Most bytes of a value, of all values that one transaction writes, and of all that it reads. */
export const VALUE_BYTES_MAX = 8 * 1024 * 1024
/** Most bytes of all values in one multi-get. The reply must fit into a frame. */
export const READ_BYTES_MAX = 32 * 1024 * 1024
/** Most bytes of all keys that one command or transaction names, and of all that it changes. */
export const COMMAND_KEY_BYTES_MAX = 4 * 1024 * 1024
/** A shorter key of a command counts as this many bytes, because it takes memory and time as well. */
export const COUNTED_KEY_BYTES_MIN = 128

/** Adds up keys as `COMMAND_KEY_BYTES_MAX` counts them. */
export function countedKeyBytes(keys: readonly string[]): number {
  let bytes = 0
  for (let i = 0; i < keys.length; i++) bytes += Math.max(keys[i]?.length ?? 0, COUNTED_KEY_BYTES_MIN)
  return bytes
}

/** Explains why these keys are too much for one command; null: they are not. */
export function tooManyKeys(keys: readonly string[], bytesMax = COMMAND_KEY_BYTES_MAX): string | null {
  const bytes = countedKeyBytes(keys)
  if (bytes <= bytesMax) return null
  return `${keys.length} keys count as ${bytes} bytes, each as at least ${COUNTED_KEY_BYTES_MIN}; the limit is ${bytesMax}`
}

/** Most messages of a client in one payload. The work of one iteration must not keep all others waiting. */
export const CLIENT_MESSAGES_MAX = 16_384
/** Most messages of a server in one payload. */
export const CHAIN_MESSAGES_MAX = 100_000
/** Most replies to a client in one payload. */
export const SERVER_MESSAGES_MAX = 262_144
/** Most items of all lists in one payload. No iteration needs so many, and they cannot fill the memory. */
export const PAYLOAD_ITEMS_MAX = 1_048_576
/** Most list items in a payload of a client, which is decoded in one piece. The largest command has fewer. */
export const CLIENT_ITEMS_MAX = 65_536
/**
 * A sender ends a payload before the message that would make it longer. Only a single message may be longer.
 */
export const PAYLOAD_BYTES_MAX = 8 * 1024 * 1024
/** Longest text of a chain's configuration. No peer can make a JSON parser work through more. */
export const CONFIG_BYTES_MAX = 512 * 1024
