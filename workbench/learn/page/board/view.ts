/**
 * Everything that the page displays for one moment of a run, as plain data. Unchanged parts are the same
 * objects as in the previous view.
 */
import type { MessageLook, Tone } from '../drawing/picture.ts'
import type { MessageName } from './action.ts'

/**
 * The state of the whole simulated cluster at one moment, as the page displays it. Times are in virtual
 * milliseconds since the run began. Names are those of processes (`n1`, `coordinator-1`, `client-1`).
 */
export interface SimulatedClusterView {
  readonly atMs: number
  /** Number of events of the simulator so far. */
  readonly events: number
  readonly servers: readonly ServerView[]
  readonly coordinators: readonly CoordinatorView[]
  readonly clients: readonly ClientView[]
  /**
   * Newest configuration of each chain that the coordinators have committed. Chains without one are absent.
   */
  readonly configs: readonly ChainConfigView[]
  /** The messages in flight, oldest first: at most `MESSAGES_SHOWN_MAX`. `messagesHidden` counts the rest. */
  readonly messages: readonly MessageView[]
  readonly messagesHidden: number
  readonly links: readonly LinkFaultView[]
  /** The znodes of the coordinator with the highest applied index, sorted by path. */
  readonly znodes: readonly ZnodeView[]
  readonly sessions: readonly CoordinatorSessionView[]
  readonly watches: readonly CoordinatorWatchCountView[]
  /** The visitor's requests to the coordinators with the answers, and fired watches. The newest is last. */
  readonly answers: readonly ZnodeOperationResultView[]
  /** The event that ran last. */
  readonly caption: HandlerCaptionView | null
}

/** `silent`: a process on another machine that does not answer. Nothing more is known about it. */
export type ProcessState = 'up' | 'paused' | 'crashed' | 'silent'

export interface ProcessView {
  readonly name: string
  readonly state: ProcessState
  /** The rate of the process's clock. 1.1 means 10% too fast. */
  readonly clockRate: number
  /** Extra time for every event that the process handles. 0 means normal speed. */
  readonly slowMs: number
}

export interface ServerView extends ProcessView {
  /** The server's replicas, one for each of its chains. They hold no data while the server is down. */
  readonly replicas: readonly ReplicaView[]
  /** The server's lease, or null if it has none. */
  readonly lease: LeaseView | null
  /** Whether the server would get a lease as soon as a read needed one. Default: false. */
  readonly mayGetLease?: boolean
}

export interface LeaseView {
  /**
   * The end of the lease in virtual ms, corrected for the rate of the server's clock. It is in the past if
   * the lease has expired.
   */
  readonly untilMs: number
  /** Length of a fresh lease. */
  readonly lengthMs: number
}

/** Returns the remaining fraction of the lease, from 0 to 1. */
export const remainingLeaseFraction = (lease: LeaseView | null, atMs: number): number =>
  lease === null ? 0 : Math.max(0, Math.min(1, (lease.untilMs - atMs) / lease.lengthMs))

/**
 * `only`: the single member of a chain, which is both head and tail. `removed`: the configuration does not
 * list the server. `outside`: the replica has no configuration, or one that lists another incarnation of its
 * server. `member`: a member of a quorum without a leader (ABD).
 */
export type ReplicaRole = 'only' | 'head' | 'middle' | 'tail' | 'joining' | 'removed' | 'outside' | 'member'

export interface ReplicaView {
  readonly chain: string
  /**
   * The replica's role in the newest configuration that it has seen. Raft roles occur only in a real cluster
   * that replicates with Raft.
   */
  readonly role: ReplicaRole | RaftRole
  /**
   * The epoch of the newest configuration that the replica has seen, or 0 if none. A removed replica may have
   * an older epoch than its chain.
   */
  readonly epoch: number
  /** True if the replica believes that it is a serving member. */
  readonly serving: boolean
  /** True if the manager is about to remove this member from the chain. */
  readonly leaving: boolean
  /** The seqs of the replica's last entry, its last durable entry, and its last committed entry. */
  readonly last: number
  readonly durable: number
  readonly commit: number
  /** The newest entries of its log, oldest first: at most `LOG_ENTRIES_SHOWN_MAX`. */
  readonly log: readonly ChainLogEntryView[]
  /** Keys in byte order: at most `KEYS_SHOWN_MAX`. */
  readonly keys: readonly KeyView[]
  /**
   * The number of reads that wait at this replica to learn which writes are committed. They wait for the
   * reply to a version query or to a barrier request.
   */
  readonly waitingReads: number
  /** The kind of request whose reply the waiting reads need. */
  readonly query: 'version' | 'barrier' | null
}

