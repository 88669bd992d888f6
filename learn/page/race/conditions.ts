/**
 * A race runs several replication protocols side by side in a simulation. This file defines its conditions,
 * such as the load and the faults, which are the same for every protocol.
 */
import type { Replication } from '../../../protocol/replication.ts'
import { Rng } from '../../../sim/kernel/rng.ts'

interface Protocol {
  readonly title: string
  readonly replication: Replication
  /** The role of the replica that takes the writes. */
  readonly first: 'head' | 'leader' | 'primary'
  readonly readsAt: 'head' | 'tail' | 'any'
}

/**
 * The protocols that can be compared side by side. All of them serve reads under a lease, including Raft's
 * leader.
 */
export const PROTOCOLS = {
  chain: { title: 'Chain', replication: 'chain', first: 'head', readsAt: 'tail' },
  craq: { title: 'CRAQ', replication: 'craq', first: 'head', readsAt: 'any' },
  raft: { title: 'Raft, leader reads', replication: 'raft-lease', first: 'leader', readsAt: 'head' },
  'raft-any': { title: 'Raft, reads anywhere', replication: 'raft-lease', first: 'leader', readsAt: 'any' },
  backup: { title: 'Primary/backup', replication: 'primary-backup', first: 'primary', readsAt: 'head' },
} as const satisfies Record<string, Protocol>
export type ProtocolName = keyof typeof PROTOCOLS

/** Positions that identify a replica in any protocol. `first` is the initial head, leader or primary. */
export const POSITIONS = ['first', 'second', 'last'] as const
export type ReplicaPosition = (typeof POSITIONS)[number]

export interface Conditions {
  readonly seed: number
  readonly protocols: readonly ProtocolName[]
  readonly replicas: number
  /** Requests per second, from both clients together. */
  readonly rate: number
  readonly readPercent: number
  /** The slowdown factor for the CPU and the disk of the replica that `slow` names. */
  readonly slowness: number
  readonly slow: ReplicaPosition
  /** The extra latency of a message between the two sites. 0 means that there is only one site. */
  readonly distanceMs: number
  readonly crash: { readonly position: ReplicaPosition; readonly atMs: number } | null
}

export const HEALTHY: Conditions = {
  seed: 1,
  protocols: ['chain', 'craq', 'raft', 'backup'],
  replicas: 3,
  rate: 30,
  readPercent: 70,
  slowness: 1,
  slow: 'second',
  distanceMs: 0,
  crash: null,
}

/**
 * The simulated machines. A message travels for `delayMs`. A replica works for `messageMs` on each message
 * that it sends or receives, and for `valueMs` on each value in it.
 */
export const MACHINES = { delayMs: 10, syncMs: 2, messageMs: 0.2, valueMs: 3 } as const

export const KEYS = Array.from({ length: 24 }, (_, i) => `k${i}`)

/**
 * The time of the first read. A run begins with a single write and this single read, so that the reader can
 * follow their messages. The full load starts afterwards.
 */
const FIRST_READ_MS = 120
export const LOAD_FROM_MS = 200
export const RACE_MS = 5000
/** The simulation continues for at least this long after a crash, so that the recovery can be seen. */
const RECOVERY_MS = 4000

export const lengthMsOf = ({ crash }: Conditions): number =>
  Math.max(RACE_MS, (crash?.atMs ?? 0) + RECOVERY_MS)

export const indexOfPosition = (position: ReplicaPosition, { replicas }: Conditions): number =>
  ({ first: 0, second: 1, last: replicas - 1 })[position]

/**
 * Returns how many replicas are at site A, one of two data centres. Site A gets the first replicas, just
 * enough for a majority. This is the best placement for every protocol: a leader has its majority nearby, and
 * a chain crosses between the sites only once.
 */
export const replicasAtA = ({ replicas }: Conditions): number => Math.floor(replicas / 2) + 1

export interface Request {
  readonly atMs: number
  /** Client 0 is at site A, and client 1 at site B. */
  readonly client: number
  readonly kind: 'read' | 'write'
  readonly key: string
}

/**
 * Generates all requests in advance. Their times do not depend on the answers, so a slow protocol gets as
 * many requests as a fast one.
 */
export function requestsOf(conditions: Conditions): Request[] {
  const rng = new Rng(conditions.seed).fork('requests')
  const requests: Request[] = [
    { atMs: 0, client: 0, kind: 'write', key: 'k0' },
    { atMs: FIRST_READ_MS, client: 1, kind: 'read', key: 'k1' },
  ]
  const gapMs = 1000 / conditions.rate
  let writesDue = 0
  for (let fromMs = LOAD_FROM_MS; fromMs < lengthMsOf(conditions); fromMs += gapMs) {
    writesDue = (writesDue % 100) + 100 - conditions.readPercent
    requests.push({
      atMs: fromMs + rng.fraction() * gapMs,
      client: rng.below(2),
      kind: writesDue >= 100 ? 'write' : 'read',
      key: `k${rng.below(KEYS.length)}`,
    })
  }
  return requests
}
