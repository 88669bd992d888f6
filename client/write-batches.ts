/** Writes any number of keys in transactions, at the pace of the store. */
import { StoreError } from '../protocol/errors.ts'
import { KEY_COST_BYTES_MIN } from '../protocol/limits.ts'
import { type Bytes, badArgumentError } from './arguments.ts'
import type { CallOptions, ScanOptions, Transaction, TransactionOutcome } from './options.ts'
import type { ScanItem } from './stored-value.ts'

/** The calls of the client that bulk writes are built on. */
export interface BulkStore {
  chainOf(key: Bytes): string | null
  transaction(transaction: Transaction, options?: CallOptions): Promise<TransactionOutcome>
  scan(options: ScanOptions): AsyncIterable<ScanItem>
}

/** One row of `putMany` or `replace`: a pair, as a `Map` yields it, or an entry, as `scan` yields it. */
export type Row<Key, Value> = readonly [Key, Value] | { readonly key: Key; readonly value: Value }

/** An array, a `Map`, a generator, a stream, or anything else that `for await` can read. */
export type Rows<Key, Value> = Iterable<Row<Key, Value>> | AsyncIterable<Row<Key, Value>>

interface Write {
  readonly key: Uint8Array
  readonly value: Uint8Array | null
}

/** Most bytes in a batch, unless one write is larger. Other clients wait while the head executes a batch. */
const BATCH_BYTES_MAX = 512 * 1024
/** A scan of a whole prefix needs few round trips with pages of this size. Servers also limit their bytes. */
export const BULK_PAGE_SIZE = 4096

/** @throws {StoreError} `BAD_ARGUMENT` if `rows` cannot be iterated. */
export function checkRows(call: string, rows: unknown): void {
  if (typeof rows === 'object' && rows !== null && (Symbol.iterator in rows || Symbol.asyncIterator in rows))
    return
  throw badArgumentError(`${call}: give an iterable of [key, value], such as a Map or Object.entries(object)`)
}

export function toPair<Key, Value>(call: string, row: Row<Key, Value>): readonly [Key, Value] {
  if (typeof row === 'object' && row !== null) {
    if ('key' in row) return [row.key, row.value]
    if (Array.isArray(row) && row.length === 2) return row
  }
  throw badArgumentError(`${call}: each row must be [key, value] or { key, value }`)
}

/**
 * Cuts writes into batches. It collects the next batch while one is being written, but writes only one at a
 * time. So the last write of a key wins, and after a failure nothing is under way.
 *
 * @param writeInChain - writes those of a batch that belong to one chain.
 */
export async function writeInBatches<Item extends Write>(
  store: BulkStore,
  writes: Iterable<Item> | AsyncIterable<Item>,
  writeInChain: (writes: Item[]) => Promise<void>,
): Promise<void> {
  async function writeBatch(batch: readonly Item[]): Promise<void> {
    const writeGroup = async (group: Item[]) => {
      try {
        await writeInChain(group)
      } catch (error) {
        // If slots have moved meanwhile, the group now spans several chains.
        const hasMoved = error instanceof StoreError && error.code === 'CROSS_CHAIN'
        if (!hasMoved || groupByChain(store, group).length < 2) throw error
        await writeBatch(group)
      }
    }
    const groups = groupByChain(store, batch).map(writeGroup)
    await Promise.allSettled(groups)
    await Promise.all(groups)
  }

  let writing = Promise.resolve()
  let batch: Item[] = []
  let batchBytes = 0
  try {
    for await (const write of writes) {
      const bytes = Math.max(write.key.length, KEY_COST_BYTES_MIN) + (write.value?.length ?? 0)
      if (batchBytes + bytes > BATCH_BYTES_MAX) {
        await writing
        writing = writeBatch(batch)
        writing.catch(() => {}) // the next `await` reports it
        batch = []
        batchBytes = 0
      }
      batch.push(write)
      batchBytes += bytes
    }
  } finally {
    await writing
  }
  await writeBatch(batch)
}

const groupByChain = <Item extends Write>(store: BulkStore, writes: readonly Item[]): Item[][] => [
  ...Map.groupBy(writes, ({ key }) => store.chainOf(key)).values(),
]

/** Returns the error of a call that has changed `count` keys. Its outcome cannot be "did not happen". */
export function errorAfterChanges(error: unknown, count: number): unknown {
  if (!(error instanceof StoreError) || count === 0) return error
  const message = `${error.message} (keys that were changed before: ${count})`
  return new StoreError(error.code, message, { cause: error.cause ?? error, outcome: 'indefinite' })
}

/** Returns the key of an item in the cheapest form that keeps its bytes. */
export const exactKeyOf = (item: ScanItem): Bytes => (item.key.includes('\uFFFD') ? item.keyBytes : item.key)
