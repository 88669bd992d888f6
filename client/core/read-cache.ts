import type { CacheRefusal, ReadCommand, ReadResult, VersionedValue } from '../../protocol/commands.ts'
import type { ChainId, Key } from '../../protocol/ids.ts'
import { SlabAllocator } from '../../protocol/slab.ts'

/** Size limits of the client's read cache. */
export interface CacheLimits {
  /** The maximum number of keys. Default: 10,000. */
  readonly keysMax: number
  /** The maximum size of all cached answers. Default: 64 MiB. */
  readonly bytesMax: number
}

/** The default limits of the cache. */
export const DEFAULT_CACHE_LIMITS: CacheLimits = { keysMax: 10_000, bytesMax: 64 * 1024 * 1024 }

/** A read that the cache can answer: a `get`, or a read-only program on one key. */
export type CacheableRead = Exclude<ReadCommand, { type: 'scan' }>

export type ValueResult = Extract<ReadResult, { type: 'values' }>

/**
 * The expiry time that all delegations (leases on cached keys) from one replica share. Each new delegation
 * extends it.
 */
export interface DelegationExpiry {
  readonly server: string
  readonly chain: ChainId
  untilMs: number
  /** The length of the newest delegation. The replica decides it. */
  lengthMs: number
  /**
   * How many `recall` messages ("stop caching this key") we have received from the replica. If the replica
   * reports another count, a recall was lost.
   */
  recalls: number
  /** When the last read was sent whose only purpose was to extend `untilMs`. */
  renewedAtMs: number
}

/** The delegation of one cached key. */
export interface KeyDelegation {
  readonly expiry: DelegationExpiry
  /** The id of the read whose reply has granted it, and the time at which that read was sent. */
  readonly call: number
  readonly sentAtMs: number
  /** When the key itself expires, by this client's clock. Infinity if it never does. */
  readonly keyUntilMs: number
}

/** The cached answers to reads of one key. They are valid while its delegation lasts. */
export interface CachedKey extends KeyDelegation {
  /** The answer to a `get`, if there has been one. */
  value: ValueResult | null
  /** The answers to read-only programs, such as reads of a hash's fields, by their payloads. */
  programs: Map<string, ValueResult> | null
  bytes: number
  /** Whether the key has had a hit since the search for a key to evict last passed it. */
  isUsed: boolean
}

/**
 * A cached key is read from a replica again after this long, even if it is used all the time. The reason is
 * that the user may have lost the permission to read the key, and only a replica can check that.
 */
const KEPT_MS_MAX = 5_000
/** The size of an answer without its key and value. */
const ANSWER_BYTES = 256

/**
 * The cache's gains and costs, in units of one read from a server. A hit saves one. A delegation costs
 * about one more, and a recall costs two messages and delays a write. A miss without a delegation adds a
 * little credit, so that a cache without credit still requests a delegation for one miss in sixteen. That
 * sample mostly finds the keys that are read often.
 */
const CREDIT = { hit: 1, plainMiss: 1 / 16, delegation: -1, recall: -4 } as const
/** The credit falls at most this far below zero, so that the cache soon requests delegations again. */
const DEBT_MAX = 4
/** Even a tiny cache can accumulate this much credit, so that a few recalls do not stop it. */
const CREDIT_LIMIT_MIN = 1024

/**
 * The client's cache of strong reads. Each answer is valid while the delegation of its key lasts. When the
 * cache is full, it evicts a key that has had no hit for a while (the CLOCK algorithm).
 */
export class ReadCache {
  hits = 0
  misses = 0
  /** Why a server has refused a delegation, unless one was granted since. */
  refusal: CacheRefusal | null = null
  readonly #limits: CacheLimits
  /** The next key to be considered for eviction comes first. */
  readonly #keys = new Map<Key, CachedKey>()
  #bytes = 0
  readonly #slab = new SlabAllocator()
  /** The initial and highest credit. It is enough to fill the cache. */
  readonly #creditMax: number
  #credit: number

  /** @throws {RangeError} if a limit is not a positive number. */
  constructor(limits: CacheLimits) {
    if (!(limits.keysMax > 0 && limits.bytesMax > 0))
      throw new RangeError('cache: keysMax and bytesMax must be positive')
    this.#limits = limits
    this.#creditMax = Math.max(limits.keysMax, CREDIT_LIMIT_MIN)
    this.#credit = this.#creditMax
  }

