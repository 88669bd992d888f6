/**
 * Finds the rows in which two stores differ, so that a snapshot sends only those
 * (docs/internals/repair.md).
 *
 * The receiver describes a range of its rows by a *fingerprint* of eight bytes for each row. The sender
 * answers with its own rows in that range that match no fingerprint, and flags the matching ones as *kept*.
 * The receiver deletes its rows that are not kept, and stores the new ones.
 *
 * The two stores are read at different positions, and that is safe. An entry holds the whole row that it
 * writes, and the receiver applies all entries in between. So a kept row is right at the later position,
 * and so is a row that such an entry has created. The sender has sent every other row that it has.
 */
import { asKey, type Key } from '../../protocol/ids.ts'
import type { CleanStore, RowChecksum, StoredItem } from '../store/clean-store.ts'
import { RowDigest } from '../store/row-digest.ts'
import type { DescribedRanges, SnapshotPage, SnapshotRange } from './snapshot-state.ts'

/** The most rows (`limit`) and bytes that are read at once. */
export interface RowBounds {
  readonly limit: number
  readonly bytesMax: number
}

/** The sender's part of a page. */
export interface DifferingRows {
  readonly items: readonly StoredItem[]
  /** The last row that was sent or kept, or the end of the range if that was reached. */
  readonly last: Key | null
  readonly compared: NonNullable<SnapshotPage['compared']>
}

/** A fingerprint is a 32-bit hash of the key and the version, followed by the 32-bit checksum of the row. */
const FINGERPRINT_BYTES = 8
const CHECKSUM_OFFSET = 4
/** The fingerprint index of a row that the receiver lacks. */
const NO_MATCH = -1
const ALL_KEYS = asKey('')

/**
 * Returns the half of a fingerprint that stands for the key and the version. The other half is the row's
 * checksum, because two logs that have diverged may give the same version to different values.
 */
function hashOfKeyAndVersion({ key, version }: RowChecksum): number {
  const digest = new RowDigest()
  digest.addText(key)
  digest.addNumber(version)
  return digest.word
}

/** Reads the receiver's next range, and adds it to the open ranges. */
export function describeNextRange(
  store: CleanStore,
  described: DescribedRanges,
  bounds: RowBounds,
): Pick<SnapshotRange, 'range' | 'until' | 'fingerprints'> {
  const rows: RowChecksum[] = []
  let until = described.after
  // The message includes the range's last key. Add rows until that key is at most half as long as the
  // fingerprints, so that the overhead per row stays small.
  do {
    const found = store.checksums({ after: until, ...bounds })
    rows.push(...found)
    until = found.at(-1)?.key ?? null
  } while (until !== null && until.length > (rows.length * FINGERPRINT_BYTES) / 2)
  const fingerprints = new Uint8Array(rows.length * FINGERPRINT_BYTES)
  const view = new DataView(fingerprints.buffer)
  rows.forEach((row, index) => {
    view.setInt32(index * FINGERPRINT_BYTES, hashOfKeyAndVersion(row))
    view.setInt32(index * FINGERPRINT_BYTES + CHECKSUM_OFFSET, row.checksum)
  })
  described.open.push({ until, keys: rows.map(({ key }) => key), passedCount: 0 })
  described.after = until
  described.hasLast = until === null
  return { range: described.count++, until, fingerprints }
}

