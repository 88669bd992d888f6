/** The names of the encodings that Redis would use for a value, as `OBJECT ENCODING` returns them. */
import { type CollectionType, decodeCollectionRoot } from '../../../protocol/collections.ts'
import { decodeLatin1, parseInt64OrNull } from '../resp/numbers.ts'

const LISTPACK_MEMBERS_MAX = 128
const LISTPACK_BYTES_MAX = 64
const INTSET_MEMBERS_MAX = 512

interface AddedMember {
  /** Number of members, the new one included. */
  readonly size: number
  readonly name: string
  readonly value: Uint8Array
}

/** Whether Redis would still store a collection in its compact form once this member has been added. */
export function fitsCompactEncoding(type: CollectionType, { size, name, value }: AddedMember): boolean {
  if (type === 'set')
    return size <= INTSET_MEMBERS_MAX && name.length <= 20 && parseInt64OrNull(name) !== null
  return size <= LISTPACK_MEMBERS_MAX && Math.max(name.length, value.length) <= LISTPACK_BYTES_MAX
}

/** The compact and the general encoding of each type. */
const FORMS: Readonly<Record<CollectionType, readonly [string, string]>> = {
  hash: ['listpack', 'hashtable'],
  set: ['intset', 'hashtable'],
  zset: ['listpack', 'skiplist'],
  list: ['quicklist', 'quicklist'],
}

/** Returns the encoding that Redis would use for this value. */
export function redisEncodingName(value: Uint8Array): string {
  const root = decodeCollectionRoot(value)
  if (root !== null) return FORMS[root.type][root.counts[1] === 0 ? 0 : 1]
  if (value.length <= 20 && parseInt64OrNull(decodeLatin1(value)) !== null) return 'int'
  return value.length <= 44 ? 'embstr' : 'raw'
}
