/**
 * A race runs several replication protocols side by side in a simulation. This file defines its conditions,
 * such as the load and the faults, which are the same for every protocol.
 */
import type { ReadPolicy } from '../../../../client/core/read-policy.ts'
import healthy from '../../../compare/experiments/race/healthy.json' with { type: 'json' }
import { Rng } from '../../../sim/kernel/rng.ts'

interface Protocol {
  readonly title: string
  /** The role of the replica that takes the writes, or null if every replica does. */
  readonly writerRole: 'head' | 'leader' | 'primary' | null
}

/** The protocols that the reader can choose, by their names in `catenary compare`. */
export const RACE_PROTOCOLS = {
  chain: { title: 'Chain', writerRole: 'head' },
  craq: { title: 'CRAQ', writerRole: 'head' },
  'raft-lease': { title: 'Raft, leader reads', writerRole: 'leader' },
  'raft-followers': { title: 'Raft, reads anywhere', writerRole: 'leader' },
  'primary-backup': { title: 'Primary/backup', writerRole: 'primary' },
  'primary-backup-local': { title: 'Primary, local reads', writerRole: 'primary' },
  hermes: { title: 'Hermes', writerRole: null },
  abd: { title: 'ABD', writerRole: null },
} as const satisfies Record<string, Protocol>
export type RaceProtocolName = keyof typeof RACE_PROTOCOLS
export const RACE_PROTOCOL_NAMES = Object.keys(RACE_PROTOCOLS) as readonly RaceProtocolName[]

/** Positions that identify a replica in any protocol. `first` is the initial head, leader or primary. */
export const REPLICA_POSITIONS = ['first', 'second', 'last'] as const
export type ReplicaPosition = (typeof REPLICA_POSITIONS)[number]

export interface RaceConditions {
  readonly seed: number
  readonly protocols: readonly RaceProtocolName[]
  readonly replicas: number
  /** Requests per second, from both clients together. */
  readonly rate: number
  readonly readPercent: number
  /** The size of every value. */
  readonly valueBytes: number
  /** The slowdown factor for the CPU and the disk of the replica that `slow` names. */
  readonly slowness: number
  readonly slow: ReplicaPosition
  /** The extra latency of a message between the two sites. 0 means that there is only one site. */
  readonly distanceMs: number
  readonly crash: { readonly position: ReplicaPosition; readonly atMs: number } | null
}

/** The speed of the machines and of the network, which is the same in all races. */
export const RACE_MACHINE_AND_NETWORK_TIMINGS = {
  delayMs: healthy.delay,
  syncMs: healthy.costs.syncUs / 1000,
  messageMs: healthy.costs.messageUs / 1000,
  kilobyteMs: healthy.costs.kilobyteUs / 1000,
} as const

export const WORKLOAD_KEYS = Array.from({ length: healthy.records }, (_, i) => `k${i}`)

/**
 * The time of the first read. A run begins with a single write and this single read, so that the reader can
 * follow their messages. The full load starts afterwards.
 */
const FIRST_READ_MS = 120
export const LOAD_START_MS = 200
export const RACE_BASE_DURATION_MS = healthy.seconds * 1000
/** The simulation continues for at least this long after a crash, so that the recovery can be seen. */
const RECOVERY_MS = 4000

export const raceDurationMs = ({ crash }: RaceConditions): number =>
  Math.max(RACE_BASE_DURATION_MS, (crash?.atMs ?? 0) + RECOVERY_MS)

export const replicaIndexAtPosition = (position: ReplicaPosition, { replicas }: RaceConditions): number =>
  ({ first: 0, second: 1, last: replicas - 1 })[position]

/**
 * Returns how many replicas are at site A, one of two data centres. Site A gets the first replicas, just
 * enough for a majority. This is the best placement for every protocol: a leader has its majority nearby, and
 * a chain crosses between the sites only once.
 */
export const replicaCountInMajoritySite = ({ replicas }: RaceConditions): number =>
  Math.floor(replicas / 2) + 1

export interface RaceWorkloadRequest {
  readonly atMs: number
  /** Client 0 is at site A, and client 1 at site B. */
  readonly client: number
  readonly kind: 'read' | 'write'
  readonly key: string
  /** Chooses the replica of a read. Default: the client chooses, as the protocol and the sites allow. */
  readonly policy?: ReadPolicy
}

/**
 * Generates all requests in advance. Their times do not depend on the answers, so a slow protocol gets as
 * many requests as a fast one.
 */
export function generateRaceRequests(conditions: RaceConditions): RaceWorkloadRequest[] {
  const rng = new Rng(conditions.seed).fork('requests')
  const requests: RaceWorkloadRequest[] = [
    { atMs: 0, client: 0, kind: 'write', key: 'k0' },
    { atMs: FIRST_READ_MS, client: 1, kind: 'read', key: 'k1' },
  ]
  const gapMs = 1000 / conditions.rate
  // Spread the writes evenly: each request adds the percentage of writes, and every full 100 makes a write.
  let writeCreditPercent = 0
  for (let fromMs = LOAD_START_MS; fromMs < raceDurationMs(conditions); fromMs += gapMs) {
    writeCreditPercent = (writeCreditPercent % 100) + 100 - conditions.readPercent
    requests.push({
      atMs: fromMs + rng.fraction() * gapMs,
      client: rng.below(2),
      kind: writeCreditPercent >= 100 ? 'write' : 'read',
      key: `k${rng.below(WORKLOAD_KEYS.length)}`,
    })
  }
  return requests
}