/** Compares the sender's rows after the key `after` with a range of the receiver, until a page is full. */
export function findDifferingRows(
  store: CleanStore,
  after: Key | null,
  { until, fingerprints }: Pick<SnapshotRange, 'until' | 'fingerprints'>,
  bounds: RowBounds,
): DifferingRows {
  const indexOf = indexFingerprints(fingerprints)
  // This bitmap has one bit for each fingerprint. A set bit marks a row that the receiver may keep.
  const kept = new Uint8Array(Math.ceil(fingerprints.length / FINGERPRINT_BYTES / 8))
  // If the receiver has no further rows, all rows differ, and their checksums need not be read.
  const ownRows = fingerprints.length === 0 && until === null ? null : store.checksums({ after, ...bounds })
  const inRange = ownRows?.filter(({ key }) => until === null || key <= until)
  const fingerprintIndexes = inRange?.map(indexOf) ?? new Array<number>(bounds.limit).fill(NO_MATCH)

  const items: StoredItem[] = []
  let last = after
  let bytes = 0
  let at = 0
  let isAtEnd = fingerprintIndexes.length === 0
  while (at < fingerprintIndexes.length && bytes < bounds.bytesMax && !isAtEnd) {
    const index = fingerprintIndexes[at] as number
    if (index !== NO_MATCH) {
      setBit(kept, index)
      last = inRange?.[at]?.key ?? last
      at++
      continue
    }
    // Read all consecutive rows that the receiver lacks in one scan.
    let limit = 1
    while (fingerprintIndexes[at + limit] === NO_MATCH) limit++
    const differingRows = store.scan({
      prefix: ALL_KEYS,
      after: last,
      limit,
      bytesMax: bounds.bytesMax - bytes,
    })
    for (const { key, value } of differingRows) bytes += key.length + value.length
    items.push(...differingRows)
    at += differingRows.length
    last = differingRows.at(-1)?.key ?? last
    isAtEnd = differingRows.length === 0
  }

  const endsRange = isAtEnd || (until !== null && last === until) || !hasRowUpTo(store, last, until)
  return { items, last: endsRange ? (until ?? last) : last, compared: { kept, endsRange } }
}

function setBit(bitmap: Uint8Array, index: number): void {
  bitmap[index >> 3] = (bitmap[index >> 3] as number) | (1 << (index & 7))
}

const hasBit = (bitmap: Uint8Array, index: number): boolean =>
  ((bitmap[index >> 3] ?? 0) & (1 << (index & 7))) !== 0

function hasRowUpTo(store: CleanStore, after: Key | null, until: Key | null): boolean {
  const [next] = store.scan({ prefix: ALL_KEYS, after, limit: 1, keysOnly: true })
  return next !== undefined && (until === null || next.key <= until)
}

/** @returns a function that gives the index of a row's fingerprint, or `NO_MATCH`. */
function indexFingerprints(fingerprints: Uint8Array): (row: RowChecksum) => number {
  const view = new DataView(fingerprints.buffer, fingerprints.byteOffset, fingerprints.length)
  // If two rows have the same hash, one of them is not found, and is sent although the receiver has it.
  const indexByHash = new Map<number, number>()
  for (let at = 0; at + FINGERPRINT_BYTES <= fingerprints.length; at += FINGERPRINT_BYTES)
    indexByHash.set(view.getInt32(at), at / FINGERPRINT_BYTES)
  return (row) => {
    const index = indexByHash.get(hashOfKeyAndVersion(row)) ?? NO_MATCH
    if (index === NO_MATCH) return index
    // Mutant: versions-alone-compared
    const isEqual = view.getInt32(index * FINGERPRINT_BYTES + CHECKSUM_OFFSET) === (row.checksum | 0)
    return isEqual ? index : NO_MATCH
  }
}

/**
 * Deletes the receiver's rows that a page has passed without keeping or replacing them. If the page ends the
 * first open range, that range is closed.
 *
 * @returns the key up to which the page reaches, or null if it has passed no row.
 */
export function deleteRowsNotKept(
  store: CleanStore,
  { open }: DescribedRanges,
  { items, compared }: SnapshotPage,
): Key | null {
  const [range] = open
  if (range === undefined || compared === undefined) return null
  const { keys, until } = range
  const isKept = (index: number) => hasBit(compared.kept, index)
  const lastKept = keys.findLast((_, index) => isKept(index))
  const lastSent = items.at(-1)?.key
  const endsWithKeptRow = lastSent === undefined || (lastKept !== undefined && lastKept > lastSent)
  const last = (endsWithKeptRow ? lastKept : lastSent) ?? null
  const sent = new Set(items.map(({ key }) => key))
  for (; range.passedCount < keys.length; range.passedCount++) {
    const key = keys[range.passedCount] as Key
    if (!compared.endsRange && (last === null || key > last)) break
    // Mutant: missed-deletions-stay
    if (!isKept(range.passedCount) && !sent.has(key)) store.deleteSnapshotItem(key)
  }
  if (!compared.endsRange) return last
  open.shift()
  return until ?? last
}
