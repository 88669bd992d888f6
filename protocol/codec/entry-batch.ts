/**
 * The batch is the unit of replication. The head encodes each entry once, directly after the previous one.
 * Those bytes go unchanged to the successor, the log on disk and the log in memory, and the store points into
 * them. A replica keeps a small index row for each entry, and decodes an entry only on demand.
 */
import {
  bytesBesideWrites,
  type Entry,
  type EntryHeader,
  type KeyWrite,
  versionOfWrite,
  WRITE_OVERHEAD_BYTES,
} from '../entry.ts'
import {
  asEpoch,
  asSeq,
  asVersion,
  type Key,
  type LogPosition,
  type Millis,
  NEVER_EXPIRES,
  NO_SEQ,
  type Seq,
  type Version,
} from '../ids.ts'
import { lastReadPosition, readEntryHeader, resetLastReadPosition, writeEntry } from './entry-codec.ts'
import { CodecError, FieldReader, NEARLY_FULL_SHARE } from './field-reader.ts'
import { beginPayload, FieldWriter } from './field-writer.ts'

/** A write whose value is left in a larger array of bytes. */
export interface WriteInPlace {
  readonly key: Key
  /** The value is the part of these bytes from the offset `from` up to `to`. Null if the key was deleted. */
  readonly bytes: Uint8Array | null
  readonly from: number
  readonly to: number
  readonly expiresAtWallMs: Millis
}

export const inPlace = ({ key, value, expiresAtWallMs }: KeyWrite): WriteInPlace => ({
  key,
  bytes: value,
  from: 0,
  to: value?.length ?? 0,
  expiresAtWallMs,
})

/**
 * Returns a write whose value is a view of the larger array. Copy the value to keep it for long.
 */
export const toKeyWrite = ({ key, bytes, from, to, expiresAtWallMs }: WriteInPlace): KeyWrite => ({
  key,
  value: bytes?.subarray(from, to) ?? null,
  expiresAtWallMs,
})

/** The callbacks of `EntryBatch.visit`. */
export interface BatchVisitor {
  /**
   * Receives the first entry of a *run*, and the number of entries in the run. Within a run, the seq, the
   * request number and the version in the result grow by one from entry to entry. Apart from that, only the
   * writes differ. The puts that a client sends together form a run.
   */
  onRun?(first: EntryHeader, count: number): void
  onWrite?(write: WriteInPlace, version: Version, seq: Seq): void
}

/**
 * The columns of an entry's row in a block's index:
 * - `end`: the offset at which the entry ends.
 * - `size`: the sum of `entryBytes` (estimated memory) over the block, up to and including this entry.
 * - `items`: the same sum for list items, whose number in one payload is limited.
 * - `writesAt`: the offset of the entry's list of writes.
 * - `flags`: the bits `PLAIN` and `CONTINUES_RUN`.
 */
const COLUMN = { end: 0, size: 1, items: 2, writesAt: 3, flags: 4 } as const
const COLUMNS = 5
/** Each write of the entry stores a value without an expiry time, under a key that is not reserved. */
const PLAIN = 1
/** The entry belongs to the same run as the previous one (see `BatchVisitor.onRun`). */
const CONTINUES_RUN = 2

/** Entries that lie one after the other in a buffer, and their index. A block only grows. */
class EntryBlock {
  readonly reader: FieldReader
  /** The entry at index `i` has the row `i + 1`. The first row says where the block begins. */
  readonly #rows: number[]
  firstSeq = NO_SEQ
  /** Whether each entry has the seq after that of the one before it. */
  isInOrder = true
  #previous: EntryHeader | null = null

  constructor(reader: FieldReader, from: number) {
    this.reader = reader
    this.#rows = [from, 0, 0, 0, 0]
  }

  get length(): number {
    return this.#rows.length / COLUMNS - 1
  }

  /** Returns a number from the row of the entry at `index`. The index -1 gives the beginning of the block. */
  get(index: number, column: number): number {
    return this.#rows[(index + 1) * COLUMNS + column] as number
  }

