/** Reads RDB files, which Redis writes with SAVE and BGSAVE, and `redis-cli --rdb` from afar. */
import { type ByteSource, RdbReader } from './bytes.ts'
import { RdbError } from './rdb-error.ts'
import { skipModule } from './skipped.ts'
import { type RdbValue, readValue } from './value-reader.ts'

export const RDB_MAGIC = 'REDIS'
const VERSION_DIGITS = 4

/** What stands in a file beside keys, by the byte that begins it. */
const MARK = {
  slot: 244,
  functions: 245,
  moduleData: 247,
  idleTime: 248,
  frequency: 249,
  information: 250,
  sizes: 251,
  expiryMs: 252,
  expirySeconds: 253,
  database: 254,
  end: 255,
} as const

/** A key with its value. Members that the caller does not read are passed over. */
export interface RdbKey {
  readonly type: 'key'
  readonly database: number
  readonly key: Buffer
  /** Milliseconds since 1970; null: it does not expire. */
  readonly expiresAt: number | null
  readonly value: RdbValue
}

/** A key, or a library of functions. */
type RdbItem = RdbKey | { readonly type: 'functions' }

/** Yields what a file holds, in its order. @throws {RdbError} the file is damaged or of another kind. */
export function* itemsOfRdb(source: ByteSource): Generator<RdbItem, void> {
  const reader = new RdbReader(source, Number.POSITIVE_INFINITY)
  const head = reader.take(RDB_MAGIC.length + VERSION_DIGITS).toString('latin1')
  if (!/^REDIS\d{4}$/.test(head)) throw new RdbError('this is no RDB file')
  let database = 0
  let expiresAt: number | null = null
  for (let mark = reader.byte(); mark !== MARK.end; mark = reader.byte()) {
    if (mark === MARK.database) database = reader.length()
    else if (mark === MARK.expiryMs) expiresAt = Number(reader.take(8).readBigInt64LE())
    else if (mark === MARK.expirySeconds) expiresAt = 1000 * reader.take(4).readInt32LE()
    else if (mark === MARK.functions) {
      reader.string()
      yield { type: 'functions' }
    } else if (!skipMark(reader, mark)) {
      const key = reader.string()
      const value = readValue(reader, mark)
      yield { type: 'key', database, key, expiresAt, value }
      if (value.type === 'unsupported') value.skip()
      else if (value.type !== 'string') for (const _ of value.members);
      expiresAt = null
    }
  }
}

/** Passes over what says nothing about keys. @returns whether it was something of this kind. */
function skipMark(reader: RdbReader, mark: number): boolean {
  if (mark === MARK.idleTime) reader.length()
  else if (mark === MARK.frequency) reader.byte()
  else if (mark === MARK.information) for (let i = 0; i < 2; i++) reader.string()
  else if (mark === MARK.sizes) for (let i = 0; i < 2; i++) reader.length()
  else if (mark === MARK.slot) for (let i = 0; i < 3; i++) reader.length()
  else if (mark === MARK.moduleData) skipModule(reader)
  else return false
  return true
}
