/** Redis's categories of commands, for those commands that this server has. */
import type { RedisCommand } from '../command.ts'

export const ACL_CATEGORIES: readonly string[] = [
  'keyspace',
  'read',
  'write',
  'set',
  'sortedset',
  'list',
  'hash',
  'string',
  'bitmap',
  'pubsub',
  'admin',
  'fast',
  'slow',
  'dangerous',
  'connection',
  'transaction',
  'scripting',
]

/** Maps the `group` of a command to its ACL category in Redis. Some groups have no category. */
const CATEGORY_BY_GROUP: Readonly<Record<string, string>> = {
  generic: '@keyspace',
  set: '@set',
  'sorted-set': '@sortedset',
  list: '@list',
  hash: '@hash',
  string: '@string',
  bitmap: '@bitmap',
  pubsub: '@pubsub',
  transactions: '@transaction',
  connection: '@connection',
  scripting: '@scripting',
}

/** Returns the ACL categories of a command, such as `@read`. */
export function commandAclCategories({ flags, group }: Pick<RedisCommand, 'flags' | 'group'>): string[] {
  const categories: string[] = []
  if (flags.includes('write')) categories.push('@write')
  if (flags.includes('readonly')) categories.push('@read')
  if (CATEGORY_BY_GROUP[group] !== undefined) categories.push(CATEGORY_BY_GROUP[group])
  if (flags.includes('admin')) categories.push('@admin', '@dangerous')
  categories.push(flags.includes('fast') ? '@fast' : '@slow')
  return categories
}
