/**
 * Jute, ZooKeeper's binary encoding. It is big-endian, and a record is its fields one after the other,
 * without tags. Each kind of record is described by a layout: a list of its fields' names and types. One
 * generic reader and one generic writer follow the layouts, and the TypeScript types are derived from them
 * too.
 */

/**
 * The bytes do not match the record's layout. The listener answers MarshallingError or closes the connection.
 */
export class JuteError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'JuteError'
  }
}

/** The TypeScript type of each scalar type in ZooKeeper's encoding. */
interface ScalarValues {
  bool: boolean
  /** A bool that may be missing at the very end of a packet. It is `null` then. */
  'bool?': boolean | null
  int: number
  /** 64 bits as a number, for zxids and times. Values outside ±(2^53 - 1) are malformed. */
  long: number
  /**
   * A 64-bit integer, read as a bigint. Session ids need this, because they use the top byte and so do not
   * fit into a JavaScript number.
   */
  id: bigint
  /** Bytes. Null (-1) differs from empty. The value is a view into the packet: copy what you keep. */
  buffer: Uint8Array | null
  /**
   * A string. Null (-1) is read as the empty string, because the Python client kazoo encodes the empty string
   * that way.
   */
  ustring: string
}
export type JuteScalarType = keyof ScalarValues

/**
 * The type of a field that is a list. A null list (length -1) is read as an empty one. The interface is
 * exported only because the generated `.d.ts` files refer to it.
 */
export interface JuteVectorType<Item extends FieldType = FieldType> {
  readonly vectorOf: Item
}

/**
 * A field with its own functions to read and write it, because its layout depends on its content. Only the
 * operation list of a `multi` transaction and its results need this.
 */
export interface JuteCustomFieldType<Value> {
  readonly read: (reader: JuteReader) => Value
  readonly write: (writer: JuteWriter, value: Value) => void
}
/**
 * A `JuteCustomFieldType` whose value type is not known. `write` takes `never`, so that a caller cannot pass
 * a value without an explicit cast.
 */
interface AnyCustomField {
  readonly read: (reader: JuteReader) => unknown
  readonly write: (writer: JuteWriter, value: never) => void
}

export type FieldType = JuteScalarType | JuteVectorType | RecordLayout | AnyCustomField
export type JuteFieldDefinition = readonly [name: string, type: FieldType]

export interface RecordLayout<
  Fields extends readonly JuteFieldDefinition[] = readonly JuteFieldDefinition[],
> {
  readonly name: string
  readonly fields: Fields
}

type ValueOf<Type> = Type extends JuteScalarType
  ? ScalarValues[Type]
  : Type extends JuteVectorType<infer Item>
    ? readonly ValueOf<Item>[]
    : Type extends RecordLayout
      ? RecordOfLayout<Type>
      : Type extends JuteCustomFieldType<infer Value>
        ? Value
        : never

/** The record type that a layout describes. */
export type RecordOfLayout<L extends RecordLayout> = {
  readonly [F in L['fields'][number] as F[0]]: ValueOf<F[1]>
}

/** Declares a layout: `defineRecordLayout('Id', [['scheme', 'ustring'], ['id', 'ustring']])`. */
export function defineRecordLayout<const Fields extends readonly JuteFieldDefinition[]>(
  name: string,
  fields: Fields,
): RecordLayout<Fields> {
  return { name, fields }
}

export const vectorOf = <const Item extends FieldType>(item: Item): JuteVectorType<Item> => ({
  vectorOf: item,
})

const TWO_TO_32 = 0x1_0000_0000
/** The length that stands for a null buffer, string or vector. */
const NULL_LENGTH = -1
// This decoder keeps a byte order mark as an ordinary character. It turns malformed UTF-8 into U+FFFD, a
// character that is not allowed in a znode's path.
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const encoder = new TextEncoder()

/**
 * Reads a big-endian signed 32-bit integer. It avoids `DataView`, because creating one for each small packet
 * would cost more than decoding the packet.
 */
export const readInt32At = (bytes: Uint8Array, at: number): number =>
  ((bytes[at] as number) << 24) |
  ((bytes[at + 1] as number) << 16) |
  ((bytes[at + 2] as number) << 8) |
  (bytes[at + 3] as number)

