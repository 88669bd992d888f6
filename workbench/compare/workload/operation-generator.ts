import type { WorkloadSpec } from '../load/load-spec.ts'
import type { LoadOperation, LoadOperationType, SingleRequestLoadOperation } from '../load/target.ts'
import { ycsbKeyName } from './fnv-hash.ts'
import { createRecordIndexPicker, type RecordIndexPicker } from './record-index-picker.ts'
import type { UniformRng } from './zipfian.ts'

/**
 * The number of different values that writes use in turn. With a single value, a store that detects unchanged
 * values would have an advantage.
 */
const DISTINCT_VALUE_COUNT = 8
/**
 * Operation objects are cached for reuse for at most this many records. A cache for ten million records would
 * take gigabytes.
 */
const CACHED_RECORDS_MAX = 1_000_000
const TYPES = ['read', 'update', 'insert', 'scan', 'read-modify-write'] as const satisfies LoadOperationType[]
const ROUNDING_TOLERANCE = 1e-9
/**
 * Each block of this many operations has the shares of the workload, in a random order. With independent
 * draws, a slice that should have 100 writes would have about 10 more or fewer. If the writes limit the
 * throughput, it would vary just as much.
 */
const OPERATIONS_PER_BLOCK = 100

type CachedType = 'read' | 'update' | 'read-modify-write'

/**
 * Generates the operations of a workload. The same workload and rng give the same operations. A repeated
 * operation reuses the same object, so that the load generator creates no garbage.
 *
 * @example
 * const generator = new WorkloadOperationGenerator(ycsbWorkload('A', { recordCount: 1000 }), new Rng(1))
 * target.submit(generator.next(), done)
 */
export class WorkloadOperationGenerator {
  readonly #workload: WorkloadSpec
  readonly #rng: UniformRng
  readonly #pickRecord: RecordIndexPicker
  readonly #pickWrittenRecord: RecordIndexPicker
  readonly #values: readonly Uint8Array[]
  readonly #types: readonly LoadOperationType[]
  readonly #readTypes: readonly LoadOperationType[]
  readonly #writeTypes: readonly LoadOperationType[]
  /** The cumulative shares of the operation types, from 0 to 1. */
  readonly #cumulativeShares: readonly number[]
  readonly #cache: Readonly<Record<CachedType, (LoadOperation | null)[]>>
  /** The parts of the range from 0 to 1 from which the present block has not drawn yet. */
  #strata: number[] = []
  /** The index of the record that the next insert creates. */
  #nextInsert: number
  /** The number of initial records, plus the acknowledged inserts. */
  #recordCount: number

