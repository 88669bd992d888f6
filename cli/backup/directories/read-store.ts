/** Reads the LMDB file of a chain as any release has written it, and changes nothing. */

import { constants, copyFileSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { open, type RootDatabase, type RootDatabaseOptions } from 'lmdb'
import * as v from 'valibot'
import type { StoredItem } from '../../../chain/store/clean-store.ts'
import { asKey, asMillis, asVersion, type Key } from '../../../protocol/ids.ts'
import { epochSchema, parseJsonOrThrow, type SchemaOutput, seqSchema } from '../../../protocol/json.ts'
import { PAYLOAD_OFFSET } from '../../../protocol/rows/row-layout.ts'
import { RowRun } from '../../../protocol/rows/row-run.ts'
import type { UncountedSnapshot } from '../../../storage/durable-store.ts'
import type { StoredRow } from '../../../storage/lmdb/checked-database.ts'
import { SUB_DATABASE_NAMES } from '../../../storage/lmdb/encoded-write-batch.ts'
import { checkFileLength, padToLastPage } from '../../../storage/lmdb/file-length.ts'
import { DATA_FILE, HEADER_BYTES, storeFileBytes } from '../../../storage/lmdb/file-options.ts'
import { readOrderedRows } from '../../../storage/lmdb/ordered-table.ts'
import { isLongKey, KEY_SEGMENT_BYTES, PHYSICAL_KEY_ENCODER } from '../../../storage/lmdb/physical-keys.ts'
import { hasSoundKey, hasSoundPayload } from '../../../storage/lmdb/row-checksums.ts'

const metaSchema = v.object({
  /** Format 2 has no sub-database `tails`, and only format 4 has checksums. */
  format: v.picklist([2, 3, 4]),
  applied: v.object({ epoch: epochSchema, seq: seqSchema }),
  memberEpoch: epochSchema,
  receivingSnapshot: v.boolean(),
  rowCount: v.optional(v.number()),
})
type StoppedStoreMeta = Omit<SchemaOutput<typeof metaSchema>, 'format'>

export interface StoppedStore extends UncountedSnapshot {
  readonly meta: StoppedStoreMeta
}

/** Yields rows in the order of their keys, from `start` on, without their checksums. */
type RowsFrom = (start: string) => Iterable<StoredRow>

/** The row of an item begins with its version and its expiry time, each an f64. */
const EXPIRY_AT = 8
const VALUE_AT = 16
const KEY_LENGTH_BYTES = 2
const RUN_ITEMS_MAX = 1024
const RUN_BYTES_MAX = 1024 * 1024

/**
 * @param stack - closes the file.
 * @returns null if nothing was ever written to the store.
 */
export function openStoppedStore(folder: string, stack: DisposableStack): StoppedStore | null {
  if (storeFileBytes(folder) < HEADER_BYTES) return null
  const root = stack.adopt(openReadOnly(folder), (opened) => void opened.close())
  const openTable = (name: string) => {
    const options: RootDatabaseOptions & { name: string } = {
      name,
      encoding: 'binary',
      keyEncoder: PHYSICAL_KEY_ENCODER,
    }
    return root.openDB<Buffer, string>(options)
  }
  // The library returns undefined for a sub-database that was never created, although its types deny that.
  const metaRow = openTable('state')?.getBinary('meta')
  if (metaRow === undefined) return null
  const hasChecksums = !metaRow.toString('latin1').startsWith('{"format"')
  const payloadOf = (name: 'state' | 'items' | 'tails', key: string, row: Buffer): Buffer => {
    if (!hasChecksums) return row
    if (!hasSoundKey(SUB_DATABASE_NAMES.indexOf(name), key, row) || !hasSoundPayload(row))
      throw new Error(`a row in ${folder} is damaged`)
    return row.subarray(PAYLOAD_OFFSET)
  }
  const meta = parseJsonOrThrow(
    metaSchema,
    payloadOf('state', 'meta', metaRow).toString(),
    (problem) => new Error(`the store in ${folder} is damaged: ${problem}`),
  )

  const rowsOf = (name: 'items' | 'tails'): RowsFrom => {
    const table = openTable(name)
    return (start) =>
      table.getRange({ start }).map(({ key, value }) => ({ key, value: payloadOf(name, key, value) }))
  }
  const items = rowsOf('items')
  if (meta.format === 2) return toStore(folder, meta, (start) => readRowsOfFormat2(items, start))
  const tails = rowsOf('tails')
  return toStore(folder, meta, (start) =>
    readOrderedRows('items', start, (isTail, first) => (isTail ? tails : items)(first)),
  )
}

/** LMDB writes a lock file even to read. So the file is opened through a link in a temporary folder. */
function openReadOnly(folder: string): RootDatabase {
  const scratch = mkdtempSync(join(tmpdir(), 'catenary-store-'))
  const [file, link] = [resolve(folder, DATA_FILE), join(scratch, DATA_FILE)]
  try {
    if (checkFileLength(folder) === 'whole') symlinkSync(file, link)
    else {
      // The file may be sound, or may have lost its end. A read beyond its end would kill this process.
      copyFileSync(file, link, constants.COPYFILE_FICLONE)
      padToLastPage(scratch)
    }
    return open({ path: scratch, noSubdir: false, readOnly: true, maxDbs: SUB_DATABASE_NAMES.length })
  } finally {
    rmSync(scratch, { recursive: true })
  }
}

/** Format 2 keeps a long key in its row, under its first segment and a hash. So such rows must be sorted. */
function* readRowsOfFormat2(rowsFrom: RowsFrom, start: string): Generator<StoredRow, void> {
  const group: StoredRow[] = []
  const takeSorted = () =>
    group
      .splice(0)
      .filter(({ key }) => key >= start)
      .sort((a, b) => (a.key < b.key ? -1 : 1))
  for (const { key, value } of rowsFrom(start.slice(0, KEY_SEGMENT_BYTES))) {
    if (!key.startsWith(group[0]?.key.slice(0, KEY_SEGMENT_BYTES) ?? '')) yield* takeSorted()
    if (isLongKey(key)) {
      const keyAt = VALUE_AT + KEY_LENGTH_BYTES
      const keyEnd = keyAt + value.readUInt16LE(VALUE_AT)
      const row = Buffer.concat([value.subarray(0, VALUE_AT), value.subarray(keyEnd)])
      group.push({ key: value.toString('latin1', keyAt, keyEnd), value: row })
    } else if (key >= start) yield { key, value }
  }
  yield* takeSorted()
}

function toStore(folder: string, meta: StoppedStoreMeta, rowsFrom: RowsFrom): StoppedStore {
  function* items(prefix: Key): Generator<StoredItem, void> {
    let count = 0
    for (const { key, value: row } of rowsFrom(prefix)) {
      if (!key.startsWith(prefix)) return
      count++
      yield {
        key: asKey(key),
        version: asVersion(row.readDoubleLE(0)),
        expiresAtWallMs: asMillis(row.readDoubleLE(EXPIRY_AT)),
        value: row.subarray(VALUE_AT),
      }
    }
    if (prefix === '' && count !== (meta.rowCount ?? count))
      throw new Error(`the store in ${folder} has ${count} rows instead of ${meta.rowCount}`)
  }

  function* runs(prefix = asKey('')): Generator<RowRun, void> {
    const run: StoredItem[] = []
    let bytes = 0
    for (const item of items(prefix)) {
      run.push(item)
      bytes += item.value.length
      if (run.length < RUN_ITEMS_MAX && bytes < RUN_BYTES_MAX) continue
      yield RowRun.of(run.splice(0))
      bytes = 0
    }
    yield RowRun.of(run)
  }

  const get = (key: Key) => {
    const [first] = items(key)
    return first?.key === key ? first : null
  }
  return { meta, applied: meta.applied, get, runs, close() {} }
}
