import type { CollectionType } from '../../protocol/collections.ts'
import type { CollectionRecord, ImportExportRecord } from './record.ts'

/** The name of a Redis command, and the arguments that follow its key. */
type RecordCommand = readonly [command: string, ...args: (string | Buffer)[]]
type RecordMember = CollectionRecord['members'][number]

/** The Redis command that adds members to each type of collection, and its arguments for one member. */
const ADD_COMMANDS: Readonly<
  Record<CollectionType, { command: string; argumentsOf: (member: RecordMember) => readonly Buffer[] }>
> = {
  hash: { command: 'HSET', argumentsOf: (member) => member },
  set: { command: 'SADD', argumentsOf: ([name]) => [name] },
  zset: { command: 'ZADD', argumentsOf: ([name, score]) => [score, name] },
  list: { command: 'RPUSH', argumentsOf: ([, value]) => [value] },
}

/**
 * Builds the Redis commands that store one record. Unless `more` is set, they replace the key's old value.
 *
 * A large collection is split into several records, and each of them sets the expiry time again. If only the
 * first did, the key could expire between two records, and the next record would create a partial collection
 * that never expires.
 */
export function recordToRedisCommands(record: ImportExportRecord): readonly RecordCommand[] {
  const commands: RecordCommand[] = []
  if ('value' in record) commands.push(['SET', record.value])
  else {
    const { command, argumentsOf } = ADD_COMMANDS[record.type]
    if (!record.more) commands.push(['DEL'])
    if (record.members.length > 0) commands.push([command, ...record.members.flatMap(argumentsOf)])
  }
  if (record.expiresAt !== null) commands.push(['PEXPIREAT', String(Math.ceil(Number(record.expiresAt)))])
  return commands
}
