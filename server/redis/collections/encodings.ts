/** The names of the encodings that Redis would use for a value, as `OBJECT ENCODING` returns them. */
import { type CollectionType, decodeCollectionRoot } from '../../../protocol/collections.ts'
import { decodeLatin1 } from '../resp/latin1.ts'
import { parseInt64OrNull } from '../resp/numbers.ts'

// The limits up to which Redis uses each compact encoding.
const LISTPACK_MEMBERS_MAX = 128
const LISTPACK_BYTES_MAX = 64
const INTSET_MEMBERS_MAX = 512
const EMBSTR_BYTES_MAX = 44
/** The length of the longest 64-bit integer in decimal, with its sign. */
const INT64_TEXT_BYTES_MAX = 20

interface AddedMember {
  /** Number of members, the new one included. */
  readonly size: number
  readonly name: string
  readonly value: Uint8Array
}

/** Whether Redis would still store a collection in its compact form once this member has been added. */
export function fitsCompactEncoding(type: CollectionType, { size, name, value }: AddedMember): boolean {
  if (type === 'set')
    return (
      size <= INTSET_MEMBERS_MAX && name.length <= INT64_TEXT_BYTES_MAX && parseInt64OrNull(name) !== null
    )
  return size <= LISTPACK_MEMBERS_MAX && Math.max(name.length, value.length) <= LISTPACK_BYTES_MAX
}

const ENCODINGS_BY_TYPE: Readonly<Record<CollectionType, { compact: string; general: string }>> = {
  hash: { compact: 'listpack', general: 'hashtable' },
  set: { compact: 'intset', general: 'hashtable' },
  zset: { compact: 'listpack', general: 'skiplist' },
  list: { compact: 'quicklist', general: 'quicklist' },
}

/** Returns the encoding that Redis would use for this value. */
export function redisEncodingName(value: Uint8Array): string {
  const root = decodeCollectionRoot(value)
  // The second count of a hash, a set or a sorted set is 0 while Redis would use the compact encoding.
  if (root !== null) return ENCODINGS_BY_TYPE[root.type][root.counts[1] === 0 ? 'compact' : 'general']
  if (value.length <= INT64_TEXT_BYTES_MAX && parseInt64OrNull(decodeLatin1(value)) !== null) return 'int'
  return value.length <= EMBSTR_BYTES_MAX ? 'embstr' : 'raw'
}
