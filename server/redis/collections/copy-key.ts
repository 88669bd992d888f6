import { CHAIN_LIMITS } from '../../../chain/extensions/limits.ts'
import { decodeCollectionRoot } from '../../../protocol/collections.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { ReplyError } from '../resp/reply-error.ts'
import { HashOrSetCollection } from './hash-or-set.ts'
import { RedisList, replaceKeyWithList } from './list.ts'
import { SortedSet } from './sorted/sorted-set.ts'

/** A copy must fit into one log entry. The limit on work may refuse even a smaller collection. */
const COPIED_MEMBERS_MAX = CHAIN_LIMITS.writesPerEntryMax

/** The end of the error message for a collection that is too large to be copied or renamed. */
export const POINTER_KEY_ADVICE =
  'A collection is copied member by member. Leave a large one under its name, and keep that name in a pointer key, which SET changes at once'

/**
 * Copies a key's value and time to live to another key. A collection is copied member by member, because
 * watchers are shown each of them, and because a trim may have left parts that the collection no longer has.
 *
 * @throws {ReplyError} the collection has too many members, or a member's name is too long for the other key.
 */
export function copyKey(keyspace: ProgramKeyspace, from: Key, to: Key): void {
  const source = keyspace.item(from)
  if (source === null) return
  const expiry = { type: 'set', atWallMs: source.expiresAtWallMs } as const
  const root = decodeCollectionRoot(source.value)
  if (root === null) return keyspace.put(to, source.value, expiry)
  const [size = 0] = root.counts
  if (size > COPIED_MEMBERS_MAX)
    throw new ReplyError(
      `ERR this key has ${size} members, and one request may add at most ${COPIED_MEMBERS_MAX}. ${POINTER_KEY_ADVICE}`,
    )
  if (root.type === 'zset') new SortedSet(keyspace, from, root).copyTo(to)
  else if (root.type === 'list')
    replaceKeyWithList(keyspace, to, new RedisList(keyspace, from, root).between(0, size))
  else new HashOrSetCollection(keyspace, from, root).copyTo(to)
  keyspace.expire(to, expiry)
}