export interface ChainLogEntryView {
  readonly seq: number
  readonly epoch: number
  /** A description such as `x=5`, `delete x` or `session`. */
  readonly text: string
  readonly state: 'dirty' | 'clean'
}

export interface KeyView {
  /**
   * Set if the key's hash slot (its group of keys) is not served by this chain. `copy`: the slot is still
   * being copied to this chain. `given up`: the slot has been handed to another chain.
   */
  readonly slot?: 'copy' | 'given up'
  readonly key: string
  /** Versions, newest first: dirty ones, and the clean one last. */
  readonly versions: readonly KeyVersionView[]
}

export interface KeyVersionView {
  readonly version: number
  /** Null for a deletion. */
  readonly value: string | null
  /** `tagged`: ABD keeps one value for each key, and `version` is the number of its tag. */
  readonly state: 'clean' | 'dirty' | 'tagged'
}

export type RaftRole = 'leader' | 'follower' | 'candidate' | 'pre-candidate'

export interface CoordinatorView extends ProcessView {
  /** Null while the coordinator is down. */
  readonly raft: RaftStateView | null
  /** True if this coordinator was elected as the chain manager, which writes the chains' configurations. */
  readonly manages: boolean
}

export interface RaftStateView {
  readonly role: RaftRole
  readonly term: number
  readonly votedFor: string | null
  /** The leader of this term, once it is known. */
  readonly leader: string | null
  /** The members that have voted for this coordinator in the present election. */
  readonly votes: readonly string[]
  /** The log index of the last entry, and the commit index. */
  readonly last: number
  readonly commit: number
  /** The newest entries, oldest first: at most `LOG_ENTRIES_SHOWN_MAX`. */
  readonly log: readonly RaftEntryView[]
}

export interface RaftEntryView {
  readonly index: number
  readonly term: number
  /** A description such as `no-op` or `setData /catenary/chains/c0`. */
  readonly text: string
  readonly committed: boolean
}

export interface ChainConfigView {
  readonly chain: string
  readonly epoch: number
  /** The head comes first. */
  readonly members: readonly {
    readonly server: string
    readonly serving: boolean
    readonly leaving: boolean
  }[]
  /** The joiner, which copies the chain's data and is not a member yet. */
  readonly joining: string | null
}

export interface ClientView extends ProcessView {
  /** Operations, newest last: at most `OPERATIONS_SHOWN_MAX`. */
  readonly operations: readonly ClientOperationView[]
  /** The value of x in the client's mirror, if any. `dirty`: the mirror may not answer reads of x now. */
  readonly mirror?: Pick<KeyVersionView, 'value'> & { readonly state: 'clean' | 'dirty' }
}

export interface ClientOperationView {
  /** The id by which the linearizability checker's results refer to this operation. */
  readonly id: number
  /** A description such as `put x=5` or `get x at n2`. */
  readonly text: string
  readonly key: string
  /** The server that the visitor has chosen for a read, if any. */
  readonly chosenServer?: string
  readonly calledMs: number
  /** Null while the operation is open. */
  readonly returnedMs: number | null
  /** `unknown`: the operation may have happened, or may happen yet. */
  readonly state: 'open' | 'ok' | 'failed' | 'unknown'
  /** The answer, or the reason of a failure; null while the operation is open. */
  readonly answer: string | null
  /** False for weak reads, which are not checked for linearizability. See docs/using/GUARANTEES.md. */
  readonly checked: boolean
}

export interface MessageView extends MessageLook {
  readonly id: number
  /** The name by which actions refer to this message. */
  readonly name: MessageName
  readonly from: string
  readonly to: string
  /** The protocol: between replicas, between client and server, between coordinators, or ZooKeeper's. */
  readonly plane: DisplayedMessagePlane
  /**
   * A name such as `append 7..9`, `ack 7`, `version-query` or `vote-request term 3`. For a batch, the names
   * of its kinds of messages are joined by commas.
   */
  readonly label: string
  /** Kind of the first message in the payload. It decides the caption. */
  readonly kind: string
  /** The decoded fields, ready to be shown. */
  readonly fields: readonly MessageFieldView[]
  readonly sentMs: number
  /** Time of its arrival; null while it is held. */
  readonly dueMs: number | null
  /**
   * The reason why the message is held, or null. `visitor`: the visitor holds it. `behind`: the visitor holds
   * an earlier message of the link. `cut`: the link is cut. `connecting`: the link is not open yet.
   */
  readonly held: 'visitor' | 'behind' | 'cut' | 'connecting' | null
  /** True for heartbeats, pings and their answers, which are hidden by default. */
  readonly routine: boolean
}

