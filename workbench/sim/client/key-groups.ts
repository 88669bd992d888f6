import { asKey, type ChainId, type Key } from '../../../protocol/ids.ts'
import { SLOT_COUNT, slotOfKey } from '../../../protocol/slots.ts'
import { BOUNDARY_VALUES_BY_FIELD } from '../boundary-values.ts'

/**
 * A few keys of one chain that an operation may use together. The linearizability checker examines their
 * operations as one history.
 */
export interface WorkloadKeyGroup {
  readonly chain: ChainId
  /** The prefix of all its keys, and of no others. */
  readonly prefix: Key
  /** The keys for all operations other than increments. */
  readonly registers: readonly Key[]
  /** A key that is only incremented and read. */
  readonly counter: Key
  /**
   * Whether each key of the group stores its value as the only field of a hash (Redis's map type), instead of
   * as a plain value.
   */
  readonly inHashes: boolean
  /** The last version of each key that a client has seen. Conditional writes use it as their condition. */
  readonly lastSeen: Map<string, { readonly version: number; readonly value: string }>
  /** Number of operations that were called on the group. */
  operations: number
  /** Number of operations on the group that wait for their answer. */
  open: number
  /** Number of writes with an unknown outcome. */
  unknown: number
}

/**
 * A group of keys is replaced by a new one after this many operations, because the cost of the
 * linearizability check grows faster than the length of the history.
 */
const OPERATIONS_MAX = 120
/**
 * A group of keys is also replaced when this many of its operations wait for their answer, because the
 * checker would have to try too many orders of them.
 */
const OPEN_MAX = 10
/** A group of keys is also replaced after this many writes with an unknown outcome. */
const UNKNOWN_MAX = 6
const HASH_TAG_TRIES_MAX = 100_000
/**
 * Two kinds of special key groups each occur once in this many groups: those with a key of the maximum
 * length, and those that store their values in Redis hashes.
 */
const SPECIAL_GROUP_EVERY = 4
// The position of each kind in that cycle of groups.
const HASHES_POSITION = 1
const LONGEST_KEY_POSITION = 3

/** The keys that a run uses. Each chain has one group in use at a time. */
export class WorkloadKeyGroupPool {
  readonly chains: readonly ChainId[]
  readonly #current = new Map<ChainId, WorkloadKeyGroup>()
  readonly #all: WorkloadKeyGroup[] = []
  readonly #usesHashes: boolean
  #nextTagNumber = 0

  /**
   * @param hashes - whether some groups store their values in hashes. The servers must then run
   * `runKvOperationProgram`.
   */
  constructor(chains: readonly ChainId[], { hashes = false } = {}) {
    this.chains = chains
    this.#usesHashes = hashes
  }

  get all(): readonly WorkloadKeyGroup[] {
    return this.#all
  }

  get inUse(): readonly WorkloadKeyGroup[] {
    return [...this.#current.values()]
  }

  /** Returns the group that is in use for this chain. It first replaces a group that has reached a limit. */
  of(chain: ChainId): WorkloadKeyGroup {
    const group = this.#current.get(chain)
    if (group !== undefined && this.#hasRoom(group)) return group
    const next = this.#createGroup(chain)
    this.#current.set(chain, next)
    this.#all.push(next)
    return next
  }

  #hasRoom({ operations, open, unknown }: WorkloadKeyGroup): boolean {
    return operations < OPERATIONS_MAX && open < OPEN_MAX && unknown < UNKNOWN_MAX
  }

  #nextHashTag(chain: ChainId): string {
    let tag = ''
    // Try hash tags (the part of a key that selects its slot) until one maps to this chain. That takes about
    // as many tries as there are chains. The limit prevents an endless loop if the chain owns no slots.
    for (let tries = 0; tries < HASH_TAG_TRIES_MAX; tries++) {
      tag = `{${this.#nextTagNumber++}}`
      if (chainOf(this.chains, asKey(`${tag}a`)) === chain) break
    }
    return tag
  }

  #createGroup(chain: ChainId): WorkloadKeyGroup {
    const tag = this.#nextHashTag(chain)
    const positionInCycle = this.#all.length % SPECIAL_GROUP_EVERY
    const firstKey =
      positionInCycle === LONGEST_KEY_POSITION
        ? `${tag}a`.padEnd(BOUNDARY_VALUES_BY_FIELD.keyBytes.greatest, '.')
        : `${tag}a`
    return {
      chain,
      prefix: asKey(tag),
      registers: [asKey(firstKey), asKey(`${tag}b`), asKey(`${tag}c`)],
      counter: asKey(`${tag}n`),
      inHashes: this.#usesHashes && positionInCycle === HASHES_POSITION,
      lastSeen: new Map(),
      operations: 0,
      open: 0,
      unknown: 0,
    }
  }
}

/** Finds the chain of a key. The chains share the slots evenly, as the manager assigns them. */
function chainOf(chains: readonly ChainId[], key: Key): ChainId | null {
  const slot = slotOfKey(key)
  return chains.find((_, i) => slot < Math.floor(((i + 1) * SLOT_COUNT) / chains.length)) ?? null
}
