import { sameBytes } from '../../../chain/commands/evaluate.ts'
import type { OperationResult } from '../../../client/core/events.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import { type Entry, entryVersion } from '../../../protocol/entry.ts'
import { type ChainId, type Key, NO_VERSION } from '../../../protocol/ids.ts'
import type { CommittedLog } from '../observer/committed-log.ts'

/** A weak read violated its guarantee. */
export class WeakReadViolation extends Error {}

type CommittedEntries = Pick<CommittedLog, 'at' | 'hasLostVersion'>

/**
 * Checks the weak (not linearizable) reads of one client between two restarts (CRAQ §2.4,
 * docs/internals/chain.md). Within each chain, reads must be monotonic. A committed value must have its true
 * version. An uncommitted value may later vanish (trap 19 in PROTOCOL.md), so it must have the version 0.
 */
export class WeakReadChecker {
  readonly #client: string
  readonly #committedWrites: CommittedWritesByKey
  /** Maps each chain to the highest version that a reply to this client has reported as committed. */
  readonly #floors = new Map<ChainId, number>()
  /** Number of weak reads that were checked. */
  reads = 0

  constructor(client: string, committedWrites: CommittedWritesByKey) {
    this.#client = client
    this.#committedWrites = committedWrites
  }

  /**
   * The highest committed version of the chain that this client has seen. A read that begins now must not
   * return an older state.
   */
  floor(chain: ChainId): number {
    return this.#floors.get(chain) ?? 0
  }

  /** Records an answer to this client, whether strong or weak. */
  saw(chain: ChainId, result: OperationResult): void {
    if (result.type === 'values' && result.committed) this.#raiseFloor(chain, result.at)
    else if (result.type === 'written' || result.type === 'read-back') this.#raiseFloor(chain, result.version)
  }

  #raiseFloor(chain: ChainId, version: number): void {
    if (version > this.floor(chain)) this.#floors.set(chain, version)
  }

  /**
   * @param read.floor - the result of `floor` when the read began.
   * @param read.repeating - the keys that may get the same value twice, such as counters.
   * @throws {WeakReadViolation} the answer violates a guarantee.
   */
  check(read: {
    readonly chain: ChainId
    readonly keys: readonly Key[]
    readonly floor: number
    readonly repeating?: readonly Key[]
    readonly result: Extract<OperationResult, { type: 'values' }>
  }): void {
    const { chain, keys, floor, result } = read
    // An answer may be older than a reset, or come from a former member that has not heard of it.
    const versions = [result.at, ...result.values.map((value) => value?.version ?? NO_VERSION)]
    if (versions.some((version) => this.#committedWrites.isLost(chain, version))) return
    this.reads++
    for (const [i, key] of keys.entries()) {
      const value = result.values[i] ?? null
      if (value !== null && value.version > result.at)
        throw this.#violation(chain, `${key} has version ${value.version} in a reply as of ${result.at}`)
      // `floor` is the highest committed version that the client has seen, and `at` is the commit point of
      // the replica that answered. `at` may be below `floor` if the entries in between write only other keys.
      // So check the value at the greater of the two.
      if (result.committed) this.#checkCommitted(chain, key, value, Math.max(result.at, floor))
      // An absent key passes, because its deletion may be uncommitted.
      else if (value !== null) {
        if (value.version !== NO_VERSION) this.#checkCommitted(chain, key, value, value.version)
        if (value.version !== NO_VERSION || !read.repeating?.includes(key))
          this.#checkNotOlder(chain, key, value, floor)
      }
    }
  }

  /** Checks that a value is not older than the key's newest write up to the version `floor`. */
  #checkNotOlder(chain: ChainId, key: Key, found: VersionedValue, floor: number): void {
    const writes = this.#committedWrites.of(chain, key)
    const least = writes.findLast(({ version }) => version <= floor)?.version ?? 0
    // A value that was dirty at its replica may have committed since.
    const version = found.version || writes.findLast(({ value }) => isSame(value, found.value))?.version
    if (version === undefined || version >= least) return
    throw this.#violation(chain, `${key} has version ${version}, but must have at least version ${least}`)
  }

  /** A value that has a version must come from the key's newest committed write up to `at`. */
  #checkCommitted(chain: ChainId, key: Key, value: VersionedValue | null, at: number): void {
    const newest = this.#committedWrites.of(chain, key).findLast(({ version }) => version <= at)
    const matchesNewest =
      value === null
        ? (newest?.value ?? null) === null
        : newest?.version === value.version && isSame(newest.value, value.value)
    if (matchesNewest) return
    const versionText = value === null ? 'no value' : `version ${value.version}`
    throw this.#violation(
      chain,
      `${key} has ${versionText} at ${at}, which does not match its newest committed write (${newest?.version ?? 'none'})`,
    )
  }

  #violation(chain: ChainId, what: string): WeakReadViolation {
    return new WeakReadViolation(`${this.#client}, a weak read of ${chain}: ${what}`)
  }
}

const isSame = (written: Uint8Array | null, found: Uint8Array) =>
  written !== null && sameBytes(written, found)

interface CommittedWrite {
  readonly version: number
  readonly value: Uint8Array | null
}

interface ChainWriteIndex {
  readonly byKey: Map<Key, CommittedWrite[]>
  /** The newest entry whose writes are in `byKey`. */
  last: Entry | null
}

/**
 * The committed writes of all chains, by key. All clients of a run share this index, so that each entry is
 * read only once.
 */
export class CommittedWritesByKey {
  readonly #committedLog: (chain: ChainId) => CommittedEntries
  readonly #indexByChain = new Map<ChainId, ChainWriteIndex>()

  constructor(committedLog: (chain: ChainId) => CommittedEntries) {
    this.#committedLog = committedLog
  }

  /** Whether an entry with this version was committed, and then lost. */
  isLost(chain: ChainId, version: number): boolean {
    return this.#committedLog(chain).hasLostVersion(version)
  }

  /** The writes of a key, oldest first. */
  of(chain: ChainId, key: Key): readonly CommittedWrite[] {
    const log = this.#committedLog(chain)
    let index = this.#indexByChain.get(chain)
    // Begin again if committed entries were lost, as after a reset.
    if (index === undefined || log.at(index.last?.seq ?? 0) !== index.last) {
      index = { byKey: new Map(), last: null }
      this.#indexByChain.set(chain, index)
    }
    for (let entry = log.at((index.last?.seq ?? 0) + 1); entry !== null; entry = log.at(entry.seq + 1)) {
      index.last = entry
      for (const { key: written, value } of entry.writes) {
        const writes = index.byKey.get(written) ?? []
        writes.push({ version: entryVersion(entry), value })
        index.byKey.set(written, writes)
      }
    }
    return index.byKey.get(key) ?? []
  }
}