  /**
   * Whether a miss should ask for a delegation. If keys are seldom read again before they are written, that
   * would only cost time, and would send all reads to the head.
   */
  get hasCredit(): boolean {
    return this.#credit > 0
  }

  /** Adds a gain to the credit, or subtracts a cost (see `CREDIT`). */
  addCredit(reason: keyof typeof CREDIT): void {
    this.#credit = Math.max(-DEBT_MAX, Math.min(this.#creditMax, this.#credit + CREDIT[reason]))
  }

  /** Returns what is cached of a key, or null if it must be read from a replica. Removes an expired key. */
  find(key: Key, nowMs: number): CachedKey | null {
    const cached = this.#keys.get(key)
    if (cached === undefined) return null
    if (nowMs < cached.expiry.untilMs && nowMs < cached.keyUntilMs && nowMs < cached.sentAtMs + KEPT_MS_MAX)
      return cached
    this.take(key)
    return null
  }

  /**
   * Copies a value, for two reasons. The application may modify the bytes that it gets. And a reply's bytes
   * are a view of a large buffer, which the cache would keep in memory.
   */
  copyOf(found: VersionedValue | null | undefined): VersionedValue | null {
    if (!found) return null
    const value = this.#slab.allocate(found.value.length)
    value.set(found.value)
    return { value, version: found.version, expiresAtWallMs: found.expiresAtWallMs }
  }

  /**
   * Caches an answer under a new delegation of its key. The key's other answers stay if their delegation has
   * lasted until now, because no write of the key can then have committed.
   *
   * @param program - the payload of the program that was answered, or null for a `get`.
   * @returns the keys that were evicted. They include `key` itself if its answers exceed `bytesMax`.
   */
  keep(
    key: Key,
    { expiry, call, sentAtMs, keyUntilMs }: KeyDelegation,
    { program, result }: { readonly program: string | null; readonly result: ValueResult },
    nowMs: number,
  ): (readonly [Key, CachedKey])[] {
    const old = this.find(key, nowMs)
    this.take(key)
    const { value = null, programs = null, bytes = key.length } = old ?? {}
    const cached: CachedKey = {
      expiry,
      call,
      sentAtMs,
      keyUntilMs,
      value,
      programs,
      bytes,
      isUsed: old?.isUsed ?? false,
    }
    const copy: ValueResult = {
      type: 'values',
      values: [this.copyOf(result.values[0])],
      committed: true,
      at: result.at,
    }
    const replaced = program === null ? value : (programs?.get(program) ?? null)
    if (replaced === null)
      cached.bytes += ANSWER_BYTES + (program?.length ?? 0) + (copy.values[0]?.value.length ?? 0)
    if (program === null) cached.value = copy
    else cached.programs = (programs ?? new Map()).set(program, copy)
    const evicted = this.#makeRoom(cached.bytes)
    if (cached.bytes > this.#limits.bytesMax) return [...evicted, [key, cached]]
    this.#keys.set(key, cached)
    this.#bytes += cached.bytes
    return evicted
  }

  #makeRoom(bytes: number): (readonly [Key, CachedKey])[] {
    const evicted: (readonly [Key, CachedKey])[] = []
    if (bytes > this.#limits.bytesMax) return evicted
    for (const [key, cached] of this.#keys) {
      if (this.#keys.size < this.#limits.keysMax && this.#bytes + bytes <= this.#limits.bytesMax) break
      if (cached.isUsed) {
        cached.isUsed = false
        this.#keys.delete(key)
        this.#keys.set(key, cached)
      } else {
        this.take(key)
        evicted.push([key, cached])
      }
    }
    return evicted
  }

  /** Removes the answers for a key, and returns them. */
  take(key: Key): CachedKey | null {
    const cached = this.#keys.get(key)
    if (cached === undefined) return null
    this.#keys.delete(key)
    this.#bytes -= cached.bytes
    return cached
  }

  /** Removes all answers, and returns them. */
  takeAll(): (readonly [Key, CachedKey])[] {
    const all = [...this.#keys]
    this.#keys.clear()
    this.#bytes = 0
    return all
  }
}
