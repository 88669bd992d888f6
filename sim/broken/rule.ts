import type { Outbox, ReplicaEvent } from '../../chain/events.ts'
import type { Replica } from '../../chain/state.ts'
import type { Proposal } from '../../coordinator/manager/view.ts'
import type { RaftMessage } from '../../coordinator/raft/messages.ts'
import type { Raft } from '../../coordinator/raft/state.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'

/**
 * A rule of the protocols that can be left out: to see what it is for, and to see that the checks notice it.
 * The exploration and the page leave it out of running cores, by the hooks below; the simulator leaves it out
 * of the source.
 */
export interface BrokenRule {
  /** The rule, in words that can follow "without the rule that". */
  readonly rule: string
  readonly replica?: BrokenReplica
  readonly raft?: BrokenRaft
  readonly manager?: BrokenManager
  /** The coordinators end a session while the lease that rests on it still lives. */
  readonly endsSessionsEarly?: true
  readonly source?: SourceEdit
}

/** How a replica behaves without the rule. */
export interface BrokenReplica {
  /** The replica takes its lease to be alive, for every event or only for version queries. */
  readonly ignoresLease?: 'always' | 'for-version-queries'
  /** Runs in place of a step of the core; `step` is the real one. */
  readonly step?: (
    replica: Replica,
    event: ReplicaEvent,
    step: (event: ReplicaEvent) => void,
    out: Outbox,
  ) => void
  /** Returns what is sent in place of this message. */
  readonly sends?: (replica: Replica, message: ChainMessage) => ChainMessage
}

/** How a member of a Raft ensemble behaves without the rule. */
export interface BrokenRaft {
  /** Returns what the core hears in place of this message. It may change what the core remembers. */
  readonly hears?: (raft: Raft, message: RaftMessage) => RaftMessage
  /** Messages leave before what they promise is on the disk. */
  readonly impatient?: true
  /** The disk reports every write as durable at once, and writes no faster than any other. */
  readonly diskLies?: true
  /** The disk keeps the term and forgets the vote. */
  readonly forgetsVote?: true
}

/** How the chain manager behaves without the rule. */
export interface BrokenManager {
  /** Returns what is written in place of the planner's proposal. */
  readonly writes?: (proposal: Proposal) => ChainConfig
  /**
   * Returns a configuration of its own, which the planner's assertions do not see; null: the planner decides.
   */
  readonly proposes?: (config: ChainConfig, isAlive: (server: string) => boolean) => ChainConfig | null
}

/**
 * An edit of the source that leaves the rule out of the whole program. Where the text is no longer there, or
 * not exactly once, the edit is out of date, and a test says so.
 */
export interface SourceEdit {
  readonly file: string
  readonly find: string
  readonly replace: string
  /**
   * The seed that noticed the missing rule when it was last measured with `npm run mutants`. It is tried
   * first. If the code has changed since and that seed no longer fails, seeds from 1 on are tried, `within`
   * of them at most.
   *
   * A rule that matters only in rare orders of events names the options of `catenary explore move` instead.
   */
  readonly noticed: { readonly by: number; readonly within: number } | { readonly exploring: string }
  /** Kinds of faults to draw from, where all of them would need many more seeds. Default: all. */
  readonly faults?: string
  /** Only Redis clients can notice it. */
  readonly redis?: true
}