  /** @throws {RangeError} the shares do not add up to 1, or there is no record. */
  constructor(workload: WorkloadSpec, rng: UniformRng) {
    const { recordCount, shares } = workload
    this.#workload = workload
    this.#rng = rng
    this.#types = TYPES.filter((type) => (shares[type] ?? 0) > 0)
    this.#readTypes = this.#types.filter((type) => type === 'read' || type === 'scan')
    this.#writeTypes = this.#types.filter((type) => !this.#readTypes.includes(type))
    let sum = 0
    this.#cumulativeShares = this.#types.map((type) => {
      sum += shares[type] ?? 0
      return sum
    })
    if (Math.abs(sum - 1) > ROUNDING_TOLERANCE)
      throw new RangeError(`${workload.name}: the shares add up to ${sum}, not to 1`)
    this.#recordCount = recordCount
    this.#nextInsert = recordCount
    // Estimate the number of inserts as YCSB does: twice the insert share, times the number of operations. We
    // use `recordCount` as the number of operations, because the two are equal in YCSB's workload files.
    const insertsExpected = Math.ceil(2 * (shares.insert ?? 0) * recordCount)
    const { keys, writtenKeys } = workload
    this.#pickRecord = createRecordIndexPicker(keys, { recordCount, insertsExpected })
    this.#pickWrittenRecord =
      writtenKeys === undefined
        ? this.#pickRecord
        : createRecordIndexPicker(writtenKeys, { recordCount, insertsExpected })
    this.#values = Array.from({ length: DISTINCT_VALUE_COUNT }, () => randomValue(workload.valueBytes, rng))
    const emptyCache = () =>
      new Array<LoadOperation | null>(Math.min(recordCount, CACHED_RECORDS_MAX)).fill(null)
    const cacheFor = (type: CachedType) => ((shares[type] ?? 0) > 0 ? emptyCache() : [])
    this.#cache = {
      read: cacheFor('read'),
      update: cacheFor('update'),
      'read-modify-write': cacheFor('read-modify-write'),
    }
  }

  next(): LoadOperation {
    return this.#nextOfType(this.#types.length === 1 ? this.#types[0] : this.#typeAt(this.#drawInBlock()))
  }

  /** Returns the next operation that writes, or the next one that only reads. The workload must have one. */
  nextOfKind(isWrite: boolean): LoadOperation {
    const types = isWrite ? this.#writeTypes : this.#readTypes
    let type = types[0]
    if (types.length > 1)
      do type = this.#typeAt(this.#rng.fraction())
      while (type !== undefined && !types.includes(type))
    return this.#nextOfType(type)
  }

  #nextOfType(type: LoadOperationType | undefined): LoadOperation {
    switch (type) {
      case 'read':
        return this.#operationForRecord(type, this.#pickRecord(this.#rng, this.#recordCount))
      case 'update':
      case 'read-modify-write':
        return this.#operationForRecord(type, this.#pickWrittenRecord(this.#rng, this.#recordCount))
      case 'insert':
        return this.insertOf(this.#nextInsert++)
      case 'scan': {
        const key = ycsbKeyName(this.#pickRecord(this.#rng, this.#recordCount))
        const limit = 1 + Math.floor(this.#rng.fraction() * this.#workload.scanLengthMax)
        return { type, key, limit }
      }
      case undefined:
        throw new RangeError(`${this.#workload.name}: no operation has a share`)
    }
  }

  /** Returns the insert that brings a record into the store. */
  insertOf(record: number): SingleRequestLoadOperation {
    return { type: 'insert', key: ycsbKeyName(record), value: this.#value(record) }
  }

  /** Call when an insert of this generator was acknowledged. From now on, one more record can be drawn. */
  inserted(): void {
    this.#recordCount++
  }

  /**
   * Draws a fraction by stratified sampling. One random number serves twice: the integer part of `at` chooses
   * an unused stratum, and its fractional part is the position within that stratum.
   */
  #drawInBlock(): number {
    if (this.#strata.length === 0) this.#strata = Array.from({ length: OPERATIONS_PER_BLOCK }, (_, i) => i)
    const strata = this.#strata
    const at = this.#rng.fraction() * strata.length
    const index = Math.floor(at)
    const stratum = strata[index] ?? 0
    strata[index] = strata.at(-1) ?? 0
    strata.pop()
    return (stratum + at - index) / OPERATIONS_PER_BLOCK
  }

  #typeAt(fraction: number): LoadOperationType | undefined {
    const found = this.#cumulativeShares.findIndex((bound) => fraction < bound)
    return this.#types[found < 0 ? this.#types.length - 1 : found]
  }

  #operationForRecord(type: CachedType, record: number): LoadOperation {
    const cache = this.#cache[type]
    const cached = cache[record]
    if (cached !== undefined && cached !== null) return cached
    const key = ycsbKeyName(record)
    const operation: LoadOperation =
      type === 'read' ? { type, key } : { type, key, value: this.#value(record) }
    if (record < cache.length) cache[record] = operation
    return operation
  }

  #value(record: number): Uint8Array {
    return this.#values[record % DISTINCT_VALUE_COUNT] as Uint8Array
  }
}

export function randomValue(bytes: number, rng: UniformRng): Uint8Array {
  const value = new Uint8Array(bytes)
  for (let i = 0; i < bytes; i++) value[i] = Math.floor(rng.fraction() * 256)
  return value
}
