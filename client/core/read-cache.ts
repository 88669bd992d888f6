import type { ReadResult } from '../../protocol/commands.ts'
import type { ChainId, Key } from '../../protocol/ids.ts'
import { SlabAllocator } from '../../protocol/slab.ts'

/** Size limits of the client's read cache. */
export interface CacheLimits {
  /** The most keys. Default: 10,000. */
  readonly keysMax: number
  /** The most bytes. Default: 64 MiB. */
  readonly bytesMax: number
}

/** The default limits of the cache. */
export const DEFAULT_CACHE_LIMITS: CacheLimits = { keysMax: 10_000, bytesMax: 64 * 1024 * 1024 }

export type ValueResult = Extract<ReadResult, { type: 'values' }>

/**
 * The expiry time that all delegations (leases on cached keys) from one replica share. Each new delegation
 * extends it.
 */
export interface DelegationExpiry {
  readonly server: string
  readonly chain: ChainId
  untilMs: number
  /** The length of the newest delegation, which the replica's operator bounds. */
  lengthMs: number
  /**
   * How many `recall` messages ("stop caching this key") we have received from the replica. If the replica
   * reports another count, a recall was lost.
   */
  recalls: number
  /** When the last read was sent whose only purpose was to extend `untilMs`. */
  refreshedAtMs: number
}

/** A cached answer to a read. It is valid while its delegation (the replica's lease on the key) lasts. */
export interface CachedRead {
  readonly result: ValueResult
  readonly time: DelegationExpiry
  /** The id of the read whose reply was cached, and the time at which that read was sent. */
  readonly call: number
  readonly sentAtMs: number
  /** When the key itself expires, by this client's clock. Infinity if it never does. */
  readonly keyUntilMs: number
}

/**
 * A cached key is read from a replica again after this long, even if it is used all the time. The reason is
 * that the user may have lost the permission to read the key, and only a replica can check that.
 */
const KEPT_MS_MAX = 5_000
/** Size of an entry without its key and value. */
const ENTRY_BYTES = 256

/**
 * The cache's gains and costs, in units of one read from a server. A hit saves one. A delegation costs
 * about one more, and a recall costs two messages and delays a write. A miss that asks for nothing earns a
 * little, so that a cache without credit still tries one key in sixteen. Those are mostly the keys that are
 * read often.
 */
const CREDIT = { hit: 1, plainMiss: 1 / 16, delegation: -1, recall: -4 } as const
/** The cache forgives a debt beyond this, so that it soon tries again. */
const DEBT_MAX = 4
/** Even a tiny cache can save this much, so that a few recalls do not stop it. */
const SAVINGS_MIN = 1024

/**
 * The client's cache of strong reads. Each entry is valid while a replica's lease on its key lasts. When the
 * cache is full, the least recently used entry is evicted.
 */
export class ReadCache {
  readonly #limits: CacheLimits
  /** The least recently used key comes first. */
  readonly #reads = new Map<Key, CachedRead>()
  #bytes = 0
  readonly #slab = new SlabAllocator()
  /** The credit at the beginning, which is enough to fill the cache. It never grows beyond that. */
  readonly #creditMax: number
  #credit: number

  /** @throws {RangeError} if a limit is not a positive number. */
  constructor(limits: CacheLimits) {
    if (!(limits.keysMax > 0 && limits.bytesMax > 0))
      throw new RangeError('cache: keysMax and bytesMax must be positive')
    this.#limits = limits
    this.#creditMax = Math.max(limits.keysMax, SAVINGS_MIN)
    this.#credit = this.#creditMax
  }

  /**
   * Whether a miss should ask for a delegation. If keys are seldom read again before they are written, that
   * would only cost time, and would send all reads to the head.
   */
  get paysOff(): boolean {
    return this.#credit > 0
  }

  count(what: keyof typeof CREDIT): void {
    this.#credit = Math.max(-DEBT_MAX, Math.min(this.#creditMax, this.#credit + CREDIT[what]))
  }

  /** Returns the answer to a read of this key; null if the key must be read from a replica. */
  find(key: Key, nowMs: number): CachedRead | null {
    const read = this.#reads.get(key)
    if (read === undefined) return null
    if (nowMs >= read.time.untilMs || nowMs >= read.keyUntilMs || nowMs >= read.sentAtMs + KEPT_MS_MAX) {
      this.take(key)
      return null
    }
    this.#reads.delete(key)
    this.#reads.set(key, read)
    this.count('hit')
    return read
  }

  /**
   * Copies an answer, for two reasons. The application may modify the bytes that it gets. And a reply's bytes
   * are a view of a large buffer, which the cache would keep in memory.
   */
  copyOf({ values, at }: ValueResult): ValueResult {
    const found = values[0] ?? null
    const copy = found === null ? null : { ...found, value: this.#copyOfBytes(found.value) }
    return { type: 'values', values: [copy], committed: true, at }
  }

  #copyOfBytes(bytes: Uint8Array): Uint8Array {
    const copy = this.#slab.allocate(bytes.length)
    copy.set(bytes)
    return copy
  }

  /** Caches an answer, replacing any older one for the key. Returns the entries that were evicted. */
  keep(key: Key, read: CachedRead): (readonly [Key, CachedRead])[] {
    this.take(key)
    this.#reads.set(key, { ...read, result: this.copyOf(read.result) })
    this.#bytes += bytesOf(key, read)
    const gone: (readonly [Key, CachedRead])[] = []
    for (const [oldest, old] of this.#reads) {
      if (this.#reads.size <= this.#limits.keysMax && this.#bytes <= this.#limits.bytesMax) break
      this.take(oldest)
      gone.push([oldest, old])
    }
    return gone
  }

  /** Removes the answer for a key. */
  take(key: Key): CachedRead | null {
    const read = this.#reads.get(key)
    if (read === undefined) return null
    this.#reads.delete(key)
    this.#bytes -= bytesOf(key, read)
    return read
  }

  /** Removes all answers. */
  takeAll(): (readonly [Key, CachedRead])[] {
    const all = [...this.#reads]
    this.#reads.clear()
    this.#bytes = 0
    return all
  }
}

const bytesOf = (key: Key, { result }: CachedRead): number =>
  ENTRY_BYTES + key.length + (result.values[0]?.value.length ?? 0)