  /** Reads the next entry from `reader`, checks all its fields, and adds its row to the index. */
  read(reader: FieldReader): void {
    const { items: itemsBefore, payload } = reader
    const header = readEntryHeader(reader)
    const writesAt = reader.at
    let size = bytesBesideWrites(header)
    let flags = PLAIN
    if (this.#previous !== null && continuesRun(this.#previous, header)) flags |= CONTINUES_RUN
    for (let left = reader.listLength(); left > 0; left--) {
      const keyAt = reader.skipKey()
      const keyBytes = reader.at - keyAt
      const valueBytes = reader.skipBytesOrNull()
      size += WRITE_OVERHEAD_BYTES + keyBytes + Math.max(valueBytes, 0)
      const hasExpiry = reader.millis() !== NEVER_EXPIRES
      const isDeletion = valueBytes < 0
      const mayBeReserved = payload[keyAt] === 0 // every reserved key begins with a zero byte
      if (hasExpiry || isDeletion || mayBeReserved) flags &= ~PLAIN
    }
    const { length } = this
    if (length === 0) this.firstSeq = header.seq
    else if (header.seq !== this.firstSeq + length) this.isInOrder = false
    this.#previous = header
    size += this.get(length - 1, COLUMN.size)
    this.#rows.push(
      reader.at,
      size,
      this.get(length - 1, COLUMN.items) + reader.items - itemsBefore,
      writesAt,
      flags,
    )
  }

  /** Adds the rows of entries of another block. Their bytes must already be at the end of this block. */
  copyIndex(source: EntryBlock, from: number, to: number): void {
    const last = this.length - 1
    const delta = (column: number) => this.get(last, column) - source.get(from - 1, column)
    const offsetDelta = delta(COLUMN.end)
    const sizeDelta = delta(COLUMN.size)
    const itemsDelta = delta(COLUMN.items)
    if (last < 0) this.firstSeq = asSeq(source.firstSeq + from)
    this.#previous = null
    for (let i = from; i < to; i++)
      this.#rows.push(
        source.get(i, COLUMN.end) + offsetDelta,
        source.get(i, COLUMN.size) + sizeDelta,
        source.get(i, COLUMN.items) + itemsDelta,
        source.get(i, COLUMN.writesAt) + offsetDelta,
        // The first copied entry follows another entry than before, so it begins a new run.
        source.get(i, COLUMN.flags) & (i === from ? PLAIN : PLAIN | CONTINUES_RUN),
      )
  }

  /** Moves the reader to the beginning of the entry at `index`, and returns the reader. */
  seek(index: number): FieldReader {
    return this.reader.seek(this.get(index - 1, COLUMN.end))
  }

  visitWrites(index: number, visit: (write: WriteInPlace, writeIndex: number) => void): void {
    const { reader } = this
    const count = reader.seek(this.get(index, COLUMN.writesAt)).count()
    let { at } = reader
    for (let i = 0; i < count; i++) {
      const key = reader.seek(at).key()
      const length = reader.skipBytesOrNull()
      const to = reader.at
      const expiresAtWallMs = reader.millis()
      at = reader.at // `visit` may use the reader for another entry
      const bytes = length < 0 ? null : reader.payload
      visit({ key, bytes, from: to - Math.max(length, 0), to, expiresAtWallMs }, i)
    }
  }
}

function continuesRun(before: EntryHeader, next: EntryHeader): boolean {
  if (before.sessions !== null || next.sessions !== null || before.shift !== next.shift) return false
  if (before.copied !== undefined || next.copied !== undefined) return false
  if (before.epoch !== next.epoch || before.seq + 1 !== next.seq) return false
  const { origin: a } = before
  const { origin: b } = next
  if (a === null || b === null) return a === b
  return (
    a.session === b.session &&
    a.requestNumber + 1 === b.requestNumber &&
    a.answeredBelow === b.answeredBelow &&
    a.answeredBelow <= a.requestNumber &&
    a.result.type === 'written' &&
    b.result.type === 'written' &&
    a.result.version + 1 === b.result.version &&
    a.result.number === b.result.number
  )
}

/** Encoded entries in one buffer. A batch never changes, so batches that are cut from it share its bytes. */
export class EntryBatch implements Iterable<Entry> {
  readonly length: number
  readonly #block: EntryBlock
  /** The index of the first entry in the block. */
  readonly #from: number

  constructor(block: EntryBlock, from = 0, to = block.length) {
    this.#block = block
    this.#from = from
    this.length = to - from
  }

  /** Encodes entries into a buffer of their own. */
  static of(entries: Iterable<Entry>): EntryBatch {
    const writer = beginPayload()
    for (const entry of entries) writeEntry(writer, entry)
    const { entries: batch, unreadable } = decodeEntries(writer.end().slice())
    if (unreadable !== null) throw new RangeError(`entry ${unreadable.seq}: ${unreadable.reason}`)
    return batch
  }

