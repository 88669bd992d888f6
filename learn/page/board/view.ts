/**
 * Everything that the page shows of one moment of a run, as plain data. Parts that did not change are the
 * same objects as in the view before.
 */

/**
 * The whole board at one moment. Times are in virtual milliseconds since the run began. Names are those of
 * processes (`n1`, `coordinator-1`, `client-1`).
 */
export interface BoardView {
  readonly atMs: number
  /** Number of events of the simulator so far. */
  readonly events: number
  readonly servers: readonly ServerView[]
  readonly coordinators: readonly CoordinatorView[]
  readonly clients: readonly ClientView[]
  /**
   * Newest configuration of each chain that the coordinators have committed. Chains without one are absent.
   */
  readonly configs: readonly ConfigView[]
  /**
   * Messages on their way, oldest first: at most `MESSAGES_SHOWN_MAX`. `messagesHidden` counts the others.
   */
  readonly messages: readonly MessageView[]
  readonly messagesHidden: number
  readonly links: readonly LinkFaultView[]
  /** The tree of the coordinator that has applied most, by path. */
  readonly znodes: readonly ZnodeView[]
  readonly sessions: readonly SessionView[]
  readonly watches: readonly WatchView[]
  /** The visitor's requests to the coordinators with the answers, and fired watches. The newest is last. */
  readonly answers: readonly ZnodeAnswerView[]
  /** The event that ran last. */
  readonly caption: CaptionView | null
}

/** `silent`: a process on another machine that does not answer. Nothing more is known of it. */
export type ProcessState = 'up' | 'paused' | 'crashed' | 'silent'

export interface ProcessView {
  readonly name: string
  readonly state: ProcessState
  /** Rate of its clock: 1.1 is a tenth too fast. */
  readonly clockRate: number
  /** Additional time for everything that it handles. 0: as fast as ever. */
  readonly slowMs: number
}

export interface ServerView extends ProcessView {
  /** One for each chain of which the server has a replica. They are empty while the server is down. */
  readonly replicas: readonly ReplicaView[]
  /** The lease that its coordinator session gives; null where there is none. */
  readonly lease: LeaseView | null
}

export interface LeaseView {
  /**
   * End of the lease in virtual ms, with the rate of the server's clock included. In the past: it has run
   * out.
   */
  readonly untilMs: number
  /** Length of a fresh lease. */
  readonly lengthMs: number
}

/** Share of the lease that is left, 0 to 1, for a ring that empties. */
export const leaseFraction = (lease: LeaseView | null, atMs: number): number =>
  lease === null ? 0 : Math.max(0, Math.min(1, (lease.untilMs - atMs) / lease.lengthMs))

export type ReplicaRole = 'only' | 'head' | 'middle' | 'tail' | 'joining' | 'removed' | 'outside'

export interface ReplicaView {
  readonly chain: string
  /**
   * The role by the configuration that the replica itself has seen. Raft's roles occur in a real cluster that
   * keeps its copies alike by Raft.
   */
  readonly role: ReplicaRole | RaftRole
  /** Epoch of that configuration; 0: none yet. That of a deposed replica is older than the chain's. */
  readonly epoch: number
  /** True: the replica believes that it serves. */
  readonly serving: boolean
  readonly leaving: boolean
  /** Positions in its log: the newest entry, the newest that survives a power cut, the newest committed. */
  readonly last: number
  readonly durable: number
  readonly commit: number
  /** The newest entries of its log, oldest first: at most `LOG_SHOWN_MAX`. */
  readonly log: readonly ChainEntryView[]
  /** Keys in byte order: at most `KEYS_SHOWN_MAX`. */
  readonly keys: readonly KeyView[]
  /** Number of reads that wait here for a version reply or a barrier. */
  readonly waitingReads: number
  readonly question: 'version' | 'barrier' | null
}

export interface ChainEntryView {
  readonly seq: number
  readonly epoch: number
  /** A description such as `x=5`, `delete x` or `session`. */
  readonly text: string
  readonly state: 'dirty' | 'clean'
}

export interface KeyView {
  /** Why the replica holds this key and does not serve it. Absent: its slot belongs to the chain. */
  readonly slot?: 'copy' | 'given up'
  readonly key: string
  /** Versions, newest first: dirty ones, and the clean one last. */
  readonly versions: readonly VersionView[]
}

export interface VersionView {
  readonly version: number
  /** Null: a deletion. */
  readonly value: string | null
  readonly state: 'clean' | 'dirty'
}

export type RaftRole = 'leader' | 'follower' | 'candidate' | 'pre-candidate'

export interface CoordinatorView extends ProcessView {
  /** Null while the coordinator is down. */
  readonly raft: RaftView | null
  /** It has won the manager election, so it writes configurations. */
  readonly manages: boolean
}

export interface RaftView {
  readonly role: RaftRole
  readonly term: number
  readonly votedFor: string | null
  /** The leader of this term, once it is known. */
  readonly leader: string | null
  /** Members that have voted for it in the present election. */
  readonly votes: readonly string[]
  readonly last: number
  readonly commit: number
  /** The newest entries, oldest first: at most `LOG_SHOWN_MAX`. */
  readonly log: readonly RaftSlotView[]
}

export interface RaftSlotView {
  readonly index: number
  readonly term: number
  /** A description such as `no-op` or `setData /catenary/chains/c0`. */
  readonly text: string
  readonly committed: boolean
}

