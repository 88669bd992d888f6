import type { Outbox, ReplicaEvent } from '../../chain/events.ts'
import type { Replica } from '../../chain/state.ts'
import type { Proposal } from '../../coordinator/manager/view.ts'
import type { RaftMessage } from '../../coordinator/raft/messages.ts'
import type { Raft } from '../../coordinator/raft/state.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'

/**
 * A rule of the protocols that can be left out: to see what it is for, and to see that the checks notice it.
 * The exploration and the page leave it out of running cores, by the hooks below; a mutant leaves it out
 * of a build.
 */
export interface BrokenRule {
  /** The rule, in words that can follow "without the rule that". */
  readonly rule: string
  readonly replica?: BrokenReplica
  readonly raft?: BrokenRaft
  readonly manager?: BrokenManager
  /** The coordinators end a session while the lease that rests on it is still valid. */
  readonly endsSessionsEarly?: true
  readonly mutant?: Mutation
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
 * Leaves a rule out of a build of the whole program. It changes the statement or function below the line
 * `// Rule: name`, wherever that is, so the code may be reworded, renamed and moved.
 */
export interface Mutation {
  /**
   * `remove` deletes the marked statement, or empties the marked function.
   *
   * A function replaces the marked function, the condition of the marked `if` or `while`, or the value that
   * the marked code assigns or returns. It is given the real code as a function, and then the arguments of
   * the marked function, or of the function around the marked statement. So `() => false` forces a condition.
   */
  readonly change: 'remove' | ((real: never, ...given: never[]) => unknown)
  readonly noticed: BySimulation | ByExploration
}

export interface BySimulation {
  /** The search begins here, because this seed once failed. Any change of the code may shift the seeds. */
  readonly seed: number
  /** Kinds of faults to draw from, where all of them would need many more seeds. Default: all. */
  readonly faults?: string
  /** Only Redis clients can notice it. */
  readonly redis?: true
}

/** For a rule that matters only in rare orders of events. */
interface ByExploration {
  /** The options of `catenary explore move`. */
  readonly exploring: string
}
