import { type CollectionType, decodeCollectionRoot } from '../protocol/collections.ts'
import type { VersionedValue } from '../protocol/commands.ts'
import { NEVER_EXPIRES } from '../protocol/ids.ts'
import { DATE_MS_MAX } from '../protocol/limits.ts'
import {
  asBuffer,
  checkNotCollection,
  decodeValueOrThrow,
  installJsonInspector,
  parseJsonBytes,
  toUtf8OrBase64Field,
} from './value-formats.ts'

const EMPTY = new Uint8Array()

/** The type of a value: `string` for a plain value, a hash (`client.hash`), or a `set`, `zset` or `list`. */
export type ValueType = 'string' | CollectionType

/**
 * A value as it was stored under a key. `String(value)` is its text. `console.log` and `JSON.stringify` show
 * the text with the version.
 */
export class StoredValue {
  readonly type: ValueType
  /** The bytes of the value. The caller may keep or modify them. Empty if the key holds a collection. */
  readonly value: Uint8Array
  /**
   * Number of the write that stored it. It grows with every write of the key, even after a delete. It is 0 if
   * an eventual or bounded read has returned an uncommitted value, and `ifVersion: 0` never matches.
   */
  readonly version: number
  /**
   * False if the write is not committed yet, and may still be lost if the head fails. Only eventual and
   * bounded reads can return such a value (docs/internals/PROTOCOL.md, trap 19).
   */
  readonly committed: boolean
  readonly #expiresAtWallMs: number
  readonly #memberCount: number | undefined

  /** @internal */
  constructor({ value, version, expiresAtWallMs }: VersionedValue, committed: boolean) {
    const root = decodeCollectionRoot(value)
    this.type = root?.type ?? 'string'
    this.value = root === null ? value : EMPTY
    this.version = version
    this.committed = committed
    this.#expiresAtWallMs = expiresAtWallMs
    this.#memberCount = root?.counts[0]
  }

  /** The number of bytes of a plain value, or the number of members of a collection. */
  get size(): number {
    return this.#memberCount ?? this.value.length
  }

  /** The bytes read as UTF-8. */
  text(): string {
    return asBuffer(this.value).toString()
  }

  /**
   * Parses the value as JSON. Each call returns a new object. Nothing checks that it has the type `Value`.
   *
   * @throws {StoreError} `UNDECODABLE`: the value is not JSON. `WRONG_TYPE`: a scan has found a collection.
   *
   * @example
   * const user = (await client.get('user:42'))?.json<{ name: string }>()
   */
  json<Value = unknown>(): Value {
    const key = this instanceof ScanItem ? this.key : null
    checkNotCollection(key, this.type)
    return decodeValueOrThrow(key, () => parseJsonBytes(this.value))
  }

  /** Returns the text of the value, or the type of a collection, as in `[hash]`. */
  toString(): string {
    return this.type === 'string' ? this.text() : `[${this.type}]`
  }

  /**
   * Describes the value for `JSON.stringify`. Bytes that are not UTF-8 appear as `base64` instead of `value`.
   * Fields that have their usual values are left out.
   */
  toJSON(): object {
    const { type, version, expiresAt, committed } = this
    return {
      ...(type === 'string' ? toUtf8OrBase64Field(this.value) : { type }),
      version,
      ...(expiresAt !== null && { expiresAt }),
      ...(!committed && { committed }),
    }
  }

  /** The time at which the key expires, or null if it never does. */
  get expiresAt(): Date | null {
    return expiryDate(this.#expiresAtWallMs)
  }
}

installJsonInspector(StoredValue.prototype)

/** Converts an expiry time to a `Date`, or to null if the key never expires. */
export const expiryDate = (atWallMs: number): Date | null =>
  atWallMs === NEVER_EXPIRES ? null : new Date(Math.min(atWallMs, DATE_MS_MAX))

/** One item of a scan. */
export class ScanItem extends StoredValue {
  /** The key read as UTF-8. */
  readonly key: string
  /** The key as one character per byte. */
  readonly #keyBytes: string

  /** @internal */
  constructor(keyBytes: string, versioned: VersionedValue, committed: boolean) {
    super(versioned, committed)
    this.#keyBytes = keyBytes
    this.key = Buffer.from(keyBytes, 'latin1').toString('utf8')
  }

  /** The key as raw bytes, for keys that are not valid UTF-8. */
  get keyBytes(): Uint8Array {
    return new Uint8Array(Buffer.from(this.#keyBytes, 'latin1'))
  }

  /** Describes the item for `JSON.stringify`, with its key. */
  override toJSON(): object {
    return { key: this.key, ...super.toJSON() }
  }
}