export interface ConfigView {
  readonly chain: string
  readonly epoch: number
  /** The head comes first. */
  readonly members: readonly {
    readonly server: string
    readonly serving: boolean
    readonly leaving: boolean
  }[]
  readonly joining: string | null
}

export interface ClientView extends ProcessView {
  /** Operations, newest last: at most `OPERATIONS_SHOWN_MAX`. */
  readonly operations: readonly OperationView[]
}

export interface OperationView {
  /** The number that verdicts use. */
  readonly id: number
  /** A description such as `put x=5` or `get x at n2`. */
  readonly text: string
  readonly key: string
  readonly calledMs: number
  /** Null while the operation is open. */
  readonly returnedMs: number | null
  /** `unknown`: the operation may have happened, or may happen yet. */
  readonly state: 'open' | 'ok' | 'failed' | 'unknown'
  /** The answer, or the reason of a failure; null while the operation is open. */
  readonly answer: string | null
  /** False for weak reads. docs/GUARANTEES says what is promised of them. */
  readonly checked: boolean
}

export interface MessageView {
  /** Number of the message in actions. It is the same in every replay. */
  readonly id: number
  readonly from: string
  readonly to: string
  /** The protocol: between replicas, between client and server, between coordinators, or ZooKeeper's. */
  readonly plane: Plane
  /**
   * A name such as `append 7..9`, `ack 7`, `version-query` or `vote-request term 3`. A batch has one for each
   * kind, joined by commas.
   */
  readonly label: string
  /** Kind of the first message in the payload. It decides colour and caption. */
  readonly kind: string
  /** The decoded fields, ready to be shown. */
  readonly fields: readonly FieldView[]
  readonly sentMs: number
  /** Time of its arrival; null while it is held. */
  readonly dueMs: number | null
  /**
   * `visitor`: it is held by hand. `behind`: one before it is held by hand. `cut`: the link is cut.
   * `connecting`: the link is not open yet.
   */
  readonly held: 'visitor' | 'behind' | 'cut' | 'connecting' | null
  /** True for heartbeats, pings and their answers, which are hidden by default. */
  readonly routine: boolean
}

export type Plane = 'chain' | 'client' | 'raft' | 'zookeeper'

/** Tells whether a message goes to or comes from a coordinator. */
export const isCoordinating = ({ plane }: { readonly plane: Plane }): boolean =>
  plane === 'raft' || plane === 'zookeeper'

export interface FieldView {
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
  readonly mzxid: number
  /** The session that owns the ephemeral, as in `SessionView.id`; null: it is not ephemeral. */
  readonly owner: string | null
}

export interface SessionView {
  readonly id: string
  readonly timeoutMs: number
  /** The coordinator to which the session is connected. */
  readonly at: string
  readonly ephemerals: readonly string[]
  /** The owner of the session, where its ephemerals show it. */
  readonly who: string | null
}

export interface WatchView {
  readonly coordinator: string
  readonly count: number
}

export interface ZnodeAnswerView {
  readonly text: string
  readonly calledMs: number
  readonly returnedMs: number | null
  readonly answer: string | null
}

export interface CaptionView {
  /** A sentence such as `n2 handles append 7..9 from n1`. */
  readonly text: string
  /** The function that ran, and its place in the repository. */
  readonly handler: string
  readonly file: string
  /** A section such as `CRAQ §2.3`, `Raft §5.3` or `ARCHITECTURE §4`; null where no paper describes it. */
  readonly paper: string | null
}

/** One message of the space-time diagram. Arrows are only added, oldest first. */
export interface ArrowView {
  readonly id: number
  readonly from: string
  readonly to: string
  readonly plane: Plane
  readonly kind: string
  readonly label: string
  readonly sentMs: number
  /** Time at which it arrived or was lost (`lost` says which). Null: it is still on its way. */
  readonly receivedMs: number | null
  readonly lost: boolean
  readonly routine: boolean
}

export type MarkKind =
  | 'action'
  | 'reconfiguration'
  | 'election'
  | 'dirty-read'
  | 'crash'
  | 'restart'
  | 'violation'
  | 'not-linearizable'

/** An event worth jumping to. */
export interface MarkView {
  readonly atMs: number
  readonly kind: MarkKind
  readonly text: string
}

export interface BoardHistory {
  /** Length of the run so far. `seek` can show any moment of it. */
  readonly spanMs: number
  readonly marks: readonly MarkView[]
}

/** The conclusion on the clients' history so far. */
export interface BoardVerdict {
  readonly conclusion: 'linearizable' | 'not-linearizable' | 'unknown'
  readonly operations: number
  /** The reason where the history is not well; null where it is. */
  readonly reason: string | null
  /**
   * Ids of the operations that contradict each other: those that `reason` names, or else the shortest
   * history that was found which is not linearizable either. The page highlights them.
   */
  readonly culprits: readonly number[]
  /** Broken promises of the protocol, oldest first. */
  readonly violations: readonly ViolationView[]
}

export interface ViolationView {
  readonly atMs: number
  /** A name of docs/INVARIANTS.md; null for a plain bug. */
  readonly invariant: string | null
  readonly text: string
}

export const MESSAGES_SHOWN_MAX = 400
export const LOG_SHOWN_MAX = 24
export const KEYS_SHOWN_MAX = 24
export const OPERATIONS_SHOWN_MAX = 50
export const ZNODES_SHOWN_MAX = 200
