/** Implements `putMany` and `deletePrefix`. */
import {
  type Bytes,
  badArgumentError,
  type ExpiryOptions,
  parseExpiryOptions,
  parseKeyArgument,
  parsePrefixArgument,
  parseValueArgument,
} from './arguments.ts'
import {
  CALL_AND_EXPIRY_OPTION_FIELDS,
  COMMON_CALL_OPTION_FIELDS,
  checkOptionFields,
} from './option-fields.ts'
import type { CallOptions } from './options.ts'
import {
  BULK_PAGE_SIZE,
  type BulkStore,
  checkRows,
  errorAfterChanges,
  exactKeyOf,
  type Rows,
  toPair,
  writeInBatches,
} from './write-batches.ts'

/** @param encode - turns a row into the key and the value to store. */
export async function putMany<Key, Value>(
  store: BulkStore,
  rows: Rows<Key, Value>,
  options: CallOptions & ExpiryOptions,
  encode: (key: Key, value: Value) => readonly [Bytes, Bytes],
): Promise<number> {
  checkRows('putMany', rows)
  checkOptionFields('putMany', options, CALL_AND_EXPIRY_OPTION_FIELDS)
  parseExpiryOptions(options)
  const { timeoutMs, signal, ...expiry } = options
  async function* writes() {
    for await (const row of rows) {
      const [key, value] = encode(...toPair('putMany', row))
      // Bytes are copied, because a generator may fill the same buffer again for its next row.
      const bytes = parseValueArgument(value)
      yield { key: keyToBytes(key), value: bytes === value ? Buffer.from(bytes) : bytes, ...expiry }
    }
  }
  return writeAll(store, writes(), { signal, ...(timeoutMs !== undefined && { timeoutMs }) })
}

export async function deletePrefix(store: BulkStore, prefix: Bytes, options: CallOptions): Promise<number> {
  checkOptionFields('deletePrefix', options, COMMON_CALL_OPTION_FIELDS)
  if (parsePrefixArgument(prefix) === '')
    throw badArgumentError('deletePrefix: the prefix is empty, so it would delete every key')
  async function* deletions() {
    for await (const item of store.scan({ ...options, prefix, pageSize: BULK_PAGE_SIZE }))
      yield { key: keyToBytes(exactKeyOf(item)), value: null }
  }
  return writeAll(store, deletions(), options)
}

const keyToBytes = (key: Bytes): Buffer => Buffer.from(parseKeyArgument(key), 'latin1')

async function writeAll(
  store: BulkStore,
  writes: AsyncIterable<{ key: Uint8Array; value: Uint8Array | null }>,
  options: CallOptions,
): Promise<number> {
  let count = 0
  try {
    await writeInBatches(store, writes, async (write) => {
      await store.transaction({ write }, options)
      count += write.length
    })
  } catch (error) {
    throw errorAfterChanges(error, count)
  }
  return count
}
