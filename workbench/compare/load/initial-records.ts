import { setTimeout as sleep } from 'node:timers/promises'
import { Rng } from '../../sim/kernel/rng.ts'
import { WorkloadOperationGenerator } from '../workload/operation-generator.ts'
import type { WorkloadSpec } from './load-spec.ts'
import type { LoadTarget, SingleRequestLoadOperation } from './target.ts'

const IN_FLIGHT_MAX = 256
/** Limits the bytes in flight while a store is filled, so that large records do not overflow its queues. */
const BYTES_IN_FLIGHT_MAX = 4 * 1024 * 1024
/** Retries cover temporary errors, such as overload or a redirect just after the start. */
const TRIES_MAX = 20
const RETRY_PAUSE_MS = 50

/**
 * Writes each initial record of a workload once.
 *
 * @throws the last error if a record failed on every try, or the signal's reason if it is aborted.
 */
export function insertInitialRecords(
  target: LoadTarget,
  workload: WorkloadSpec,
  signal?: AbortSignal,
): Promise<void> {
  const generator = new WorkloadOperationGenerator(workload, new Rng(1))
  const recordsThatFit = Math.floor(BYTES_IN_FLIGHT_MAX / workload.valueBytes)
  const inFlight = Math.max(1, Math.min(IN_FLIGHT_MAX, recordsThatFit))
  let next = 0
  const inserter = async () => {
    while (next < workload.recordCount) await insert(target, generator.insertOf(next++))
  }
  /** Returns all records in the order of their keys, in which a store writes the fewest pages. */
  const sortedRows = (): (readonly [string, Uint8Array])[] =>
    Array.from({ length: workload.recordCount }, (_, record) => generator.insertOf(record))
      .flatMap((insert) => ('value' in insert ? [[insert.key, insert.value] as const] : []))
      .sort(([a], [b]) => (a < b ? -1 : 1))
  return new Promise((resolve, reject) => {
    const fail = (error: unknown) => {
      next = workload.recordCount // makes the other concurrent insert loops stop
      reject(error)
    }
    signal?.addEventListener('abort', () => fail(signal.reason), { once: true })
    const inserted = target.putMany?.(sortedRows()) ?? Promise.all(Array.from({ length: inFlight }, inserter))
    inserted.then(() => resolve(), fail)
  })
}

async function insert(target: LoadTarget, operation: SingleRequestLoadOperation): Promise<void> {
  let error: string | null = null
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    if (tries > 0) await sleep(RETRY_PAUSE_MS)
    error = await new Promise<string | null>((done) => target.submit(operation, done))
    if (error === null) return
  }
  throw new Error(`loading: "${operation.key}" was refused ${TRIES_MAX} times; the last time: ${error}`)
}
