/** The workloads of a comparison, as data. */
import type { KeyDistributionSpec, WorkloadSpec } from '../load/load-spec.ts'
import { ZIPFIAN_CONSTANT } from './zipfian.ts'

export const RECORD_COUNT_DEFAULT = 10_000
const UNIFORM: KeyDistributionSpec = { type: 'uniform' }

interface WorkloadOptions {
  readonly valueBytes: number
  readonly recordCount?: number
  readonly keys?: KeyDistributionSpec
}

/** Returns a workload of reads and overwrites in the given proportion. */
export function readWriteWorkload(readPercent: number, options: WorkloadOptions): WorkloadSpec {
  const read = readPercent / 100
  return {
    name: readWriteName(readPercent),
    shares: {
      ...(readPercent > 0 ? { read } : {}),
      ...(readPercent < 100 ? { update: 1 - read } : {}),
    },
    keys: options.keys ?? UNIFORM,
    recordCount: options.recordCount ?? RECORD_COUNT_DEFAULT,
    valueBytes: options.valueBytes,
    scanLengthMax: 0,
  }
}

function readWriteName(readPercent: number): string {
  if (readPercent === 100) return 'reads'
  if (readPercent === 0) return 'writes'
  return `${readPercent} % reads`
}

/** Returns the fraction of the operations that only read. */
export const workloadReadFraction = ({ shares }: WorkloadSpec): number =>
  (shares.read ?? 0) + (shares.scan ?? 0)

/** YCSB's record size: ten fields of a hundred bytes. Here a record is a single value. */
const YCSB_VALUE_BYTES = 1000
const SCAN_LENGTH_MAX = 100

const ZIPFIAN: KeyDistributionSpec = { type: 'zipfian', constant: ZIPFIAN_CONSTANT }
const LATEST: KeyDistributionSpec = { type: 'latest', constant: ZIPFIAN_CONSTANT }

/** The core workloads (Cooper et al., "Benchmarking Cloud Serving Systems with YCSB", SoCC 2010, table 2). */
export const YCSB_WORKLOADS = {
  A: { what: 'update heavy', shares: { read: 0.5, update: 0.5 }, keys: ZIPFIAN },
  B: { what: 'read mostly', shares: { read: 0.95, update: 0.05 }, keys: ZIPFIAN },
  C: { what: 'read only', shares: { read: 1 }, keys: ZIPFIAN },
  D: { what: 'read latest', shares: { read: 0.95, insert: 0.05 }, keys: LATEST },
  E: { what: 'short ranges', shares: { scan: 0.95, insert: 0.05 }, keys: ZIPFIAN },
  F: { what: 'read-modify-write', shares: { read: 0.5, 'read-modify-write': 0.5 }, keys: ZIPFIAN },
} as const satisfies Record<string, Pick<WorkloadSpec, 'shares' | 'keys'> & { what: string }>

export type YcsbWorkloadLetter = keyof typeof YCSB_WORKLOADS
export const YCSB_WORKLOAD_LETTERS = Object.keys(YCSB_WORKLOADS) as readonly YcsbWorkloadLetter[]

/** @param options.valueBytes - Default: 1,000. */
export function ycsbWorkload(
  letter: YcsbWorkloadLetter,
  options: { recordCount: number; valueBytes?: number },
): WorkloadSpec {
  const { what, shares, keys } = YCSB_WORKLOADS[letter]
  return {
    name: `YCSB ${letter}: ${what}`,
    shares,
    keys,
    recordCount: options.recordCount,
    valueBytes: options.valueBytes ?? YCSB_VALUE_BYTES,
    scanLengthMax: SCAN_LENGTH_MAX,
  }
}