export type DisplayedMessagePlane = 'chain' | 'client' | 'raft' | 'zookeeper'

/** Tells whether a message goes to or comes from a coordinator. */
export const isCoordinatorMessage = ({ plane }: { readonly plane: DisplayedMessagePlane }): boolean =>
  plane === 'raft' || plane === 'zookeeper'

export interface MessageFieldView {
  readonly name: string
  readonly value: string
}

/** One direction of a link that is cut or slow. */
export interface LinkFaultView {
  readonly from: string
  readonly to: string
  readonly cut: boolean
  /** The link is this many times slower than usual. */
  readonly slow: number
}

export interface ZnodeView {
  readonly path: string
  readonly data: string
  readonly dataVersion: number
  /** The zxid of the last change of its data. */
  readonly mzxid: number
  /**
   * The session that owns this ephemeral znode, as in `CoordinatorSessionView.id`. Null if the znode is not
   * ephemeral.
   */
  readonly owner: string | null
}

export interface CoordinatorSessionView {
  readonly id: string
  readonly timeoutMs: number
  /** The coordinator to which the session is connected. */
  readonly at: string
  readonly ephemerals: readonly string[]
  /** The process that owns the session, if the session's ephemeral znodes reveal it. */
  readonly who: string | null
}

export interface CoordinatorWatchCountView {
  readonly coordinator: string
  readonly count: number
}

/** A request of the visitor to the coordinators, or a fired watch. An open request has no answer yet. */
export interface ZnodeOperationResultView {
  readonly text: string
  readonly calledMs: number
  readonly returnedMs: number | null
  readonly answer: string | null
}

export interface HandlerCaptionView {
  /** A sentence such as `n2 handles append 7..9 from n1`. */
  readonly text: string
  /** The function that ran, and its file in the repository. */
  readonly handler: string
  readonly file: string
  /** A section of a paper, such as `CRAQ §2.3`, or a file of our docs. Null where neither describes it. */
  readonly paper: string | null
}

/** One message of the space-time diagram. Arrows are only added, oldest first. */
export interface SpaceTimeArrowView {
  readonly id: number
  readonly from: string
  readonly to: string
  readonly plane: DisplayedMessagePlane
  readonly tone: Tone
  readonly kind: string
  readonly label: string
  readonly sentMs: number
  /** The time at which the message arrived or was lost (see `lost`). Null while it is in flight. */
  readonly receivedMs: number | null
  readonly lost: boolean
  readonly routine: boolean
}

export type TimelineMarkKind =
  | 'action'
  | 'skipped'
  | 'reconfiguration'
  | 'election'
  | 'dirty-read'
  | 'crash'
  | 'restart'
  | 'violation'
  | 'not-linearizable'

/** A notable event, such as a crash or an election. The timeline marks it, and the visitor can jump to it. */
export interface TimelineMarkView {
  readonly atMs: number
  readonly kind: TimelineMarkKind
  readonly text: string
}

export interface SimulationTimeline {
  /** Length of the run so far. `seek` can show any moment of it. */
  readonly spanMs: number
  readonly marks: readonly TimelineMarkView[]
}

/** The checker's verdict on the clients' history so far. */
export interface SimulationCheckerVerdict {
  readonly conclusion: 'linearizable' | 'not-linearizable' | 'unknown'
  /** The number of operations in the history. */
  readonly operations: number
  /** The explanation of a negative verdict, or null if the history is correct. */
  readonly reason: string | null
  /**
   * The ids of the operations that contradict each other, which the page highlights. These are the operations
   * that `reason` names, or else the shortest non-linearizable part of the history that was found.
   */
  readonly culprits: readonly number[]
  /** The violated invariants of the protocol, oldest first. */
  readonly violations: readonly InvariantViolationView[]
}

export interface InvariantViolationView {
  readonly atMs: number
  /** The invariant's name in docs/internals/INVARIANTS.md, or null for any other bug. */
  readonly invariant: string | null
  readonly text: string
}

export const MESSAGES_SHOWN_MAX = 400
export const LOG_ENTRIES_SHOWN_MAX = 24
export const KEYS_SHOWN_MAX = 24
export const OPERATIONS_SHOWN_MAX = 50
export const ZNODES_SHOWN_MAX = 200
