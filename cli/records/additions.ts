import type { CollectionType } from '../../protocol/collections.ts'
import type { MembersRecord } from './record.ts'

type RecordMember = MembersRecord['members'][number]

/** Redis's command that adds members to each type, and its arguments for one of them. */
const ADDITIONS: Readonly<
  Record<CollectionType, readonly [string, (member: RecordMember) => readonly Buffer[]]>
> = {
  hash: ['HSET', (member) => member],
  set: ['SADD', ([name]) => [name]],
  zset: ['ZADD', ([name, score]) => [score, name]],
  list: ['RPUSH', ([, value]) => [value]],
}

/** Makes the command that adds members to a collection, without the key behind its name. */
export function addition({ type, members }: Pick<MembersRecord, 'type' | 'members'>): [string, ...Buffer[]] {
  const [command, argumentsOf] = ADDITIONS[type]
  return [command, ...members.flatMap(argumentsOf)]
}