function writeInt32At(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24
  bytes[at + 1] = value >>> 16
  bytes[at + 2] = value >>> 8
  bytes[at + 3] = value
}

/** Overwrites the eight bytes at offset `at` with a big-endian 64-bit integer. */
export function writeInt64At(bytes: Uint8Array, at: number, value: number): void {
  const high = Math.floor(value / TWO_TO_32)
  writeInt32At(bytes, at, high)
  writeInt32At(bytes, at + 4, value - high * TWO_TO_32)
}

/** Reads fields from one packet, and checks every bound. It throws only `JuteError`. */
export class JuteReader {
  readonly #bytes: Uint8Array
  #offset = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get remaining(): number {
    return this.#bytes.length - this.#offset
  }

  bool(): boolean {
    return this.#bytes[this.#advance(1)] !== 0
  }

  int(): number {
    return readInt32At(this.#bytes, this.#advance(4))
  }

  long(): number {
    const at = this.#advance(8)
    const value = readInt32At(this.#bytes, at) * TWO_TO_32 + (readInt32At(this.#bytes, at + 4) >>> 0)
    if (!Number.isSafeInteger(value)) throw new JuteError(`long out of range: ${value}`)
    return value
  }

  id(): bigint {
    const at = this.#advance(8)
    const high = readInt32At(this.#bytes, at)
    const low = readInt32At(this.#bytes, at + 4) >>> 0
    return high === 0 && low === 0 ? 0n : (BigInt(high) << 32n) | BigInt(low)
  }

  buffer(): Uint8Array | null {
    const length = this.int()
    if (length === NULL_LENGTH) return null
    if (length < 0) throw new JuteError(`negative length: ${length}`)
    const at = this.#advance(length)
    return this.#bytes.subarray(at, at + length)
  }

  ustring(): string {
    const bytes = this.buffer()
    return bytes === null || bytes.length === 0 ? '' : decoder.decode(bytes)
  }

  /**
   * Reads the length of a vector. Each element takes at least one byte, so a length above the remaining bytes
   * is invalid.
   */
  count(): number {
    const count = this.int()
    if (count === NULL_LENGTH) return 0
    if (count < 0 || count > this.remaining) throw new JuteError(`bad element count: ${count}`)
    return count
  }

  #advance(bytes: number): number {
    const at = this.#offset
    if (bytes > this.#bytes.length - at) {
      throw new JuteError(`packet ends early: ${bytes} bytes wanted at ${at} of ${this.#bytes.length}`)
    }
    this.#offset = at + bytes
    return at
  }
}

/** Writes fields into a buffer that grows as needed. */
export class JuteWriter {
  #bytes: Uint8Array
  #length = 0

  constructor(capacity = 128) {
    this.#bytes = new Uint8Array(capacity)
  }

  get length(): number {
    return this.#length
  }

  /** Empties the writer and keeps its buffer. */
  clear(): void {
    this.#length = 0
  }

  bool(value: boolean): void {
    const at = this.#reserve(1) // reserve before writing: this may replace the buffer
    this.#bytes[at] = value ? 1 : 0
  }

  int(value: number): void {
    const at = this.#reserve(4)
    writeInt32At(this.#bytes, at, value)
  }

  long(value: number): void {
    const at = this.#reserve(8)
    writeInt64At(this.#bytes, at, value)
  }

  id(value: bigint): void {
    const at = this.#reserve(8)
    writeInt32At(this.#bytes, at, Number(BigInt.asIntN(32, value >> 32n)))
    writeInt32At(this.#bytes, at + 4, Number(BigInt.asIntN(32, value)))
  }

  buffer(value: Uint8Array | null): void {
    this.int(value === null ? NULL_LENGTH : value.length)
    if (value === null) return
    const at = this.#reserve(value.length)
    this.#bytes.set(value, at)
  }

  ustring(value: string): void {
    const lengthAt = this.#reserve(4)
    const at = this.#reserve(value.length * 3) // UTF-8 takes at most three bytes per UTF-16 unit
    const written = this.#tryWriteAscii(value, at)
      ? value.length
      : encoder.encodeInto(value, this.#bytes.subarray(at)).written
    this.#length = at + written
    writeInt32At(this.#bytes, lengthAt, written)
  }

  /**
   * Fast path for ASCII strings, such as almost all paths.
   * @returns false if the string is not ASCII.
   */
  #tryWriteAscii(value: string, at: number): boolean {
    for (let i = 0; i < value.length; i++) {
      const unit = value.charCodeAt(i)
      if (unit > 0x7f) return false
      this.#bytes[at + i] = unit
    }
    return true
  }

  /** Writes `value` over an earlier int. */
  patchInt(at: number, value: number): void {
    writeInt32At(this.#bytes, at, value)
  }

  /** Returns a copy of everything that was written. */
  take(): Uint8Array {
    return this.#bytes.slice(0, this.#length)
  }

  #reserve(bytes: number): number {
    const at = this.#length
    const needed = at + bytes
    if (needed > this.#bytes.length) {
      const grown = new Uint8Array(Math.max(needed, this.#bytes.length * 2))
      grown.set(this.#bytes.subarray(0, at))
      this.#bytes = grown
    }
    this.#length = needed
    return at
  }
}

let sharedWriter = new JuteWriter()
/** The shared writer is replaced after a packet longer than this, to free its buffer. */
const KEPT_BYTES_MAX = 64 * 1024

/**
 * Calls `write` with the shared writer, and returns a copy of the written bytes. `write` must not call this
 * function again, because there is only one shared writer.
 */
export function encodeWithSharedWriter(write: (writer: JuteWriter) => void): Uint8Array {
  if (sharedWriter.length > KEPT_BYTES_MAX) sharedWriter = new JuteWriter()
  sharedWriter.clear()
  write(sharedWriter)
  return sharedWriter.take()
}

/** Reads one record. The caller decides about bytes that are left in the packet. */
export function readRecord<L extends RecordLayout>(reader: JuteReader, layout: L): RecordOfLayout<L> {
  const values: Record<string, unknown> = {}
  for (const [name, type] of layout.fields) values[name] = readField(reader, type)
  return values as RecordOfLayout<L>
}

export function writeRecord<L extends RecordLayout>(
  writer: JuteWriter,
  layout: L,
  value: RecordOfLayout<L>,
): void {
  writeUntypedRecord(writer, layout, value)
}

function readField(reader: JuteReader, type: FieldType): unknown {
  if (typeof type === 'string') {
    if (type === 'bool?') return reader.remaining === 0 ? null : reader.bool()
    return reader[type]()
  }
  if ('fields' in type) return readRecord(reader, type)
  if ('read' in type) return type.read(reader)
  const items: unknown[] = []
  for (let left = reader.count(); left > 0; left -= 1) items.push(readField(reader, type.vectorOf))
  return items
}

/**
 * Writes a record like `writeRecord`, for a layout that is chosen at run time, where the compiler cannot
 * check the fields.
 */
export function writeUntypedRecord(writer: JuteWriter, layout: RecordLayout, value: object): void {
  const values = value as Record<string, unknown>
  for (const [name, type] of layout.fields) {
    if (typeof type === 'string') writeScalar(writer, type, values[name])
    else writeNested(writer, type, values[name])
  }
}

// The casts below are safe, because the compiler has checked the value against its layout where the record
// was passed in.
function writeNested(writer: JuteWriter, type: Exclude<FieldType, JuteScalarType>, value: unknown): void {
  if ('fields' in type) {
    writeUntypedRecord(writer, type, value as object)
  } else if ('write' in type) {
    type.write(writer, value as never)
  } else {
    const items = value as readonly unknown[]
    const { vectorOf: itemType } = type
    writer.int(items.length)
    for (const item of items) {
      if (typeof itemType === 'string') writeScalar(writer, itemType, item)
      else writeNested(writer, itemType, item)
    }
  }
}

function writeScalar(writer: JuteWriter, type: JuteScalarType, value: unknown): void {
  switch (type) {
    case 'bool':
      writer.bool(value as boolean)
      break
    case 'bool?':
      if (value !== null) writer.bool(value as boolean)
      break
    case 'int':
      writer.int(value as number)
      break
    case 'long':
      writer.long(value as number)
      break
    case 'id':
      writer.id(value as bigint)
      break
    case 'buffer':
      writer.buffer(value as Uint8Array | null)
      break
    case 'ustring':
      writer.ustring(value as string)
      break
  }
}
