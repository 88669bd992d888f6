import type { OperationResult } from '../../../client/core/events.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import type { Entry } from '../../../protocol/entry.ts'
import { type ChainId, type Key, NO_SEQ } from '../../../protocol/ids.ts'

/** A weak read violated its guarantee. */
export class WeakReadViolation extends Error {}

/** Returns the committed entry of a chain at this seq, or null if there is none. */
type CommittedEntryLookup = (chain: ChainId, seq: number) => Entry | null

/**
 * Checks the weak (not linearizable) reads of one client between two restarts (CRAQ §2.4,
 * docs/internals/chain.md). Within each chain, reads must be monotonic. A value that a reply marks as
 * committed must really be committed. An uncommitted value may later vanish (trap 19 in PROTOCOL.md), so no
 * check relies on one.
 */
export class WeakReadChecker {
  readonly #client: string
  readonly #committedWrites: CommittedWritesByKey
  /** Maps each chain to the highest seq that a reply to this client has reported as committed. */
  readonly #floors = new Map<ChainId, number>()
  /** Number of weak reads that were checked. */
  reads = 0

  constructor(client: string, committedWrites: CommittedWritesByKey) {
    this.#client = client
    this.#committedWrites = committedWrites
  }

  /**
   * The highest committed seq of the chain that this client has seen. A read that begins now must not return
   * an older state.
   */
  floor(chain: ChainId): number {
    return this.#floors.get(chain) ?? 0
  }

  /** Records an answer to this client, whether strong or weak. */
  saw(chain: ChainId, result: OperationResult): void {
    if (result.type === 'values' && result.committed) this.#raiseFloor(chain, result.at)
    else if (result.type === 'written' || result.type === 'read-back') this.#raiseFloor(chain, result.version)
  }

  #raiseFloor(chain: ChainId, seq: number): void {
    if (seq > this.floor(chain)) this.#floors.set(chain, seq)
  }

  /**
   * @param read.floor - the result of `floor` when the read began.
   * @throws {WeakReadViolation} the answer violates a guarantee.
   */
  check(read: {
    readonly chain: ChainId
    readonly keys: readonly Key[]
    readonly floor: number
    readonly result: Extract<OperationResult, { type: 'values' }>
  }): void {
    const { chain, keys, floor, result } = read
    this.reads++
    for (const [i, key] of keys.entries()) {
      const value = result.values[i] ?? null
      if (value !== null && value.version > result.at)
        throw this.#violation(chain, `${key} has version ${value.version} in a reply as of seq ${result.at}`)
      // `floor` is the highest committed seq that the client has seen, and `at` is the commit point of the
      // replica that answered. `at` may be below `floor` if the entries in between write only other keys. So
      // check the value at the greater of the two.
      if (result.committed) this.#checkCommitted(chain, key, value, Math.max(result.at, floor))
      else this.#checkNotOlder(chain, key, value, floor)
    }
  }

  /**
   * Checks that a value is not older than the key's newest write up to the seq `floor`. An absent key passes:
   * it has no version to compare, and its deletion may be uncommitted. So does an uncommitted value.
   */
  #checkNotOlder(chain: ChainId, key: Key, value: VersionedValue | null, floor: number): void {
    const writeAtFloor = this.#committedWrites.newest(chain, key, floor)
    if (value === null || value.version === NO_SEQ) return
    if (writeAtFloor === null || value.version >= writeAtFloor.seq) return
    throw this.#violation(
      chain,
      `${key} has version ${value.version}, but must have at least version ${writeAtFloor.seq}`,
    )
  }

  /** A value that is returned as committed must come from the key's newest committed write up to `at`. */
  #checkCommitted(chain: ChainId, key: Key, value: VersionedValue | null, at: number): void {
    const newest = this.#committedWrites.newest(chain, key, at)
    const matchesNewest =
      value === null
        ? (newest?.value ?? null) === null
        : newest?.seq === value.version && String(newest.value) === String(value.value)
    if (matchesNewest) return
    const versionText = value === null ? 'no value' : `version ${value.version}`
    throw this.#violation(
      chain,
      `${key} has ${versionText} at seq ${at}, which does not match its newest committed write (${newest?.seq ?? 'none'})`,
    )
  }

  #violation(chain: ChainId, what: string): WeakReadViolation {
    return new WeakReadViolation(`${this.#client}, a weak read of ${chain}: ${what}`)
  }
}

/**
 * The committed writes of all chains, by key. All clients of a run share this index, so that each entry is
 * read only once.
 */
export class CommittedWritesByKey {
  readonly #committedEntry: CommittedEntryLookup
  readonly #indexByChain = new Map<ChainId, ChainWriteIndex>()

  constructor(committedEntry: CommittedEntryLookup) {
    this.#committedEntry = committedEntry
  }

  /** The newest write of this key up to `at`. */
  newest(chain: ChainId, key: Key, at: number): CommittedWrite | null {
    let writes = this.#indexByChain.get(chain)
    if (writes === undefined) {
      writes = new ChainWriteIndex((seq) => this.#committedEntry(chain, seq))
      this.#indexByChain.set(chain, writes)
    }
    return writes.newest(key, at)
  }
}

interface CommittedWrite {
  readonly seq: number
  readonly value: Uint8Array | null
}

/**
 * The committed writes of one chain, indexed by key. The index is extended as entries commit. It is rebuilt
 * if committed entries were lost and replaced, which a power cut can cause when the durability is not `sync`.
 */
class ChainWriteIndex {
  readonly #entryAt: (seq: number) => Entry | null
  #byKey = new Map<Key, CommittedWrite[]>()
  #lastIndexed: Entry | null = null

  constructor(entryAt: (seq: number) => Entry | null) {
    this.#entryAt = entryAt
  }

  newest(key: Key, at: number): CommittedWrite | null {
    this.#readUpTo(at)
    return this.#byKey.get(key)?.findLast(({ seq }) => seq <= at) ?? null
  }

  #readUpTo(at: number): void {
    if (
      this.#lastIndexed !== null &&
      this.#entryAt(this.#lastIndexed.seq)?.epoch !== this.#lastIndexed.epoch
    ) {
      this.#byKey = new Map()
      this.#lastIndexed = null
    }
    for (let seq = (this.#lastIndexed?.seq ?? 0) + 1; seq <= at; seq++) {
      const entry = this.#entryAt(seq)
      if (entry === null) return
      this.#lastIndexed = entry
      for (const { key, value } of entry.writes) {
        const writes = this.#byKey.get(key)
        if (writes === undefined) this.#byKey.set(key, [{ seq, value }])
        else writes.push({ seq, value })
      }
    }
  }
}
