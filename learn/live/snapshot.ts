/**
 * The state of a real cluster, as the page gets it. Plain data, which the server and the page read: nothing
 * of Node, nothing of the browser.
 */
import type { CoordinatorStatus } from '../../coordinator/process/status.ts'
import type { SlotRange } from '../../protocol/slots.ts'
import type { DataServerStatus } from '../../protocol/status.ts'

interface LiveMember {
  readonly server: string
  readonly serving: boolean
  readonly leaving: boolean
}

/** A chain as the server with the newest epoch describes it. */
export interface LiveChain {
  readonly chain: string
  readonly epoch: number
  /** Head first. */
  readonly members: readonly LiveMember[]
  readonly joining: string | null
  readonly slots: readonly SlotRange[]
  /** Servers remember removed chains for ever. A snapshot has none of them. */
  readonly removed?: boolean
  /** The move of slots in which the chain takes part. */
  readonly moving: { readonly from: string; readonly to: string; readonly slots: readonly SlotRange[] } | null
}

export interface LiveReplica {
  readonly chain: string
  readonly role: string
  readonly epoch: number
  readonly serving: boolean
  readonly leaving: boolean
  readonly last: number
  readonly durable: number
  readonly commit: number
  readonly dirty: number
  readonly keys: number
  readonly receivingSnapshot: boolean
  readonly waitingReads: number
  /** Questions to the tail so far (CRAQ §2.3). */
  readonly versionQueries: number
  /**
   * Null: it has none, or what keeps the copies alike is no chain. `lag`: entries that it is not known to
   * have.
   */
  readonly successor: { readonly server: string; readonly lag: number; readonly hopMs: number } | null
}

/** Rates and latencies since the look before. A latency is null where there was nothing to measure. */
export interface LiveRates {
  readonly readsPerSecond: number
  readonly writesPerSecond: number
  readonly readP50Ms: number | null
  readonly readP99Ms: number | null
  readonly writeP50Ms: number | null
  readonly writeP99Ms: number | null
}

interface LiveProcess {
  readonly name: string
  readonly address: string
  readonly answers: boolean
  /** Why it does not answer. */
  readonly error: string | null
  /** Whether it has not answered the last question in time. What is shown is what it said before. */
  readonly isLate?: boolean
}

export interface LiveServer
  extends LiveProcess,
    Pick<DataServerStatus, 'incarnation' | 'leaseMs' | 'storage' | 'pendingRequests' | 'residentBytes'> {
  readonly replicas: readonly LiveReplica[]
  readonly rates: LiveRates | null
}

export interface LiveCoordinator extends LiveProcess, Omit<CoordinatorStatus, 'role'> {
  readonly role: CoordinatorStatus['role'] | 'silent'
}

export interface LiveSnapshot {
  /** Milliseconds since 1970, by the clock of the one who looked. */
  readonly atMs: number
  readonly servers: readonly LiveServer[]
  readonly coordinators: readonly LiveCoordinator[]
  /** Addresses that have never answered, so that nobody knows what they are. */
  readonly unidentified: readonly LiveProcess[]
  readonly chains: readonly LiveChain[]
  readonly rates: LiveRates | null
}

export interface StoryLine {
  readonly atMs: number
  readonly kind: 'good' | 'bad' | 'plain'
  readonly text: string
}

/** One event of `/live/events`. */
export type LiveEvent =
  /** The page is served by itself; there is no cluster to show. */
  | { readonly type: 'alone' }
  | {
      readonly type: 'look'
      readonly snapshot: LiveSnapshot
      /** The lines that are new; in the first event, all that are kept. */
      readonly story: readonly StoryLine[]
      readonly controls: LiveControls | null
    }

/** Lets viewers stop and start processes of a cluster that the server of the page has started itself. */
export interface LiveControls {
  readonly token: string
  readonly processes: readonly { readonly name: string; readonly runs: boolean }[]
  /** Why nothing may be killed just now; null: it may. */
  readonly busy: string | null
}

/** The answer of `/live/health`: what `catenary health` prints. */
export interface LiveHealth {
  /** The command line that makes the same checks. */
  readonly command: string
  readonly problems: readonly string[]
  readonly head: readonly string[]
  /** One row for each process. */
  readonly rows: readonly (readonly (string | number)[])[]
}
