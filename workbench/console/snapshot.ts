/**
 * The state of a real cluster, as the page receives it. The web server and the page both import this file, so
 * it uses neither Node nor browser APIs.
 */
import type { CoordinatorStatus } from '../../coordinator/process/status.ts'
import type { SlotRange } from '../../protocol/slots.ts'
import type { DataServerStatus } from '../../protocol/status.ts'

interface LiveMember {
  readonly server: string
  readonly serving: boolean
  /** Whether the member is about to be dropped from the chain. */
  readonly leaving: boolean
}

/** A chain's configuration, taken from the server that reports the newest epoch. */
export interface LiveChainConfig {
  readonly chain: string
  readonly epoch: number
  /** Head first. */
  readonly members: readonly LiveMember[]
  readonly joining: string | null
  readonly slots: readonly SlotRange[]
  /** True for a removed chain. Servers still report such chains, but a snapshot leaves them out. */
  readonly removed?: boolean
  /**
   * The transfer of hash slots (groups of keys) from one chain to another, if this chain takes part in one.
   */
  readonly moving: { readonly from: string; readonly to: string; readonly slots: readonly SlotRange[] } | null
}

export interface LiveReplicaStatus {
  readonly chain: string
  readonly role: string
  readonly epoch: number
  readonly serving: boolean
  readonly leaving: boolean
  /** The seq of the newest entry in the replica's log. */
  readonly last: number
  /** The seq of the newest entry that is safe on its disk. */
  readonly durable: number
  /** The commit point. */
  readonly commit: number
  /** The number of entries that wait for their commit. */
  readonly dirty: number
  readonly keys: number
  readonly receivingSnapshot: boolean
  readonly waitingReads: number
  /** The number of version queries sent to the tail so far (CRAQ §2.3). */
  readonly versionQueries: number
  /**
   * Null if the replica has no successor, or the protocol is not a chain. `lag` counts the entries that the
   * successor has not confirmed. `hopMs` is the average round trip to the successor.
   */
  readonly successor: { readonly server: string; readonly lag: number; readonly hopMs: number } | null
}

/** Rates and latencies since the previous poll. A latency is null if there were no requests to measure. */
export interface LiveRatesAndLatencies {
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
  /** The reason why the process does not answer. */
  readonly error: string | null
  /** True if the last status request timed out. The other fields then come from an earlier answer. */
  readonly isLate?: boolean
}

export interface LiveServerStatus
  extends LiveProcess,
    Pick<
      DataServerStatus,
      'incarnation' | 'hearsCoordinators' | 'leaseMs' | 'storage' | 'pendingRequests' | 'residentBytes'
    > {
  readonly replicas: readonly LiveReplicaStatus[]
  readonly rates: LiveRatesAndLatencies | null
}

export interface LiveCoordinatorStatus extends LiveProcess, Omit<CoordinatorStatus, 'role'> {
  /** The role is `silent` while the coordinator does not answer. */
  readonly role: CoordinatorStatus['role'] | 'silent'
}

export interface UnidentifiedProcess extends LiveProcess {
  /** Set if other processes have named this one, and it is down. Otherwise its kind or its state is unknown. */
  readonly kind?: 'server' | 'coordinator'
}

export interface LiveClusterSnapshot {
  /** Milliseconds since 1970, by the clock of the process that polls the cluster. */
  readonly atMs: number
  readonly servers: readonly LiveServerStatus[]
  readonly coordinators: readonly LiveCoordinatorStatus[]
  /** The processes that have never answered. */
  readonly unidentified: readonly UnidentifiedProcess[]
  readonly chains: readonly LiveChainConfig[]
  readonly rates: LiveRatesAndLatencies | null
  /** True if the cluster refuses the command's login. The state of its processes is then unknown. */
  readonly isLoginRefused?: boolean
}

/** What the page says, on every tab, when the cluster refuses the command's login. */
export const LOGIN_REFUSED_MESSAGE =
  'the login is no longer valid: its password or the secret has changed, or its user was removed. ' +
  'End `catenary lab` with Ctrl-C, and start it again with a valid login'

/** The rates and latencies of one poll. */
export type LiveSample = Pick<LiveClusterSnapshot, 'atMs' | 'rates'>

/** The number of samples that a chart shows: five minutes at two polls per second. */
export const SAMPLES_MAX = 600

/** One line of the story, which lists the changes of the cluster in words. */
export interface LiveStoryLine {
  readonly atMs: number
  readonly kind: 'good' | 'bad' | 'plain'
  readonly text: string
}

/** One event of `/live/events`. */
export interface LiveStreamEvent {
  readonly snapshot: LiveClusterSnapshot
  /** The new lines of the story. The first event carries all lines that are still kept. */
  readonly story: readonly LiveStoryLine[]
  /** The new samples for the charts. The first event carries all samples that are still kept. */
  readonly samples: readonly LiveSample[]
  /** What `catenary status` says about missing members, silent servers and other problems. */
  readonly remarks: readonly string[]
  readonly controls: LiveProcessControls | null
}

/** Lets viewers kill and restart processes, if the page's web server started the cluster itself. */
export interface LiveProcessControls {
  readonly token: string
  readonly processes: readonly { readonly name: string; readonly runs: boolean }[]
  /** The reason why no process may be killed right now, or null if killing is allowed. */
  readonly busy: string | null
}

export interface LiveTable {
  readonly head: readonly string[]
  readonly rows: readonly (readonly (string | number)[])[]
}

/** The answer of `/live/health`: what `catenary health` prints. Its table has a row for each process. */
export interface LiveHealthReport extends LiveTable {
  /** The command line that runs the same checks. */
  readonly command: string
  readonly problems: readonly string[]
}

/** The answer of `/live/activity`: the clients and the mirrors of `catenary top`. */
export interface LiveActivity {
  /** One sentence for each process that did not answer. */
  readonly unanswered: readonly string[]
  /** `isCut` is set if a table has reached its limit of rows, so that some may be missing. */
  readonly tables: readonly (LiveTable & { readonly title: string; readonly isCut: boolean })[]
}

/** The answer of `/live/history`: what `catenary history` says about one key. */
export interface LiveKeyHistory {
  /** The newest changes, newest first. The time and the user are null for a change that has no record. */
  readonly changes: readonly {
    readonly version: number
    readonly atMs: number | null
    readonly user: string | null
    readonly before: string
    readonly after: string
  }[]
  /** The number of the key's changes in the log. */
  readonly count: number
  /** Says how far back the records are complete. */
  readonly coverage: string
}
