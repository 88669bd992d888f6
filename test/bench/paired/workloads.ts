import type { Client } from '../../../client/index.ts'

/** The load that a side carries during a slice. */
export interface Workload {
  /** How many operations each client has in flight. */
  readonly outstanding: number
  /** The share of the operations that write, from 0 to 1. */
  readonly writeShare: number
  /** The number of keys. Each is written once before the measurement. */
  readonly keys: number
  readonly valueBytes: number
  /** Makes one read, which counts as one operation. Default: a `get` of the next key, without options. */
  readonly read?: (client: Client, nextKey: () => string) => Promise<unknown>
  /** Makes a few keys far more popular than the others, as in YCSB. Default: all are used in turn. */
  readonly isZipfian?: true
  /**
   * Limits each server to this share of one core, and gives it a client of its own, as the experiment
   * `read-scaling` of `catenary compare` does. Default: no limit, and one client for all servers.
   */
  readonly cpuPercent?: number
  /** Also reports the memory of the largest server. Measure such a workload alone. */
  readonly showsMemory?: true
}

const SMALL = { outstanding: 64, keys: 10_000, valueBytes: 100 }
const MILLION_KEYS = { ...SMALL, writeShare: 0, keys: 1_000_000 }
/** A server with only 5 % of a core would spend much of that on its timers. */
const LIMITED_PERCENT = 15

export const WORKLOADS: Readonly<Record<string, Workload>> = {
  writes: { ...SMALL, writeShare: 1 },
  reads: { ...SMALL, writeShare: 0 },
  mix: { ...SMALL, writeShare: 0.05 },
  'zipfian-mix': { ...SMALL, outstanding: 256, writeShare: 0.05, isZipfian: true },
  'one-write': { ...SMALL, outstanding: 1, writeShare: 1 },
  'one-read': { ...SMALL, outstanding: 1, writeShare: 0 },
  'deep-writes': { ...SMALL, outstanding: 1024, writeShare: 1 },
  // The 10,000 keys of the other workloads never leave the overlay in front of LMDB.
  'many-keys': { ...SMALL, outstanding: 1024, writeShare: 1, keys: 500_000 },
  'deep-reads': { ...SMALL, outstanding: 256, writeShare: 0 },
  'reads-with-timeout': {
    ...SMALL,
    writeShare: 0,
    read: (client, nextKey) => client.get(nextKey(), { timeoutMs: 20_000 }),
  },
  'get-many': {
    ...SMALL,
    outstanding: 4,
    writeShare: 0,
    read: (client, nextKey) => client.getMany(Array.from({ length: 100 }, nextKey)),
  },
  'large-reads': { outstanding: 64, writeShare: 0, keys: 500, valueBytes: 16_000 },
  'million-keys': MILLION_KEYS,
  'absent-keys': { ...MILLION_KEYS, read: (client, nextKey) => client.get(`${nextKey()}-absent`) },
  'large-writes': { outstanding: 1, writeShare: 1, keys: 20, valueBytes: 1_000_000 },
  idle: { ...SMALL, outstanding: 0, writeShare: 0 },
  'limited-reads': { ...SMALL, writeShare: 0, cpuPercent: LIMITED_PERCENT },
  'limited-mix': { ...SMALL, writeShare: 0.05, cpuPercent: LIMITED_PERCENT },
  '100-mb': { outstanding: 64, writeShare: 1, keys: 100_000, valueBytes: 1000, showsMemory: true },
}

/** Returns the workload of this name, and throws if there is none. */
export function workloadByName(name: string): Workload {
  const workload = Object.hasOwn(WORKLOADS, name) ? WORKLOADS[name] : undefined
  if (workload === undefined) throw new Error(`there is no workload "${name}"`)
  return workload
}
