/**
 * KEYS, SCAN and DBSIZE inside a script. A script sees only one chain. So these commands work only in a
 * cluster of one chain, or at a proxy with a pattern that begins with a `{tag}`. They list the keys that the
 * user may read, including the script's own changes. Each key counts as work.
 */

import { decodeCollectionRoot } from '../../../protocol/collections.ts'
import { forgetOldest } from '../../../protocol/forget-oldest.ts'
import { asKey, type Key } from '../../../protocol/ids.ts'
import { mayListKey, permittedReadPrefixesUnder } from '../access/permissions.ts'
import type { UndeclaredKeyPolicy } from '../access/script-key-guard.ts'
import type { KeyspaceCommandHandler } from '../command.ts'
import { greatestKeyInDatabase, isOutsideDefaultDatabase } from '../keys/databases.ts'
import { matchesGlob, readGlobPatternArgument, splitGlob } from '../keys/glob.ts'
import { readScanCursor, readScanOptions } from '../keys/scan-options.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { sha1 } from '../programs/sha1.ts'
import { ReplyError } from '../resp/reply-error.ts'

const KEYS_PER_PAGE = 256
/** The units of work for hashing a key into a cursor. */
const COST_OF_CURSOR = 2
/** A cursor is made from this many digits of a key's hash (see `cursorForKey`). */
const CURSOR_HEX_DIGITS = 11
/** The number of cursors that a server remembers for all scripts together. */
const CURSORS_MAX = 1024
const ERR_NEEDS_ONE_CHAIN =
  'ERR a script may use KEYS, SCAN and DBSIZE only in a cluster of one chain, or at a proxy with a pattern that begins with a {tag}'

interface KeyRange {
  readonly databasePrefix: string
  /** Only keys whose names in the database have this prefix are listed. Default: all keys. */
  readonly prefix?: string
  /** The listing starts after this key. Default: at the first key. */
  readonly after?: Key | null
  /** How many keys are read from the store at a time. Default: `KEYS_PER_PAGE`. */
  readonly pageKeys?: number
}

/**
 * Yields the keys of a database in byte order.
 * @throws {ReplyError} the script may not list keys.
 */
function* listKeys(keyspace: ProgramKeyspace, range: KeyRange): Generator<Key, void> {
  const { databasePrefix, pageKeys: limit = KEYS_PER_PAGE } = range
  const wantedPrefix = asKey(databasePrefix + (range.prefix ?? ''))
  const policy = declareListing(keyspace, wantedPrefix)
  const skipsOtherDatabases = policy.isFromProxy && databasePrefix === ''
  const isSkipped = (key: Key) => skipsOtherDatabases && isOutsideDefaultDatabase(key)
  // All users of the policy must be allowed to read a key. So it is enough to scan the prefixes that one of
  // them may read. We take the last one, which is the Redis client's user if there is a client.
  for (const prefix of permittedReadPrefixesUnder(policy.users.at(-1) ?? null, wantedPrefix)) {
    let after = range.after ?? null
    if (after !== null && !after.startsWith(prefix)) {
      if (prefix < after) continue // an earlier page has finished this prefix
      after = null
    }
    do {
      const { keys, last } = keyspace.keysFrom({ prefix, after, limit })
      for (const key of keys)
        if (!isSkipped(key) && policy.users.every((user) => mayListKey(user, key))) yield key
      after = last !== null && isSkipped(last) ? greatestKeyInDatabase(last) : last
    } while (after !== null)
  }
}

/**
 * Tells the replica that the script lists keys under a prefix, and returns the script's policy.
 * @throws {ReplyError} such keys may be in other chains.
 */
