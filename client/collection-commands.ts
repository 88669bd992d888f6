import { COLLECTION_TYPES, type CollectionType } from '../protocol/collections.ts'
import { type ErrorCode, StoreError } from '../protocol/errors.ts'
import type { Key } from '../protocol/ids.ts'
import { throwIfAborted } from './abortable-calls.ts'
import { type Bytes, badArgumentError, checkPageSize } from './arguments.ts'
import { runTracedOperation } from './diagnostics.ts'
import { COMMON_CALL_OPTION_FIELDS, checkOptionFields, GET_OPTION_FIELDS } from './option-fields.ts'
import type { CallOptions, GetOptions } from './options.ts'
import type { OptionsSchema } from './options-schema.ts'
import { parseRedisReply, RedisErrorReply } from './redis-replies.ts'
import { addFieldValueMethods, type FieldValue } from './value-formats.ts'

/**
 * Runs Redis commands atomically.
 * @returns one reply per command.
 * @throws {StoreError} if the commands were refused; then none has run.
 */
type RunCommands = (
  commands: readonly (readonly Bytes[])[],
  options: CallOptions & { readonly writes: boolean },
) => Promise<readonly Uint8Array[]>

/** The name of a command, and the arguments that follow the key. */
export type CollectionKeyCommand = readonly [command: string, ...args: Bytes[]]

const copyBytes = (bytes: Buffer): Buffer => Buffer.from(bytes)

/** Sends Redis commands for one key that holds a collection. */
export class CollectionCommandSender {
  readonly #key: Buffer
  readonly #run: RunCommands

  constructor(key: Key, run: RunCommands) {
    this.#key = Buffer.from(key, 'latin1')
    this.#run = run
  }

  read(command: CollectionKeyCommand, options: GetOptions): Promise<unknown> {
    return runTracedOperation(command[0], this.#key, async () => {
      checkOptionFields(command[0], options, GET_OPTION_FIELDS)
      const [reply] = await this.#run([this.#withKey(command)], { writes: false, ...options })
      return this.#decodeReply(reply, 'BAD_ARGUMENT')
    })
  }

  /**
   * Runs Redis commands that change the key, in one atomic step.
   *
   * @param errorCode - the error code to throw if the server rejects an argument.
   * @param name - the call's name in errors and traces. Default: that of the last command.
   * @returns the reply to the last command.
   */
  write(
    commands: readonly CollectionKeyCommand[],
    options: CallOptions,
    errorCode: ErrorCode = 'BAD_ARGUMENT',
    name = commands.at(-1)?.[0] ?? '',
  ): Promise<unknown> {
    return runTracedOperation(name, this.#key, async () => {
      checkOptionFields(name, options, COMMON_CALL_OPTION_FIELDS)
      const commandsWithKey = commands.map((command) => this.#withKey(command))
      const replies = await this.#run(commandsWithKey, { writes: true, ...options })
      return replies.map((reply) => this.#decodeReply(reply, errorCode)).at(-1)
    })
  }

  #withKey([command, ...args]: CollectionKeyCommand): readonly Bytes[] {
    return [command, this.#key, ...args]
  }

  /**
   * Decodes a Redis reply.
   *
   * @throws {StoreError} if the reply is an error. Its code is `WRONG_TYPE` if the key holds another type,
   * and otherwise `errorCode`.
   */
  #decodeReply(reply: Uint8Array | undefined, errorCode: ErrorCode): unknown {
    const value = parseRedisReply(reply ?? new Uint8Array(), copyBytes)
    if (!(value instanceof RedisErrorReply)) return value
    const isWrongType = value.text.startsWith('WRONGTYPE ')
    const why = isWrongType ? 'the key holds another type' : value.text.replace(/^ERR /, '')
    throw new StoreError(
      isWrongType ? 'WRONG_TYPE' : errorCode,
      `${JSON.stringify(String(this.#key))}: ${why}`,
    )
  }
}

export interface MembersOptions extends GetOptions {
  /** Approximate number of members that one request returns. Default: 256. */
  readonly pageSize?: number
}

