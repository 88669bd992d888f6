/** Access lists in the notation of ZooKeeper's shell: `world:anyone:cdrwa,digest:ann:aGFzaA==:r`. */
import { escapeLine } from '../../protocol/escape-text.ts'
import { ACL_PERMISSION_BITS } from '../../protocol/zookeeper/ops.ts'
import type { Acl } from '../../protocol/zookeeper/records.ts'
import { UsageError } from '../options/parse-values.ts'

const PERMISSION_LETTERS = [
  ['c', ACL_PERMISSION_BITS.create],
  ['d', ACL_PERMISSION_BITS.delete],
  ['r', ACL_PERMISSION_BITS.read],
  ['w', ACL_PERMISSION_BITS.write],
  ['a', ACL_PERMISSION_BITS.admin],
] as const

/** Formats permissions as letters, such as `cdrwa`, or `none`. */
export const formatPermissions = (perms: number): string =>
  PERMISSION_LETTERS.flatMap(([letter, bit]) => ((perms & bit) === 0 ? [] : [letter])).join('') || 'none'

export const formatAcl = (acl: readonly Acl[]): string =>
  acl.map(({ perms, id }) => escapeLine(`${id.scheme}:${id.id}:${formatPermissions(perms)}`)).join(',')

/**
 * Parses an access list.
 * @throws {UsageError} if an entry is invalid.
 */
export const parseAclText = (text: string): Acl[] => text.split(',').map(parseAclEntry)

function parseAclEntry(text: string): Acl {
  // An id may contain colons, as the id of a digest does.
  const [scheme, ...rest] = text.trim().split(':')
  const letters = rest.pop()
  if (!scheme || letters === undefined || rest.length === 0 || letters === '')
    throw new UsageError(`ACL ${JSON.stringify(text)}: use scheme:id:permissions, such as world:anyone:r`)
  let perms = 0
  for (const letter of letters) {
    const [, bit] = PERMISSION_LETTERS.find(([known]) => known === letter) ?? []
    if (bit === undefined)
      throw new UsageError(`ACL ${JSON.stringify(text)}: "${letter}" is not one of c, d, r, w and a`)
    perms |= bit
  }
  return { perms, id: { scheme, id: rest.join(':') } }
}
