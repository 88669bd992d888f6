import type { ReplicaEvent, ReplicaOutbox } from '../../../chain/events.ts'
import type { Replica } from '../../../chain/state.ts'
import type { ChainConfigProposal } from '../../../coordinator/manager/view.ts'
import type { RaftMessage } from '../../../coordinator/raft/messages.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import type { ProfileName } from '../profiles.ts'

/**
 * A protocol rule that can be disabled, to show why it is needed and to test that our checks find the
 * resulting bug. There are two ways to disable it. The exhaustive search (test/explore) and the teaching page
 * use the hooks below at run time. The other way is a mutant: a build of the program without the rule.
 */
export interface BreakableRule {
  /** A description of the rule. It must complete the sentence "without the rule that ...". */
  readonly rule: string
  readonly replica?: BrokenReplicaBehaviour
  readonly raft?: BrokenRaftBehaviour
  readonly manager?: BrokenChainManagerBehaviour
  /** If set, a server whose session has ended is wrongly dropped while its lease is still valid. */
  readonly endsSessionsEarly?: true
  readonly mutant?: SourceMutation
}

/** How a replica behaves without the rule. */
export interface BrokenReplicaBehaviour {
  /** The replica assumes that its lease is valid, for every event or only for version queries. */
  readonly ignoresLease?: 'always' | 'for-version-queries'
  /** Handles an event in place of the real replica code. It may call `step`, which runs the real code. */
  readonly step?: (
    replica: Replica,
    event: ReplicaEvent,
    step: (event: ReplicaEvent) => void,
    out: ReplicaOutbox,
  ) => void
  /** Returns the message to send instead of this one. */
  readonly sends?: (replica: Replica, message: ChainMessage) => ChainMessage
}

/** How a member of a Raft ensemble behaves without the rule. */
export interface BrokenRaftBehaviour {
  /**
   * Returns the message that the Raft member receives instead of `message`. It may also change the member's
   * state.
   */
  readonly hears?: (raft: RaftNodeState, message: RaftMessage) => RaftMessage
  /** If set, the member wrongly sends messages before the disk writes that they depend on are durable. */
  readonly impatient?: true
  /** If set, the disk reports every write as durable immediately, before it really is. */
  readonly diskLies?: true
  /** If set, the member's disk stores its Raft term but not its vote. */
  readonly forgetsVote?: true
}

/** How the chain manager behaves without the rule. */
export interface BrokenChainManagerBehaviour {
  /** Returns the chain configuration that the manager writes, instead of the correct one in `proposal`. */
  readonly writes?: (proposal: ChainConfigProposal) => ChainConfig
  /**
   * Returns a chain configuration to write without asking the manager's planner, whose assertions are then
   * skipped. Returns null to let the planner decide.
   */
  readonly proposes?: (config: ChainConfig, isAlive: (server: string) => boolean) => ChainConfig | null
}

/**
 * Removes a rule from a build of the whole program. It changes the statement or function below the marker
 * `// Mutant: name`, so that code may be edited, renamed and moved freely.
 */
export interface SourceMutation {
  /**
   * The change to the marked code. The value `remove` deletes the marked statement, or empties the marked
   * function.
   *
   * If the value is a function, it replaces one of these: the marked function, the condition of the marked
   * `if` or `while`, or the value that the marked code assigns or returns. Its first argument is the real
   * code, as a function. The others are the arguments of the marked function, or of the function around the
   * marked statement. For example, `() => false` makes a condition always false.
   */
  readonly change: 'remove' | ((real: never, ...given: never[]) => unknown)
  /** The check that detects the mutant. */
  readonly noticed: ByProfile | ByExploration | ByStory
}

/**
 * A mutant that the random runs of a profile detect. At least about one seed in five should find the bug,
 * because any change of the code alters the run of every seed. A much rarer bug needs a story.
 */
interface ByProfile {
  readonly profile: ProfileName
}

/**
 * A mutant that the exhaustive search in test/explore detects. Its bug needs an order of events that is too
 * rare for random runs.
 */
interface ByExploration {
  /** The command-line options of `test/explore/main.ts move` with which the search finds the bug. */
  readonly exploring: string
}

/** A mutant that a story detects. A story is a short, deterministic run (test/mutants/tell-story.ts). */
interface ByStory {
  /** The beginning of the story's title. */
  readonly story: string
}