/** A field of a hash, or a member of another collection. */
export interface Member {
  /** The member's name, decoded as UTF-8. It is empty for the members of a list, which have no names. */
  readonly field: string
  /** The name as raw bytes, for names that are not valid UTF-8. */
  readonly fieldBytes: Uint8Array
  /**
   * The value of a hash's field, or the score of a sorted set's member. It is empty for the members of a
   * plain set.
   */
  readonly value: FieldValue
}

const MEMBERS_OPTION_FIELDS: OptionsSchema<MembersOptions> = { ...GET_OPTION_FIELDS, pageSize: ['number'] }
const PAGE_SIZE = 256
/** The cursor of the first page. The scan commands of Redis also return it after the last page. */
const START_CURSOR = '0'
const EMPTY = Buffer.alloc(0)

const memberOf = (fieldBytes: Buffer, value: Buffer): Member => ({
  field: fieldBytes.toString(),
  fieldBytes,
  value: addFieldValueMethods(value),
})

/** Yields the members of a collection. It reads page by page, as members are consumed. */
export async function* scanCollectionMembers(
  reader: CollectionReader,
  type: CollectionType,
  given: MembersOptions,
): AsyncGenerator<Member, void, void> {
  if (!COLLECTION_TYPES.includes(type))
    throw badArgumentError(
      `members: the type must be one of ${COLLECTION_TYPES.join(', ')}, not ${JSON.stringify(type)}`,
    )
  checkOptionFields('members', given, MEMBERS_OPTION_FIELDS)
  const { pageSize = PAGE_SIZE, ...options } = given
  checkPageSize(pageSize)
  for (let cursor: string | null = START_CURSOR; cursor !== null;) {
    const page: MembersPage = await PAGE_READERS[type](reader, { cursor, pageSize }, options)
    for (const member of page.members) {
      throwIfAborted('members', options.signal)
      yield member
    }
    cursor = page.next
  }
}

interface MembersPage {
  readonly members: readonly Member[]
  /** The cursor of the next page, or null if this is the last page. */
  readonly next: string | null
}

type CollectionReader = Pick<CollectionCommandSender, 'read'>

type ReadPage = (
  reader: CollectionReader,
  at: { readonly cursor: string; readonly pageSize: number },
  options: GetOptions,
) => Promise<MembersPage>

/** @param width - elements of the reply per member: 1 for only its name, 2 for its name and value. */
const scanPageReader =
  (command: string, width: 1 | 2): ReadPage =>
  async (reader, { cursor, pageSize }, options) => {
    const reply = await reader.read([command, cursor, 'COUNT', String(pageSize)], options)
    const [next, found] = reply as [Buffer, Buffer[]]
    const members: Member[] = []
    for (let i = 0; i < found.length; i += width)
      members.push(memberOf(found[i] ?? EMPTY, width === 2 ? (found[i + 1] ?? EMPTY) : EMPTY))
    return { members, next: next.toString() === START_CURSOR ? null : next.toString() }
  }

const readListPage: ReadPage = async (reader, { cursor, pageSize }, options) => {
  const end = Number(cursor) + pageSize
  try {
    const values = (await reader.read(['LRANGE', cursor, String(end - 1)], options)) as Buffer[]
    const next = values.length < pageSize ? null : String(end)
    return { members: values.map((value) => memberOf(EMPTY, value)), next }
  } catch (error) {
    // LRANGE fails if its reply would be too large, whereas the scan commands return fewer items. So retry
    // with a quarter of the page size.
    if (!(error instanceof StoreError && error.code === 'TOO_LARGE') || pageSize === 1) throw error
    return readListPage(reader, { cursor, pageSize: Math.ceil(pageSize / 4) }, options)
  }
}

const PAGE_READERS: Readonly<Record<CollectionType, ReadPage>> = {
  hash: scanPageReader('HSCAN', 2),
  set: scanPageReader('SSCAN', 1),
  zset: scanPageReader('ZSCAN', 2),
  list: readListPage,
}