  /** Reads a list of entries, and checks all their fields. The batch keeps the reader's payload in memory. */
  static read(reader: FieldReader): EntryBatch {
    const length = reader.listLength()
    if (length === 0) return NO_ENTRIES
    const block = new EntryBlock(new FieldReader(reader.payload), reader.at)
    for (let i = 0; i < length; i++) block.read(reader)
    return new EntryBatch(block)
  }

  /** Writes the entries as a list. */
  write(to: FieldWriter): void {
    to.count(this.length)
    to.items += this.length + this.#sum(COLUMN.items, this.length)
    to.copy(this.bytes)
  }

  /** The entries one after the other, as a log stores them. The caller must not modify the bytes. */
  get bytes(): Uint8Array {
    const from = this.#block.get(this.#from - 1, COLUMN.end)
    return this.#block.reader.payload.subarray(from, from + this.#sum(COLUMN.end, this.length))
  }

  /** The estimated memory of the entries (`entryBytes`). It is not the length of `bytes`. */
  get size(): number {
    return this.#sum(COLUMN.size, this.length)
  }

  /** Returns how much a column grows over the first `count` entries of this batch. */
  #sum(column: number, count: number): number {
    return this.#block.get(this.#from + count - 1, column) - this.#block.get(this.#from - 1, column)
  }

  /** Returns how many entries from the beginning it takes to reach `size`, or `length` if all are too few. */
  countToReach(size: number): number {
    let low = 0
    let high = this.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#sum(COLUMN.size, middle) < size) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Whether the seqs are consecutive. All methods that take or return a seq rely on that. */
  get isInOrder(): boolean {
    return this.#block.isInOrder
  }

  get firstSeq(): Seq {
    return asSeq(this.#block.firstSeq + this.#from)
  }

  get lastSeq(): Seq {
    return asSeq(this.firstSeq + this.length - 1)
  }

  // The seq that is passed to `positionAt`, `headerAt` or `entryAt` must be in the batch.

  positionAt(seq: Seq): LogPosition {
    // The epoch is the first field of an entry.
    return { epoch: asEpoch(this.#block.seek(seq - this.#block.firstSeq).count()), seq }
  }

  get lastPosition(): LogPosition {
    return this.positionAt(this.lastSeq)
  }

  headerAt(seq: Seq): EntryHeader {
    return readEntryHeader(this.#block.seek(seq - this.#block.firstSeq))
  }

  /** Decodes an entry. Its values are views of the batch. */
  entryAt(seq: Seq): Entry {
    return this.#decode(seq - this.#block.firstSeq)
  }

  #decode(index: number): Entry {
    const writes: KeyWrite[] = []
    this.#block.visitWrites(index, (write) => void writes.push(toKeyWrite(write)))
    return { writes, ...readEntryHeader(this.#block.seek(index)) }
  }

  *[Symbol.iterator](): Generator<Entry, void> {
    for (let i = 0; i < this.length; i++) yield this.#decode(this.#from + i)
  }

  toJSON(): Entry[] {
    return [...this]
  }

  /** Decodes only the entries that delete a key, give it an expiry time, or write a reserved key. */
  nonPlainEntries(): readonly Entry[] {
    let found: Entry[] | null = null
    for (let i = this.#from; i < this.#from + this.length; i++) {
      if ((this.#block.get(i, COLUMN.flags) & PLAIN) !== 0) continue
      found ??= []
      found.push(this.#decode(i))
    }
    return found ?? NO_DECODED_ENTRIES
  }

  /** Goes through the runs and their writes in order. It copies no value. */
  visit({ onRun, onWrite }: BatchVisitor): void {
    const block = this.#block
    const end = this.#from + this.length
    for (let start = this.#from, next = start; start < end; start = next) {
      const first = readEntryHeader(block.seek(start))
      do next++
      while (next < end && (block.get(next, COLUMN.flags) & CONTINUES_RUN) !== 0)
      onRun?.(first, next - start)
      if (onWrite === undefined) continue
      let indexInRun = 0
      const visit = (write: WriteInPlace, writeIndex: number) =>
        onWrite(
          write,
          asVersion(versionOfWrite(first, writeIndex) + indexInRun),
          asSeq(first.seq + indexInRun),
        )
      for (; start + indexInRun < next; indexInRun++) block.visitWrites(start + indexInRun, visit)
    }
  }

  /** Returns the entries whose seqs are above `after`, and at most `upTo`. */
  between(after: number, upTo: number): EntryBatch {
    const { firstSeq, length } = this
    const from = Math.max(after + 1 - firstSeq, 0)
    const to = Math.min(upTo + 1 - firstSeq, length)
    if (from >= to) return NO_ENTRIES
    return to - from === length ? this : new EntryBatch(this.#block, this.#from + from, this.#from + to)
  }

  /** Returns both batches as one, or null unless the bytes of `next` begin where these end. */
  joinedWith(next: EntryBatch): EntryBatch | null {
    if (next.#block !== this.#block || next.#from !== this.#from + this.length) return null
    return new EntryBatch(this.#block, this.#from, next.#from + next.length)
  }

  /** Adds the rows of the entries to a block's index. Their bytes must already be at the block's end. */
  copyIndexTo(block: EntryBlock): void {
    block.copyIndex(this.#block, this.#from, this.#from + this.length)
  }
}

const NO_DECODED_ENTRIES: readonly Entry[] = []
export const NO_ENTRIES = new EntryBatch(new EntryBlock(new FieldReader(new Uint8Array(0)), 0))

/**
 * Decodes the entries in one record of the log on disk. If an entry cannot be decoded, this stops and also
 * returns that entry's position. Later entries cannot be found, because that entry's length is unknown. The
 * caller must not modify the bytes later.
 */
export function decodeEntries(bytes: Uint8Array): {
  readonly entries: EntryBatch
  readonly unreadable: (LogPosition & { readonly reason: string }) | null
} {
  const reader = new FieldReader(bytes)
  const block = new EntryBlock(reader, 0)
  resetLastReadPosition()
  try {
    while (!reader.done) block.read(reader)
    return { entries: new EntryBatch(block), unreadable: null }
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    return { entries: new EntryBatch(block), unreadable: { ...lastReadPosition(), reason: error.message } }
  }
}

/** The largest batch that `EntryPacker` puts into a shared buffer. A larger one gets a buffer of its own. */
const SHARED_BYTES_MAX = 16 * 1024

/**
 * Packs the entries of one log one after the other into buffers that hold nothing else. So many small batches
 * can be joined into a few large ones, and the log keeps no socket's buffer in memory.
 */
export class EntryPacker {
  readonly #writer = new FieldWriter()
  #openBlock: EntryBlock | null = null

  /** Encodes an entry into the packer's buffers, and returns it as a batch of one. */
  encode(entry: Entry): EntryBatch {
    const to = this.#writer
    to.begin()
    writeEntry(to, entry)
    if (to.length > SHARED_BYTES_MAX) return decodeEntries(withOwnBuffer(to.end())).entries
    const block = this.#blockFor(entry.seq)
    const { length } = block
    block.read(block.seek(length))
    return new EntryBatch(block, length)
  }

  /** Returns the same entries in the packer's buffers, without decoding them. */
  copy(entries: EntryBatch): EntryBatch {
    const { bytes } = entries
    let block: EntryBlock
    if (bytes.length > SHARED_BYTES_MAX) block = new EntryBlock(new FieldReader(withOwnBuffer(bytes)), 0)
    else {
      this.#writer.begin()
      this.#writer.copy(bytes)
      block = this.#blockFor(entries.firstSeq)
    }
    const { length } = block
    entries.copyIndexTo(block)
    return new EntryBatch(block, length)
  }

  /** Ends the writer's payload. Returns the open block if the payload continues it, and else a new block. */
  #blockFor(seq: Seq): EntryBlock {
    const { memory } = this.#writer
    const from = this.#writer.endInPlace()
    const open = this.#openBlock
    const isAtEnd = open?.reader.payload === memory && open.get(open.length - 1, COLUMN.end) === from
    this.#openBlock =
      isAtEnd && open.firstSeq + open.length === seq ? open : new EntryBlock(new FieldReader(memory), from)
    return this.#openBlock
  }
}

/** Copies bytes, unless they fill nearly all of their buffer. */
const withOwnBuffer = (bytes: Uint8Array): Uint8Array =>
  bytes.length > NEARLY_FULL_SHARE * bytes.buffer.byteLength ? bytes : bytes.slice()
