/** The data from which ZooKeeper's admin commands (four-letter words such as `stat`) are answered. */
import type { Session } from '../znodes/tree.ts'
import type { ConnectionWatchRegistry } from '../znodes/watches.ts'
import type { ConnectionTrafficCounters, ListenerTrafficCounters } from './traffic.ts'

/** A list of names and values, as the admin commands `conf` and `envi` print it. */
export type NameValuePairs = readonly (readonly [name: string, value: string | number])[]

/** A coordinator's role and counters, for ZooKeeper's admin commands such as `srvr`. */
export interface ZookeeperServerFacts {
  /** Whether the coordinator knows a leader, and can open sessions now. */
  readonly serving: boolean
  /** Why the ensemble has not admitted this coordinator's data directory. Absent if it is admitted. */
  readonly admission?: string
  readonly mode: 'leader' | 'follower' | 'observer' | 'standalone'
  readonly zxid: number
  readonly nodeCount: number
  readonly ephemeralsCount: number
  readonly sessionCount: number
  /** Size of all paths and data. */
  readonly dataBytes: number
  /** Number of leaders that this coordinator has seen, including itself. */
  readonly elections: number
  /** Number of log entries that are not in a snapshot yet. */
  readonly logEntries: number
  readonly snapshotIndex: number
  readonly upMs: number
  /** Number of followers, and how many are up to date. Null unless this coordinator is the leader. */
  readonly followers: { readonly count: number; readonly synced: number } | null
}

/** Settings, environment and disk usage of the coordinator's process, for ZooKeeper's admin commands. */
export interface ProcessFacts {
  configuration(): NameValuePairs
  environment(): NameValuePairs
  snapshotDirectoryBytes(): number
  logDirectoryBytes(): number
  /** File descriptors of this process, or null if the operating system does not report them. */
  fileDescriptors(): { readonly open: number; readonly max: number } | null
}

export const EMPTY_PROCESS_FACTS: ProcessFacts = {
  configuration: () => [],
  environment: () => [],
  snapshotDirectoryBytes: () => 0,
  logDirectoryBytes: () => 0,
  fileDescriptors: () => null,
}

export interface ClientConnectionInfo {
  /** `address:port`. */
  readonly remote: string
  /** When the connection was opened, by the process's monotonic clock. */
  readonly openedMs: number
  readonly isReading: boolean
  /** Holds the connection's number, once its ConnectRequest has been accepted. */
  readonly handshake: { readonly number: number } | null
  /** Id of the session; 0n: none yet. */
  readonly session: bigint
  /** The session's timeout, or 0 while there is no session. */
  readonly timeoutMs: number
  readonly traffic: ConnectionTrafficCounters
}

export interface ZookeeperServerView {
  readonly facts: ZookeeperServerFacts
  readonly processFacts: ProcessFacts
  readonly connections: readonly ClientConnectionInfo[]
  readonly sessions: readonly Session[]
  readonly watches: ConnectionWatchRegistry
  readonly traffic: ListenerTrafficCounters
  /** The wall clock minus the monotonic clock. */
  readonly wallOffsetMs: number
}
