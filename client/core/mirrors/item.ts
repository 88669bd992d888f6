/**
 * One value of a mirror. A mirror may hold millions, so an item is small: it has no key, keeps its bytes as a
 * string, which needs 16 bytes beside them where a typed array needs about 200, and drops them once decoded.
 */
import { latin1 } from '../../../protocol/codec/field-reader.ts'
import { isCollectionRoot } from '../../../protocol/collections.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import { fnv1a } from '../../../protocol/fnv1a.ts'
import { type Millis, NEVER_EXPIRES, type Version } from '../../../protocol/ids.ts'
import { estimateValueBytes, HEAP_NUMBER_BYTES, SMALL_INTEGER_MAX } from './heap-size.ts'

/** The memory of an item's object. */
const ITEM_BYTES = 56
/** What a `SpecialItem` needs beyond that, with its entry in the table of expiring items. */
const SPECIAL_BYTES = 72

export class MirrorItem implements VersionedValue {
  readonly version: Version
  /**
   * An estimate of the item's memory, before or after its value is decoded, whichever is more. So all mirrors
   * of a prefix count the same, and no read can push a mirror over its limit.
   */
  readonly bytes: number
  /** The stored bytes, as one character each, or else the decoded value. */
  #content: unknown
  /** The checksum of the stored bytes once they are decoded, and null until then. */
  #checksum: number | null = null

  constructor({ value, version }: VersionedValue, extraBytes = 0) {
    const versionBytes = version > SMALL_INTEGER_MAX ? HEAP_NUMBER_BYTES : 0
    this.version = version
    this.bytes = ITEM_BYTES + extraBytes + versionBytes + estimateValueBytes(value)
    this.#content = latin1(value, 0, value.length)
  }

  get expiresAtWallMs(): Millis {
    return NEVER_EXPIRES
  }

  get isCollection(): boolean {
    return false
  }

  /** A copy of the stored bytes. They are gone after `keepDecoded`. */
  get value(): Uint8Array {
    if (this.isDecoded) throw new Error('the bytes of a decoded item were read')
    const text = this.#content as string
    const bytes = new Uint8Array(text.length)
    for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i)
    return bytes
  }

  get isDecoded(): boolean {
    return this.#checksum !== null
  }

  /** The value that `keepDecoded` was given. Valid if `isDecoded`. */
  get decoded(): unknown {
    return this.#content
  }

  /** Replaces the stored bytes by their decoded value. */
  keepDecoded(decoded: unknown): void {
    this.#checksum ??= fnv1a(this.#content as string)
    this.#content = decoded
  }

  /** Whether an item that is not decoded shows the same write. After a restore, equal versions do not prove that. */
  isSameWrite(other: MirrorItem): boolean {
    if (this.version !== other.version || this.expiresAtWallMs !== other.expiresAtWallMs) return false
    const text = other.#content as string
    return this.isDecoded ? this.#checksum === fnv1a(text) : this.#content === text
  }
}

/** An item that expires, or is a collection. Other items save the memory of these two fields. */
class SpecialItem extends MirrorItem {
  readonly #expiresAtWallMs: Millis
  readonly #isCollection: boolean

  constructor(stored: VersionedValue) {
    super(stored, SPECIAL_BYTES)
    this.#expiresAtWallMs = stored.expiresAtWallMs
    this.#isCollection = isCollectionRoot(stored.value)
  }

  override get expiresAtWallMs(): Millis {
    return this.#expiresAtWallMs
  }

  override get isCollection(): boolean {
    return this.#isCollection
  }
}

/** Copies the value, because a reply's bytes are a view of a large buffer. */
export const newMirrorItem = (stored: VersionedValue): MirrorItem =>
  stored.expiresAtWallMs === NEVER_EXPIRES && !isCollectionRoot(stored.value)
    ? new MirrorItem(stored)
    : new SpecialItem(stored)
