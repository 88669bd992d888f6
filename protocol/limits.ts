/**
 * The size limits of keys, values, numbers and messages. All parts of the system use these same limits, so
 * that a value that one part accepts can also be logged, replicated, backed up and returned by the others.
 */
import { asKey } from './ids.ts'

/**
 * Counts, positions and versions are whole numbers from 0 to this. The amount and the result of an increment
 * may also be negative.
 */
export const WIRE_INTEGER_MAX = Number.MAX_SAFE_INTEGER
/**
 * The largest time, in milliseconds. Times start at 0 and may have a fraction. A later expiry of a key is
 * reduced to this time, which is in the year 287396.
 */
export const MILLIS_MAX = Number.MAX_SAFE_INTEGER
/** The latest time that a `Date` can hold. A later expiry is reported as this time. */
export const DATE_MS_MAX = 8.64e15

export const isNonNegativeSafeInteger = (n: number): boolean => n >= 0 && Number.isSafeInteger(n)

export const isValidMillis = (ms: number): boolean => ms >= 0 && ms <= MILLIS_MAX

/** A key has 1 to this many bytes. */
export const KEY_BYTES_MAX = 4096
/**
 * The greatest possible key. A strong scan that starts after it finds no keys, so it never has to ask the
 * head whether a key has expired. It only learns the chain's commit point and its number of keys.
 */
export const GREATEST_KEY = asKey('\xff'.repeat(KEY_BYTES_MAX))
/**
 * The size limit of one value. It also limits the total size of the values that one transaction writes, and
 * the total size of those that it reads.
 */
export const VALUE_BYTES_MAX = 8 * 1024 * 1024
/** Most bytes of all values in one multi-get. The reply must fit into a frame. */
export const MULTI_GET_BYTES_MAX = 32 * 1024 * 1024
/**
 * The size limit for all keys together that one command or transaction names. The same limit applies to the
 * keys that it changes.
 */
export const COMMAND_KEY_BYTES_MAX = 4 * 1024 * 1024
/**
 * Each key of a command counts as at least this many bytes, because even a short key costs memory and time.
 */
export const KEY_COST_BYTES_MIN = 128

/**
 * Returns the total size of these keys, to compare with `COMMAND_KEY_BYTES_MAX`. A short key counts as
 * `KEY_COST_BYTES_MIN` bytes.
 */
export function totalKeyCostBytes(keys: readonly string[]): number {
  let bytes = 0
  for (let i = 0; i < keys.length; i++) bytes += Math.max(keys[i]?.length ?? 0, KEY_COST_BYTES_MIN)
  return bytes
}

/**
 * Returns the message of a `TOO_LARGE`.
 * @param excess - says what is too large, such as "the key has 600 bytes".
 */
export const overLimitMessage = (excess: string, limit: number): string => `${excess}; the limit is ${limit}`

/** Returns why these keys exceed the limit of one command, or null if they do not. */
export function whyKeysExceedCommandLimit(
  keys: readonly string[],
  bytesMax = COMMAND_KEY_BYTES_MAX,
): string | null {
  const bytes = totalKeyCostBytes(keys)
  if (bytes <= bytesMax) return null
  return overLimitMessage(
    `${keys.length} keys count as ${bytes} bytes, each as at least ${KEY_COST_BYTES_MIN}`,
    bytesMax,
  )
}

/** Most messages of a client in one payload, so that one client cannot delay all others for long. */
export const CLIENT_MESSAGES_PER_PAYLOAD_MAX = 16_384
/** Most messages in one payload between servers. */
export const PEER_MESSAGES_PER_PAYLOAD_MAX = 100_000
/** Most replies to a client in one payload. */
export const REPLIES_PER_PAYLOAD_MAX = 262_144
/**
 * The most list items, such as writes or keys, that one payload may contain in total. Normal
 * traffic stays below this, and decoding this many cannot exhaust the memory.
 */
export const PAYLOAD_LIST_ITEMS_MAX = 1_048_576
/**
 * The most list items, such as writes or keys, that one payload from a client may contain in total. The limit
 * is low because the server does nothing else while it decodes a payload. The largest allowed command still
 * fits.
 */
export const CLIENT_PAYLOAD_LIST_ITEMS_MAX = 65_536
/**
 * A sender starts a new payload rather than exceed this size. Only a payload with a single message may be
 * longer.
 */
export const PAYLOAD_BYTES_MAX = 8 * 1024 * 1024
/** Longest JSON text of a chain's configuration. It limits the parsing work that a peer can cause. */
export const CHAIN_CONFIG_JSON_BYTES_MAX = 512 * 1024

/** The units of work that the commands of a Redis script may use, unless the option `scriptWork` is set. */
export const SCRIPT_WORK_UNITS = 256_000
/** The highest value of `scriptWork`. It is bounded because the head answers nobody else during a script. */
export const SCRIPT_WORK_UNITS_MAX = 1_024_000

/**
 * The most connections of native clients at one server. A client may connect to every server. So this leaves
 * room for 10,000 mirrors of one user, twice over while a deployment replaces them, and for other clients.
 */
export const NATIVE_CONNECTIONS_MAX = 25_000
