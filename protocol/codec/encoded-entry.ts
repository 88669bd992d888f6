/**
 * The batch is the unit of a write's bytes. The head encodes each entry once, behind the one before it. The
 * link, the log on disk and the retained entries copy those bytes as they are, a batch at a time, and the
 * store points into them. So a replica usually never creates objects for an entry's writes.
 */
import { type Entry, type KeyWrite, versionOfWrite } from '../entry.ts'
import type { Key, Millis, Seq } from '../ids.ts'
import type { FieldReader } from './fields.ts'

/** Where an entry's bytes are, and what was learned while they were written or checked. */
interface Encoding {
  /** Reads the bytes of the whole batch. */
  readonly reader: FieldReader
  /** The offsets of the entry, of its list of writes, and of its end. */
  readonly from: number
  readonly writesAt: number
  readonly to: number
  /** The number of items in its lists, which counts against the receiver's limit for one payload. */
  readonly items: number
  readonly writtenBytes: number
  readonly isPlain: boolean
}

/** A write whose value is left in a larger array of bytes. */
export interface WriteInPlace {
  readonly key: Key
  /** The value is the part of these bytes from the offset `from` up to `to`. Null if the key was deleted. */
  readonly bytes: Uint8Array | null
  readonly from: number
  readonly to: number
  readonly expiresAtWallMs: Millis
}

/** An entry that decodes its writes only if somebody asks for them. */
export class EncodedEntry implements Entry {
  readonly epoch: Entry['epoch']
  readonly seq: Seq
  readonly origin: Entry['origin']
  readonly sessions: Entry['sessions']
  readonly shift: Entry['shift']
  readonly copied: Entry['copied']
  readonly events: Entry['events']
  readonly writtenBytes: number
  readonly isPlain: boolean
  readonly items: number
  #reader: FieldReader
  #from: number
  #writesAt: number
  #to: number
  #writes: KeyWrite[] | null = null

  constructor(fields: Omit<Entry, 'writes'>, encoding: Encoding) {
    this.epoch = fields.epoch
    this.seq = fields.seq
    this.origin = fields.origin
    this.sessions = fields.sessions
    this.shift = fields.shift
    this.copied = fields.copied
    this.events = fields.events
    this.writtenBytes = encoding.writtenBytes
    this.isPlain = encoding.isPlain
    this.items = encoding.items
    this.#reader = encoding.reader
    this.#from = encoding.from
    this.#writesAt = encoding.writesAt
    this.#to = encoding.to
  }

  /** The values are views of the batch. Whoever keeps one for long should copy it. */
  get writes(): readonly KeyWrite[] {
    if (this.#writes !== null) return this.#writes
    const writes: KeyWrite[] = []
    this.visitWrites(({ key, bytes, from, to, expiresAtWallMs }) => {
      writes.push({ key, value: bytes?.subarray(from, to) ?? null, expiresAtWallMs })
    })
    this.#writes = writes
    return writes
  }

  /** Returns the entry as a plain object, for whoever prints or compares it. */
  toJSON(): Entry {
    const { epoch, seq, origin, writes, sessions, shift, copied, events } = this
    return { epoch, seq, origin, writes, sessions, shift, copied, events }
  }

  /** See the function `visitWrites`. */
  visitWrites(visit: (write: WriteInPlace, version: Seq) => void): void {
    const reader = this.#reader
    const count = reader.seek(this.#writesAt).count()
    for (let i = 0, { at } = reader; i < count; i++) {
      const key = reader.seek(at).key()
      const length = reader.skipBytesOrNull()
      const to = reader.at
      const expiresAtWallMs = reader.millis()
      at = reader.at // `visit` may use the reader for another entry of the batch
      const bytes = length < 0 ? null : reader.payload
      visit({ key, bytes, from: to - Math.max(length, 0), to, expiresAtWallMs }, versionOfWrite(this, i))
    }
  }

  /** The number of the entry's bytes. */
  get length(): number {
    return this.#to - this.#from
  }

  /** Whether the bytes of `next` begin where those of this entry end. */
  isFollowedBy(next: Entry | undefined): boolean {
    return next instanceof EncodedEntry && next.#reader === this.#reader && next.#from === this.#to
  }

  /** Returns the bytes from this entry through `last`, which must be this one or follow it in its batch. */
  bytesThrough(last: EncodedEntry): Uint8Array {
    return this.#reader.payload.subarray(this.#from, last.#to)
  }

  /** Makes the entry use a copy of its batch, in which all offsets are greater by `distance`. */
  moveTo(reader: FieldReader, distance: number): void {
    this.#reader = reader
    this.#from += distance
    this.#writesAt += distance
    this.#to += distance
  }
}

/** Calls `visit` with each write of an entry and its version, in order. It copies no value. */
export function visitWrites(entry: Entry, visit: (write: WriteInPlace, version: Seq) => void): void {
  if (entry instanceof EncodedEntry) return entry.visitWrites(visit)
  let i = 0
  for (const write of entry.writes) visit(inPlace(write), versionOfWrite(entry, i++))
}

export const inPlace = ({ key, value, expiresAtWallMs }: KeyWrite): WriteInPlace => ({
  key,
  bytes: value,
  from: 0,
  to: value?.length ?? 0,
  expiresAtWallMs,
})