function declareListing({ undeclaredKeyPolicy: policy }: ProgramKeyspace, prefix: Key): UndeclaredKeyPolicy {
  // If the prefix contains a complete `{tag}`, all its keys are in one slot. So only the prefix is checked.
  const [taggedPrefix] = /^[^{]*\{[^}]+\}/.exec(prefix) ?? []
  if (policy?.isFromProxy && taggedPrefix !== undefined) policy.undeclared.use(asKey(taggedPrefix))
  else if (!policy?.undeclared.isOnlyChain) throw new ReplyError(ERR_NEEDS_ONE_CHAIN)
  policy.undeclared.useAll()
  return policy
}

/** Whether a name matches the pattern. The name must begin with the pattern's literal prefix. */
function matches(
  keyspace: ProgramKeyspace,
  { prefix, rest }: ReturnType<typeof splitGlob>,
  name: string,
): boolean {
  keyspace.spendOnEachByte(rest.length * (name.length - prefix.length))
  return matchesGlob(rest, name.slice(prefix.length))
}

export const listKeysInScript: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const { databasePrefix } = args
  const glob = splitGlob(readGlobPatternArgument(args, 1))
  const names = Array.from(listKeys(keyspace, { databasePrefix, prefix: glob.prefix }), (key) =>
    key.slice(databasePrefix.length),
  )
  reply.texts(names.filter((name) => matches(keyspace, glob, name)))
}

export const countKeysInScript: KeyspaceCommandHandler = (keyspace, { databasePrefix }, reply) => {
  let count = 0
  for (const _ of listKeys(keyspace, { databasePrefix })) count++
  reply.integer(count)
}

/**
 * Returns the cursor that points to a key. It is never 0, which begins and ends a scan. It has at most 14
 * decimal digits, which Lua prints exactly.
 */
function cursorForKey(keyspace: ProgramKeyspace, key: Key): string {
  keyspace.spendOnItem(key.length, COST_OF_CURSOR)
  return String(1 + Number.parseInt(sha1(key).slice(0, CURSOR_HEX_DIGITS), 16))
}

/**
 * Finds the key after which a scan continues. If this server does not know the cursor, it searches for the
 * cursor's key. If that key has been deleted, the scan restarts. It then returns some keys twice, which SCAN
 * allows, but misses none.
 */
function resolveCursor(keyspace: ProgramKeyspace, cursor: string, range: KeyRange): Key | null {
  const known = cursor === '0' ? null : keyspace.programServices.scanCursors.get(cursor)
  if (known !== undefined) return known
  let after: Key | null = null
  for (const key of listKeys(keyspace, range)) {
    if (cursorForKey(keyspace, key) === cursor) return after
    after = key
  }
  return null
}

export const scanInScript: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const { databasePrefix } = args
  const cursor = readScanCursor(args)
  const { pattern, count, type } = readScanOptions(args)
  const glob = splitGlob(pattern ?? '*')
  const range = { databasePrefix, prefix: glob.prefix }
  let after = resolveCursor(keyspace, cursor, range)
  let nextCursor = '0'
  let left = count
  const names: string[] = []
  for (const key of listKeys(keyspace, { ...range, after, pageKeys: Math.min(count + 1, KEYS_PER_PAGE) })) {
    if (left === 0) {
      nextCursor = cursorForKey(keyspace, key)
      rememberCursor(keyspace, nextCursor, after)
      break
    }
    left--
    after = key
    const name = key.slice(databasePrefix.length)
    if (matches(keyspace, glob, name) && (type === null || type === typeAt(keyspace, key))) names.push(name)
  }
  reply.array(2)
  reply.text(nextCursor)
  reply.texts(names)
}

/** Stores a cursor as the newest one, and evicts the oldest if there are too many. */
function rememberCursor(keyspace: ProgramKeyspace, cursor: string, after: Key | null): void {
  const { scanCursors } = keyspace.programServices
  scanCursors.delete(cursor)
  scanCursors.set(cursor, after)
  forgetOldest(scanCursors, CURSORS_MAX)
}

function typeAt(keyspace: ProgramKeyspace, key: Key): string {
  const value = keyspace.item(key, 'without-value')?.value
  return (value && decodeCollectionRoot(value)?.type) ?? 'string'
}
