import type { TableMemory } from './table-memory.ts'

/** The highest bits of a hash choose a *shard*. Each shard grows by itself, so no step takes long. */
const SHARD_BITS = 8
/** A shard doubles above the first share of used slots, and halves below the second. */
const LOAD = { max: 0.7, min: 0.125 }
/** Stands for an empty shard. It is never written. */
const NO_SLOTS = new Int32Array(2)

/**
 * Maps the hashes of keys to the addresses of records, with linear probing. A *slot* is a pair of a hash and an
 * address, and is free if the address is 0. The search for a hash begins at `firstSlot`.
 */
export class TableIndex {
  count = 0
  readonly #memory: Pick<TableMemory, 'indexBytes'>
  readonly #shards: Int32Array[] = Array.from({ length: 1 << SHARD_BITS }, () => NO_SLOTS)
  readonly #counts = new Int32Array(1 << SHARD_BITS)

  constructor(memory: Pick<TableMemory, 'indexBytes'>) {
    this.#memory = memory
  }

  slotsFor(hash: number): Int32Array {
    return this.#shards[shardNumber(hash)] as Int32Array
  }

  add(hash: number, address: number): void {
    this.#changeCount(shardNumber(hash), 1)
    addToSlots(this.slotsFor(hash), hash, address)
  }

  move(hash: number, { from, to }: { readonly from: number; readonly to: number }): void {
    const slots = this.slotsFor(hash)
    slots[slotWithAddress(slots, hash, from) + 1] = to
  }

  /** Frees a slot, and moves later ones back, so that no search ends early at the gap. */
  remove(hash: number, address: number): void {
    const slots = this.slotsFor(hash)
    const mask = slots.length - 1
    let gap = slotWithAddress(slots, hash, address)
    for (let slot = nextSlot(slots, gap); slots[slot + 1] !== 0; slot = nextSlot(slots, slot)) {
      const distanceFromFirst = (slot - firstSlot(slots, slots[slot] as number)) & mask
      // Mutant: table-search-ends-at-gap
      if (distanceFromFirst < ((slot - gap) & mask)) continue
      slots[gap] = slots[slot] as number
      slots[gap + 1] = slots[slot + 1] as number
      gap = slot
    }
    slots[gap + 1] = 0
    this.#changeCount(shardNumber(hash), -1)
  }

  clear(): void {
    for (let shard = 0; shard < this.#shards.length; shard++) this.#replace(shard, NO_SLOTS)
    this.#counts.fill(0)
    this.count = 0
  }

  #changeCount(shard: number, by: 1 | -1): void {
    const count = (this.#counts[shard] as number) + by
    this.#counts[shard] = count
    this.count += by
    const old = this.#shards[shard] as Int32Array
    const load = (2 * count) / old.length
    if (load <= LOAD.max && load >= LOAD.min) return
    const slots = count === 0 ? NO_SLOTS : new Int32Array(load > LOAD.max ? 2 * old.length : old.length / 2)
    for (let slot = 0; slot < old.length; slot += 2)
      if (old[slot + 1] !== 0) addToSlots(slots, old[slot] as number, old[slot + 1] as number)
    this.#replace(shard, slots)
  }

  #replace(shard: number, slots: Int32Array): void {
    this.#memory.indexBytes += slots.byteLength - (this.#shards[shard] as Int32Array).byteLength
    this.#shards[shard] = slots
  }
}

const shardNumber = (hash: number): number => hash >>> (32 - SHARD_BITS)
export const firstSlot = (slots: Int32Array, hash: number): number => (hash << 1) & (slots.length - 1)
export const nextSlot = (slots: Int32Array, slot: number): number => (slot + 2) & (slots.length - 1)

function slotWithAddress(slots: Int32Array, hash: number, address: number): number {
  let slot = firstSlot(slots, hash)
  for (; slots[slot + 1] !== address; slot = nextSlot(slots, slot))
    if (slots[slot + 1] === 0) throw new RangeError(`the index of a table lacks the address ${address}`)
  return slot
}

function addToSlots(slots: Int32Array, hash: number, address: number): void {
  const slot = slotWithAddress(slots, hash, 0)
  slots[slot] = hash
  slots[slot + 1] = address
}
