/**
 * All safety properties that we claim. docs/internals/INVARIANTS.md has one section for each name, and a
 * script compares the two. In the first property, "history" is the paper's word for a replica's log.
 */
export const INVARIANTS = {
  UpdatePropagation: 'a successor’s history is a prefix of its predecessor’s',
  InprocessRequests:
    'what a predecessor holds is what its successor holds and what is on the way between them',
  CleanMeansCommitted: 'a clean version was committed by the tail of its epoch',
  AckAfterDurable: 'no commit covers an entry that some member could still lose to a power cut',
  AnswerAfterCommit:
    'an early answer has the result of a committed entry, and goes only to its session’s owner',
  StoredBeforeObeyed: 'a member obeys a configuration only after it or a newer one is on its disk',
  EpochFence: 'a message from an older epoch changes no state',
  ReadUnderLease: 'a local strong read is answered only while the replica’s lease is live',
  CommitAtPrimary:
    'a backup that answers strong reads commits an entry only after a primary has committed it',
  CommitAfterReturn: 'no write commits while a client may still answer reads of its key by itself',
  DelegationWithinLease:
    'no delegation outlasts the lease that its server has stated, even as their lengths change',
  RecallBeforeAppend: 'the head appends no write of a client while it has a delegation of one of its keys',
  RecordsAreTrue:
    'the old value in an entry’s record is the one that the previous committed write of its key has left',
  NewHistoryAfterOutage: 'a chain that comes back after it was down begins a history with a new id',
  ExpiryByHead:
    'a strong read shows a key that is past its time only if the head has found it alive, and hides none by a clock',
  TrimUnseen: 'the background steps that finish a trim change nothing that a reader can see',
  ExactlyOnce: 'a request of a client session takes effect at most once, and a retry gets the first result',
  SessionIdsUnique: 'a chain never gives out the id of a client session again, not even after a reset',
  VersionsOnlyGrow: 'a new write gets a higher version than its chain has ever committed, also after a reset',
  WriteOrder: 'writes of one client to one key take effect in the order of their calls',
  MessageOrder: 'all servers deliver published messages in one order, and none leaves one out unnoticed',
  OneOwner: 'a slot belongs to exactly one chain, and no other chain serves it',
  HandoverOnOrder:
    'a chain gives slots up only after the manager has ordered it for a copy that has caught up',
  OneCluster: 'what belongs to one cluster never enters another one',
  DamageStaysLocal: 'the content of a damaged row never reaches a log entry or another store',
  CopiedRowsAreRight: 'the rows that a snapshot has passed are those of the chain at the receiver’s position',
  RepairMatchesLog:
    'a repaired row is what the committed entries have made it at the commit point of its member',
  ServingNeverEmpty: 'a configuration never loses its last serving member',
  SecondCopyFirst:
    'a chain that was down keeps its last members and commits nothing until two serve, or one goes on alone',
  AckOnTwoDisks: 'a chain that needs two copies acknowledges no write that only one member has',
  TwoServeOn: 'a member is demoted for slowness or a full disk only if two others go on serving',
  RedundancyFirst:
    'probation never keeps out a server with good probes while a chain that wants more copies has one',
  ReserveKept: 'no write grows a store after the head has heard that the disk of a member is full',
  HandoffBeforeServing: 'a joiner serves only after its predecessor handed off in that epoch',
  StaleRowRefused: 'a serving member reads no row of which it knows that a scrub has found a newer version',
  MajorityServes: 'a majority that a scrub has found serves the key, and the outvoted member does not',
  ScrubSparesHealthy: 'a scrub finds no difference between healthy members, and accuses no healthy member',
  ElectionSafety: 'at most one leader is elected in a term',
  LeaderAppendOnly: 'a leader never overwrites or deletes entries of its log',
  LogMatching: 'two logs that agree on an entry’s index and term agree on all before it',
  LeaderCompleteness: 'a committed entry is in the log of every later leader',
  StateMachineSafety: 'no two members apply different commands at one index',
  EmptiedAbstains:
    'an emptied coordinator neither votes nor acknowledges until its ensemble has admitted the new directory',
  PromiseKept: 'a member of a quorum votes for nobody while a leader’s lease may rest on its promise',
  CommitAtHolders: 'a follower that holds a read lease has every committed entry in its log',
  WritesOnlyNamedKeys: 'a program in the log of a quorum changes no key that its call does not name',
  SyncedAtMajority: 'an ABD operation ends only when a majority has synced its tag or a higher one',
  OneValuePerTag: 'no two writes of a key in ABD or Hermes have the same tag',
  ValidMeansSynced:
    'a key is valid at a Hermes member only if every member has synced that write or a newer one',
  EphemeralOwner: 'an ephemeral znode never outlives its session',
  WatchBeforeRead: 'a watch event reaches a client before any reply that reflects a later state',
  ZxidMonotone: 'a session never sees the tree go back',
  SessionFifo: 'a session’s requests take effect and are answered in the order in which it sent them',
} as const

export type InvariantName = keyof typeof INVARIANTS

/**
 * Thrown when a safety check fails, which means that our code has a bug. It is never caught, so the process
 * stops.
 */
export class InvariantViolation extends Error {
  readonly invariant: InvariantName

  constructor(invariant: InvariantName, message: string) {
    super(`${invariant}: ${message}`)
    this.name = 'InvariantViolation'
    this.invariant = invariant
  }
}

/**
 * Stops the process if `holds` is false. `detail` is a function, so that a check that holds builds no text.
 */
export function invariant(name: InvariantName, holds: boolean, detail: () => string): asserts holds {
  if (!holds) throw new InvariantViolation(name, `${INVARIANTS[name]}: ${detail()}`)
}

/**
 * Call this in the `default` case of a `switch` that must handle every case. If a case is missing, the call
 * does not compile.
 */
export function unreachable(value: never): never {
  throw new Error(`unreachable: ${JSON.stringify(value)}`)
}
